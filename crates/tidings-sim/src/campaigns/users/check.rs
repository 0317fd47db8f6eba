//! Holds the history against the guarantees. The conditions and time bounds are those of `docs/guarantees.md`.
//!
//! Wherever a check excuses something, a comment quotes the clause of that page which allows it. A test compares these
//! quotes with the page.

mod broadcasts;
mod groups;
mod key_values;
mod last_writes;
mod membership;
mod messages;
mod placement;
mod shared_keys;
mod waits;

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Member, Snapshot};

pub(super) use self::broadcasts::Broadcasts;
pub(super) use self::groups::Groups;
pub(super) use self::key_values::Batched;
use self::key_values::EVICTION;
pub(super) use self::messages::Mail;
pub(super) use self::placement::Rankings;
pub(super) use self::shared_keys::Sharing;
pub(super) use self::waits::Goal;
use super::history::{History, Listed};
use super::settings::Shortage;
use super::{Guarantee, secs};
use crate::runtime::elapsed;

/// How long a cluster may take to become healthy after a fault.
pub(super) const RECOVERY: Duration = secs(30);
/// How long a healthy cluster may take to notice a start, to sync a newcomer, or to confirm copies.
pub(super) const PATIENCE: Duration = secs(10);
/// How long a healthy cluster may take to notice a move, or a stop without a farewell.
pub(super) const DETECTION: Duration = secs(20);

impl History {
    /// Checks all running processes, including the time bounds. Call it when no task is ready to run.
    pub(super) fn check_all(&mut self) {
        self.observe_tables();
        for me in 0..self.processes.len() {
            if !self.processes[me].is_running() || self.processes[me].is_paused {
                continue;
            }
            let Some(snapshot) = self.observe(me) else { continue };
            if let Err((guarantee, text)) = self.processes[me].readings.compare(&snapshot) {
                self.violate(guarantee, me, text);
            }
            self.check_mirror(me);
            self.check_members(me);
            self.check_delivery(me);
            self.check_ended(me);
            self.check_kept_out(me);
            self.check_expiry(me, &snapshot);
            self.check_sync_time(me);
            self.check_inbox(me);
            self.check_broadcasts(me);
            self.check_groups(me, &snapshot);
            self.check_shared_keys(me);
        }
    }

    /// Takes and checks a snapshot of a process, unless the process is gone.
    pub(super) fn observe(&mut self, me: usize) -> Option<Snapshot> {
        let snapshot = self.processes[me].node.as_ref()?.snapshot();
        self.check_snapshot(me, &snapshot);
        Some(snapshot)
    }

    fn observe_all(&mut self) {
        for process in 0..self.processes.len() {
            self.observe(process);
        }
    }

    /// Checks what must hold of every snapshot, and records the snapshot.
    pub(super) fn check_snapshot(&mut self, me: usize, snapshot: &Snapshot) {
        let mut before = mem::take(&mut self.processes[me].listed);
        let mut have_members_changed = false;
        for member in &snapshot.members {
            let Some(&other) = self.by_id.get(&member.id) else {
                self.violate(Guarantee::Membership, me, format_args!("lists {}, which never ran", member.id));
                continue;
            };
            let old = before.remove(&other);
            if old.as_ref().is_none_or(|old| old.member.liveness != member.liveness) {
                have_members_changed = true;
                if !member.is_live() {
                    self.processes[me].lost_member_at = elapsed();
                }
                self.check_liveness(me, other, old.as_ref().map(|old| old.member.liveness), member.liveness);
                self.check_ghost(me, other, member.liveness);
            }
            let listed = self.follow(me, other, old, member);
            self.processes[me].listed.insert(other, listed);
        }
        for (other, forgotten) in before {
            if forgotten.member.is_live() {
                self.processes[me].lost_member_at = elapsed();
            }
            if let Some(mirror) = &mut self.processes[me].mirror {
                mirror.forgotten.insert(other);
            }
            self.check_forgotten(me, other);
        }
        if have_members_changed {
            self.check_placement(me, snapshot);
        }
        self.check_limits(me, snapshot);
        self.follow_groups(me, snapshot);
    }

    /// Updates the record of a listed member, and checks its key-values if they have changed.
    fn follow(&mut self, me: usize, owner: usize, old: Option<Listed>, member: &Member) -> Listed {
        let mut listed = Listed { member: member.clone(), since: elapsed(), newest: BTreeMap::new() };
        if let Some(old) = old {
            listed.newest = old.newest;
            if old.member.is_live() == member.is_live() {
                listed.since = old.since;
            }
            if Arc::ptr_eq(&old.member.state, &member.state) {
                return listed;
            }
            self.check_deletions(me, owner, &old.member.state, &member.state);
        }
        let version = member.state.max_version();
        if owner != me {
            self.trace(format_args!("{} holds version {version} of {}", self.processes[me], self.processes[owner]));
        }
        // "show only values that the owner wrote"; "[forgets its oldest deletions]"
        if self.settings.is_short_of_room() {
            self.processes[owner].writes.add_renumbered(&member.state);
        }
        self.check_values(me, owner, &mut listed);
        self.check_batches(me, owner, &member.state);
        let ever_held = self.processes[me].ever_held.entry(owner).or_default();
        *ever_held = version.max(*ever_held);
        listed
    }

    /// Returns whether there has been no fault since `RECOVERY` before `time`.
    ///
    /// Thin links are never healthy: "or a saturated link".
    fn is_healthy_since(&self, time: Duration) -> bool {
        self.settings.shortage != Shortage::Bandwidth
            && self.healed_at.is_some_and(|healed_at| healed_at.is_zero() || healed_at + RECOVERY <= time)
    }

    /// Like `is_healthy_since`, and the live members' key-values have had room: "This page's time bounds do not apply
    /// while live members' key-values exceed a node's limits".
    fn is_at_ease_since(&self, time: Duration) -> bool {
        let has_room = match self.settings.shortage {
            Shortage::None | Shortage::Bandwidth => true,
            // "If its room is needed, a member is forgotten within 10 s"
            Shortage::RoomForEnded => self.last_start() + DETECTION + EVICTION <= time,
            Shortage::RoomForLive => false,
        };
        has_room && self.is_healthy_since(time)
    }

    fn last_start(&self) -> Duration {
        self.processes.last().map_or(Duration::ZERO, |process| process.started_at)
    }

    /// The number of processes whose stop others may not have noticed by `time`, or that were stopped later.
    fn stops_around(&self, time: Duration) -> usize {
        self.processes.iter().filter_map(|process| process.stopped_at()).filter(|at| *at + DETECTION > time).count()
    }
}
