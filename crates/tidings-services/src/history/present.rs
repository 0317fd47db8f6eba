//! What the history says still lasts, for the list of problems.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use tidings_driver::Snapshot;

use super::History;
use super::cause::Cause;
use super::observer::run;
use super::record::Record;
use super::record::losses::SHOWN_FOR;
use super::row::{HOUR, Millis, Row, WAS_DRAINED};

/// A copy, so that nobody holds the record's lock while reading all members.
#[derive(Default)]
pub(crate) struct Ongoing {
    /// The listed members that are away, by name.
    pub(crate) members: BTreeMap<String, AbsentMember>,
    /// The deaths that an earlier run has seen, each with its time. The node knows them too, unless its files lack ids.
    pub(crate) stored_deaths: BTreeMap<String, Millis>,
    /// The absent members that nobody expects back: the drained, the forgotten and the replaced.
    pub(crate) unexpected: BTreeSet<String>,
    /// The instances that do not serve, by service.
    pub(crate) instances: BTreeMap<String, Vec<AbsentInstance>>,
    /// The services without a serving instance, by name.
    pub(crate) outages: BTreeMap<String, Outage>,
    /// How many members died, never returned, and are no longer listed.
    pub(crate) lost_members: usize,
    /// The recent lapses that their services have made up for, by service. Their members still have the marks.
    pub(crate) past_lapses: BTreeMap<String, Vec<AbsentInstance>>,
    /// The outages that have ended within the last hour, by service.
    pub(crate) past_outages: BTreeMap<String, PastOutages>,
    /// The addresses of the seeds at which this node has known a member, also in an earlier run.
    pub(crate) known_seeds: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct PastOutages {
    pub(crate) times: u32,
    pub(crate) total_ms: Millis,
    pub(crate) last_end_ms: Millis,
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

#[derive(Default)]
pub(crate) struct Outage {
    pub(crate) at_ms: Millis,
    /// The service's last members, if it is lost. Otherwise empty.
    pub(crate) lost_with: Vec<String>,
    /// The other absent members for which it waits.
    pub(crate) awaited: Vec<String>,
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
        let now = self.now_ms();
        let mut ongoing =
            Ongoing { outages: outages(&record, now), known_seeds: record.known_seeds.clone(), ..Ongoing::default() };

        ongoing.unexpected.extend(record.unexpected().map(|(name, _)| name.to_owned()));
        for (_, row) in record.member_rows.iter().filter(|(_, row)| row.is_open()) {
            for service in &row.services {
                if let Some(outage) = ongoing.outages.get_mut(&**service)
                    && record.keeps_outage(row, outage.at_ms.saturating_add_signed(-row.clock_step))
                {
                    outage.awaited.push(row.member.to_string());
                }
            }

            if record.is_stored_death(row) {
                ongoing.stored_deaths.insert(row.member.to_string(), start(row));
            }
            if row.why.as_deref() == Some(WAS_DRAINED) {
                ongoing.unexpected.insert(row.member.to_string());
            }
            if record.is_listed(&row.member) {
                ongoing.members.insert(row.member.to_string(), AbsentMember::of(row));
            } else if row.is_lost() {
                ongoing.lost_members += 1;
            }
        }

        for (_, row) in record.instance_rows.iter() {
            let service = || row.service().to_owned();
            match (row.cause, row.until) {
                (Cause::Unserved, Some(end)) if end.abs_diff(now) < HOUR && row.repeats == 0 => {
                    let past = ongoing.past_outages.entry(service()).or_default();
                    past.times += 1;
                    past.total_ms += row.length(now);
                    past.last_end_ms = past.last_end_ms.max(end);
                }
                (Cause::Unserved, _) => {}
                (Cause::Lapsed, None) if row.is_excused && row.length(now) < SHOWN_FOR => {
                    ongoing.past_lapses.entry(service()).or_default().push(AbsentInstance::of(row));
                }
                _ if row.is_ongoing() && !row.is_excused => {
                    ongoing.instances.entry(service()).or_default().push(AbsentInstance::of(row));
                }
                _ => {}
            }
        }
        Some(ongoing)
    }

    /// Stands in for [`History::ongoing`] until then. It only dates the absences that the node itself lists.
    pub(crate) fn stored_absences(&self) -> Ongoing {
        let record = self.record();
        let open = record.member_rows.iter().filter(|(_, row)| row.is_open());
        Ongoing {
            members: open.map(|(_, row)| (row.member.to_string(), AbsentMember::of(row))).collect(),
            ..Ongoing::default()
        }
    }

    /// See [`Record::without_excused`].
    pub(crate) fn without_excused<'a>(&self, snapshot: &'a Snapshot) -> Cow<'a, Snapshot> {
        self.record().without_excused(snapshot)
    }

    /// Returns the members whose present absence was announced by a drain, or accepted by an operator. The latest come first.
    pub fn excused(&self) -> Vec<String> {
        let (record, now) = (self.record(), self.now_ms());
        let absences = record.member_rows.iter().rev().map(|(_, row)| row).filter(|row| row.is_open());
        let excused =
            absences.filter(|row| row.why.as_deref() == Some(WAS_DRAINED) || record.is_forgotten(&row.member));
        excused.filter(|row| !row.has_expired(now)).map(|row| row.member.to_string()).collect()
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

impl Record {
    /// Leaves out the excused members that the node lists like any dead one: the forgotten and the replaced, and the drained
    /// that it has fetched again, until their keys arrive.
    pub(super) fn without_excused<'a>(&self, snapshot: &'a Snapshot) -> Cow<'a, Snapshot> {
        let keyless = snapshot.members.iter().filter(|member| !member.is_live() && member.state.max_version() == 0);
        let ends = keyless.filter_map(|member| self.member_rows.open((member.name(), None)));
        let drained = ends.filter(|(_, end)| end.why.as_deref() == Some(WAS_DRAINED));

        let mut excused = BTreeSet::new();
        for (name, excused_run) in self.unexpected().chain(drained.map(|(_, end)| (&*end.member, end.run))) {
            if snapshot.member(name).is_some_and(|member| !member.is_live() && run(member) == excused_run) {
                excused.insert(name);
            }
        }

        let mut rest = Cow::Borrowed(snapshot);
        if !excused.is_empty() {
            rest.to_mut().members.retain(|member| !excused.contains(member.name()));
        }
        rest
    }
}

impl AbsentMember {
    fn of(row: &Row) -> AbsentMember {
        AbsentMember { at_ms: start(row), zone: row.zone.clone(), services: row.services.clone() }
    }
}

impl AbsentInstance {
    fn of(row: &Row) -> AbsentInstance {
        AbsentInstance {
            member: row.member.to_string(),
            id: row.instance.as_deref().unwrap_or_default().to_owned(),
            at_ms: start(row),
            failure: match row.cause {
                Cause::Failing => Some(Failure::Check),
                Cause::Lapsed => Some(Failure::Lapse),
                _ => None,
            },
            why: row.why.as_deref().map(str::to_owned),
        }
    }
}

fn outages(record: &Record, now: Millis) -> BTreeMap<String, Outage> {
    let mut outages = BTreeMap::new();
    for (_, row) in record.instance_rows.iter() {
        if row.cause == Cause::Unserved && row.is_open() && !row.is_excused {
            outages.insert(row.service().to_owned(), Outage { at_ms: start(row), ..Outage::default() });
        }
    }

    for (service, loss) in record.losses() {
        if loss.alerts(now) == Some(true) {
            let outage = outages.entry(service.to_owned()).or_insert(Outage { at_ms: loss.at, ..Outage::default() });
            outage.lost_with = loss.members.iter().map(ToString::to_string).collect();
        }
    }
    outages
}

/// Returns when a row began by the present clock, so that a step of the clock does not change its age.
fn start(row: &Row) -> Millis {
    row.from.saturating_add_signed(row.clock_step)
}
