//! One absence, and the words for its cause.

use std::ops::Not;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A time in Unix milliseconds, or the difference of two.
pub(super) type Millis = u64;

pub(super) const SECOND: Millis = 1_000;
pub(super) const MINUTE: Millis = 60 * SECOND;
pub(super) const DAY: Millis = 24 * 60 * MINUTE;

/// For how long after its end a row is shown.
pub(super) const RETENTION: Millis = 30 * DAY;

/// An absence of a member or an instance, or an event without a length, such as a join. Data directories store this.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Row {
    pub(super) member: Box<str>,
    pub(super) cause: Cause,
    pub(super) from: Millis,
    /// `None` while the absence lasts.
    pub(super) until: Option<Millis>,
    /// By how much the clock was set forward during the absence.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) clock_step: i64,
    /// How many earlier absences were folded into this one.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) repeats: u32,
    /// Identifies the process that went away.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) run: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) zone: Option<Box<str>>,
    /// The services that a member took with it, or that of an instance.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) services: Box<[Box<str>]>,
    /// The id of an instance. `None` in a member's row.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) instance: Option<Box<str>>,
    /// A detail, such as the error of a check.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) why: Option<Box<str>>,
    /// The absence began or ended while this node was not watching.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_noticed_late: bool,
    /// The member is not expected back, for example because it was drained or forgotten.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_excused: bool,
}

impl Row {
    pub(super) fn new(member: &str, cause: Cause, from: Millis) -> Row {
        Row { member: member.into(), cause, from, until: cause.is_moment().then_some(from), ..Row::default() }
    }

    pub(super) fn is_open(&self) -> bool {
        self.until.is_none()
    }

    /// Whether the member died, and is still expected back.
    pub(super) fn is_lost(&self) -> bool {
        self.is_open() && self.cause.is_death() && !self.is_excused
    }

    pub(super) fn changed_at(&self) -> Millis {
        self.until.unwrap_or(self.from)
    }

    pub(super) fn length(&self, now: Millis) -> Millis {
        self.until.unwrap_or(now).saturating_sub(self.from.saturating_add_signed(self.clock_step))
    }

    pub(super) fn times(&self) -> u32 {
        self.repeats.saturating_add(1)
    }

    pub(super) fn has_service(&self, name: &str) -> bool {
        self.services.iter().any(|service| service.eq_ignore_ascii_case(name))
    }

    /// Estimates the larger of its sizes in memory and in a file, whose pages may be half empty.
    pub(super) fn bytes(&self) -> usize {
        const INDEX: usize = 48;
        const ALLOCATION: usize = 32;

        let escaped = |byte: u8| if byte < b' ' || byte == b'"' || byte == b'\\' { 6 } else { 1 };
        let optional = [&self.zone, &self.instance, &self.why].into_iter().flatten();
        let texts = optional.chain(&self.services).chain([&self.member]);
        let sizes = texts.map(|text| ALLOCATION + 2 * text.bytes().map(escaped).sum::<usize>());
        size_of::<Row>() + INDEX + sizes.sum::<usize>()
    }

    /// Says what happened, as far as the evidence shows it.
    pub(super) fn text(&self) -> String {
        let (_, name, evidence) = self.cause.words();
        let times = if self.repeats > 0 { format!(", {} times", self.times()) } else { String::new() };
        let why = self.why.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
        let late = if self.is_noticed_late { "; this node noticed it late, so the times are rough" } else { "" };
        format!("{name}{times}: {evidence}{why}{late}")
    }
}

/// What the evidence shows. Data directories store the variants' names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Cause {
    Joined,
    Stopped,

    // A member that has not returned.
    #[default]
    Silent,
    Refused,
    Missing,

    // The same run has returned.
    Paused,
    CutOff,
    Unreachable,

    // Another run has returned.
    Restarted,
    RestartedAfterRefusal,
    RestartedAfterSilence,
    RestartedUnseen,
    CrashLoop,

    // An instance.
    Failing,
    Drained,
    Withdrawn,

    // This node.
    OwnStart,
    OwnStop,
    OwnCrash,
    OwnPause,
    OwnIsolation,
    Gap,
    ClockStep,
}

impl Cause {
    /// Returns the code for programs, a name for people, and the evidence.
    pub(super) fn words(self) -> (&'static str, &'static str, &'static str) {
        use Cause::*;
        match self {
            Joined => ("joined", "joined", "new to this node"),
            Stopped => ("stopped", "stopped", "it shut down cleanly"),
            Silent => ("silent", "silent", "no answer; a power loss, a pause and a network cut look alike"),
            Refused => ("port-refused", "port refused", "its process was killed or crashed, or a firewall rejects"),
            Missing => ("missing", "missing", "it went away while this node was not watching"),
            Paused => ("paused", "paused", "the same process returned, and reports that it stood still"),
            CutOff => ("cut-off", "cut off", "the same process returned, and reports that it lost the cluster"),
            Unreachable => ("unreachable", "unreachable", "the same process returned, and has not reported why"),
            Restarted => ("restarted", "restarted", "a new process took over, and no goodbye was heard"),
            RestartedAfterRefusal => ("restarted", "restarted", "no goodbye, and its port refused, as after a kill"),
            RestartedAfterSilence => {
                ("restarted", "restarted", "no goodbye, and its host fell silent, as after a power loss or a hang")
            }
            RestartedUnseen => ("restarted-unseen", "restarted", "this node was not watching, and cannot tell why"),
            CrashLoop => ("crash-loop", "crash loop", "it kept restarting without a goodbye"),
            Failing => ("failing", "failing", "its check failed"),
            Drained => ("drained", "drained", "it was taken out of service"),
            Withdrawn => ("withdrawn", "withdrawn", "its member no longer offered it"),
            OwnStart => ("started", "started", "this node's history begins here"),
            OwnStop => ("stopped", "stopped", "this node shut down cleanly, and saw nothing meanwhile"),
            OwnCrash => ("restarted", "restarted", "this node recorded no clean stop, and saw nothing while down"),
            OwnPause => ("paused", "paused", "this node's process stood still"),
            OwnIsolation => ("isolated", "isolated", "this node lost most members; it was cut off, or they were away"),
            Gap => ("gap", "gap", "this node lost events, so short absences may be missing"),
            ClockStep => ("clock-step", "clock step", "this node's clock was set, or its host was suspended"),
        }
    }

    /// Whether a member went away, and no goodbye was heard.
    pub(super) fn is_death(self) -> bool {
        matches!(self, Cause::Silent | Cause::Refused | Cause::Missing)
            || matches!(self.repeated(), Some(Cause::Unreachable | Cause::CrashLoop))
    }

    /// Whether it is part of any deploy.
    pub(super) fn is_routine(self) -> bool {
        use Cause::*;
        matches!(self, Joined | Stopped | RestartedUnseen | Drained | Withdrawn | OwnStart | OwnStop)
    }

    /// Whether it has no length.
    pub(super) fn is_moment(self) -> bool {
        use Cause::*;
        matches!(self, Joined | RestartedUnseen | OwnStart | OwnCrash | Gap | ClockStep)
    }

    /// Returns the cause that covers a series of this one and its like, if such a series is folded.
    pub(super) fn repeated(self) -> Option<Cause> {
        use Cause::*;
        match self {
            Restarted | RestartedAfterRefusal | RestartedAfterSilence | CrashLoop => Some(CrashLoop),
            Paused | CutOff | Unreachable => Some(Unreachable),
            Failing | Withdrawn | OwnCrash | OwnPause | OwnIsolation | Gap | ClockStep => Some(self),
            _ => None,
        }
    }

    /// Returns the cause of an open absence once the member has returned.
    pub(super) fn after_return(self, is_same_run: bool) -> Cause {
        match self {
            Cause::Silent | Cause::Refused | Cause::Missing if is_same_run => Cause::Unreachable,
            Cause::Silent => Cause::RestartedAfterSilence,
            Cause::Refused => Cause::RestartedAfterRefusal,
            other => other,
        }
    }
}

pub(super) fn millis(duration: Duration) -> Millis {
    duration.as_millis().try_into().unwrap_or(Millis::MAX)
}

/// Formats a length in whole seconds.
pub(super) fn in_words(length: Millis) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::from_secs(length.saturating_add(SECOND / 2) / SECOND))
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
