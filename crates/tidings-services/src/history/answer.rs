//! The answer of `GET /v1/history`. Absences are stored one by one, and summarised here.

mod deploy;
mod filter;
pub(super) mod groups;
mod incident;
mod replaced;

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use self::filter::Names;
use self::groups::Group;
use self::incident::{Context, Incident};
use self::replaced::Replaced;
use super::record::Record;
use super::row::{Millis, Row, SECOND};
use crate::keys::ALL_IDS;

const DEFAULT_LIMIT: usize = 100;
/// A page ends early once it has this many absences.
const MAX_PER_PAGE: usize = 500;
/// An incident lists this many absences, unless the lost members are asked for.
const MAX_PER_INCIDENT: usize = 1_000;

/// The parameters of `GET /v1/history`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Question {
    member: Option<String>,
    service: Option<String>,
    /// With `false`, `member` and `service` may be parts of names.
    exact: Option<bool>,
    since_s: Option<u64>,
    lost: bool,
    trouble: bool,
    before_ms: Option<Millis>,
    limit: Option<usize>,
}

/// The JSON of `GET /v1/history`.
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

/// A group, and what the filters leave of it.
struct Match<'a> {
    at: Millis,
    group: &'a Group<'a>,
    wanted: Vec<&'a Row>,
}

impl Question {
    pub(super) fn answer(&self, record: &Record, now: Millis) -> Answer {
        let lost_rows = record.member_rows.iter().filter(|(_, row)| row.is_lost());
        let lost_members = lost_rows.filter(|(_, row)| !record.is_listed(&row.member)).count();
        let (incidents, next_before_ms) =
            if self.limit == Some(0) { (Vec::new(), None) } else { self.page(record, now) };

        let lost = record.losses().filter(|(_, loss)| loss.alerts(now) == Some(true));
        let lost_services = Vec::from_iter(lost.map(|(name, loss)| LostService {
            name: name.to_owned(),
            at_ms: loss.at,
            members: loss.members.iter().cloned().collect(),
        }));
        Answer { synced: record.is_watching(), now_ms: now, incidents, next_before_ms, lost_services, lost_members }
    }

    /// Returns a page of incidents, and where the next one begins.
    fn page(&self, record: &Record, now: Millis) -> (Vec<Incident>, Option<Millis>) {
        let rows = record.member_rows.by_subject().chain(record.instance_rows.by_subject());
        let rows = Vec::from_iter(rows.filter(|row| self.shows(row, now)));
        let entries = groups::entries(&rows);
        let replaced = Replaced::find(record);
        let groups = groups::of(&entries, &replaced);

        let names = Names::new(record, self.member.as_deref(), self.service.as_deref(), self.exact == Some(false));
        let mut matches =
            Vec::from_iter(groups.iter().filter_map(|group| self.matching(group, &names, &replaced, now)));
        matches.retain(|it| self.before_ms.is_none_or(|end| it.at < end));
        // An effect is listed after its cause, even if both began at once.
        matches.sort_by_key(|it| Reverse((it.at, it.wanted[0].cause)));

        // Otherwise, newer problems would hide an older one. The size of the tables bounds this page.
        let is_paged = !self.is_about_present() || self.limit.is_some();
        let context = Context::new(&rows, &groups, replaced, now);
        let mut incidents = Vec::<Incident>::new();
        let mut listed = 0;
        for Match { at, group, wanted } in matches {
            // A page never ends within a millisecond, since the next one could not begin there.
            let is_full = incidents.len() >= self.limit.unwrap_or(DEFAULT_LIMIT) || listed >= MAX_PER_PAGE;
            if let Some(end) = incidents.last().map(|last| last.at_ms).filter(|end| is_paged && is_full && *end != at) {
                return (incidents, Some(end));
            }

            let count = if self.lost { wanted.len() } else { wanted.len().min(MAX_PER_INCIDENT) };
            listed += count;
            incidents.push(Incident::new(group, &wanted, count, &context));
        }
        (incidents, None)
    }

    fn is_about_present(&self) -> bool {
        self.since_s == Some(0)
    }

    fn shows(&self, row: &Row, now: Millis) -> bool {
        // A stored history may have a row for the drain of a whole service, which is no instance.
        let is_bookkeeping = row.instance.as_deref() == Some(ALL_IDS);
        // The web UI asks for the present each second.
        let is_past = self.is_about_present() && !row.is_open();
        !is_past && !row.has_expired(now) && !is_bookkeeping
    }

    fn matching<'a>(
        &self,
        group: &'a Group<'a>,
        names: &Names,
        replaced: &Replaced<'_>,
        now: Millis,
    ) -> Option<Match<'a>> {
        let is_wanted = |row: &&Row| {
            // Otherwise, each scale-in would be part of every answer for a month.
            let end = if replaced.is_awaited(row) { now } else { row.changed_at() };
            self.admits(row, names)
                && self.since_s.is_none_or(|since| now.saturating_sub(end) <= since.saturating_mul(SECOND))
        };

        let mut wanted = Vec::from_iter(group.iter().flat_map(|entry| entry.rows).copied().filter(is_wanted));
        wanted.sort_by_key(|row| row.from);
        Some(Match { at: wanted.first()?.from, group, wanted })
    }

    fn admits(&self, row: &Row, names: &Names) -> bool {
        names.admit(row) && (!self.lost || row.is_lost()) && (!self.trouble || !row.cause.is_routine())
    }
}
