//! What a node may do in its present condition.
//!
//! Each method answers one question of the protocol, such as how long to wait or whether to send. A healthy node always
//! gets the usual answer. The methods combine the few conditions below, which no other module can ask about.
//!
//! | question | module |
//! |---|---|
//! | How long does a suspect get before its verdict? | [`patience`] |
//! | How hard may this node probe, and what does a failed probe prove? | [`probes`] |
//! | When has a dial failed? | [`timeouts`] |
//! | How much may this node gossip, and with whom? | [`gossip`] |
//! | Which connections may it open, and which datagrams does it answer? | [`transport`] |

mod gossip;
mod patience;
mod probes;
mod timeouts;
mod transport;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::Instant;
use crate::config::Config;

use super::LocalHealth;
pub(crate) use patience::TokenDemand;
pub(super) use patience::time_to_refute;

/// The limits, timeouts and waits that follow from a node's settings and its [`LocalHealth`] at one moment.
#[derive(Clone, Copy)]
pub(crate) struct Policy<'a> {
    health: &'a LocalHealth,
    pub(crate) now: Instant,
    pub(crate) config: &'a Config,
}

impl<'a> Policy<'a> {
    pub(super) fn new(health: &'a LocalHealth, now: Instant, config: &'a Config) -> Policy<'a> {
        Policy { health, now, config }
    }

    /// This node is short of processor time.
    fn is_busy(self) -> bool {
        self.health.lateness.busy_since(self.now).is_some()
    }

    /// This node sends less, because its link seems full.
    fn is_throttled(self) -> bool {
        self.health.congestion.is_throttled(self.now)
    }

    /// The member may be short of processor time.
    fn may_be_busy(self, member: Option<NodeHash>) -> bool {
        member.is_some_and(|member| self.health.busy.may_be_busy(self.now, member))
    }

    /// Answers are probably late, not lost.
    ///
    /// Protocol: `busy-patience`.
    fn expects_lateness(self, member: Option<NodeHash>) -> bool {
        self.is_busy() || self.may_be_busy(member)
    }

    /// More dials to `member`, or to anybody if that is `None`, would make things worse.
    fn holds_back(self, member: Option<NodeHash>) -> bool {
        self.expects_lateness(member) || self.is_throttled()
    }

    /// More probes would make things worse, and silence proves little.
    fn is_patient(self, member: Option<NodeHash>) -> bool {
        self.expects_lateness(member) || self.health.congestion.is_congested(self.now)
    }
}
