//! What the history says still lasts, for the list of problems.

use std::collections::{BTreeMap, BTreeSet};

use super::History;
use super::cause::Cause;
use super::record::Record;
use super::row::{Millis, Row};

/// A copy, so that nobody holds the record's lock while reading all members.
#[derive(Default)]
pub(crate) struct Ongoing {
    /// The listed members that are away, by name.
    pub(crate) members: BTreeMap<String, AbsentMember>,
    /// The instances that do not serve, by service.
    pub(crate) instances: BTreeMap<String, Vec<AbsentInstance>>,
    /// The services without a serving instance, by name.
    pub(crate) outages: BTreeMap<String, Outage>,
    /// How many members died, never returned, and are no longer listed.
    pub(crate) lost_members: usize,
}

pub(crate) struct AbsentMember {
    pub(crate) at_ms: Millis,
    pub(crate) zone: Option<Box<str>>,
    /// The services that it took with it.
    pub(crate) services: Box<[Box<str>]>,
}

pub(crate) struct AbsentInstance {
    pub(crate) member: String,
    pub(crate) id: String,
    pub(crate) at_ms: Millis,
    /// `None` if the absence is part of a deploy.
    pub(crate) failure: Option<Failure>,
    pub(crate) why: Option<String>,
}

#[derive(Clone, Copy)]
pub(crate) enum Failure {
    Check,
    Lapse,
}

pub(crate) struct Outage {
    pub(crate) at_ms: Millis,
    /// The service's last members, if it is lost. Otherwise empty.
    pub(crate) lost_with: Vec<String>,
}

impl History {
    pub(crate) fn now_ms(&self) -> Millis {
        (self.now)()
    }

    /// Returns `None` until the stored rows have been compared with the cluster, since they may be long out of date.
    pub(crate) fn ongoing(&self) -> Option<Ongoing> {
        let record = self.record();
        if !record.is_watching() {
            return None;
        }
        let mut ongoing = Ongoing { outages: outages(&record, self.now_ms()), ..Ongoing::default() };

        for (_, row) in record.member_rows.iter() {
            if row.is_open() && record.is_listed(&row.member) {
                let absent = AbsentMember { at_ms: start(row), zone: row.zone.clone(), services: row.services.clone() };
                ongoing.members.insert(row.member.to_string(), absent);
            } else if row.is_lost() {
                ongoing.lost_members += 1;
            }
        }

        for (_, row) in record.instance_rows.iter() {
            if !row.is_ongoing() || row.is_excused || row.cause == Cause::Unserved {
                continue;
            }
            let failure = match row.cause {
                Cause::Failing => Some(Failure::Check),
                Cause::Lapsed => Some(Failure::Lapse),
                _ => None,
            };
            ongoing.instances.entry(row.service().to_owned()).or_default().push(AbsentInstance {
                member: row.member.to_string(),
                id: row.instance.as_deref().unwrap_or_default().to_owned(),
                at_ms: start(row),
                failure,
                why: row.why.as_deref().map(str::to_owned),
            });
        }
        Some(ongoing)
    }

    /// Returns just the names in [`Ongoing::outages`], which is cheap enough to do each second.
    pub(crate) fn unserved(&self) -> Option<BTreeSet<String>> {
        let record = self.record();
        if !record.is_watching() {
            return None;
        }
        Some(outages(&record, self.now_ms()).into_keys().collect())
    }
}

fn outages(record: &Record, now: Millis) -> BTreeMap<String, Outage> {
    let mut outages = BTreeMap::new();
    for (_, row) in record.instance_rows.iter() {
        if row.cause == Cause::Unserved && row.is_open() && !row.is_excused {
            outages.insert(row.service().to_owned(), Outage { at_ms: start(row), lost_with: Vec::new() });
        }
    }

    for (service, loss) in record.losses() {
        if loss.alerts(now) == Some(true) {
            let outage = outages.entry(service.to_owned()).or_insert(Outage { at_ms: loss.at, lost_with: Vec::new() });
            outage.lost_with = loss.members.iter().map(ToString::to_string).collect();
        }
    }
    outages
}

/// Returns when a row began by the present clock, so that a step of the clock does not change its age.
fn start(row: &Row) -> Millis {
    row.from.saturating_add_signed(row.clock_step)
}
