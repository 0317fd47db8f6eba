//! Decides which connections this node opens, and what it concludes from unanswered ones.
//!
//! A connection costs several times as much as a datagram, and the kernel keeps repeating its segments. A second try
//! helps against packet loss, but harms a full link and a busy process.

use core::ops::RangeInclusive;

use crate::basics::time::Instant;

use super::Policy;

impl Policy<'_> {
    /// Returns from which period the unanswered dials count against the window, or `None` if there is no window. The
    /// window limits the dials that wait for their answers at one time.
    ///
    /// A network that loses half of its packets brings both unanswered dials and the odd refutation. There, only other
    /// evidence can throttle a node.
    ///
    /// Protocol: `dial-window`.
    pub(crate) fn window(self) -> Option<RangeInclusive<Instant>> {
        self.health.congestion.window(self.now).filter(|_| self.is_throttled() || !self.health.loss.is_severe())
    }

    /// Returns whether a connection may be opened beside one that hangs. Under heavy packet loss, that one is more
    /// likely waiting for a retransmission than for the member, so a second one is an independent try.
    ///
    /// Protocol: `repeat-under-loss`.
    pub(crate) fn may_repeat_connection(self) -> bool {
        self.health.loss.is_heavy() && !self.holds_back(None)
    }

    /// Returns whether a member gets many more unanswered datagrams before this node turns to TCP for it.
    pub(crate) fn tolerates_lost_datagrams(self) -> bool {
        self.health.loss.is_heavy()
    }

    /// Returns whether to answer a question that a later one has overtaken. Behind a queue, those answers cause more
    /// false deaths than they prevent.
    pub(crate) fn answers_overtaken_questions(self) -> bool {
        !self.health.congestion.is_wary(self.now)
    }

    /// Returns whether a timeout is recorded against the member. Congestion says nothing about it: agents would report
    /// it as unreachable, and add to the congestion.
    pub(crate) fn records_timeouts(self) -> bool {
        !self.health.congestion.is_congested(self.now)
    }

    /// Returns whether a verdict explains why a member's handshake hangs. It does not while others prove false, as
    /// after a partition.
    pub(crate) fn trusts_verdicts(self) -> bool {
        !self.health.congestion.has_recent_refutation(self.now)
    }
}
