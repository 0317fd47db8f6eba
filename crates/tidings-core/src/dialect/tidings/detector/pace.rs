//! What a shortage of processor time, or a full link, changes about detection.

use core::ops::RangeInclusive;

use crate::basics::time::Instant;
use crate::knowledge::Knowledge;
use crate::wire::tidings::NodeHash;

use super::Detection;

/// How this node treats a member's silence. Normally, no field is set.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// More probes would make things worse. A case sends one probe a second, and a dial fails after 1 s. Neither applies to
    /// a port that refuses connections.
    pub(super) is_slow: bool,
    /// The pace is slow, and silence proves little. A dial fails after 3 s, and the verdict needs 16 s of silence.
    pub(super) is_patient: bool,
    /// Answers are probably late, not lost. A failure does not count as packet loss, and this node's own probe of a suspect
    /// waits until the 16 s are nearly over.
    pub(super) expects_lateness: bool,
    /// The member may be short of processor time. This node avoids connecting to it, and its refutations cast no doubt
    /// on the accusations of other members.
    pub(super) spares_member: bool,
    /// This node is short of processor time. It can afford few dials, and peers send it no news. Its dials about
    /// refused ports bypass the pacer's allowance.
    pub(super) is_cpu_starved: bool,
}

impl Detection {
    /// Returns the pace for a member, or for none in particular.
    ///
    /// Protocol: `busy-patience`.
    pub(super) fn pace(&self, knowledge: &Knowledge, now: Instant, member: Option<NodeHash>) -> Pace {
        let is_cpu_starved = knowledge.pacer.is_busy(now);
        let spares_member = member.is_some_and(|member| self.busy.may_be_busy(now, member));
        let expects_lateness = is_cpu_starved || spares_member;
        Pace {
            is_slow: expects_lateness || self.congestion.is_throttled(now),
            is_patient: expects_lateness || self.congestion.is_congested(now),
            expects_lateness,
            spares_member,
            is_cpu_starved,
        }
    }

    /// Returns whether this node can afford another case. If most exchanges fail, a failed probe proves little, so cases
    /// last long, and one opens for nearly every member. Even at a slow pace, their probes would keep a thin link full.
    ///
    /// Protocol: `single-case`.
    pub(super) fn has_room_for_case(&self, now: Instant) -> bool {
        !(self.congestion.is_throttled(now) && self.links.loses_most()) || self.doubts.cases_len() == 0
    }

    /// Returns from which period the unanswered dials count against the window, or `None` if there is no window.
    ///
    /// A network that loses half of its packets brings both unanswered dials and the odd refutation. There, only other
    /// evidence can throttle a node.
    ///
    /// Protocol: `dial-window`.
    pub(crate) fn window(&self, now: Instant) -> Option<RangeInclusive<Instant>> {
        self.congestion.window(now).filter(|_| self.congestion.is_throttled(now) || !self.links.loses_severely())
    }
}
