//! Records when instances of live members stop serving. Those of a member that ends are named in its own row.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Key, Known, Phase, Record, has_settled};
use crate::history::cause::Cause;
use crate::history::row::{Millis, Row, millis};
use crate::history::rows::{REPEAT_WINDOW, Rows, subject};
use crate::history::survey::{Offer, Survey, is_meant_to_serve};
use crate::keys::STARTING_TIME;

/// The last that was seen of an instance. Data directories store this.
#[derive(PartialEq, Serialize, Deserialize)]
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
    known: &'a Known,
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
            let offers = survey.offers.get(name).into_iter().flatten();
            let offers = BTreeMap::from_iter(offers.map(|offer| ((&*offer.service, &*offer.id), offer)));
            let is_settled = has_settled(known.confirmed_at, now);
            let is_first = !known.is_compared && (!is_watching || !known.instances.is_empty());
            let unseen_from = is_first.then_some(self.blind_from);

            if known.phase == Phase::Ending {
                let ended = self.member_rows.open((name, None)).map_or(now, |(_, row)| row.from);
                known.end_instances(name, &offers, &mut self.instance_rows, unseen_from, ended);
            }
            if known.phase != Phase::Live {
                continue;
            }

            let mut instances =
                BTreeMap::from_iter(known.instances.iter().map(|it| ((&*it.service, &*it.id), it.cause)));
            let mut changes = Vec::new();
            let mut has_changed = false;
            for (&(service, id), offer) in offers.iter().filter(|(_, it)| !it.has_ended || it.cause.is_some()) {
                let before = instances.insert((service, id), offer.cause);
                let (is_new, is_starting) = (before != Some(offer.cause), offer.cause == Some(Cause::Starting));
                let is_bookkeeping = before.is_none() && offer.cause == Some(Cause::Withdrawn);
                if (is_new || is_first || is_starting) && !is_bookkeeping {
                    changes.push(Change { service, id, cause: offer.cause, why: offer.why.as_deref() });
                }
                has_changed |= is_new;
                is_any_starting |= is_starting;
            }
            if is_settled {
                let gone = instances
                    .iter()
                    .filter(|(key, cause)| !offers.contains_key(key) && **cause != Some(Cause::Withdrawn));
                changes.extend(gone.map(|(&(service, id), _)| Change {
                    service,
                    id,
                    cause: Some(Cause::Withdrawn),
                    why: None,
                }));
                has_changed |= instances.keys().any(|key| !offers.contains_key(key));
                instances.retain(|key, _| offers.contains_key(key));
            }

            let circumstances = Circumstances { member: name, known, unseen_from, now };
            changes.iter().for_each(|change| change.record(&circumstances, &mut self.instance_rows));
            if has_changed {
                let instances = instances.into_iter();
                known.instances = instances
                    .map(|((service, id), cause)| KnownInstance { service: service.into(), id: id.into(), cause })
                    .collect();
                self.changed.insert(Key::Member(name.clone()));
            }
            known.is_compared |=
                is_settled || (known.confirmed_at.is_some() && !offers.is_empty()) || known.instances.is_empty();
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
        let circumstances = Circumstances { member, known, unseen_from: None, now: ended };
        for KnownInstance { service, id, .. } in known.instances.iter().filter(|it| it.cause.is_some()) {
            let change = Change { service, id, cause: Some(Cause::Withdrawn), why: None };
            change.record(&circumstances, &mut self.instance_rows);
        }
    }
}

impl Known {
    /// Ends the absences of its instances, since its own has begun at `ended`. Only a drain outlasts that.
    fn end_instances(
        &mut self,
        member: &str,
        offers: &BTreeMap<(&str, &str), &Offer>,
        rows: &mut Rows,
        unseen_from: Option<Millis>,
        ended: Millis,
    ) {
        for instance in self.instances.iter_mut().filter(|it| it.cause.is_some_and(|cause| cause != Cause::Withdrawn)) {
            let key = (&*instance.service, &*instance.id);
            let is_drained = offers.get(&key).map_or(unseen_from.is_none(), |offer| !is_meant_to_serve(offer.cause));
            if instance.cause == Some(Cause::Drained) && is_drained {
                continue;
            }
            if let Some((id, _)) = rows.open((member, Some(key))) {
                rows.update(id, |row| row.close(unseen_from, ended));
            }
            instance.cause = None;
        }
    }
}

impl Change<'_> {
    fn record(&self, Circumstances { member, known, unseen_from, now }: &Circumstances<'_>, rows: &mut Rows) {
        use Cause::{Drained, Failing, Starting, Withdrawn};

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
                (Starting, None) if !has_settled(known.confirmed_at, open.from) => return drop(rows.remove(id)),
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
            zone: known.zone.clone(),
            services: [self.service.into()].into(),
            instance: Some(self.id.into()),
            why: self.why.filter(|_| matches!(cause, Failing | Drained)).map(Into::into),
            is_noticed_late: unseen_from.is_some(),
            ..Row::new(member, cause, from)
        });
    }
}
