//! Guarantees 6 and 7: synced and replicated.

use std::time::Duration;

use tidings_driver::WaitError;

use super::{DETECTION, PATIENCE};
use crate::runtime::elapsed;
use crate::users::history::{History, Process, Stop};
use crate::users::settings::Seeds;
use crate::users::{Guarantee, secs};

/// How long a newcomer keeps waiting for a dead member, which may only be paused or cut off.
const HOPE: Duration = secs(60);

/// What the cluster held when a process started: for each owner, the version that all synced members had.
pub(in crate::users) struct Goal(Vec<(usize, u64)>);

impl History {
    pub(in crate::users) fn goal(&self) -> Goal {
        let synced: Vec<&Process> = self.running().map(|(_, it)| it).filter(|it| it.synced_at.is_some()).collect();
        let held_by_all = |owner| synced.iter().map(|process| process.holds(owner)).min().unwrap_or(0);
        Goal(self.running().map(|(owner, _)| (owner, held_by_all(owner))).collect())
    }

    pub(super) fn is_sole_seed(&self, me: usize) -> bool {
        self.settings.seeds == Seeds::Hosts(1) && self.settings.is_seed(self.processes[me].host)
    }

    /// Checks what a process holds at the moment when `wait_until_synced` returns.
    pub(in crate::users) fn check_synced(&mut self, me: usize) {
        self.observe(me);
        self.processes[me].synced_at = Some(elapsed());
        let newcomer = &self.processes[me];
        self.trace(format_args!("{newcomer} is synced"));
        if self.is_sole_seed(me) || !newcomer.is_running() {
            return;
        }
        for (owner, version) in &newcomer.goal.0 {
            let held = newcomer.holds(*owner);
            if held < *version && self.must_await(me, *owner) {
                let owner = &self.processes[*owner];
                let text = format!("is synced with version {held} of {owner}, but the cluster held {version}");
                self.violate(Guarantee::Synced, me, text);
            }
        }
    }

    /// Returns whether the newcomer `me` had to wait for the key-values of `owner`.
    fn must_await(&self, me: usize, owner: usize) -> bool {
        let newcomer = &self.processes[me];
        let start = newcomer.started_at;
        let was_synced = |process: &Process| process.synced_at.is_some_and(|at| at < start);
        if !self.processes[owner].is_running() {
            return false;
        }
        if self.is_healthy_since(start) {
            return self.running().any(|(_, seed)| self.settings.is_seed(seed.host) && was_synced(seed));
        }
        // Under a fault, it may reach only other newcomers, or members that have lost the owner.
        for met in newcomer.ever_held.keys().filter(|met| **met != me) {
            let met = &self.processes[*met];
            if !was_synced(met) || !met.listed.get(&owner).is_some_and(|it| it.member.is_live() && it.since <= start) {
                return false;
            }
        }
        let is_listed = newcomer.listed.contains_key(&owner);
        newcomer.lists_as_live(owner) || (is_listed && elapsed() < start + HOPE)
    }

    /// Checks that a process becomes synced in time, and stays so.
    pub(super) fn check_sync_time(&self, me: usize) {
        let process = &self.processes[me];
        if process.synced_at.is_some() {
            if process.node.as_ref().is_some_and(|node| !node.is_synced()) {
                self.violate(Guarantee::Synced, me, "is no longer synced");
            }
        } else if self.is_healthy_since(elapsed()) {
            let mut start = self.joinable_at(me).max(self.healed_at.unwrap_or_default());
            for (at, how) in self.processes.iter().filter_map(|other| other.stop) {
                if at + DETECTION > process.started_at || !self.is_healthy_since(at) {
                    let is_known = how == Stop::Leave && self.is_at_ease_since(at);
                    start = start.max(if is_known { at } else { at + DETECTION + HOPE });
                }
            }
            if self.has_had_time(me, start, PATIENCE) {
                self.violate(Guarantee::Synced, me, "is still not synced");
            }
        }
    }

    /// The number of other processes that have held `version` of `owner` completely.
    pub(super) fn copies(&mut self, owner: usize, version: u64) -> usize {
        self.observe_all();
        let others = self.processes.iter().enumerate().filter(|(other, _)| *other != owner);
        others.filter(|(_, process)| process.ever_held.get(&owner).copied().unwrap_or(0) >= version).count()
    }

    /// Like `is_at_ease_since`, and all members have had the time to fetch each other's initial key-values.
    pub(super) fn is_settled_since(&self, time: Duration) -> bool {
        let last_start = self.processes.last().map_or(Duration::ZERO, |process| process.started_at);
        let bound = PATIENCE + (elapsed() - time);
        self.is_at_ease_since(time) && self.running().all(|(process, _)| self.has_had_time(process, last_start, bound))
    }

    /// Checks the result of a wait for `count` copies of `version`.
    pub(in crate::users) fn check_copies(
        &mut self,
        me: usize,
        began: Duration,
        version: u64,
        count: usize,
        result: Result<(), WaitError>,
    ) {
        if let Err(error) = result {
            if self.is_settled_since(began) && self.stops_around(began) == 0 && count < self.running().count() {
                self.violate(Guarantee::Replicated, me, format_args!("is in a healthy cluster, but {error}"));
            }
            return;
        }
        let copies = self.copies(me, version);
        if copies < count {
            let text = format!("was told of {count} copies of version {version}, but there are {copies}");
            self.violate(Guarantee::Replicated, me, text);
        }
    }
}
