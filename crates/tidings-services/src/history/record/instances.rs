//! Records when instances of live members stop serving. Those of a member that ends are named in its own row.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Key, Known, Phase, Record, has_settled};
use crate::history::row::{Cause, Millis, Row};
use crate::history::rows::{RowId, Rows};

/// What the catalogue answers at one moment.
#[derive(Default)]
pub(in crate::history) struct Survey {
    /// The instances of each member.
    pub(crate) offers: BTreeMap<String, Vec<Offer>>,
    /// The services that have an instance that counts, even a dead or a held one.
    pub(crate) listed: BTreeSet<String>,
}

/// An instance in a [`Survey`].
pub(in crate::history) struct Offer {
    pub(crate) service: Box<str>,
    pub(crate) id: Box<str>,
    /// Why its member says that it does not serve.
    pub(crate) cause: Option<Cause>,
    pub(crate) why: Option<Box<str>>,
    /// The offer is that of a process that has ended.
    pub(crate) has_ended: bool,
}

/// The last that was seen of an instance. Data directories store this.
#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct KnownInstance {
    service: Box<str>,
    id: Box<str>,
    cause: Option<Cause>,
}

impl Survey {
    /// Returns the instances of a member that are meant to serve, whether or not they do.
    pub(super) fn undrained(&self, member: &str) -> impl Iterator<Item = &Offer> {
        self.offers.get(member).into_iter().flatten().filter(|offer| offer.cause != Some(Cause::Drained))
    }
}

impl Known {
    /// Returns the services that this member is meant to serve.
    pub(super) fn services(&self) -> Box<[Box<str>]> {
        let undrained = self.instances.iter().filter(|instance| instance.cause != Some(Cause::Drained));
        BTreeSet::from_iter(undrained.map(|instance| &instance.service)).into_iter().cloned().collect()
    }
}

impl Record {
    pub(super) fn compare_instances(&mut self, survey: &Survey, now: Millis) {
        let is_noticed_late = !self.is_watching();
        for (name, known) in self.members.iter_mut().filter(|(_, known)| known.phase == Phase::Live) {
            let mut instances =
                BTreeMap::from_iter(known.instances.iter().map(|it| ((&*it.service, &*it.id), it.cause)));
            let offers = survey.offers.get(name).into_iter().flatten();
            let offers = BTreeMap::from_iter(offers.map(|offer| ((&*offer.service, &*offer.id), offer)));

            let mut changes = Vec::new();
            for (key, offer) in offers.iter().filter(|(_, offer)| !offer.has_ended || offer.cause.is_some()) {
                if instances.insert(*key, offer.cause) != Some(offer.cause) {
                    changes.push((*key, offer.cause, offer.why.clone()));
                }
            }
            if has_settled(known.confirmed_at, now) {
                let withdrawn = instances.keys().filter(|key| !offers.contains_key(key));
                changes.extend(withdrawn.map(|key| (*key, Some(Cause::Withdrawn), None)));
                instances.retain(|key, _| offers.contains_key(key));
            }
            if changes.is_empty() {
                continue;
            }

            for ((service, id), cause, why) in changes {
                let next = cause.map(|cause| Row {
                    zone: known.zone.clone(),
                    services: [service.into()].into(),
                    instance: Some(id.into()),
                    why,
                    is_noticed_late,
                    ..Row::new(name, cause, now)
                });
                match self.instance_rows.open((name, Some((service, id)))) {
                    Some((_, open)) if Some(open.cause) == cause => continue,
                    Some((open, _)) => close(&mut self.instance_rows, open, is_noticed_late, now),
                    None => {}
                }
                next.into_iter().for_each(|row| self.instance_rows.add(row));
            }

            let instances = instances.into_iter();
            known.instances = instances
                .map(|((service, id), cause)| KnownInstance { service: service.into(), id: id.into(), cause })
                .collect();
            self.changed.insert(Key::Member(name.clone()));
        }
    }
}

fn close(rows: &mut Rows, id: RowId, is_noticed_late: bool, now: Millis) {
    rows.update(id, |row| {
        row.until = Some(now);
        row.is_noticed_late |= is_noticed_late;
    });
    rows.fold(id);
}
