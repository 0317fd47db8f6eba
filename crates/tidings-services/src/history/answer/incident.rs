//! An incident and its absences, as JSON and in words.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::deploy;
use super::groups::{Entry, Group, MAX_GAP, MAX_SPAN};
use super::replaced::Replaced;
use crate::history::cause::Cause;
use crate::history::row::{MINUTE, Millis, Row, SECOND, in_words};
use crate::history::rows::subject;
use crate::history::series::last;
use crate::history::tally::{Tally, common_cause, text};
use crate::keys::DEFAULT_ID;

/// Failures that begin this soon after a deploy of the same instances are told with it.
const AFTER_DEPLOY: Millis = 15 * MINUTE;
/// The deaths that make a node isolated began at most this long before.
const BEFORE_ISOLATION: Millis = 2 * MINUTE;
/// News arrives late for this long after this node's own pause or isolation.
const CATCHING_UP: Millis = 10 * SECOND;

#[derive(Serialize)]
pub(super) struct Incident {
    pub(super) at_ms: Millis,
    text: String,
    zone: Option<Box<str>>,
    routine: bool,
    total: usize,
    /// The time for which at least one of its subjects was away.
    length_ms: Option<Millis>,
    until_ms: Option<Millis>,
    ongoing: bool,
    absences: Vec<Absence>,
}

#[derive(Serialize)]
struct Absence {
    member: Box<str>,
    instance: Option<Box<str>>,
    services: Box<[Box<str>]>,
    at_ms: Millis,
    length_ms: Option<Millis>,
    ongoing: bool,
    times: u64,
    cause: &'static str,
    text: String,
    own_trouble: bool,
}

/// What else happened, as far as it bears on an incident.
pub(super) struct Context<'a> {
    own_troubles: Vec<&'a Row>,
    groups: &'a [Group<'a>],
    replaced: Replaced<'a>,
    now: Millis,
}

impl<'a> Context<'a> {
    pub(super) fn new(rows: &[&'a Row], groups: &'a [Group<'a>], replaced: Replaced<'a>, now: Millis) -> Context<'a> {
        let deaths = Vec::from_iter(rows.iter().copied().filter(|row| row.cause.is_death()));
        let own_troubles = rows.iter().copied().filter(|row| match row.cause {
            Cause::OwnIsolation => !have_really_ended(&deaths, row, now),
            cause => cause == Cause::OwnPause,
        });
        Context { own_troubles: own_troubles.collect(), groups, replaced, now }
    }

    /// Returns the trouble of this node that may be the real cause of a row, or may have moved its times, as the end of a sentence.
    fn own_trouble(&self, row: &Row) -> Option<String> {
        // A node finds that it is isolated only after the deaths that show it.
        let coincides = |trouble: &&&Row| {
            let lead = if trouble.cause == Cause::OwnIsolation { MAX_SPAN } else { MAX_GAP };
            let end = trouble.until.unwrap_or(self.now).saturating_add(CATCHING_UP);
            let time = trouble.from.saturating_sub(lead)..=end;
            time.contains(&row.from) || row.until.is_some_and(|until| time.contains(&until))
        };
        let is_of_others = row.instance.is_some() || row.cause.is_death() || row.cause == Cause::Stopped;
        let trouble = if is_of_others { self.own_troubles.iter().find(coincides) } else { None }?;
        Some(format!("; this node was itself {} at about that time", trouble.cause.words().1))
    }

    /// Says that nobody waits for the end of the open `rows`, as the end of a sentence.
    fn given_up(&self, rows: &[&Row]) -> &'static str {
        let mut open = rows.iter().filter(|row| row.is_open()).peekable();
        let applies = open.peek().is_some() && open.all(|row| self.replaced.is_given_up(row));
        if applies { "; no longer expected back" } else { "" }
    }

    /// Says how long before the failures of a `group` all its instances were deployed, as the end of a sentence.
    fn deploy_before(&self, group: &Group<'_>) -> Option<String> {
        let (failed, at) = (BTreeSet::from_iter(group.iter().map(|entry| entry.subject)), group[0].from());
        let recent = self.groups.iter().filter(|it| it[0].cause.is_routine() && it[0].from() <= at);
        let recent = recent.filter(|it| at.saturating_sub(it[it.len() - 1].from()) <= AFTER_DEPLOY);
        let covers = |it: &&Group<'_>| failed.is_subset(&it.iter().map(|step| step.subject).collect());
        let steps = recent.filter(covers).max_by_key(|it| it[0].from())?;

        let own = steps.iter().rfind(|step| step.subject == group[0].subject && step.from() <= at)?;
        let reason =
            steps.iter().filter(|step| step.cause == Cause::Drained).find_map(|step| step.rows[0].why.as_ref());
        let reason = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
        Some(format!(
            "; the first failed {} after its deploy{reason}",
            in_words(at.saturating_sub(deploy::end(own.rows[0])))
        ))
    }
}

/// Returns whether the members that this node lost in an `isolation` were down. Its own link was then not at fault.
fn have_really_ended(deaths: &[&Row], isolation: &Row, now: Millis) -> bool {
    let (from, until) = (isolation.from.saturating_sub(BEFORE_ISOLATION), isolation.until.unwrap_or(now));
    let mut lost = deaths.iter().filter(|death| death.from <= until && death.changed_at() >= from).peekable();
    lost.peek().is_some() && lost.all(|death| !death.cause.may_be_cut())
}

impl Incident {
    /// Describes some `rows` of a `group`, and lists the latest `count`.
    pub(super) fn new(group: &Group<'_>, rows: &[&Row], count: usize, context: &Context<'_>) -> Incident {
        let mut by_subject = BTreeMap::<_, Vec<&Row>>::new();
        for row in rows {
            by_subject.entry(subject(row)).or_default().push(row);
        }
        let routine = group[0].cause.is_routine();

        let is_measured = |row: &&Row| !context.replaced.is_given_up(row);
        let measured = by_subject.values().filter(|rows| rows.iter().all(is_measured));
        let lengths: Option<Vec<Millis>> = measured.map(|rows| time_away(rows, context.now)).collect();
        let longest = match lengths {
            Some(lengths) if !routine || (rows.len() == 1 && !context.replaced.covers(rows[0])) => {
                lengths.into_iter().max()
            }
            _ => None,
        };
        let length_ms = match longest {
            Some(longest) if by_subject.len() > 1 => {
                Some(longest.max(time_any_away(rows.iter().copied().filter(is_measured), context.now)))
            }
            _ => longest,
        };

        let text = if routine && rows.len() > 1 {
            let chosen = BTreeSet::from_iter(rows.iter().map(|row| std::ptr::from_ref(*row)));
            let is_chosen = |step: &&Entry<'_>| chosen.contains(&std::ptr::from_ref(step.rows[0]));
            deploy::text(&Vec::from_iter(group.iter().copied().filter(is_chosen)), &context.replaced)
        } else if rows[0].cause == Cause::Stopped && context.replaced.covers(rows[0]) {
            "replaced: it shut down cleanly, and a new member took over".to_owned()
        } else if routine {
            text(rows, 1) + &context.own_trouble(rows[0]).unwrap_or_default()
        } else {
            let latest = Vec::from_iter(by_subject.values().map(|rows| last(rows)));
            let each = longest.filter(|longest| length_ms > Some(longest.saturating_add(MAX_GAP)));
            trouble_text(group, rows, &latest, each, context)
        };

        let is_over = !rows.iter().any(|row| context.replaced.is_ongoing(row));
        let until_ms = rows.iter().map(|row| row.changed_at()).max().filter(|_| is_over);
        Incident {
            at_ms: rows[0].from,
            text,
            zone: shared_zone(rows.iter().copied()),
            routine,
            total: rows.len(),
            length_ms,
            until_ms,
            ongoing: rows.iter().any(|row| context.replaced.is_ongoing(row) && is_measured(row)),
            absences: rows[rows.len() - count..].iter().map(|row| Absence::new(row, context)).collect(),
        }
    }
}

/// Describes some `rows` of a `group`. `latest` has the latest of each subject; a single subject is left out.
/// `each` is the longest time that one was away, if the incident lasted clearly longer.
fn trouble_text(
    group: &Group<'_>,
    rows: &[&Row],
    latest: &[&Row],
    each: Option<Millis>,
    context: &Context<'_>,
) -> String {
    let (first, count, what) = (rows[0], latest.len(), text(rows, latest.len()));
    let place = match shared_zone(group.iter().map(|entry| last(entry.rows))) {
        Some(zone) if first.instance.is_none() => format!(" of zone {zone}"),
        _ => String::new(),
    };

    let mut text = match (count, &first.instance) {
        (1, _) => what,
        _ if first.cause == Cause::Unserved => format!("{count} services {what}"),
        (_, Some(_)) => format!("{}: {} {what}", first.service(), instances_on_hosts(latest)),
        (_, None) => format!("{count} members{place} went away {}; {what}", manner(group)),
    };
    match latest.iter().filter(|row| row.is_open()).count() {
        0 => text.extend(each.map(|each| format!("; in turn, each for at most {}", in_words(each.max(SECOND))))),
        open if open == count => {}
        1 => text += "; 1 is not back",
        open => text += &format!("; {open} are not back"),
    }
    text += context.given_up(latest);
    if subjects(group) > count {
        text += &format!(
            "; {} more{place} went away with {}",
            subjects(group) - count,
            if count == 1 { "it" } else { "them" }
        );
    }

    let is_of_service = subjects(group) > 1 && matches!(first.cause, Cause::Failing | Cause::Lapsed);
    if is_of_service && let Some(deploy) = context.deploy_before(group) {
        text += &deploy;
    }
    text.extend(rows.iter().find_map(|row| context.own_trouble(row)));
    text
}

impl Absence {
    fn new(row: &Row, context: &Context<'_>) -> Absence {
        let rows = &[row];
        let own_trouble = context.own_trouble(row);
        let is_given_up = context.replaced.is_given_up(row);
        Absence {
            member: row.member.clone(),
            instance: row.instance.clone(),
            services: row.services.clone(),
            at_ms: row.from,
            length_ms: time_away(rows, context.now).filter(|_| !is_given_up),
            ongoing: row.is_ongoing() && !is_given_up,
            times: row.times().into(),
            cause: common_cause(rows).words().0,
            own_trouble: own_trouble.is_some(),
            text: text(rows, 1) + context.given_up(rows) + &own_trouble.unwrap_or_default(),
        }
    }
}

fn has_length(row: &Row) -> bool {
    !row.cause.is_moment() && !row.is_removal()
}

/// Returns the time for which one subject was really away, if it is known.
fn time_away(rows: &[&Row], now: Millis) -> Option<Millis> {
    if !has_length(rows[0]) {
        return None;
    }
    let ongoing: Millis = rows.iter().filter(|row| row.is_ongoing()).map(|row| row.length(now)).sum();
    Some(Tally::of(rows.iter().copied()).away?.saturating_add(ongoing))
}

/// Returns the time that any of these rows covers. They are in order of time. A merged row has lost its times.
fn time_any_away<'a>(rows: impl Iterator<Item = &'a Row>, now: Millis) -> Millis {
    let (mut total, mut covered_until): (Millis, Millis) = (0, 0);
    for row in rows.filter(|row| row.repeats == 0) {
        let end = row.from.saturating_add(row.length(now));
        total += end.saturating_sub(covered_until.max(row.from));
        covered_until = covered_until.max(end);
    }
    total
}

fn subjects(group: &Group<'_>) -> usize {
    BTreeSet::from_iter(group.iter().map(|entry| entry.subject)).len()
}

fn manner(group: &Group<'_>) -> &'static str {
    let overlap =
        group.iter().all(|entry| last(entry.rows).until.is_none_or(|until| until >= group[group.len() - 1].from()));
    if overlap { "together" } else { "in quick succession" }
}

fn shared_zone<'a>(mut rows: impl Iterator<Item = &'a Row>) -> Option<Box<str>> {
    let zone = &rows.next()?.zone;
    if rows.all(|row| row.zone == *zone) { zone.clone() } else { None }
}

/// Counts `rows`, which are about several different instances.
pub(super) fn instances_on_hosts(rows: &[&Row]) -> String {
    let hosts = BTreeSet::from_iter(rows.iter().map(|row| &row.member)).len();
    if hosts == 1 {
        format!("{} instances on {:.100}", rows.len(), rows[0].member)
    } else {
        format!("{} instances on {hosts} hosts", rows.len())
    }
}

/// Names the subject of a row, as in `web-1` or `orders/blue at web-1`.
pub(super) fn spelt(row: &Row) -> String {
    match row.instance.as_deref() {
        None => format!("{:.100}", row.member),
        Some(DEFAULT_ID) => format!("{} at {:.100}", row.service(), row.member),
        Some(id) => format!("{}/{id} at {:.100}", row.service(), row.member),
    }
}
