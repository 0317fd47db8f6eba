//! Answers what peers claim to hold of this node's own key-values.

use alloc::vec::Vec;

use crate::config::Dialect;
use crate::event::EventKind;
use crate::knowledge::Knowledge;
use crate::limits::{FARTHEST_CLAIM, OWN_VERSIONS_STEP};
use crate::members::Report;
use crate::time::{Instant, Moment};

/// How much further than the peer that is heard first another peer may be about an earlier run of this node. Were the
/// versions of this run among those of the earlier one, that other peer would not see the difference.
pub(crate) const MOST_UNHEARD_VERSIONS: u64 = 1 << 20;

/// After it has published all it has anew, a node does not do so again for so many rounds: by then everybody has heard of
/// it, and whoever makes such claims makes the cluster send no more than that.
const ROUNDS_BETWEEN: u32 = 4;

/// What came of earlier claims.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Claims {
    /// The last one that was too high, of which the user has been told.
    refused: Option<u64>,
    /// When all own key-values were last published anew.
    published_at: Option<Instant>,
}

impl Knowledge {
    /// A peer says what it holds of this node's key-values. Only this node writes them; where a peer knows of more, that is
    /// from an earlier run, a lie or corrupt, and this node moves past it, in steps that everybody believes: so what was
    /// believed elsewhere is believed no more. `is_of_earlier_run`: the peer knows an earlier run of this node, and cannot
    /// tell the two apart.
    pub(crate) fn own_is_held(&mut self, at: Moment, held: &Report<'_>, is_of_earlier_run: bool) {
        let state = self.own.state();
        let version = held.max_version.max(held.complete_version).max(held.last_gc_version);
        let (own_version, own_gc) = (state.max_version(), state.last_gc_version());
        if !is_of_earlier_run && version <= own_version {
            self.own_is_confirmed(at, held.complete_version);
        }
        if version.saturating_sub(own_version) > FARTHEST_CLAIM {
            self.refuse_claim(own_version, version);
        } else if is_of_earlier_run || version > own_version {
            if self.may_publish_again(at) {
                let reached = version.min(own_version + OWN_VERSIONS_STEP);
                self.own.move_past(reached + MOST_UNHEARD_VERSIONS);
                self.stats.republished += 1;
            }
        } else if held.last_gc_version > own_gc && self.may_publish_again(at) {
            // Nobody has collected them in truth, unless by a Python node's clock.
            if self.agreement.dialect() == Dialect::Tidings {
                self.own.keep_fading(held.last_gc_version);
            }
            let mut changes = Vec::new();
            self.own.adopt_gc(at.now, held.last_gc_version, &mut changes);
            self.emit_own_changes(at, changes);
            // Whoever has dropped what was deleted up to there may have dropped what was not.
            self.own.keep_live_above_gc();
        }
    }

    /// Counts a claim that is too high to move past, and tells the user once.
    pub(crate) fn refuse_claim(&mut self, own: u64, claimed: u64) {
        self.stats.versions_refused += 1;
        if self.claims.refused.replace(claimed) != Some(claimed) {
            self.emit(EventKind::VersionRefused { own, claimed });
        }
    }

    fn may_publish_again(&mut self, at: Moment) -> bool {
        let pause = self.config.gossip_interval * ROUNDS_BETWEEN;
        if self.claims.published_at.is_some_and(|published_at| at.now < published_at + pause) {
            return false;
        }
        self.claims.published_at = Some(at.now);
        true
    }
}
