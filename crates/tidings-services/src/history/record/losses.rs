//! Remembers the services whose last members ended without withdrawing or draining them, or whose last leases lapsed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Key, Known, Phase, Record};
use crate::history::cause::Cause;
use crate::history::row::{DAY, Millis, RETENTION, SECOND};
use crate::history::survey::Survey;
use crate::shares::shares;

pub(in crate::history) const SHOWN_FOR: Millis = 3 * DAY;
/// Members that ended within this time before the last one are among the last members too.
const TOGETHER: Millis = 30 * SECOND;
/// The catalogue needs a moment to begin the hold of a member that has left. Until then, it lists nothing.
const TIME_TO_HOLD: Millis = 3 * SECOND;
const MAX_LOSSES: usize = 1_024;
const MAX_MEMBERS: usize = 8;

/// A service that no live member offers. Data directories store this.
#[derive(Default, Serialize, Deserialize)]
pub(in crate::history) struct Loss {
    /// When its last member ended, or its last lease.
    pub(crate) at: Millis,
    /// Its last members, without those that were forgotten.
    pub(crate) members: BTreeSet<Box<str>>,
    /// The catalogue no longer lists it. Until then, it shows there as held or dead.
    has_vanished: bool,
}

impl Loss {
    /// Returns `true` if the service is lost, and `false` if an operator has accepted that. The latter lasts longer, so
    /// that it silences all other nodes to the end.
    pub(crate) fn alerts(&self, now: Millis) -> Option<bool> {
        let age = now.saturating_sub(self.at);
        if self.members.is_empty() {
            (age < RETENTION).then_some(false)
        } else {
            (self.has_vanished && age < SHOWN_FOR).then_some(true)
        }
    }

    pub(super) fn is_impending(&self, now: Millis) -> bool {
        !self.has_vanished && now.saturating_sub(self.at) < SHOWN_FOR
    }
}

impl Record {
    pub(in crate::history) fn losses(&self) -> impl Iterator<Item = (&str, &Loss)> {
        self.losses.iter().map(|(name, loss)| (&**name, loss))
    }

    /// Begins and ends losses. `has_keys` tells whether the survey reflects a member's keys.
    pub(super) fn review_losses(&mut self, survey: &Survey, has_keys: impl Fn(&str) -> bool, now: Millis) {
        let offered = self.offered_services(survey);
        for (service, at) in self.take_ended_services(survey, &has_keys) {
            if !offered.contains(&*service) {
                self.begin_loss(service.to_string(), self.loss_with_members(&service, at));
            }
        }
        for (service, loss) in self.lapsed_services(survey) {
            if !offered.contains(service) && !self.losses.contains_key(service) {
                self.begin_loss(service.to_owned(), loss);
            }
        }

        self.bound_losses();

        for (service, mut loss) in std::mem::take(&mut self.losses) {
            let named = loss.members.len();
            loss.members.retain(|name| !self.has_retired(name, &service, survey, &has_keys, now));
            let is_retired = named > 0 && loss.members.is_empty();
            if is_retired || offered.contains(&*service) {
                self.changed.insert(Key::Loss(service));
                continue;
            }

            let vanishes = !loss.has_vanished && self.has_vanished(&service, &loss, survey, &has_keys, now);
            loss.has_vanished |= vanishes;
            if vanishes || loss.members.len() != named {
                self.changed.insert(Key::Loss(service.clone()));
            }
            self.losses.insert(service, loss);
        }
    }

    /// Returns the services of which a live member has an instance that serves, starts or fails.
    fn offered_services<'a>(&self, survey: &'a Survey) -> BTreeSet<&'a str> {
        let mut offered = BTreeSet::new();
        for (name, _) in self.live_members() {
            for instance in survey.undrained(name) {
                if !instance.has_ended && instance.cause != Some(Cause::Lapsed) {
                    offered.insert(&*instance.service);
                }
            }
        }
        offered
    }

    /// Returns the services with lapsed instances at live members, each with the loss that it is if no others remain.
    fn lapsed_services<'a>(&self, survey: &'a Survey) -> BTreeMap<&'a str, Loss> {
        let mut lapsed = BTreeMap::<&str, Loss>::new();
        for (name, _) in self.live_members() {
            for instance in survey.of_member(name) {
                if instance.cause == Some(Cause::Lapsed)
                    && let Some((_, row)) = self.instance_rows.open((name, Some((&instance.service, &instance.id))))
                    && !row.is_excused
                {
                    let loss = lapsed.entry(&instance.service).or_default();
                    loss.at = loss.at.max(row.from);
                    if loss.members.len() < MAX_MEMBERS {
                        loss.members.insert(row.member.clone());
                    }
                }
            }
        }
        lapsed
    }

    /// Returns whether one of a lost service's last members has given it up on purpose after all. A withdrawal may
    /// arrive after the member's goodbye, or the member may return without the service.
    fn has_retired(
        &self,
        member: &str,
        service: &str,
        survey: &Survey,
        has_keys: impl Fn(&str) -> bool,
        now: Millis,
    ) -> bool {
        let are_keys_known = match self.members.get(member) {
            Some(known) if known.is_live() => known.has_shown_keys(now),
            _ => has_keys(member),
        };
        are_keys_known && survey.undrained_of(member, service).next().is_none()
    }

    /// Returns whether the catalogue no longer lists a lost service, and is not about to list it again.
    fn has_vanished(
        &self,
        service: &str,
        loss: &Loss,
        survey: &Survey,
        has_keys: impl Fn(&str) -> bool,
        now: Millis,
    ) -> bool {
        for member in &loss.members {
            let has_lapsed = survey.undrained_of(member, service).any(|it| it.cause == Some(Cause::Lapsed));
            let may_be_held = now.abs_diff(loss.at) < TIME_TO_HOLD && has_keys(member);
            let has_returned = self.members.get(&**member).is_some_and(Known::is_live);
            if (may_be_held || has_returned) && !has_lapsed {
                return false;
            }
        }
        !survey.listed.contains(service)
    }

    /// Returns the services of the members that have ended since the last look, each with the time of the latest end.
    fn take_ended_services(&mut self, survey: &Survey, has_keys: impl Fn(&str) -> bool) -> BTreeMap<Box<str>, Millis> {
        let mut services = BTreeMap::<_, Millis>::new();
        for (name, known) in self.members.iter_mut().filter(|(_, known)| known.phase == Phase::Ending) {
            known.phase = Phase::Ended;
            self.changed.insert(Key::Member(name.clone()));
            let Some((id, _)) = self.member_rows.open((name, None)) else { continue };

            self.member_rows.update(id, |row| {
                if has_keys(name) {
                    let last = BTreeSet::from_iter(survey.undrained(name).map(|offer| &offer.service));
                    row.is_excused |= last.is_empty() && survey.instances.contains_key(name);
                    row.services = last.into_iter().cloned().collect();
                } else if known.confirmed_at.is_none() && self.has_witness {
                    // It may have been drained meanwhile. If not, the witness raises the alert.
                    return;
                }

                for service in &row.services {
                    let at = services.entry(service.clone()).or_default();
                    *at = row.from.max(*at);
                }
            });
        }
        services
    }

    /// Returns the loss of a service whose last member ended `at` this time.
    fn loss_with_members(&self, service: &str, at: Millis) -> Loss {
        let rows = self.member_rows.iter().rev().map(|(_, row)| row);
        let together = rows.filter(|row| row.is_open() && !row.is_excused && row.from.abs_diff(at) <= TOGETHER);
        let last = together.filter(|row| row.has_service(service)).take(MAX_MEMBERS);
        Loss { at, members: last.map(|row| row.member.clone()).collect(), has_vanished: false }
    }

    fn begin_loss(&mut self, service: String, loss: Loss) {
        self.losses.insert(service.clone(), loss);
        self.changed.insert(Key::Loss(service));
    }

    /// Drops the losses beyond the limit: the oldest of the member that has the most.
    fn bound_losses(&mut self) {
        let Some(excess @ 1..) = self.losses.len().checked_sub(MAX_LOSSES) else { return };
        let shares = shares(self.losses.values().map(|loss| loss.members.iter().map(|name| &**name)));
        let mut ranked = Vec::from_iter(self.losses.iter().zip(shares));
        ranked.sort_by_key(|((_, loss), share)| (Reverse(share.load), loss.at));

        for service in Vec::from_iter(ranked[..excess].iter().map(|((service, _), _)| String::clone(service))) {
            self.losses.remove(&service);
            self.changed.insert(Key::Loss(service));
        }
    }

    /// Returns whether the member was among the last of any service.
    pub(super) fn forget_in_losses(&mut self, name: &str) -> bool {
        let mut was_named = false;
        for (service, loss) in &mut self.losses {
            if loss.members.remove(name) {
                self.changed.insert(Key::Loss(service.clone()));
                was_named = true;
            }
        }
        was_named
    }
}
