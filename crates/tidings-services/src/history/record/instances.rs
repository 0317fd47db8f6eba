//! Records when instances of live members stop serving. Those of a member that ends are named in its own row,
//! unless they have [lapsed](super::marks).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Key, Known, Phase, Record, has_settled};
use crate::history::cause::Cause;
use crate::history::row::{Millis, Row, SECOND, millis};
use crate::history::rows::{REPEAT_WINDOW, Rows, subject};
use crate::history::survey::{Survey, SurveyedInstance, is_meant_to_serve};
use crate::keys::STARTING_TIME;

/// A shorter start that ends in a removal says nothing: a script may undrain a stopped instance just before removing it.
const MIN_FAILED_START: Millis = 2 * SECOND;

/// The last that was seen of an instance. Data directories store this.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct KnownInstance {
    pub(super) service: Box<str>,
    id: Box<str>,
    pub(super) cause: Option<Cause>,
    /// The earliest time at which it may have appeared. `None` once it has replaced a lapsed instance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) new_since: Option<Millis>,
    /// Why its check has failed while it was starting, until it passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    start_failure: Option<Box<str>>,
    /// When its key was last written, if this node saw that key go.
    #[serde(skip)]
    pub(super) renewed_at: Option<Millis>,
}

impl Known {
    /// Returns the services that this member is meant to serve.
    pub(super) fn services(&self) -> Box<[Box<str>]> {
        let undrained = self.instances.iter().filter(|instance| is_meant_to_serve(instance.cause));
        BTreeSet::from_iter(undrained.map(|instance| &instance.service)).into_iter().cloned().collect()
    }

    pub(super) fn has_instance(&self, row: &Row) -> bool {
        row.instance.as_ref().is_some_and(|id| self.instances.iter().any(|it| it.is(row.service(), id)))
    }

    pub(super) fn has_late_instance(&self) -> bool {
        self.instances.iter().any(|instance| instance.cause == Some(Cause::KeysLate))
    }

    /// Returns whether it has instances of a service that fail or have lapsed, and none that serves.
    pub(super) fn has_failed(&self, service: &str) -> bool {
        let has = |cause| self.instances.iter().any(|it| *it.service == *service && it.cause == cause);
        !has(None) && (has(Some(Cause::Failing)) || has(Some(Cause::Lapsed)))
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
    /// When the member's latest absence began.
    away_from: Option<Millis>,
    now: Millis,
}

impl Record {
    /// Compares the instances of each member with the survey. Returns whether any is starting.
    pub(super) fn compare_instances(&mut self, survey: &Survey, has_keys: impl Fn(&str) -> bool, now: Millis) -> bool {
        let mut is_any_starting = false;
        let is_watching = self.is_watching();
        for (name, known) in &mut self.members {
            let surveyed = survey.of_member(name);
            let mut circumstances = known.circumstances(name, now);
            if !known.is_compared && (!is_watching || !known.instances.is_empty()) {
                circumstances.unseen_from = Some(self.blind_from);
            }

            circumstances.away_from = self.member_rows.about((name, None)).next().map(|(_, row)| row.from);

            let before = known.instances.clone();
            if known.is_live() {
                known.compare(survey, &circumstances, &mut self.instance_rows);
                is_any_starting |= surveyed.iter().any(|instance| instance.cause == Some(Cause::Starting));
            } else {
                circumstances.now = self.member_rows.open((name, None)).map_or(now, |(_, row)| row.from);
                if known.phase == Phase::Ending {
                    known.end_instances(surveyed, &circumstances, &mut self.instance_rows);
                }
                if has_keys(name) {
                    known.compare_marks(surveyed, &circumstances, &mut self.instance_rows);
                }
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
            |row| {
                row.is_ongoing()
                    && !matches!(row.cause, Cause::Unserved | Cause::Lapsed)
                    && !self.members.contains_key(&*row.member)
            },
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
        for KnownInstance { service, id, .. } in known.instances.iter().filter(|it| it.cause == Some(Cause::Drained)) {
            let change = Change { service, id, cause: Some(Cause::Withdrawn), why: None };
            change.record(&circumstances, &mut self.instance_rows);
        }
    }
}

impl Known {
    fn circumstances<'a>(&self, member: &'a str, now: Millis) -> Circumstances<'a> {
        let (zone, confirmed_at) = (self.zone.clone(), self.confirmed_at);
        Circumstances { member, zone, confirmed_at, unseen_from: None, away_from: None, now }
    }

    /// Returns where an instance is in `instances`, which are sorted, or else where it belongs.
    fn position(&self, wanted: &SurveyedInstance) -> Result<usize, usize> {
        self.instances.binary_search_by_key(&(&wanted.service, &wanted.id), |known| (&known.service, &known.id))
    }

    /// Records how the instances of this live member have changed.
    fn compare(&mut self, survey: &Survey, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let surveyed = survey.of_member(circumstances.member);
        for instance in surveyed {
            // An address that is held from the member's former process says nothing about this one.
            let is_current = !instance.has_ended || instance.cause.is_some();
            // Without the list that belongs to it, a plain key looks like a new instance.
            if is_current && (!self.lacks_keys || self.position(instance).is_ok()) {
                self.compare_one(instance, circumstances, rows);
            }
        }

        let is_settled = self.has_shown_keys(circumstances.now);
        if is_settled {
            self.remove_missing(survey, circumstances, rows);
        } else if has_settled(self.confirmed_at, circumstances.now) {
            self.note_late_keys(surveyed, circumstances, rows);
        }
        let has_keys = self.confirmed_at.is_some() && !surveyed.is_empty();
        self.is_compared |= is_settled || has_keys || self.instances.is_empty();
    }

    fn compare_one(&mut self, instance: &SurveyedInstance, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let SurveyedInstance { service, id, why, .. } = instance;
        let found = self.position(instance);
        let (Ok(position) | Err(position)) = found;
        if found.is_err() {
            let new_since = Some(circumstances.unseen_from.unwrap_or(circumstances.now));
            self.instances.insert(
                position,
                KnownInstance { service: service.clone(), id: id.clone(), new_since, ..KnownInstance::default() },
            );
        }
        let known = &mut self.instances[position];

        // After a restart, an agent calls all its instances starting. One that was failing has not recovered by that.
        let cause = match (known.cause, instance.cause) {
            (Some(Cause::Failing), Some(Cause::Starting)) => known.cause,
            (_, cause) => cause,
        };
        if instance.has_address {
            known.start_failure = None;
        } else if cause == Some(Cause::Starting) && why.is_some() {
            known.start_failure.clone_from(why);
        }

        if cause == Some(Cause::Lapsed) && !instance.has_ended && (found.is_err() || known.cause == cause) {
            known.resume_lapse(found.is_err(), circumstances, rows);
        }

        let has_changed = std::mem::replace(&mut known.cause, cause) != cause || circumstances.unseen_from.is_some();
        match cause {
            // A drain of an instance that was never registered is no absence.
            Some(Cause::Withdrawn) if found.is_err() => return,
            Some(Cause::Withdrawn) => known.record_failed_start(circumstances, rows),
            _ => {}
        }

        // A start may run out of time, and trouble needs a new row if the last one ended while the member was away.
        let lasts = !instance.has_ended && matches!(cause, Some(Cause::Starting | Cause::Failing | Cause::Lapsed));
        if found.is_err() || has_changed || lasts {
            Change { service, id, cause, why: why.as_deref() }.record(circumstances, rows);
        }
    }

    /// Records the lapses among the last keys of this member, which has ended. Those keys may arrive after its goodbye.
    fn compare_marks(&mut self, surveyed: &[SurveyedInstance], circumstances: &Circumstances<'_>, rows: &mut Rows) {
        for instance in surveyed.iter().filter(|instance| instance.cause == Some(Cause::Lapsed)) {
            if !self.position(instance).is_ok_and(|position| self.instances[position].cause == instance.cause) {
                self.compare_one(instance, circumstances, rows);
            }
        }

        // Of a member that ended before this node's start, some keys may be missing.
        if self.confirmed_at.is_none() {
            return;
        }
        for known in &mut self.instances {
            if known.cause == Some(Cause::Lapsed) && known.find_in(surveyed).is_none_or(|it| it.cause != known.cause) {
                known.cause = None;
                Change { service: &known.service, id: &known.id, cause: None, why: None }.record(circumstances, rows);
            }
        }
    }

    /// Records the instances that served, and whose keys have yet to follow this member's restart.
    fn note_late_keys(&mut self, surveyed: &[SurveyedInstance], circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let since_return = self.circumstances(circumstances.member, self.confirmed_at.unwrap_or(circumstances.now));
        for instance in &mut self.instances {
            if instance.cause.is_none() && instance.find_in(surveyed).is_none_or(|held| held.has_ended) {
                instance.cause = Some(Cause::KeysLate);
                let KnownInstance { service, id, cause, .. } = &*instance;
                Change { service, id, cause: *cause, why: None }.record(&since_return, rows);
            }
        }
    }

    /// Records the instances that the member no longer has as withdrawn, and forgets them, unless a drain explains it.
    fn remove_missing(&mut self, survey: &Survey, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        for mut instance in std::mem::take(&mut self.instances) {
            let KnownInstance { service, id, .. } = &instance;
            if instance.find_in(survey.of_member(circumstances.member)).is_some() {
                self.instances.push(instance);
            } else if let Some(reason) = survey.unlisted_drain(circumstances.member, service, id)
                && instance.cause != Some(Cause::Withdrawn)
            {
                let why = Some(reason).filter(|reason| !reason.is_empty());
                Change { service, id, cause: Some(Cause::Drained), why }.record(circumstances, rows);
                self.instances.push(KnownInstance { cause: Some(Cause::Drained), ..instance });
            } else if instance.cause != Some(Cause::Withdrawn) {
                instance.record_failed_start(circumstances, rows);
                let KnownInstance { service, id, .. } = &instance;
                Change { service, id, cause: Some(Cause::Withdrawn), why: None }.record(circumstances, rows);
            }
        }
    }

    /// Ends the absences of this member's instances, since its own absence has begun. Drains and lapses go on.
    fn end_instances(&mut self, surveyed: &[SurveyedInstance], circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let Circumstances { member, unseen_from, now, .. } = *circumstances;
        for instance in &mut self.instances {
            let is_drained = match instance.find_in(surveyed) {
                Some(last) => !is_meant_to_serve(last.cause),
                None => unseen_from.is_none(),
            };
            match instance.cause {
                None | Some(Cause::Withdrawn | Cause::Lapsed) => continue,
                Some(Cause::Drained) if is_drained => continue,
                Some(Cause::Failing) => {}
                Some(_) => instance.cause = None,
            }
            if let Some((id, open)) = rows.open((member, Some((&instance.service, &instance.id)))) {
                if open.cause == Cause::Failing {
                    // This includes a start that has run out of time.
                    instance.cause = Some(Cause::Failing);
                }
                rows.update(id, |row| row.close(unseen_from, now));
            }
        }
    }
}

impl KnownInstance {
    pub(super) fn is(&self, service: &str, id: &str) -> bool {
        *self.service == *service && *self.id == *id
    }

    /// Reopens the lapse that ended only because its member was away, since that is back with the same mark. The record
    /// may have dropped the member meanwhile, so that the instance `is_new` to it.
    fn resume_lapse(&self, is_new: bool, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let Some((id, last)) = rows.about((circumstances.member, Some((&self.service, &self.id)))).next() else {
            return;
        };
        let Some(until) = last.until.filter(|_| last.cause == Cause::Lapsed && last.repeats == 0) else { return };
        let ended_while_away =
            circumstances.away_from.is_some_and(|from| from <= until) && Some(until) <= circumstances.confirmed_at;
        if !is_new || ended_while_away {
            rows.update(id, |row| (row.until, row.is_end_missed) = (None, false));
        }
    }

    /// Turns the last start of an instance that is being removed into a failure, if its check never passed.
    fn record_failed_start(&mut self, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        let Some(reason) = self.start_failure.take() else { return };
        let subject = (circumstances.member, Some((&*self.service, &*self.id)));
        let Some((id, start)) = rows.about(subject).find(|(_, row)| row.cause != Cause::Drained) else { return };
        if matches!(start.cause, Cause::Starting | Cause::Failing)
            && start.length(circumstances.now) >= MIN_FAILED_START
        {
            rows.update(id, |row| {
                row.cause = Cause::Failing;
                row.why = Some(reason);
                row.has_never_passed = true;
            });
        }
    }

    fn find_in<'a>(&self, surveyed: &'a [SurveyedInstance]) -> Option<&'a SurveyedInstance> {
        let position = surveyed.binary_search_by_key(&(&self.service, &self.id), |it| (&it.service, &it.id)).ok()?;
        Some(&surveyed[position])
    }
}

impl Change<'_> {
    fn record(&self, circumstances: &Circumstances<'_>, rows: &mut Rows) {
        use Cause::{Drained, Failing, Starting, Withdrawn};

        let Circumstances { member, zone, confirmed_at, unseen_from, now, .. } = circumstances;
        let mut from = *now;
        if let Some((id, open)) = rows.open((member, Some((self.service, self.id)))) {
            let is_same_drain = unseen_from.is_none() || open.why.as_deref() == self.why;
            match (open.cause, self.cause) {
                (Starting, Some(cause))
                    if cause == Failing || (cause == Starting && open.length(*now) >= millis(STARTING_TIME)) =>
                {
                    return rows.update(id, |row| (row.cause, row.why) = (Failing, self.why.map(Into::into)));
                }
                // The reason comes with the first result of the check.
                (Failing, Some(Failing | Starting)) if open.why.is_none() && self.why.is_some() => {
                    return rows.update(id, |row| row.why = self.why.map(Into::into));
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
            why: if matches!(cause, Failing | Drained | Cause::Lapsed) { self.why.map(Into::into) } else { None },
            is_noticed_late: unseen_from.is_some(),
            ..Row::new(member, cause, from)
        });
    }
}
