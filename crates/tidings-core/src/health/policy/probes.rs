//! Decides how hard this node probes a silent member.
//!
//! On a lossy network, one failed probe proves little, so a node sends more of them. If it is short of processor time
//! or its link is full, it sends fewer, because they would add to the trouble.

use crate::basics::id::hash::NodeHash;

use super::Policy;

impl Policy<'_> {
    // ---- what a failure proves ----

    /// Returns the evidence that one failed probe is worth: -log10 of the chance that a live member's probe fails.
    pub(crate) fn evidence_per_failure(self) -> f64 {
        -libm::log10(self.health.loss.failure_ratio())
    }

    /// Returns whether a missing answer of `member` counts as packet loss. It does not if it is probably just late.
    pub(crate) fn counts_as_loss(self, member: NodeHash) -> bool {
        !self.expects_lateness(Some(member))
    }

    /// Returns whether this node's own failed probes suffice for an accusation. A full window drops the requests for
    /// indirect probes, and the dials to many vanished hosts keep it full.
    pub(crate) fn may_accuse_unaided(self) -> bool {
        self.is_throttled()
    }

    // ---- how many probes ----

    /// Returns whether `member` gets only one probe a second.
    pub(crate) fn probes_slowly(self, member: NodeHash) -> bool {
        self.holds_back(Some(member))
    }

    /// Returns whether this node may probe several silent members at once. If most exchanges fail, each needs many
    /// probes, and nearly every member seems silent. Even slow probes would then keep a thin link full.
    ///
    /// Protocol: `single-series`.
    pub(crate) fn may_probe_several(self) -> bool {
        !(self.is_throttled() && self.health.loss.is_overwhelming())
    }

    /// Returns whether this node can afford probes that it could do without: samples, checks of all suspects, and
    /// confirmations of what peers report.
    pub(crate) fn may_probe_freely(self) -> bool {
        !self.is_busy()
    }

    /// Returns whether dials to a port that refuses connections bypass the pacer's allowance, and skip the datagram.
    /// They cost no handshake and settle the matter soon, whereas a busy node would take seconds to miss an answer.
    pub(crate) fn hurries_refused_dials(self) -> bool {
        self.is_busy()
    }

    /// Returns how many of a silent member's successors to ask whether it still calls them.
    pub(crate) fn successors_to_ask(self) -> usize {
        if self.health.loss.is_noticeable() { 2 } else { 1 }
    }

    /// Returns whether to dial an unreachable successor in every round, because it may only have been unlucky.
    pub(crate) fn keeps_trying_unreachable(self) -> bool {
        self.health.loss.is_heavy()
    }
}
