//! Finds the deploys among routine absences, and puts each into one sentence.
//!
//! Nobody announces a deploy. It is a run of routine absences of one service's instances, or of members, in which each
//! goes away once.

use std::collections::{BTreeMap, BTreeSet};

use super::groups::{Entry, Group};
use super::incident::{instances_on_hosts, spelt};
use super::replaced::Replaced;
use crate::history::cause::Cause;
use crate::history::row::{MINUTE, Millis, Row, SECOND, in_words};
use crate::history::rows::{REPEAT_WINDOW, subject};
use crate::history::tally::caveat;

/// A longer pause ends a deploy.
pub(super) const MAX_PAUSE: Millis = 5 * MINUTE;
/// A clause names this many reasons.
const MAX_NAMED: usize = 2;

/// Groups routine entries, which are single rows in order of time.
pub(super) fn groups<'a>(steps: &[&'a Entry<'a>], replaced: &Replaced<'_>) -> Vec<Group<'a>> {
    let mut stops = BTreeMap::<&str, Vec<Millis>>::new();
    for step in steps.iter().filter(|step| matches!(step.cause, Cause::Stopped | Cause::OwnStop)) {
        stops.entry(&step.rows[0].member).or_default().push(step.from());
    }

    let mut runs = BTreeMap::<Option<&str>, Group<'a>>::new();
    let mut with_member = BTreeMap::new();
    for step in steps {
        // An instance that is drained for the restart of its member is part of that, until it serves again.
        let row = step.rows[0];
        let stops = stops.get(&*row.member).map_or(&[][..], Vec::as_slice);
        let next_stop = stops.get(stops.partition_point(|at| *at < row.from));
        let is_for_stop =
            row.cause == Cause::Drained && next_stop.is_some_and(|at| row.until.is_none_or(|end| *at <= end));
        let follows = with_member.remove(&step.subject) == Some(Some(row.from));
        if is_for_stop || follows {
            with_member.insert(step.subject, row.until);
        }

        let service = (row.instance.is_some() && !is_for_stop && !follows).then(|| row.service());
        runs.entry(service).or_default().push(step);
    }
    runs.into_values().flat_map(|run| split(&run)).flat_map(|group| apart_from_joins(group, replaced)).collect()
}

/// A join may replace a member that has gone, but has nothing to do with one that came back.
fn apart_from_joins<'a>(group: Group<'a>, replaced: &Replaced<'_>) -> Vec<Group<'a>> {
    if !group.iter().any(|step| step.cause == Cause::Joined) {
        return vec![group];
    }

    let last_stops = group.iter().map(|step| step.rows[0]).filter(|row| replaced.is_last_stop(row));
    let gone = BTreeSet::from_iter(last_stops.map(|row| &row.member));
    let (turnover, restarts): (Vec<_>, Vec<_>) =
        group.iter().partition(|step| step.cause == Cause::Joined || gone.contains(&step.rows[0].member));
    [turnover, restarts].iter().filter(|steps| !steps.is_empty()).flat_map(|steps| split(steps)).collect()
}

/// Splits at each long pause. Where a subject goes away again, it splits at the longest pause since its last turn.
fn split<'a>(steps: &[&'a Entry<'a>]) -> Vec<Group<'a>> {
    let mut groups = Vec::new();
    let (mut start, mut reach) = (0, 0);
    let mut pauses = Vec::new();
    let mut turns = BTreeMap::<usize, usize>::new();
    for (at, step) in steps.iter().enumerate() {
        pauses.push(step.from().saturating_sub(reach));
        reach = end(step.rows[0]).min(step.from().saturating_add(MAX_PAUSE)).max(reach);

        let is_again = |turn: &usize| {
            let earlier = steps[*turn].rows[0];
            *turn >= start && (end(earlier) < step.from() || earlier.cause == step.cause)
        };
        let cut = match turns.insert(step.subject, at).filter(is_again) {
            _ if pauses[at] > MAX_PAUSE => Some(at),
            Some(turn) => (turn + 1..=at).max_by_key(|at| pauses[*at]),
            None => None,
        };
        if let Some(cut) = cut.filter(|cut| *cut > start) {
            groups.push(steps[start..cut].to_vec());
            start = cut;
        }
    }
    groups.push(steps[start..].to_vec());
    groups
}

/// Returns when a row's part in a deploy was over.
pub(super) fn end(row: &Row) -> Millis {
    if is_retired(row) { row.from } else { row.changed_at() }
}

/// If the id of an instance returns much later, that is another deploy.
fn is_retired(row: &Row) -> bool {
    row.is_removal() || (row.cause == Cause::Withdrawn && row.length(row.changed_at()) > REPEAT_WINDOW)
}

/// What became of a subject, in the order of the sentence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Restarted,
    Joined,
    Replaced,
    Undrained,
    Returned,
    Started,
    KeysCameLate,
    Removed,
    Failed,
    /// It stopped, and this node cannot tell whether it has ever returned.
    Left,
    Stopped,
    Drained,
    Starting,
    KeysLate,
}

impl Outcome {
    /// Judges by the `steps` of one subject, which are not empty.
    fn of(steps: &[&Entry<'_>], replaced: &Replaced<'_>) -> Outcome {
        let step = steps[steps.len() - 1];
        let row = step.rows[0];
        let has = |cause| steps.iter().any(|step| step.cause == cause);
        match row.cause {
            _ if replaced.covers(row) => Outcome::Replaced,
            Cause::Joined => Outcome::Joined,
            Cause::Stopped if row.is_open() => Outcome::Stopped,
            _ if replaced.is_last_stop(row) => Outcome::Left,
            _ if row.instance.is_none() => Outcome::Restarted,
            _ if is_retired(row) => Outcome::Removed,
            Cause::Starting if row.is_open() => Outcome::Starting,
            Cause::KeysLate if row.is_open() => Outcome::KeysLate,
            _ if row.is_open() => Outcome::Drained,
            _ if step.next.is_some_and(|next| row.until == Some(next.from) && !next.cause.is_routine()) => {
                Outcome::Failed
            }
            _ if has(Cause::Drained) => Outcome::Undrained,
            _ if has(Cause::Withdrawn) => Outcome::Returned,
            _ if has(Cause::KeysLate) => Outcome::KeysCameLate,
            _ => Outcome::Started,
        }
    }

    /// Returns the words for one subject, and for several.
    fn words(self) -> [&'static str; 2] {
        match self {
            Outcome::Restarted => ["stopped cleanly and came back"; 2],
            Outcome::Joined => ["joined"; 2],
            Outcome::Replaced => ["was replaced", "were replaced"],
            Outcome::Undrained => ["was drained and came back", "were drained and came back"],
            Outcome::Returned => ["was withdrawn and came back", "were withdrawn and came back"],
            Outcome::Started => ["started"; 2],
            Outcome::KeysCameLate => ["had late keys after a restart"; 2],
            Outcome::KeysLate => ["has late keys after a restart", "have late keys after a restart"],
            Outcome::Removed => ["was removed", "were removed"],
            Outcome::Failed => {
                ["was taken out of service, and then failed", "were taken out of service, and then failed"]
            }
            Outcome::Left => ["stopped cleanly"; 2],
            Outcome::Stopped => ["stopped cleanly and is still away", "stopped cleanly and are still away"],
            Outcome::Drained => ["is still drained", "are still drained"],
            Outcome::Starting => ["is still starting", "are still starting"],
        }
    }
}

/// One subject of a deploy.
struct Participant<'a> {
    row: &'a Row,
    /// Those of its drains.
    reasons: BTreeSet<&'a str>,
}

/// Sorts the subjects of a deploy by what became of them. A replaced member stands for its instances.
fn outcomes<'a>(steps: &[&Entry<'a>], replaced: &Replaced<'_>) -> BTreeMap<Outcome, Vec<Participant<'a>>> {
    let mut by_subject = BTreeMap::<_, Vec<&Entry<'a>>>::new();
    for step in steps {
        by_subject.entry(subject(step.rows[0])).or_default().push(step);
    }

    let mut outcomes = BTreeMap::<Outcome, Vec<Participant<'a>>>::new();
    for steps in by_subject.values() {
        let row = steps[0].rows[0];
        let drains = steps.iter().filter(|step| step.cause == Cause::Drained);
        let reasons = drains.filter_map(|step| step.rows[0].why.as_deref());

        let participants = outcomes.entry(Outcome::of(steps, replaced)).or_default();
        match participants.last_mut() {
            Some(member) if member.row.instance.is_none() && member.row.member == row.member => {
                member.reasons.extend(reasons)
            }
            _ => participants.push(Participant { row, reasons: reasons.collect() }),
        }
    }
    outcomes
}

/// Returns the reasons of some participants in brackets, unless there are none or too many.
fn reasons(participants: &[Participant<'_>]) -> String {
    let reasons = BTreeSet::from_iter(participants.iter().flat_map(|participant| &participant.reasons).copied());
    if (1..=MAX_NAMED).contains(&reasons.len()) {
        format!(" ({})", Vec::from_iter(reasons).join("; "))
    } else {
        String::new()
    }
}

/// Names or counts some participants. Also returns their reasons, unless each name is followed by its own.
fn who_and_why(participants: &[Participant<'_>]) -> (String, String) {
    let rows = Vec::from_iter(participants.iter().map(|participant| participant.row));
    let who = match participants {
        [one] => spelt(one.row),
        [one, other] if one.reasons == other.reasons => format!("{} and {}", spelt(one.row), spelt(other.row)),
        [one, other] => {
            let [one, other] = [one, other].map(|it| spelt(it.row) + &reasons(std::slice::from_ref(it)));
            return (format!("{one} and {other}"), String::new());
        }
        _ if rows[0].instance.is_none() => format!("{} members", rows.len()),
        _ => instances_on_hosts(&rows),
    };
    (who, reasons(participants))
}

/// Describes the `steps` of a deploy, which are not empty. If they have one subject, the sentence leaves it out.
pub(super) fn text(steps: &[&Entry<'_>], replaced: &Replaced<'_>) -> String {
    let rows = Vec::from_iter(steps.iter().map(|step| step.rows[0]));
    let is_one_subject = steps.iter().all(|step| step.subject == steps[0].subject);
    let outcomes = outcomes(steps, replaced);

    let mut clauses = Vec::new();
    let mut shared_reasons = String::new();
    for (outcome, participants) in &outcomes {
        let what = outcome.words()[usize::from(participants.len() > 1)];
        let (who, why) = who_and_why(participants);
        let mut clause = if is_one_subject { what.to_owned() } else { format!("{who} {what}") };
        if outcomes.len() == 1 {
            shared_reasons = why;
        } else {
            clause += &why;
        }
        clauses.push(clause);
    }

    let mut text = clauses.join("; ");
    let is_one_service = rows.iter().all(|row| row.instance.is_some() && row.services == rows[0].services);
    if is_one_service && !is_one_subject {
        text = format!("{}: {text}", rows[0].service());
    }

    let ends = rows.iter().map(|row| if replaced.is_last_stop(row) { row.from } else { end(row) });
    let span = ends.max().unwrap_or(0).saturating_sub(rows[0].from);
    if span >= SECOND / 2 && !rows.iter().any(|row| replaced.is_ongoing(row)) {
        text += &format!(", in {}", in_words(span));
    }
    text += &shared_reasons;

    // Each rolling restart of the agents includes this node. Its own row says what it missed.
    let has_own_stop = rows.iter().any(|row| row.cause == Cause::OwnStop);
    text + if has_own_stop { "; this node was among them, and saw nothing meanwhile" } else { caveat(&rows) }
}
