//! Decides which stored instances are out of date: a pure function of the file and of what is known.
//!
//! Once a member's keys have arrived, they decide about its own instances. The instances of an absent member are dropped
//! if the service has a *witness*: a live member that is new to the service, or that has kept running since the file was
//! written. A witness shows that gossip works, so the absent members have really gone. A member that has restarted is no
//! witness, because the others may be about to start too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use tidings_driver::internal::TIME_FOR_KEYS;
use tidings_driver::{Address, Liveness, Member, Snapshot};

use super::saved::SavedInstance;
use crate::catalogue::service::Instance;
use crate::keys::is_drained;
use crate::keys::offers::{Claim, instance_offers};

/// How long absent members stay listed after another member has restarted, as in a group that holds.
const HOLD_AFTER_RESTART: Duration = Duration::from_mins(1);

/// What this run knows at one moment.
pub(super) struct Known<'a> {
    pub(super) snapshot: &'a Snapshot,
    /// The members whose first keys were missing just before the snapshot.
    pub(super) lacking_keys: BTreeSet<String>,
    pub(super) wall_clock: SystemTime,
    /// `None` until this node is synced.
    pub(super) synced_for: Option<Duration>,
    /// This node has the last keys of the members that ended before its start.
    pub(super) has_fetched_ended: bool,
    /// This node has yet to find most of the members that it remembers.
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

    /// Returns the indexes of a service's stored instances that must not be listed.
    pub(super) fn contradicted(&self, case: &Case<'_>, in_use: &BTreeMap<String, &str>) -> BTreeSet<usize> {
        let listed: BTreeSet<_> = case.listed.iter().map(|instance| &*instance.member).collect();
        let of_all = self.testimony(case, |_| true);
        let of_other_hosts = self.testimony(case, |address| self.is_remote(address));

        let mut contradicted = BTreeSet::new();
        for (index, stored) in case.stored.iter().enumerate() {
            let member = self.snapshot.member(&stored.member);
            let is_displaced = in_use.get(&stored.gossip).is_some_and(|name| *name != stored.member);
            let has_withdrawn = member.is_some_and(|member| self.has_withdrawn(member, case.name, stored));
            if listed.contains(&*stored.member) || is_displaced || has_withdrawn {
                contradicted.insert(index);
                continue;
            }
            if member.is_some_and(Member::is_live) {
                continue;
            }

            // Members on this host answer even during a partition, so they prove nothing about other hosts.
            let may_be_behind_cut = self.is_cut_off
                && member.is_none_or(|member| member.liveness != Liveness::Left)
                && stored.gossip.parse().is_ok_and(|address| self.is_remote(&address));
            let testimony = if may_be_behind_cut { &of_other_hosts } else { &of_all };
            if testimony.contradicts(stored, member) {
                contradicted.insert(index);
            }
        }
        contradicted
    }

    /// Returns whether a member's own keys show that a stored instance no longer serves, given that it is not listed.
    fn has_withdrawn(&self, member: &Member, service: &str, stored: &SavedInstance) -> bool {
        if self.is_settled(member) || is_drained(member) {
            return true;
        }
        let offers = instance_offers(member, Some(service));
        let is_there = |offer: &Claim<'_>| matches!(offer, Claim::Address(address) if *address == stored.address);
        if offers.get(&(service.to_owned(), &*stored.id)).is_some_and(|offer| !matches!(offer, Claim::Address(_))) {
            return true;
        }

        if self.lacking_keys.contains(member.name()) {
            return false;
        }

        // A member may be known without its keys, or with only the plain one, which says nothing about other instances.
        if self.has_fetched_ended && !member.is_live() && member.state.max_version() > 0 {
            return !offers.values().any(is_there);
        }
        !offers.is_empty() && !offers.values().any(|offer| matches!(offer, Claim::Address(_)))
    }

    /// Returns whether a member is live, and its keys have arrived.
    fn is_settled(&self, member: &Member) -> bool {
        let Some(synced_for) = self.synced_for else { return false };
        if !member.is_live() || self.lacking_keys.contains(member.name()) {
            return false;
        }
        member.unchanged_for >= TIME_FOR_KEYS || (member.unchanged_for >= synced_for && member.state.max_version() > 0)
    }

    fn is_remote(&self, address: &Address) -> bool {
        address.host() != self.snapshot.self_id.gossip_advertise_addr().host()
    }

    /// Looks for witnesses and restarts among the members whose gossip address `counts`.
    fn testimony(&self, case: &Case<'_>, counts: impl Fn(&Address) -> bool) -> Testimony {
        let own = &self.snapshot.self_id;
        let find = |name: &str| self.snapshot.member(name).filter(|it| it.id != *own && counts(it.address()));
        let stored: BTreeMap<_, _> = case.stored.iter().map(|stored| (&*stored.member, stored)).collect();

        let is_new = |instance: &Instance| !stored.contains_key(&*instance.member) && find(&instance.member).is_some();
        let mut testimony = Testimony { has_witness: case.listed.iter().any(is_new), ..Testimony::default() };
        let Some(synced_for) = self.synced_for else { return testimony };
        if case.has_served && counts(own.gossip_advertise_addr()) {
            testimony.returns.insert(synced_for);
        }

        for (name, stored) in stored {
            let Some(member) = find(name) else { continue };
            if !member.is_live() {
                continue;
            }

            if let (Some(before), Some(now)) = (stored.run, member.run)
                && before != now.number()
            {
                testimony.returns.insert(self.running_for(member, stored));
            } else if self.is_settled(member) {
                testimony.has_witness = true;
            }
        }
        testimony
    }

    /// Estimates how long ago a member restarted. Its generation is its start time, unless the user chose the generation
    /// or a clock is wrong. So a start before the file was written is ignored.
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
