//! Guarantees 6 and 7: synced and replicated.

use std::time::Duration;

use tidings_driver::WaitError;

use super::{DETECTION, PATIENCE};
use crate::campaigns::users::history::{History, Process, Stop};
use crate::campaigns::users::settings::Seeds;
use crate::campaigns::users::{Guarantee, secs};
use crate::runtime::elapsed;

/// How long a newcomer keeps waiting for a dead member, which may only be paused or cut off.
const HOPE: Duration = secs(60);

/// What the cluster held when a process started.
pub(in super::super) struct Goal {
    /// For each owner, the version that all synced members had.
    versions: Vec<(usize, u64)>,
    /// The running processes whose addresses were in the host's members file.
    remembered: Vec<usize>,
}

impl History {
    /// Returns the goal of a process that starts on `host` now.
    pub(in super::super) fn goal(&self, host: usize) -> Goal {
        let synced: Vec<&Process> = self.running().map(|(_, it)| it).filter(|it| it.synced_at.is_some()).collect();
        let held_by_all = |owner| synced.iter().map(|process| process.holds(owner)).min().unwrap_or(0);
        let is_remembered = |index: &usize| match (&self.members_files, self.processes[*index].listed.get(index)) {
            (Some(files), Some(own)) => files.contains(host, own.member.id.gossip_advertise_addr()),
            _ => false,
        };

        Goal {
            versions: (0..self.processes.len()).map(|owner| (owner, held_by_all(owner))).collect(),
            remembered: self.running().map(|(index, _)| index).filter(is_remembered).collect(),
        }
    }

    pub(in super::super) fn is_sole_seed(&self, me: usize) -> bool {
        self.settings.seeds == Seeds::Hosts(1) && self.settings.is_seed(self.processes[me].host)
    }

    /// Checks what a process holds at the moment when `wait_until_synced` returns.
    pub(in super::super) fn check_synced(&mut self, me: usize) {
        self.observe(me);
        self.processes[me].synced_at = Some(elapsed());
        let newcomer = &self.processes[me];
        self.trace(format_args!("{newcomer} is synced"));

        // "A node whose seeds include no other node is synced at once, unless `remember_members` has saved former
        // peers."
        if self.is_sole_seed(me) && !newcomer.goal.remembered.iter().any(|other| self.processes[*other].is_running()) {
            return;
        }

        // "Suppose that one of a node's seeds leads to a running member that started before the node. Then the
        // node does not become synced until it has heard from another member, even during a fault."
        let older = self.running().find(|(other, seed)| *other < me && self.settings.is_seed(seed.host));
        if let Some((_, older)) = older.filter(|_| newcomer.ever_held.keys().all(|met| *met == me)) {
            self.violate(Guarantee::Synced, me, format_args!("is synced alone, but its seeds lead to {older}"));
        }

        for (owner, version) in &newcomer.goal.versions {
            let held = newcomer.holds(*owner);
            if held < *version && self.must_await(me, *owner) {
                let owner = &self.processes[*owner];
                let text = format!("is synced with version {held} of {owner}, but the cluster held {version}");
                self.violate(Guarantee::Synced, me, text);
            }
        }
    }

    /// Returns whether the newcomer `me` had to wait for the key-values of `owner`.
    pub(super) fn must_await(&self, me: usize, owner: usize) -> bool {
        let newcomer = &self.processes[me];
        let start = newcomer.started_at;
        let was_synced = |process: &Process| process.synced_at.is_some_and(|at| at < start);
        let stop = self.processes[owner].stop.map(|(_, how)| how);

        // "may lack the keys of a member that has left or has been dead for 60 s. The same goes for a member that was
        // [forgotten](concepts.md#terms), [detected as killed](protocol.md#a-killed-process), or replaced"
        let has_ended = stop.is_some_and(|how| how != Stop::Vanish) || self.is_replaced(me, owner);
        let is_forgotten = newcomer.ever_held.contains_key(&owner) && !newcomer.listed.contains_key(&owner);
        if !newcomer.lists_as_live(owner) && (has_ended || is_forgotten || elapsed() >= start + HOPE) {
            return false;
        }

        // "A synced node may know nothing about members that it cannot discover through its seeds."
        if stop.is_none() && self.is_healthy_since(start) {
            let is_seed = |index, host| self.settings.is_seed(host) || newcomer.goal.remembered.contains(&index);
            return self.running().any(|(index, seed)| is_seed(index, seed.host) && was_synced(seed));
        }

        // Any process that it has met may be the peer: "every member that the peer listed as live or suspect"; "If a
        // starting node reaches only unsynced nodes for two gossip rounds, and its key is not refused as above, it assumes
        // that the cluster is new."
        let mut met = newcomer.ever_held.keys().filter(|met| **met != me).map(|met| &self.processes[*met]);
        met.all(|met| {
            was_synced(met) && met.listed.get(&owner).is_some_and(|it| it.member.is_live() && it.since <= start)
        })
    }

    /// Checks that a process becomes synced in time, and stays so.
    pub(super) fn check_sync_time(&self, me: usize) {
        let process = &self.processes[me];
        if process.synced_at.is_some() {
            if process.node.as_ref().is_some_and(|node| !node.is_synced()) {
                self.violate(Guarantee::Synced, me, "is no longer synced");
            }
        } else if self.is_healthy_since(elapsed()) {
            // "In a healthy cluster with a running seed"; "If a member dies meanwhile, the node waits up to 60 s
            // longer"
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
        let last_start = self.last_start();
        let bound = PATIENCE + (elapsed() - time);
        self.is_at_ease_since(time) && self.running().all(|(process, _)| self.has_had_time(process, last_start, bound))
    }

    /// Checks the result of `wait_until_replicated`, after which `count` other members were live, up to three.
    pub(in super::super) fn check_replicated(
        &mut self,
        me: usize,
        began: Duration,
        version: u64,
        count: usize,
        is_connected: bool,
        result: Result<(), WaitError>,
    ) {
        // "It also waits while the node is not synced, is [isolated](#21-isolation), or is alone."
        if result.is_ok() || is_connected {
            // "Only a node that has no seed but itself succeeds alone"; a name or a balancer may lead only to this node.
            let may_be_alone = self.is_sole_seed(me) || !matches!(self.settings.seeds, Seeds::Hosts(_));
            self.check_copies(
                me,
                began,
                version,
                if may_be_alone || version == 0 { count } else { count.max(1) },
                result,
            );
        }
    }

    /// Checks the result of a wait for `count` copies of `version`.
    pub(in super::super) fn check_copies(
        &mut self,
        me: usize,
        began: Duration,
        version: u64,
        count: usize,
        result: Result<(), WaitError>,
    ) {
        if let Err(error) = result {
            // "in a healthy cluster with at least `count` other members"; "no member is joining or has just stopped"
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
