//! The sum of several absences, and the words for it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::cause::Cause;
use super::row::{Millis, Row, in_words};
use super::series::times;

/// With more reasons than this, further ones are counted only by their cause.
const MAX_REASONS: usize = 6;

/// The time and the causes of absences. Data directories store this.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Tally {
    /// The total length of those that have ended. `None` if only the span of some is known.
    pub(super) away: Option<Millis>,
    /// Each cause and reason with its count, in order of appearance.
    causes: Vec<(Cause, Option<Box<str>>, u32)>,
}

impl Tally {
    pub(super) fn of<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Tally {
        let mut sum = Tally { away: Some(0), causes: Vec::new() };
        for row in rows {
            let away = match &row.tally {
                Some(tally) => {
                    for (cause, why, times) in &tally.causes {
                        sum.count(*cause, why.as_deref(), *times);
                    }
                    tally.away
                }
                None => {
                    sum.count(row.cause, row.why.as_deref(), row.times());
                    (row.repeats == 0).then(|| row.until.map_or(0, |until| row.length(until)))
                }
            };
            sum.away = sum.away.zip(away).map(|(sum, away)| sum.saturating_add(away));
        }
        sum
    }

    fn count(&mut self, cause: Cause, why: Option<&str>, times: u32) {
        let find = |why| self.causes.iter().position(|it| it.0 == cause && it.1.as_deref() == why);
        let why = if find(why).is_some() || self.causes.len() < MAX_REASONS { why } else { None };
        match find(why) {
            Some(at) => self.causes[at].2 = self.causes[at].2.saturating_add(times),
            None => self.causes.push((cause, why.map(Into::into), times)),
        }
    }

    pub(super) fn reasons(&self) -> impl Iterator<Item = &Box<str>> {
        self.causes.iter().filter_map(|(_, why, _)| why.as_ref())
    }

    /// Estimates its size without the reasons, as [`Row::bytes`] does.
    pub(super) fn bytes(&self) -> usize {
        const PER_CAUSE: usize = 96;
        PER_CAUSE * (1 + self.causes.len())
    }

    /// Lists the causes with their counts, as in `2× paused, 1× cut off`.
    fn counts(&self) -> String {
        let differ = self.causes.iter().any(|(cause, ..)| *cause != self.causes[0].0);
        let parts = self.causes.iter().map(|(cause, why, times)| match why {
            Some(why) if !differ => format!("{times}× {why}"),
            None if !differ => format!("{times}× another reason"),
            Some(why) => format!("{times}× {} ({why})", cause.label()),
            None => format!("{times}× {}", cause.label()),
        });
        Vec::from_iter(parts).join(", ")
    }
}

/// Returns the cause that covers a series, which is not empty.
pub(super) fn common_cause(rows: &[&Row]) -> Cause {
    let first = rows[0];
    if let ([_], None) = (rows, &first.tally) {
        return first.cause;
    }
    let is_shared = Tally::of(rows.iter().copied()).causes.iter().all(|(cause, ..)| *cause == first.cause);
    match first.cause.family() {
        Cause::CrashLoop if is_crash_loop(rows, 1) => Cause::CrashLoop,
        _ if is_shared => first.cause,
        Cause::CrashLoop => Cause::Restarted,
        family => family,
    }
}

/// Whether the series of so many `subjects` are crash loops.
pub(super) fn is_crash_loop(rows: &[&Row], subjects: usize) -> bool {
    times(rows) >= 3 * subjects as u64
        && rows.iter().all(|row| row.cause.family() == Cause::CrashLoop && !row.is_scattered)
}

/// Says what happened to so many `subjects`, as far as the evidence in these rows shows it. They are not empty.
pub(super) fn text(rows: &[&Row], subjects: usize) -> String {
    let tally = Tally::of(rows.iter().copied());
    let total = times(rows);
    let times = if total > subjects as u64 { format!(", {total} times") } else { String::new() };
    let is_loop = is_crash_loop(rows, subjects);

    let causes = BTreeSet::from_iter(tally.causes.iter().map(|(cause, ..)| *cause));
    let (_, name, evidence) = causes.first().unwrap_or(&rows[0].cause).words();
    let evidence = if rows.iter().all(|row| row.has_never_passed) {
        "it never passed its check"
    } else if rows.iter().all(|row| row.cause == Cause::Lapsed && row.why.is_some()) {
        "its program gave it up after a failure"
    } else {
        evidence
    };
    let name = if is_loop { Cause::CrashLoop.words().1 } else { name };
    let mut text = match &tally.causes[..] {
        _ if rows[0].is_removal() && total == 1 => "removed: its member no longer offers it".to_owned(),
        _ if evidence.is_empty() => format!("{name}{times}"),
        [(_, None, _)] => format!("{name}{times}: {evidence}"),
        [(_, Some(why), _)] => format!("{name}{times}: {evidence} ({why})"),
        _ if causes.len() == 1 => format!("{name}{times}: {evidence} ({})", tally.counts()),
        _ if is_loop => format!("{name}{times}: {}", tally.counts()),
        _ if subjects == 1 => format!("away{times}: {}", tally.counts()),
        _ => tally.counts(),
    };

    if let ([row], None) = (rows, tally.away) {
        text +=
            &format!("; only their span of {} was recorded", in_words(row.until.map_or(0, |until| row.length(until))));
    }
    text + caveat(rows)
}

/// Says what this node did not see of these rows, as the end of a sentence.
pub(super) fn caveat(rows: &[&Row]) -> &'static str {
    match rows {
        [row] if row.is_end_missed && !row.is_open() && row.repeats == 0 => {
            "; this node then stopped watching, and missed the rest"
        }
        _ if rows.iter().any(|row| row.is_end_missed) => "; this node was not watching for part of it",
        _ if rows.iter().any(|row| row.is_noticed_late && row.cause != Cause::Missing) => {
            "; this node noticed it late, so the times are rough"
        }
        _ => "",
    }
}
