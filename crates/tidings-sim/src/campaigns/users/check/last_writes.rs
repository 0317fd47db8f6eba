//! Guarantees 14 and 15: the key-values of members that have ended.

use std::time::Duration;

use tidings_core::Liveness;

use super::DETECTION;
use super::key_values::SLOWEST_FETCH;
use super::membership::LAST_CONTACT;
use crate::campaigns::users::history::History;
use crate::campaigns::users::settings::{Reader, Shortage, ended_window};
use crate::campaigns::users::{Guarantee, secs};
use crate::runtime::elapsed;

/// How long a node may take to get what another member has of an ended one.
const HANDOVER: Duration = secs(30);
/// For last writes, that time begins no sooner than this long after the owner was listed as ended.
const SETTLING: Duration = secs(25);
/// Ages grow by their time in transit.
const TRANSIT: Duration = secs(1);

impl History {
    /// Checks that `me` has what the other members have of ended ones.
    pub(super) fn check_ended(&self, me: usize) {
        // "While no fault is active"; "does not fetch key-values that exceed the node's limits"
        let Some(healed_at) = self.healed_at else { return };
        if self.settings.shortage != Shortage::None {
            return;
        }
        let observer = &self.processes[me];
        // "This time counts from when the survivors are [synced](#6-synced) and list each other as live"
        let Some(synced_at) = observer.synced_at else { return };
        for (holder, process) in self.running() {
            if holder == me || !observer.lists_as_live(holder) || !process.lists_as_live(me) {
                continue;
            }
            let start = healed_at.max(synced_at).max(observer.listed[&holder].since).max(process.listed[&me].since);
            for (owner, listed) in &process.listed {
                if !listed.member.is_live() && !self.processes[*owner].is_running() {
                    self.check_last_writes(me, holder, *owner, start);
                    self.check_inherited(me, holder, *owner, start);
                }
            }
        }
    }

    fn check_last_writes(&self, me: usize, holder: usize, owner: usize, start: Duration) {
        // "or whose owner it has forgotten"
        let Some(ours) = self.processes[me].listed.get(&owner) else { return };
        let theirs = &self.processes[holder].listed[&owner];
        let held = ours.member.state.max_version();
        let version = theirs.member.state.max_version();
        // "If a peer's copy has been out of date for longer than `marked_for_deletion_grace_period`"
        let is_outdated = version < ours.member.state.last_gc_version();
        let mut due = start.max(ours.since.max(theirs.since) + SETTLING) + HANDOVER;
        // "so that its own event subscribers can keep up"
        if self.processes[me].habits.reader == Reader::Slow {
            due += secs(theirs.member.state.bytes() as u64 / SLOWEST_FETCH);
        }
        if held < version && !is_outdated && !ours.member.is_live() && elapsed() > due {
            let [owner, holder] = [owner, holder].map(|index| &self.processes[index]);
            let text = format!("holds version {held} of {owner}, which has ended, but {holder} holds {version}");
            self.violate(Guarantee::LastWrites, me, text);
        }
    }

    fn check_inherited(&self, me: usize, holder: usize, owner: usize, start: Duration) {
        let theirs = &self.processes[holder].listed[&owner];
        let [observer, holder, owner] = [me, holder, owner].map(|index| &self.processes[index]);
        let window = ended_window(me);
        let Some(stopped_at) = owner.stopped_at() else { return };
        if window.is_zero() || stopped_at > observer.started_at || elapsed() <= start + HANDOVER {
            return;
        }

        // "last alive in the hour before its start, provided that a live member still lists them"
        let age = if self.is_healthy_since(stopped_at) {
            elapsed() - stopped_at + LAST_CONTACT
        } else {
            // "A fault can make the period start earlier or later."
            theirs.member.silent_for.unwrap_or_default() + TRANSIT
        };
        let is_recent = age < window + (elapsed() - observer.started_at) && age < self.settings.dead_grace;
        let is_witness = holder.started_at < stopped_at && self.is_healthy_since(stopped_at);
        let was_listed = theirs.since < observer.started_at || is_witness;
        // "if another process has taken that member's name"
        let has_name = observer.ever_held.keys().any(|other| self.processes[*other].name == owner.name);
        if is_recent && was_listed && !has_name {
            self.violate(Guarantee::EndedMembers, me, format_args!("has not fetched {owner}, which {holder} lists"));
        }
    }

    /// Checks that `me` lists a member that ended before its start only if it asked for that, and never as live.
    pub(super) fn check_ghost(&self, me: usize, other: usize, liveness: Liveness) {
        let [observer, subject] = [me, other].map(|index| &self.processes[index]);
        let Some(stopped_at) = subject.stopped_at() else { return };
        let window = if liveness.is_live() { Duration::ZERO } else { ended_window(me) };
        // "In a healthy cluster:"; "Within 20 s after a member stops, no node lists it as live."
        if self.is_healthy_since(stopped_at) && stopped_at + DETECTION + window < observer.started_at {
            let text = format!("lists {subject} as {liveness}, which stopped at {stopped_at:.1?}");
            self.violate(Guarantee::EndedMembers, me, text);
        }
    }
}
