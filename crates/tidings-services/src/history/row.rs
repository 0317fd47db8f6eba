//! One absence, as it is stored.

use std::ops::Not;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::internal::durations::format_duration;

use super::cause::Cause;
use super::rows::REPEAT_WINDOW;
use super::tally::Tally;

/// A time in Unix milliseconds, or the difference of two.
pub(super) type Millis = u64;

pub(super) const SECOND: Millis = 1_000;
pub(super) const MINUTE: Millis = 60 * SECOND;
pub(super) const HOUR: Millis = 60 * MINUTE;
pub(super) const DAY: Millis = 24 * HOUR;

/// The [reason](Row::why) in the row of a member that was drained when it ended. Data directories store this.
pub(super) const WAS_DRAINED: &str = "it was drained";

/// For how long after its end a row is shown.
pub(super) const RETENTION: Millis = 30 * DAY;

/// An absence of a member or an instance, or an event without a length, such as a join. Data directories store this.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Row {
    /// Empty in the row of a whole service, as is `instance`.
    pub(super) member: Box<str>,
    pub(super) cause: Cause,
    pub(super) from: Millis,
    /// `None` while the absence lasts.
    pub(super) until: Option<Millis>,
    /// By how much the clock was set forward during the absence.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) clock_step: i64,
    /// How many earlier absences were merged into this one, to make room. `from` is then that of the first.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) repeats: u32,
    /// What is left of the merged absences. A stored row may lack it, and then has only its span.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) tally: Option<Box<Tally>>,
    /// Some of the merged absences were too far apart to be a series.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_scattered: bool,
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
    /// This node was not watching when the absence began, or at about the time of its end.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_noticed_late: bool,
    /// This node stopped watching at `until`, and missed the end. If the row is open, it may have missed a return.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_end_missed: bool,
    /// The member or instance is not expected back, for example because it was drained, forgotten or made up for.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) is_excused: bool,
    /// The instance was removed before its check had passed.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) has_never_passed: bool,
    /// How many instances served before this lapse, including its own. Zero if that has yet to be counted.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) served_before: u16,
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

    /// Whether it is about an instance that was withdrawn, and has not returned. Nobody waits for that.
    pub(super) fn is_removal(&self) -> bool {
        self.is_open() && self.cause == Cause::Withdrawn
    }

    pub(super) fn is_ongoing(&self) -> bool {
        self.is_open() && !self.is_removal()
    }

    pub(super) fn has_expired(&self, now: Millis) -> bool {
        let lasts = self.is_ongoing() && !self.is_excused && self.cause != Cause::Stopped;
        !lasts && now.saturating_sub(self.changed_at()) > RETENTION
    }

    pub(super) fn service(&self) -> &str {
        self.services.first().map_or("", |service| service)
    }

    pub(super) fn changed_at(&self) -> Millis {
        self.until.unwrap_or(self.from)
    }

    pub(super) fn length(&self, now: Millis) -> Millis {
        self.until.unwrap_or(now).saturating_sub(self.from.saturating_add_signed(self.clock_step))
    }

    /// Ends the absence at `at`, but not before its beginning.
    pub(super) fn end(&mut self, at: Millis) {
        self.until = Some(at.max(self.from.saturating_add_signed(self.clock_step)));
        self.is_end_missed = false;
    }

    /// Ends the absence at the time from which this node was not watching.
    pub(super) fn end_unseen(&mut self, at: Millis) {
        self.end(at);
        self.is_end_missed = true;
    }

    /// Ends the absence `now`, unless its end is only found after a time that was `unseen_from` then.
    pub(super) fn close(&mut self, unseen_from: Option<Millis>, now: Millis) {
        match unseen_from {
            Some(at) => self.end_unseen(at),
            None => self.end(now),
        }
    }

    /// Whether this row and a `later` one hold only absences that followed each other closely.
    pub(super) fn is_close_to(&self, later: &Row) -> bool {
        !self.is_scattered && !later.is_scattered && later.from.abs_diff(self.changed_at()) <= REPEAT_WINDOW
    }

    /// Takes in a later row of the same subject and family.
    pub(super) fn absorb(&mut self, later: &Row) {
        self.tally = Some(Box::new(Tally::of([&*self, later])));
        self.repeats = self.repeats.saturating_add(later.times());
        self.is_scattered = !self.is_close_to(later);
        self.until = later.until;
        self.clock_step = self.clock_step.saturating_add(later.clock_step);
        self.is_noticed_late |= later.is_noticed_late;
        self.is_end_missed |= later.is_end_missed;
        self.has_never_passed &= later.has_never_passed;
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
        let texts = texts.chain(self.tally.iter().flat_map(|tally| tally.reasons()));
        let sizes = texts.map(|text| ALLOCATION + 2 * text.bytes().map(escaped).sum::<usize>());
        size_of::<Row>() + INDEX + self.tally.as_ref().map_or(0, |tally| tally.bytes()) + sizes.sum::<usize>()
    }
}

pub(super) fn millis(duration: Duration) -> Millis {
    duration.as_millis().try_into().unwrap_or(Millis::MAX)
}

/// Formats a length in whole seconds.
pub(super) fn in_words(length: Millis) -> String {
    format_duration(Duration::from_secs(length.saturating_add(SECOND / 2) / SECOND))
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
