//! Records when instances of live members stop serving. Those of a member that ends are named in its own row.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Key, Known, Phase, Record, has_settled};
use crate::history::cause::Cause;
use crate::history::row::{Millis, Row, millis};
use crate::history::rows::{REPEAT_WINDOW, Rows, subject};
use crate::history::survey::{Survey, SurveyedInstance, is_meant_to_serve};
use crate::keys::STARTING_TIME;

/// The last that was seen of an instance. Data directories store this.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct KnownInstance {
    service: Box<str>,
    id: Box<str>,
    cause: Option<Cause>,
}

impl Known {
    /// Returns the services that this member is meant to serve.
    pub(super) fn services(&self) -> Box<[Box<str>]> {
        let undrained = self.instances.iter().filter(|instance| is_meant_to_serve(instance.cause));
        BTreeSet::from_iter(undrained.map(|instance| &instance.service)).into_iter().cloned().collect()
    }
}

/// What an instance has become.
struct Change<'a> {
    service: &'a str,
    id: &'a str,
    /// `None` if it serves.
    cause: Option<Cause>,
    why: Option<&'a str>,
}

/// What all changes of one member in one look have in common.
struct Circumstances<'a> {
    member: &'a str,
    zone: Option<Box<str>>,
    /// When this run of the member was first seen live.
    confirmed_at: Option<Millis>,
    /// If the changes may have happened at any time since this node stopped watching, that time.
    unseen_from: Option<Millis>,
    now: Millis,
}

impl Record {
    /// Compares the instances of each member with the survey. Returns whether any is starting.
    pub(super) fn compare_instances(&mut self, survey: &Survey, now: Millis) -> bool {
        let mut is_any_starting = false;
        let is_watching = self.is_watching();
        for (name, known) in &mut self.members {
            let surveyed = survey.of_member(name);
            let mut circumstances = known.circumstances(name, now);
            if !known.is_compared && (!is_watching || !known.instances.is_empty()) {
                circumstances.unseen_from = Some(self.blind_from);
            }

            let before = known.instances.clone();
            if known.is_live() {
                known.compare(surveyed, &circumstances, &mut self.instance_rows);
                is_any_starting |= surveyed.iter().any(|instance| instance.cause == Some(Cause::Starting));
            } else if known.phase == Phase::Ending {
                circumstances.now = self.member_rows.open((name, None)).map_or(now, |(_, row)| row.from);
                known.end_instances(surveyed, &circumstances, &mut self.instance_rows);
            }
            if known.instances != before {
                self.changed.insert(Key::Member(name.clone()));
            }
        }
        is_any_starting
    }

    /// Ends the stored absences of instances whose members are no longer known. No look would end them.
    pub(super) fn end_orphaned_instances(&mut self) {
        self.instance_rows.update_open(
            |row| row.is_ongoing() && row.cause != Cause::Unserved && !self.members.contains_key(&*row.member),
            |row| {
                let gone = self.member_rows.open((&row.member, None)).map(|(_, gone)| gone.from);
                row.end_unseen(gone.unwrap_or(self.blind_from));
            },
        );
    }

    /// Notes that the drained instances of a member that is gone for good went with it, when it `ended`.
    pub(super) fn remove_instances(&mut self, member: &str, ended: Millis) {
        let Some(known) = self.members.get(member) else { return };
        let circumstances = known.circumstances(member, ended);
        for KnownInstance { service, id, .. } in known.instances.iter().filter(|it| it.cause.is_some()) {
            let change = Change { service, id, cause: Some(Cause::Withdrawn), why: None };
            change.record(&circumstances, &mut self.instance_rows);
        }
    }
}

impl Known {
    fn circumstances<'a>(&self, member: &'a str, now: Millis) -> Circumstances<'a> {
        Circumstances { member, zone: self.zone.clone(), confirmed_at: self.confirmed_at, unseen_from: None, now }
    }

    /// Returns where an instance is in `instances`, which are sorted, or else where it belongs.
    fn position(&self, wanted: &SurveyedInstance) -> Result<usize, usize> {
        self.instances.binary_search_by_key(&(&wanted.service, &wanted.id), |known| (&known.service, &known.id))
    }

    /// Records how the instances of this live member have changed.
    fn compare(&mut self, surveyed: &[SurveyedInstance], circumstances: &Circumstances<'_>, rows: &mut Rows) {
        for instance in surveyed {
            // An address that is held from the member's former process says nothing about this one.
            if !instance.has_ended || instance.cause.is_some() {
                self.compare_one(instance, circumstances, rows);
            }
        }

        let is_settled = has_settled(self.confirmed_at, circumstances.now);
        if is_settled {
            self.remove_missing(surveyed, circumstances, rows);
        }
        let has_keys = self.confirmed_at.is_some() && !surveyed.is_empty();
        self.is_compared |= is_settled || has_keys || self.instances.is_empty();
    }

    fn compare_one(&mut self, instance: &SurveyedInstance, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let SurveyedInstance { service, id, cause, .. } = instance;
        let needs_record = match self.position(instance) {
            Ok(position) => {
                let before = std::mem::replace(&mut self.instances[position].cause, *cause);
                before != *cause || circumstances.unseen_from.is_some() || *cause == Some(Cause::Starting)
            }
            Err(position) => {
                self.instances
                    .insert(position, KnownInstance { service: service.clone(), id: id.clone(), cause: *cause });
                // A drain of an instance that was never registered is no absence.
                *cause != Some(Cause::Withdrawn)
            }
        };
        if needs_record {
            Change { service, id, cause: *cause, why: instance.why.as_deref() }.record(circumstances, rows);
        }
    }

    /// Records the instances that the member no longer has as withdrawn, and forgets them.
    fn remove_missing(&mut self, surveyed: &[SurveyedInstance], circumstances: &Circumstances<'_>, rows: &mut Rows) {
        for instance in std::mem::take(&mut self.instances) {
            if instance.find_in(surveyed).is_some() {
                self.instances.push(instance);
            } else if instance.cause != Some(Cause::Withdrawn) {
                let KnownInstance { service, id, .. } = &instance;
                Change { service, id, cause: Some(Cause::Withdrawn), why: None }.record(circumstances, rows);
            }
        }
    }

    /// Ends the absences of this member's instances, since its own absence has begun. Only a drain outlasts that.
    fn end_instances(&mut self, surveyed: &[SurveyedInstance], circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let Circumstances { member, unseen_from, now, .. } = *circumstances;
        for instance in &mut self.instances {
            let is_drained = match instance.find_in(surveyed) {
                Some(last) => !is_meant_to_serve(last.cause),
                None => unseen_from.is_none(),
            };
            match instance.cause {
                None | Some(Cause::Withdrawn) => continue,
                Some(Cause::Drained) if is_drained => continue,
                Some(_) => instance.cause = None,
            }
            if let Some((id, _)) = rows.open((member, Some((&instance.service, &instance.id)))) {
                rows.update(id, |row| row.close(unseen_from, now));
            }
        }
    }
}

impl KnownInstance {
    fn find_in<'a>(&self, surveyed: &'a [SurveyedInstance]) -> Option<&'a SurveyedInstance> {
        let position = surveyed.binary_search_by_key(&(&self.service, &self.id), |it| (&it.service, &it.id)).ok()?;
        Some(&surveyed[position])
    }
}

impl Change<'_> {
    fn record(&self, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        use Cause::{Drained, Failing, Starting, Withdrawn};

        let Circumstances { member, zone, confirmed_at, unseen_from, now } = circumstances;
        let mut from = *now;
        if let Some((id, open)) = rows.open((member, Some((self.service, self.id)))) {
            let is_same_drain = unseen_from.is_none() || open.why.as_deref() == self.why;
            match (open.cause, self.cause) {
                (Starting, Some(cause))
                    if cause == Failing || (cause == Starting && open.length(*now) >= millis(STARTING_TIME)) =>
                {
                    return rows.update(id, |row| (row.cause, row.why) = (Failing, self.why.map(Into::into)));
                }
                // It is back only once its check has passed.
                (Failing, Some(Starting)) => return,
                (before, Some(cause)) if before == cause && (cause != Drained || is_same_drain) => return,
                // The row of its member covers the start of an instance.
                (Starting, None) if !has_settled(*confirmed_at, open.from) => return drop(rows.remove(id)),
                (Withdrawn, Some(Drained)) if open.length(*now) <= REPEAT_WINDOW => {
                    // It was registered anew within one drain.
                    let drain = rows.about(subject(open)).nth(1);
                    if let Some((drain, _)) = drain.filter(|(_, it)| it.cause == Drained && it.until == Some(open.from))
                    {
                        rows.remove(id);
                        return rows.update(drain, |row| row.until = None);
                    }
                }
                _ => {}
            }
            from = open.from.saturating_add_signed(open.clock_step).max(from);
            rows.update(id, |row| row.close(*unseen_from, *now));
        }

        let Some(cause) = self.cause else { return };
        rows.add(Row {
            zone: zone.clone(),
            services: [self.service.into()].into(),
            instance: Some(self.id.into()),
            why: self.why.filter(|_| matches!(cause, Failing | Drained)).map(Into::into),
            is_noticed_late: unseen_from.is_some(),
            ..Row::new(member, cause, from)
        });
    }
}
