//! Guarantees 3, 4, 5 and 13: key-values, batches, lifetimes and limits.

use std::time::Duration;

use tidings_core::internal::shared_map::{MARKER_KEY, is_map_key};
use tidings_core::{ENTRY_OVERHEAD, Lifetime, NodeState, Snapshot, ValueStatus};

use crate::campaigns::users::history::{History, Listed, Stop};
use crate::campaigns::users::settings::{Reader, Shortage, THIN};
use crate::campaigns::users::{Guarantee, secs};
use crate::runtime::elapsed;

/// How long a write may take to reach a member that lists its owner as live.
const DELIVERY: Duration = secs(5);
/// How long a member that is listed as dead or left may take up room that a live one needs.
pub(super) const EVICTION: Duration = secs(10);
/// The least that a node fetches per second while it waits for a slow subscriber.
pub(super) const SLOWEST_FETCH: u64 = 120 << 10;
/// The bytes by which members may be behind and still get a batch whole, less the writer's name and host.
const WHOLE: usize = 400 - 12;

/// Two keys that are only ever set in one batch, to the same value.
pub(in super::super) struct Batched {
    keys: [String; 2],
    /// The time of the latest such batch.
    at: Duration,
    /// The version of the member that was farthest behind at that time.
    base: u64,
}

impl History {
    /// Checks that a copy shows only what its owner wrote, never goes back, and is as complete as it claims.
    pub(super) fn check_values(&self, me: usize, owner: usize, listed: &mut Listed) {
        let owner_version = self.processes[owner].holds(owner);
        let owner = &self.processes[owner];
        let state = &listed.member.state;
        for (key, held) in state.iter() {
            let version = held.version;
            let newest = listed.newest.get(key).copied().unwrap_or(0);
            // A node with a key publishes that key's id itself, and a participant the shared map's keys.
            if version == newest || key == "cluster.key" || is_map_key(key) {
                continue;
            }
            if version < newest {
                let text = format!("shows version {version} of {key:?} of {owner} after version {newest}");
                self.violate(Guarantee::KeyValues, me, text);
            }
            let write = owner.writes.get(version);
            if !write.is_some_and(|write| write.key == key && write.value.as_ref() == Some(&held.value)) {
                let text = format!("shows a version {version} of {key:?} that {owner} never wrote");
                self.violate(Guarantee::KeyValues, me, text);
            }
            listed.newest.insert(key.to_owned(), version);
        }

        let grace = self.settings.tombstone_grace;
        for write in owner.writes.missing_in(state) {
            let guarantee =
                if write.lifetime == Lifetime::Forever { Guarantee::KeyValues } else { Guarantee::Lifetimes };
            // "Until the node has caught up, it may still show the deleted key"
            let is_collected = write.value.is_none() && write.version <= state.last_gc_version();
            let is_pending = is_collected && state.max_version() < owner_version;
            if !write.has_expired(grace) && !is_pending {
                let held = state.max_version();
                let text =
                    format!("holds version {held} of {owner} without write {} of {:?}", write.version, write.key);
                self.violate(guarantee, me, text);
            }
        }
    }

    /// Checks that the keys which were in the copy `old`, and are not in `new`, were deleted by their owner or have expired.
    pub(super) fn check_deletions(&self, me: usize, owner: usize, old: &NodeState, new: &NodeState) {
        let owner = &self.processes[owner];
        for (key, shown) in old.iter().filter(|(key, _)| new.get(key).is_none() && !is_map_key(key)) {
            // "an overwritten key can also vanish briefly"; "only if the node is at a [storage limit]"
            let is_overwritten =
                owner.writes.latest(key).is_none_or(|write| write.value.as_ref() != Some(&shown.value));
            let needs_room = shown.version <= new.last_gc_version() && self.settings.is_short_of_room();
            let may_vanish = is_overwritten && needs_room;
            if !may_vanish && !owner.writes.has_ended_since(key, shown.version, self.settings.tombstone_grace) {
                self.violate(Guarantee::KeyValues, me, format_args!("drops {key:?}, which {owner} has not deleted"));
            }
        }
    }

    /// Checks that no write of a live member is overdue at `me`.
    pub(super) fn check_delivery(&self, me: usize) {
        for (owner, process) in self.running() {
            let held = self.processes[me].holds(owner);
            let Some(write) = process.writes.after(held).next() else { continue };
            if self.is_overdue(me, owner, write.at) {
                let guarantee = if self.settings.is_short_of_room() { Guarantee::Limits } else { Guarantee::KeyValues };
                let text = format!("still lacks version {} of {process}, written at {:.1?}", write.version, write.at);
                self.violate(guarantee, me, text);
            }
        }
    }

    /// Checks that `me` names the live members whose key-values do not fit.
    pub(super) fn check_kept_out(&self, me: usize) {
        let observer = &self.processes[me];
        let Some(node) = &observer.node else { return };
        if self.settings.shortage != Shortage::RoomForLive || !self.is_healthy_since(elapsed()) {
            return;
        }
        for (owner, listed) in &observer.listed {
            let process = &self.processes[*owner];
            // "within 10 s of being listed as dead or departed"
            let is_due = elapsed() > listed.since.max(observer.lost_member_at + EVICTION) + DELIVERY;
            let is_missing = process.is_running() && listed.member.is_live() && observer.holds(*owner) == 0;
            if is_due && is_missing && node.kept_out().iter().all(|kept_out| kept_out.owner != listed.member.id) {
                self.violate(Guarantee::Limits, me, format_args!("keeps out {process}, and does not say so"));
            }
        }
    }

    /// Returns whether a change that `owner` made at `changed_at` must have reached `me` by now.
    fn is_overdue(&self, me: usize, owner: usize, changed_at: Duration) -> bool {
        // "While no fault is active"; "from when that member and the writer list each other as live"
        let Some(healed_at) = self.healed_at else { return false };
        let Some(listed) = self.processes[me].listed.get(&owner) else { return false };
        let is_served = listed.member.is_live() && self.processes[owner].is_running();
        let Some(mutual) = self.processes[owner].listed.get(&me) else { return false };
        if !is_served || !mutual.member.is_live() {
            return false;
        }
        let start = changed_at.max(healed_at).max(listed.since).max(mutual.since);
        self.has_had_time(me, start, DELIVERY)
    }

    /// Returns whether `bound` has passed since `start`, plus the time that `me` may need for want of room, bandwidth or
    /// a quick subscriber.
    pub(super) fn has_had_time(&self, me: usize, mut start: Duration, bound: Duration) -> bool {
        let mut rate = None;
        // "A node may slow that transfer to 120 KiB a second, so that its own event subscribers can keep up."
        if self.processes[me].habits.reader == Reader::Slow {
            rate = Some(SLOWEST_FETCH);
        }
        match self.settings.shortage {
            Shortage::None => {}
            // "This page's time bounds do not apply while live members' key-values exceed a node's limits"
            Shortage::RoomForLive => return false,
            // "If its room is needed, a member is forgotten within 10 s"
            Shortage::RoomForEnded => {
                let observer = &self.processes[me];
                if observer
                    .listed
                    .keys()
                    .any(|other| !self.processes[*other].is_running() && observer.lists_as_live(*other))
                {
                    return false;
                }
                start = start.max(observer.lost_member_at + EVICTION);
            }
            // "For large amounts of data, add the time that the link needs to transfer them."
            Shortage::Bandwidth => {
                rate = Some(THIN / 2);
                // A newcomer's requests queue behind its own state, which its peers fetch at the same time.
                let observer = &self.processes[me];
                let own_bytes = observer.listed.get(&me).map_or(0, |own| own.member.state.bytes());
                start = start.max(observer.started_at + Duration::from_millis(1_000 * own_bytes as u64 / THIN));
            }
        }
        // The link also carries the state of a member that has stopped, if `me` did not know that at the start.
        let was_live = |other| {
            self.processes[me].listed.get(&other).is_some_and(|listed| listed.member.is_live() || listed.since > start)
        };
        let others = self.processes.iter().enumerate();
        let others = others.filter(|(other, process)| *other != me && (process.is_running() || was_live(*other)));
        let states = others.filter_map(|(other, process)| process.listed.get(&other));
        let bytes: usize = states.map(|own| own.member.state.bytes()).sum();
        let transfer = rate.map_or(Duration::ZERO, |rate| Duration::from_millis(1_000 * bytes as u64 / rate));
        elapsed() > start + bound + transfer
    }

    /// Checks that `me` shows no value beyond its lifetime.
    pub(super) fn check_expiry(&self, me: usize, snapshot: &Snapshot) {
        /// "The node removes the expired value within 2 s"
        const ROUNDS: Duration = secs(2);
        /// "as precisely as the owner's timer allows (1 ms at best)"
        const TIMER: Duration = Duration::from_millis(1);

        // "A paused process removes no values until it resumes."
        let resumed_at = self.processes[me].resumed_at;
        let has_run_rounds = resumed_at.is_none_or(|at| elapsed() > at + ROUNDS);
        let has_just_resumed = resumed_at == Some(elapsed());

        for (owner, listed) in &self.processes[me].listed {
            let process = &self.processes[*owner];
            for key in process.writes.keys_with_lifetimes() {
                let Some(held) = listed.member.state.get_versioned(key) else { continue };
                let Some(write) = process.writes.get(held.version) else { continue };
                let is_late = match write.lifetime {
                    Lifetime::Forever => false,
                    Lifetime::For(lifetime) if *owner == me => {
                        !has_just_resumed && elapsed() > write.at + lifetime + TIMER
                    }
                    Lifetime::For(lifetime) => self.is_overdue(me, *owner, write.at + lifetime),
                    Lifetime::GracePeriod => {
                        has_run_rounds && snapshot.at > held.changed_at + self.settings.tombstone_grace + ROUNDS
                    }
                };
                if is_late && held.status != ValueStatus::Deleted {
                    let text = format!("still shows {key:?} of {process}, set at {:.1?} {}", write.at, write.lifetime);
                    self.violate(Guarantee::Lifetimes, me, text);
                }
            }
        }
    }

    pub(in super::super) fn note_batch(&mut self, me: usize, keys: [String; 2]) {
        let members = self.processes.iter().filter(|process| process.node.is_some());
        let base = members.map(|process| process.holds(me)).min().unwrap_or(0);
        let batches = &mut self.processes[me].batches;
        batches.retain(|batch| batch.keys != keys);
        batches.push(Batched { keys, at: elapsed(), base });
    }

    /// Checks that a copy shows no half of a batch, unless a member was far behind.
    pub(super) fn check_batches(&self, me: usize, owner: usize, state: &NodeState) {
        let process = &self.processes[owner];
        for Batched { keys, at, base } in &process.batches {
            if state.get(&keys[0]) == state.get(&keys[1]) {
                continue;
            }
            // "every member is at most 400 bytes behind the writer"; "at a [storage limit](#13-limits), or
            // while the writer is leaving"
            // A newcomer begins at version 0, and so may any member after a fault or for want of room.
            let may_start_over = !self.is_at_ease_since(*at) || self.processes.iter().any(|new| new.started_at >= *at);
            let behind = process.writes.bytes_after(if may_start_over { 0 } else { *base });
            let shows_latest =
                process.writes.latest(&keys[0]).is_some_and(|write| write.version <= state.max_version());
            let is_leaving = matches!(process.stop, Some((_, Stop::Leave)));
            // The shared map's own keys are among those changes, and the history does not have them.
            let is_short = behind <= WHOLE && state.get(MARKER_KEY).is_none();
            if owner == me || (shows_latest && !is_leaving && is_short) {
                self.violate(Guarantee::Batches, me, format_args!("shows half of the batch {keys:?} of {process}"));
            }
        }
    }

    pub(super) fn check_limits(&self, me: usize, snapshot: &Snapshot) {
        /// The reserved key with which a member leaves: "The only exception is the reserved key".
        const FAREWELL: &str = "tidings.left";
        let limits = self.settings.limits();
        let mut total = 0;
        for member in &snapshot.members {
            let mut bytes = member.state.bytes();
            let mut keys = member.state.entries();
            if let Some(value) = member.state.get(FAREWELL) {
                bytes -= FAREWELL.len() + value.len() + ENTRY_OVERHEAD;
                keys -= 1;
            }
            if bytes > limits.max_state_bytes_per_node || keys > limits.max_keys_per_node {
                self.violate(Guarantee::Limits, me, format_args!("holds {keys} keys, {bytes} bytes of {}", member.id));
            }
            if member.id != snapshot.self_id {
                total += bytes;
            }
        }
        if total > limits.max_state_bytes {
            self.violate(Guarantee::Limits, me, format_args!("holds {total} bytes, more than max_state_bytes"));
        }
    }
}
