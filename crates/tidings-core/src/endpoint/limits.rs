//! Warns once of each limit that keeps something out of the node, for the endpoint and the driver.

use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use litemap::LiteMap;

use super::io::{Output, Warning};
use crate::basics::time::Instant;
use crate::config::limits::MAX_PAYLOAD_SIZE;
use crate::config::reach::Reach;
use crate::exchange::Rejected;
use crate::node::Node;
use crate::state::Limit;
use crate::transport::link::LinkError;
use crate::wire::DecodeError;
use crate::wire::frame::FrameError;

/// A limit is reported again only after it has not been reached for this long.
const QUIET_TIME: Duration = Duration::from_secs(600);

/// What a warning about a limit reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reached {
    KeyValues(Limit),
    Packet,
    Nodes,
    Name,
    Loopback,
}

impl Reached {
    fn of(warning: &Warning) -> Option<Reached> {
        match warning {
            Warning::KeptOut(kept_out) => Some(Reached::KeyValues(kept_out.limit)),
            // No node sends longer packets. Such bytes are a stranger's, and must not use up the warning.
            Warning::Link(LinkError::Frame(FrameError::TooLong { len: ..=MAX_PAYLOAD_SIZE, .. }))
            | Warning::Packet(Rejected::Malformed(DecodeError::TooLong { .. })) => Some(Reached::Packet),
            Warning::TooManyNodes => Some(Reached::Nodes),
            Warning::NameTooLong => Some(Reached::Name),
            Warning::OffLoopback => Some(Reached::Loopback),
            _ => None,
        }
    }
}

/// Remembers which limits have been reported.
#[derive(Debug, Default)]
pub struct LimitWarnings {
    last_reached: LiteMap<Reached, Instant>,
    /// The node's counters at the last check.
    rounds: u64,
    nodes_refused: u64,
    long_names: u64,
    off_loopback: u64,
}

impl LimitWarnings {
    /// Once per round, returns a warning for each limit that keeps members or key-values out.
    pub fn check(&mut self, node: &Node, now: Instant) -> Vec<Output> {
        let stats = node.stats();
        if stats.rounds == self.rounds {
            return Vec::new();
        }

        let mut warnings = Vec::new();
        let mut limits = Vec::new();
        for kept_out in node.kept_out(now) {
            if !limits.contains(&kept_out.limit) {
                limits.push(kept_out.limit);
                let peer = kept_out.owner.gossip_advertise_addr().clone();
                warnings.push(Output::Warning { peer, reason: Warning::KeptOut(kept_out) });
            }
        }

        let own = |reason| Output::Warning { peer: node.id().gossip_advertise_addr().clone(), reason };
        if stats.nodes_refused > self.nodes_refused {
            warnings.push(own(Warning::TooManyNodes));
        }
        if stats.long_names > self.long_names {
            warnings.push(own(Warning::NameTooLong));
        }

        // `dial_allowed` refuses dials too, but on purpose.
        let is_confined = node.config().reach != Reach::Anywhere && node.config().dial_allowed.is_empty();
        let off_loopback = stats.sources_off_loopback + if is_confined { stats.dials_refused } else { 0 };
        if off_loopback > mem::replace(&mut self.off_loopback, off_loopback) {
            warnings.push(own(Warning::OffLoopback));
        }

        (self.rounds, self.nodes_refused, self.long_names) = (stats.rounds, stats.nodes_refused, stats.long_names);
        warnings
    }

    /// Notes an output, and returns whether it warns of a limit that has been reported already.
    pub fn repeats(&mut self, node: &Node, output: &Output) -> bool {
        let Output::Warning { reason, .. } = output else { return false };
        let Some(reached) = Reached::of(reason) else { return false };
        let quiet_time = QUIET_TIME.max(2 * node.config().gossip_interval);
        self.last_reached.insert(reached, node.last_input()).is_some_and(|last| node.last_input() < last + quiet_time)
    }
}
