//! The notices about members that keep going away. Each absence may be too short for anybody to see it in the list.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::cause::Cause;
use super::record::Record;
use super::row::{MINUTE, Millis, SECOND, in_words};
use super::rows::REPEAT_WINDOW;
use super::series::{Series, last, span, times};
use crate::warning::Warning;

/// The most loops of one kind that get a notice.
const MAX_NOTICES: usize = 3;
/// The most members that a sentence names.
const MAX_NAMES: usize = 3;
/// Workers that share an address, and are replaced within this time, have had one crash.
const ONE_CRASH: Millis = 5 * SECOND;

const CRASH_ADVICE: &str = "read its log, and look for OOM kills in dmesg; 'tidings history' has the times";

/// How often something must happen to be a loop.
#[derive(Clone, Copy)]
struct Threshold {
    times: usize,
    within: Millis,
}

/// Failures that are too far apart for a series still make a loop if enough of them fall within this time.
pub(super) const SLOW_LOOP: Millis = 30 * MINUTE;

const CRASHES: Threshold = Threshold { times: 3, within: SLOW_LOOP };
const DROPOUTS: [Threshold; 2] =
    [Threshold { times: 3, within: REPEAT_WINDOW }, Threshold { times: 4, within: SLOW_LOOP }];
/// No deploy restarts an agent this often, even with a rollback.
const CLEAN_RESTARTS: Threshold = Threshold { times: 5, within: 5 * MINUTE };

/// Something that keeps happening.
#[derive(Clone, Copy)]
struct Loop {
    times: usize,
    lasted: Duration,
}

impl Threshold {
    /// Returns the loop that ends with the last of `events`, which are in order, unless it is over.
    fn find(self, events: &[Millis], now: Millis) -> Option<Loop> {
        let last = *events.last()?;
        let recent = &events[events.partition_point(|at| last.saturating_sub(*at) > self.within)..];
        let first = *recent.first()?;
        let lasts = !is_over(recent.len() as u64, last.saturating_sub(first), last.abs_diff(now));
        (recent.len() >= self.times && lasts)
            .then(|| Loop { times: recent.len(), lasted: Duration::from_millis(now.saturating_sub(first)) })
    }
}

/// A loop is over once two more events are overdue.
fn is_over(times: u64, span: Millis, quiet: Millis) -> bool {
    quiet > MINUTE.max(2 * (span / times.saturating_sub(1).max(1)))
}

pub(super) fn notices(record: &Record, now: Millis) -> Vec<Warning> {
    let mut notices = Vec::from_iter(record.crash_loops(now).take(MAX_NOTICES).map(|rows| crash_loop(&rows, now)));
    notices.extend(renamed_crash_loops(record, now).take(MAX_NOTICES));
    notices.extend(restart_loops(record, now).take(MAX_NOTICES));
    notices.extend(flapping(record, now));
    notices
}

fn crash_loop(rows: Series<'_>, now: Millis) -> Warning {
    let (name, times, span) = (&rows[0].member, times(rows), span(rows, now));
    let quiet = now.saturating_sub(last(rows).changed_at());
    if is_over(times, span, quiet) {
        let (span, minutes) = (in_words(span), quiet / MINUTE);
        let text =
            format!("{name:.100} was in a crash loop for {span}, {minutes}m ago: {times} restarts without a goodbye");
        return Warning::new("crash-loop", text, None, CRASH_ADVICE).about([&**name]);
    }
    let text = format!("{name:.100} is in a crash loop: {times} restarts without a goodbye");
    Warning::new("crash-loop", text, Duration::from_millis(span.saturating_add(quiet)), CRASH_ADVICE).about([&**name])
}

fn renamed_crash_loops(record: &Record, now: Millis) -> impl Iterator<Item = Warning> {
    let mut by_instance = BTreeMap::<&str, Vec<(Millis, &str)>>::new();
    for (instance, at, name) in record.replaced() {
        by_instance.entry(instance).or_default().push((at, name));
    }

    by_instance.into_iter().filter_map(move |(instance, mut deaths)| {
        deaths.sort_unstable();
        deaths.dedup_by(|later, kept| later.0 - kept.0 < ONE_CRASH);
        let Loop { times, lasted } = CRASHES.find(&Vec::from_iter(deaths.iter().map(|(at, _)| *at)), now)?;
        let text = format!("{instance:.300} is in a crash loop: {times} restarts without a goodbye, under new names");
        Some(Warning::new("crash-loop", text, lasted, CRASH_ADVICE).about(deaths.last().map(|(_, name)| *name)))
    })
}

fn restart_loops(record: &Record, now: Millis) -> impl Iterator<Item = Warning> {
    const ADVICE: &str = "find what keeps stopping it, such as a supervisor whose health check fails";

    let mut returns = BTreeMap::<&str, Vec<Millis>>::new();
    for (_, row) in record.member_rows.iter() {
        if matches!(row.cause, Cause::Stopped | Cause::OwnStop)
            && !row.is_excused
            && let Some(until) = row.until.filter(|until| until.abs_diff(now) <= REPEAT_WINDOW)
        {
            returns.entry(&row.member).or_default().push(until);
        }
    }

    returns.into_iter().filter(|(name, _)| record.is_meant_to_run(name)).filter_map(move |(name, returns)| {
        let Loop { times, lasted } = CLEAN_RESTARTS.find(&returns, now)?;
        let text = format!("{name:.100} keeps restarting: {times} clean restarts");
        Some(Warning::new("restart-loop", text, lasted, ADVICE).about([name]))
    })
}

/// All members share one notice, since a node whose own link flaps sees each of them drop out.
fn flapping(record: &Record, now: Millis) -> Option<Warning> {
    const ADVICE: &str = "look for a link that flaps, packet loss, or a process that stalls";

    let mut names = BTreeSet::new();
    let mut worst = Loop { times: 0, lasted: Duration::ZERO };
    for (name, dropouts) in record.dropouts().filter(|(name, _)| record.is_meant_to_run(name)) {
        if let Some(found) = DROPOUTS.iter().find_map(|threshold| threshold.find(dropouts, now)) {
            names.insert(name);
            worst = Loop { times: worst.times.max(found.times), lasted: worst.lasted.max(found.lasted) };
        }
    }

    let listed = Vec::from_iter(names.iter().take(MAX_NAMES).map(|name| format!("{name:.100}"))).join(", ");
    let text = match names.len() {
        0 => return None,
        1 => format!("{listed} keeps dropping out: {} times", worst.times),
        2..=MAX_NAMES => format!("{listed} keep dropping out: up to {} times", worst.times),
        count => format!("{listed}, and {} more keep dropping out: up to {} times", count - MAX_NAMES, worst.times),
    };
    Some(Warning::new("member-flapping", text, worst.lasted, ADVICE).about(names))
}
