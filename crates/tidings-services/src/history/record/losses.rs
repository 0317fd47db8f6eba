//! Remembers the services whose last members ended without withdrawing or draining them, or whose last leases lapsed.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Key, Phase, Record, has_settled};
use crate::history::cause::Cause;
use crate::history::row::{DAY, Millis, RETENTION, SECOND};
use crate::history::survey::Survey;

pub(super) const SHOWN_FOR: Millis = 3 * DAY;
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
        let live = self.members.iter().filter(|(_, known)| known.phase == Phase::Live);
        let (mut offered, mut lapsed) = (BTreeSet::<&str>::new(), BTreeMap::<&str, Loss>::new());
        for (name, offer) in live.flat_map(|(name, _)| survey.undrained(name).map(move |offer| (name, offer))) {
            if offer.cause != Some(Cause::Lapsed) {
                offered.extend((!offer.has_ended).then_some(&*offer.service));
            } else if let Some((_, row)) = self.instance_rows.open((name, Some((&offer.service, &offer.id)))) {
                let loss = lapsed.entry(&offer.service).or_default();
                loss.at = loss.at.max(row.from);
                loss.members.extend((loss.members.len() < MAX_MEMBERS).then(|| row.member.clone()));
            }
        }

        for (service, at) in self.take_ended_services(survey, &has_keys) {
            if !offered.contains(&*service) {
                self.begin_loss(service.to_string(), self.loss_with_members(&service, at));
            }
        }
        for (service, loss) in lapsed {
            if !offered.contains(service) && !self.losses.contains_key(service) {
                self.begin_loss(service.to_owned(), loss);
            }
        }

        self.losses.retain(|service, loss| {
            let live = |name: &str| self.members.get(name).filter(|known| known.phase == Phase::Live);
            // A member's last writes may arrive after its goodbye, or it may return without the service.
            let has_retired = |name: &str| {
                live(name).map_or(has_keys(name), |known| has_settled(known.confirmed_at, now))
                    && !survey.undrained(name).any(|offer| *offer.service == **service)
            };

            let before = (loss.members.len(), loss.has_vanished);
            loss.members.retain(|name| !has_retired(name));
            let has_lapsed = |name: &str| {
                survey.undrained(name).any(|it| *it.service == **service && it.cause == Some(Cause::Lapsed))
            };
            let may_be_held = now.abs_diff(loss.at) < TIME_TO_HOLD && loss.members.iter().any(|name| has_keys(name));
            loss.has_vanished |= !survey.listed.contains(service)
                && !may_be_held
                && loss.members.iter().all(|name| live(name).is_none() || has_lapsed(name));

            let is_over = offered.contains(&**service) || (before.0 > 0 && loss.members.is_empty());
            if is_over || before != (loss.members.len(), loss.has_vanished) {
                self.changed.insert(Key::Loss(service.clone()));
            }
            !is_over
        });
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
                    row.is_excused |= last.is_empty() && survey.offers.contains_key(name);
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

        if self.losses.len() > MAX_LOSSES
            && let Some(oldest) = self.losses.iter().min_by_key(|(_, loss)| loss.at).map(|(name, _)| name.clone())
        {
            self.losses.remove(&oldest);
            self.changed.insert(Key::Loss(oldest));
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
