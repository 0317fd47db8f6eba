//! Tells whether a member's port refuses connections.
//!
//! A refusal suggests a killed process. It also arrives at once and costs no handshake, so a node that can afford few
//! dials still makes these.

use crate::wire::tidings::NodeHash;

use super::Prober;
use super::constants::MAX_SILENT_FOR_SHORTCUTS;

impl Prober<'_> {
    /// Returns whether a member refused this node's last dial, and refusals count as evidence.
    pub(super) fn is_refused_by(&self, member: NodeHash) -> bool {
        self.member(member).is_some_and(|member| member.has_refused(&self.knowledge.config))
    }

    /// Returns whether the accusation of a member says that its port refuses connections.
    pub(super) fn is_said_to_refuse(&self, member: NodeHash) -> bool {
        self.member(member).is_some_and(|member| member.is_said_to_refuse())
    }

    /// Returns whether the connection to a member has ended, and the member has not been seen since.
    pub(super) fn has_hung_up(&self, member: NodeHash) -> bool {
        self.member(member).is_some_and(|member| self.detector.suspicions.hangup(member).is_some())
    }

    /// Returns whether there are signs that a member's process has ended.
    pub(super) fn expects_refusal(&self, member: NodeHash) -> bool {
        self.is_said_to_refuse(member) || self.is_refused_by(member) || self.has_hung_up(member)
    }

    /// Returns whether this node is probing a member that has refused its last dial.
    pub(super) fn probes_refusing(&self, member: NodeHash) -> bool {
        self.detector.suspicions.series(member).is_some() && self.is_refused_by(member)
    }

    /// Returns whether the probes of a member, for this node or another, need no allowance. A busy node's allowance
    /// cannot pay for all of them before it gives up.
    ///
    /// Protocol: `urgent-series`.
    pub(super) fn is_urgent(&self, port_refuses: bool) -> bool {
        port_refuses
            && self.policy().hurries_refused_dials()
            && self.detector.suspicions.probing_len() < MAX_SILENT_FOR_SHORTCUTS
    }

    /// Returns whether this node checks a peer's claim of a refusing port without trying a datagram. Without such a
    /// claim, it always tries one, because the member may refuse only TCP.
    pub(super) fn skips_datagram(&self, is_said_to_refuse: bool) -> bool {
        is_said_to_refuse && self.knowledge.config.detect_refusals && self.policy().hurries_refused_dials()
    }
}
