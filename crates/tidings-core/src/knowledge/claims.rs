//! Answers what peers claim to hold of this node's own key-values.

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, Moment};
use crate::config::Dialect;
use crate::config::limits::{MAX_CLAIM_AHEAD, OWN_VERSIONS_STEP};
use crate::knowledge::Knowledge;
use crate::members::NodeReport;
use crate::reconcile::Known;
use crate::state::Complete;
use crate::status::event::EventKind;

/// The margin added when moving past a claim. Another peer may know an earlier run of this node up to a higher version
/// than the first peer heard. If this run's versions overlapped those, that peer would not notice the difference.
pub(crate) const VERSION_JUMP_MARGIN: u64 = 1 << 20;

/// The minimum number of rounds between two republications of all own keys. By then every member has heard of the last
/// one, and false claims cannot make the cluster send more than that.
const MIN_REPUBLISH_ROUNDS: u32 = 4;

/// The outcome of earlier claims.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Claims {
    /// The last claim that was refused as too high and reported to the user.
    refused: Option<u64>,
    /// When this node last republished all its key-values.
    published_at: Option<Instant>,
}

impl Knowledge {
    /// Handles the claim of the peer `by` about which versions of this node's key-values it holds. A version that this
    /// run has reached counts as confirmed by that peer.
    ///
    /// Only this node writes them, so a higher version is from an earlier run, forged or corrupt. This node then moves
    /// past the claim, in steps that all peers believe, which supersedes the false data. `is_of_earlier_run` means that
    /// the peer knows an earlier run of this node and cannot tell the two apart.
    pub(crate) fn hear_own_held(&mut self, at: Moment, by: &NodeId, held: &NodeReport<'_>, is_of_earlier_run: bool) {
        let known = Known::new(held.versions.complete, held.versions.last_gc);
        self.hear_own_version_held(at, by, held.versions.max, known, is_of_earlier_run);
    }

    /// Like `hear_own_held`, for a peer that has heard of the version `heard`, and whose copy is at `held`.
    ///
    /// Protocol: `self-correction`, `republish`.
    pub(crate) fn hear_own_version_held(
        &mut self,
        at: Moment,
        by: &NodeId,
        heard: u64,
        held: Known,
        is_of_earlier_run: bool,
    ) {
        let state = self.own.state();
        let version = heard.max(held.complete_version).max(held.last_gc_version);
        let own_version = state.max_version();
        let own_gc = state.last_gc_version();

        if !is_of_earlier_run && version <= own_version {
            self.confirm_own(at, by, Complete(held.complete_version));
        }

        if version.saturating_sub(own_version) > MAX_CLAIM_AHEAD {
            self.refuse_claim(own_version, version);
        } else if is_of_earlier_run || version > own_version {
            if self.take_turn_to_republish(at) {
                let reached = version.min(own_version + OWN_VERSIONS_STEP);
                self.own.move_past(reached + VERSION_JUMP_MARGIN);
                self.stats.republished += 1;
            }
        } else if held.last_gc_version > own_gc && self.take_turn_to_republish(at) {
            // This node never collected that far. At most, an aiocluster node did so by its own clock.
            if self.dialect() == Dialect::Tidings {
                self.own.keep_fading(held.last_gc_version);
            }
            self.change_own(at, |own, changes| own.adopt_gc(at.now, held.last_gc_version, changes));
            // A peer that dropped the tombstones up to that version may have dropped live keys too.
            self.own.keep_live_above_gc();
        }
    }

    /// Counts a claim that is too far ahead, and tells the user unless it repeats the last such claim.
    pub(crate) fn refuse_claim(&mut self, own: u64, claimed: u64) {
        self.stats.versions_refused += 1;
        if self.claims.refused.replace(claimed) != Some(claimed) {
            self.emit(EventKind::VersionRefused { own, claimed });
        }
    }

    /// Returns whether the caller may republish now, and if so starts the wait for the next time.
    fn take_turn_to_republish(&mut self, at: Moment) -> bool {
        let pause = self.config.gossip_interval * MIN_REPUBLISH_ROUNDS;
        if self.claims.published_at.is_some_and(|published_at| at.now < published_at + pause) {
            return false;
        }
        self.claims.published_at = Some(at.now);
        true
    }
}
