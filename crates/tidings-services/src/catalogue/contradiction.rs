//! Decides which stored instances are out of date: a pure function of the file and of what is known.
//!
//! A member speaks for itself once its keys are here. For the absent speaks a *witness*: a member of the same service
//! that is new to it, or that kept running while they went. One that has restarted is none, since the others' agents
//! may be about to start too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use tidings_driver::{Address, Liveness, Member, Snapshot};

use super::saved::SavedInstance;
use crate::catalogue::service::Instance;
use crate::keys::is_drained;
use crate::keys::offers::{Offer, instance_offers};

/// How long a member's keys may take to follow its join.
const TIME_FOR_KEYS: Duration = Duration::from_secs(3);
/// How long the absent stay after a member has restarted, as in a group that holds.
const HOLD_AFTER_RESTART: Duration = Duration::from_secs(60);

/// What this run knows at one moment.
pub(super) struct Known<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) wall_clock: SystemTime,
    /// `None` until this node is synced.
    pub(super) synced_for: Option<Duration>,
    /// It has the last keys of the members that ended before its start.
    pub(super) has_fetched_ended: bool,
    /// It has yet to find most of the members that it remembers.
    pub(super) is_cut_off: bool,
}

/// One service, in the file and now.
pub(super) struct Case<'a> {
    pub(super) name: &'a str,
    pub(super) stored: &'a [SavedInstance],
    /// The instances that this run would list without a file.
    pub(super) listed: &'a [Instance],
    /// This node has offered the service in this run.
    pub(super) has_served: bool,
}

/// What some live members of a service show about its absent ones.
#[derive(Default)]
struct Testimony {
    has_witness: bool,
    /// How long ago each restarted member returned.
    returns: BTreeSet<Duration>,
}

impl Known<'_> {
    /// Returns the gossip addresses that are taken, for [`contradicted`](Known::contradicted).
    pub(super) fn addresses_in_use(&self) -> BTreeMap<String, &str> {
        let settled =
            self.snapshot.live().filter(|member| member.unchanged_for >= TIME_FOR_KEYS || self.is_settled(member));
        settled.map(|member| (member.address().to_string(), member.name())).collect()
    }

    /// Returns the places of a service's stored instances that must not be listed.
    pub(super) fn contradicted(&self, case: &Case<'_>, in_use: &BTreeMap<String, &str>) -> BTreeSet<usize> {
        let listed: BTreeSet<_> = case.listed.iter().map(|instance| &*instance.member).collect();
        let of_all = self.testimony(case, |_| true);
        let of_other_hosts = self.testimony(case, |address| self.is_remote(address));

        let is_contradicted = |stored: &SavedInstance| {
            let member = self.snapshot.member(&stored.member);
            if listed.contains(&*stored.member)
                || in_use.get(&stored.gossip).is_some_and(|name| *name != stored.member)
                || member.is_some_and(|member| self.has_spoken(member, case.name, stored))
            {
                return true;
            }

            // This host's members answer even while it is cut off.
            let may_be_behind_cut = self.is_cut_off
                && member.is_none_or(|member| member.liveness != Liveness::Left)
                && stored.gossip.parse().is_ok_and(|address| self.is_remote(&address));
            let testimony = if may_be_behind_cut { &of_other_hosts } else { &of_all };
            !member.is_some_and(Member::is_live) && testimony.contradicts(stored, member)
        };
        places(case.stored, is_contradicted).collect()
    }

    /// Returns whether a member's own keys show that a stored instance no longer serves, given that it is not listed.
    fn has_spoken(&self, member: &Member, service: &str, stored: &SavedInstance) -> bool {
        if self.is_settled(member) || is_drained(member) {
            return true;
        }
        let offers = instance_offers(member, Some(service));
        let is_there = |offer: &Offer<'_>| matches!(offer, Offer::Address(address) if *address == stored.address);
        if offers.get(&(service.to_owned(), &*stored.id)).is_some_and(|offer| !matches!(offer, Offer::Address(_))) {
            return true;
        }

        // A member may be known without its keys, or with only the plain one, which says nothing about other instances.
        if self.has_fetched_ended && !member.is_live() && member.state.max_version() > 0 {
            return !offers.values().any(is_there);
        }
        !offers.is_empty() && !offers.values().any(|offer| matches!(offer, Offer::Address(_)))
    }

    /// Returns whether a member is live, and its keys have had time to arrive.
    fn is_settled(&self, member: &Member) -> bool {
        let Some(synced_for) = self.synced_for.filter(|_| member.is_live()) else { return false };
        member.unchanged_for >= TIME_FOR_KEYS || (member.unchanged_for >= synced_for && member.state.max_version() > 0)
    }

    fn is_remote(&self, address: &Address) -> bool {
        address.host() != self.snapshot.self_id.gossip_advertise_addr().host()
    }

    /// Hears the members at the gossip addresses that `count`.
    fn testimony(&self, case: &Case<'_>, counts: impl Fn(&Address) -> bool) -> Testimony {
        let own = &self.snapshot.self_id;
        let find = |name: &str| self.snapshot.member(name).filter(|it| it.id != *own && counts(it.address()));
        let stored: BTreeMap<_, _> = case.stored.iter().map(|stored| (&*stored.member, stored)).collect();

        let is_new = |instance: &Instance| !stored.contains_key(&*instance.member) && find(&instance.member).is_some();
        let mut testimony = Testimony { has_witness: case.listed.iter().any(is_new), ..Testimony::default() };
        if case.has_served && counts(own.gossip_advertise_addr()) {
            testimony.returns.extend(self.synced_for);
        }

        for (name, stored) in stored {
            let Some(member) = find(name).filter(|member| member.is_live() && self.synced_for.is_some()) else {
                continue;
            };
            if stored.run.zip(member.run).is_some_and(|(before, now)| before != now.number()) {
                testimony.returns.insert(self.running_for(member, stored));
            } else {
                testimony.has_witness |= self.is_settled(member);
            }
        }
        testimony
    }

    /// A generation is the time of the start, unless the user chooses it or a clock is wrong.
    fn running_for(&self, member: &Member, stored: &SavedInstance) -> Duration {
        let now = self.wall_clock.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let by_generation = now.saturating_sub(Duration::from_nanos(member.id.generation_id()));
        if by_generation <= stored.age { by_generation.max(member.unchanged_for) } else { member.unchanged_for }
    }
}

impl Testimony {
    fn contradicts(&self, stored: &SavedInstance, member: Option<&Member>) -> bool {
        let (Some(latest), Some(earliest)) = (self.returns.first(), self.returns.last()) else {
            return self.has_witness;
        };
        let was_outlived = member.and_then(|member| member.silent_for).is_some_and(|silence| silence < *earliest);
        // A return cancels the holds that have yet to begin.
        self.has_witness || was_outlived || *latest >= HOLD_AFTER_RESTART || !stored.held_in.is_zero()
    }
}

/// Returns the places of the `chosen` instances.
pub(super) fn places(stored: &[SavedInstance], chosen: impl Fn(&SavedInstance) -> bool) -> impl Iterator<Item = usize> {
    (0..stored.len()).filter(move |place| chosen(&stored[*place]))
}
