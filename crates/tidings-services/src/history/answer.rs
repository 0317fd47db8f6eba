//! The answer of `GET /v1/history`: rows that began together form an incident.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::record::Record;
use super::row::{Cause, Millis, RETENTION, Row, SECOND};

/// An absence joins an incident if it began this soon after the previous one, and within [`MAX_SPAN`] of the first.
const MAX_GAP: Millis = 5 * SECOND;
const MAX_SPAN: Millis = 30 * SECOND;

const DEFAULT_LIMIT: usize = 100;
/// A page ends early once it has this many absences.
const MAX_PER_PAGE: usize = 500;
/// An incident lists this many absences, unless the lost members are asked for.
const MAX_PER_INCIDENT: usize = 100;

/// The parameters of the request.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Question {
    member: Option<String>,
    service: Option<String>,
    since_s: Option<u64>,
    lost: bool,
    before_ms: Option<Millis>,
    limit: Option<usize>,
}

/// A page of incidents, and what is lost.
#[derive(Serialize)]
pub struct Answer {
    synced: bool,
    now_ms: Millis,
    /// The latest first.
    incidents: Vec<Incident>,
    next_before_ms: Option<Millis>,
    lost_services: Vec<LostService>,
    /// The number of members that died, never returned, and are no longer listed.
    lost_members: usize,
}

#[derive(Serialize)]
struct LostService {
    name: String,
    at_ms: Millis,
    members: Vec<Box<str>>,
}

#[derive(Serialize)]
struct Incident {
    at_ms: Millis,
    text: String,
    zone: Option<Box<str>>,
    routine: bool,
    total: usize,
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
    times: u32,
    cause: &'static str,
    text: String,
    own_trouble: bool,
}

impl Question {
    pub(super) fn answer(&self, record: &Record, now: Millis) -> Answer {
        let rows = record.member_rows.iter().chain(record.instance_rows.iter()).map(|(_, row)| row);
        let rows = Vec::from_iter(rows.filter(|row| now.saturating_sub(row.changed_at()) <= RETENTION));
        let lost_members = rows.iter().filter(|row| row.is_lost() && !record.is_listed(&row.member)).count();
        let (incidents, next_before_ms) = if self.limit == Some(0) { (Vec::new(), None) } else { self.page(rows, now) };

        let lost = record.losses().filter(|(_, loss)| loss.alerts(now) == Some(true));
        let lost_services = Vec::from_iter(lost.map(|(name, loss)| LostService {
            name: name.to_owned(),
            at_ms: loss.at,
            members: loss.members.iter().cloned().collect(),
        }));
        Answer { synced: record.is_watching(), now_ms: now, incidents, next_before_ms, lost_services, lost_members }
    }

    /// Returns a page of incidents, and where the next one begins.
    fn page(&self, mut rows: Vec<&Row>, now: Millis) -> (Vec<Incident>, Option<Millis>) {
        rows.sort_by_key(|row| row.from);
        let is_trouble = |row: &&Row| matches!(row.cause, Cause::OwnPause | Cause::OwnIsolation);
        let troubles = Vec::from_iter(rows.iter().copied().filter(is_trouble));
        let max_listed = if self.lost { usize::MAX } else { MAX_PER_INCIDENT };

        let mut incidents = Vec::<Incident>::new();
        let mut listed = 0;
        for group in groups(&rows).iter().rev().filter(|group| self.before_ms.is_none_or(|end| group[0].from < end)) {
            let wanted = Vec::from_iter(group.iter().filter(|row| self.wants(row, now)).take(max_listed));
            if wanted.is_empty() {
                continue;
            }

            // A page never ends within a millisecond, since the next one could not begin there.
            let is_full = incidents.len() >= self.limit.unwrap_or(DEFAULT_LIMIT) || listed >= MAX_PER_PAGE;
            if let Some(end) = incidents.last().map(|last| last.at_ms).filter(|end| is_full && *end != group[0].from) {
                return (incidents, Some(end));
            }
            listed += wanted.len();
            incidents.push(Incident::new(group, wanted.iter().map(|row| Absence::new(row, &troubles, now)).collect()));
        }
        (incidents, None)
    }

    fn wants(&self, row: &Row, now: Millis) -> bool {
        self.member.as_ref().is_none_or(|member| **member == *row.member)
            && self.service.as_ref().is_none_or(|service| row.has_service(service))
            && self.since_s.is_none_or(|since| now.saturating_sub(row.changed_at()) <= since.saturating_mul(SECOND))
            && (!self.lost || row.is_lost())
    }
}

/// Groups rows that are in order of time. Deaths go together whatever their causes, and other rows only with their like.
fn groups<'a>(rows: &[&'a Row]) -> Vec<Vec<&'a Row>> {
    let mut groups = Vec::<Vec<&Row>>::new();
    let mut latest = BTreeMap::new();
    for row in rows {
        let kind = if row.cause.is_death() { Cause::Silent } else { row.cause };
        let index = latest.entry(kind).or_insert(groups.len());
        let belongs = |group: &&mut Vec<&Row>| {
            let (first, last) = (group[0], group[group.len() - 1]);
            let is_repeat = last.member == row.member
                && (row.instance.is_none() || (&last.instance, &last.services) == (&row.instance, &row.services));
            row.from - last.from <= MAX_GAP && row.from - first.from <= MAX_SPAN && !is_repeat
        };

        match groups.get_mut(*index).filter(belongs) {
            Some(group) => group.push(row),
            None => {
                *index = groups.len();
                groups.push(vec![row]);
            }
        }
    }
    groups
}

impl Incident {
    /// Describes a `group` that is not empty, and lists some of its `absences`.
    fn new(group: &[&Row], absences: Vec<Absence>) -> Incident {
        let (first, total) = (group[0], group.len());
        let zone = first.zone.clone().filter(|_| group.iter().all(|row| row.zone == first.zone));

        let mut causes = BTreeMap::<&str, usize>::new();
        group.iter().for_each(|row| *causes.entry(row.cause.words().1).or_default() += 1);
        let causes = Vec::from_iter(causes.iter().map(|(name, count)| format!("{count} {name}"))).join(", ");

        let subjects: BTreeSet<_> = group.iter().map(|row| (&row.member, &row.services, &row.instance)).collect();
        let what = match first.instance {
            _ if subjects.len() < total => "absences",
            Some(_) => "instances",
            None => "members",
        };
        let place = zone.as_ref().map(|zone| format!(", all in zone {zone}")).unwrap_or_default();
        let overlap = group.iter().all(|row| row.until.is_none_or(|until| until >= group[total - 1].from));
        let how = if overlap { "together" } else { "in quick succession" };
        let text = if total == 1 { first.text() } else { format!("{total} {what} {how}{place}: {causes}") };
        Incident { at_ms: first.from, text, zone, routine: first.cause.is_routine(), total, absences }
    }
}

impl Absence {
    fn new(row: &Row, troubles: &[&Row], now: Millis) -> Absence {
        // A node finds that it is isolated only after the deaths that show it.
        let coincides = |trouble: &&&Row| {
            let lead = if trouble.cause == Cause::OwnIsolation { MAX_SPAN } else { MAX_GAP };
            let end = trouble.until.unwrap_or(now).saturating_add(MAX_GAP);
            (trouble.from.saturating_sub(lead)..=end).contains(&row.from)
        };
        let trouble = if row.cause.is_death() { troubles.iter().find(coincides) } else { None };
        let caveat = trouble.map(|it| format!("; this node was itself {} at about that time", it.cause.words().1));

        Absence {
            member: row.member.clone(),
            instance: row.instance.clone(),
            services: row.services.clone(),
            at_ms: row.from,
            length_ms: (!row.cause.is_moment() || row.repeats > 0).then(|| row.length(now)),
            ongoing: row.is_open(),
            times: row.times(),
            cause: row.cause.words().0,
            text: row.text() + &caveat.unwrap_or_default(),
            own_trouble: trouble.is_some(),
        }
    }
}
