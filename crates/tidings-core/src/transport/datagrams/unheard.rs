//! Tracks the nodes that are reachable over connections but not by datagrams.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::id::Address;
use crate::basics::time::Instant;

/// The number of consecutive unanswered datagrams after which only connections are used with a node.
const MAX_MISSES: u32 = 4;

/// The same while many exchanges fail. Packet loss alone would often cause four misses in a row, and TCP copes with it worse.
const MAX_MISSES_UNDER_LOSS: u32 = 16;

/// How long only connections are used. Doubles with each further miss, at most `MAX_DOUBLINGS` times.
pub const INITIAL_TCP_ONLY_TIME: Duration = Duration::from_secs(60);
const MAX_DOUBLINGS: u32 = 6;

/// For this long after that time, other nodes may be behind the same firewall. The node itself may be gone by then.
const FIREWALL_MEMORY: Duration = Duration::from_secs(600);

/// The maximum number of nodes remembered. Beyond it, datagrams are tried again for all.
const MAX_NODES: usize = 1 << 14;

/// What became of a datagram that its addressee did not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Miss {
    Silence,
    /// Silence, while many of this node's exchanges fail.
    SilenceUnderLoss,
    /// The datagram reached another node, or came back. Chance does not explain that, so once is enough.
    Stray,
}

/// The nodes that answered over a connection after a datagram went unanswered.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Unheard(BTreeMap<Address, Record>);

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Record {
    /// The number of consecutive unanswered datagrams.
    times: u32,
    /// The time before which this node opens no exchange with a datagram to that address.
    until: Instant,
}

impl Unheard {
    /// Returns whether to try a datagram for `node`.
    pub(super) fn may_answer(&self, now: Instant, node: &Address) -> bool {
        self.0.get(node).is_none_or(|record| now >= record.until)
    }

    /// Returns whether `node` has missed a datagram, or any node has lately missed several in a row.
    pub(super) fn may_be_blocked(&self, now: Instant, node: &Address) -> bool {
        self.0.contains_key(node)
            || self.0.values().any(|record| record.times >= MAX_MISSES && now < record.until + FIREWALL_MEMORY)
    }

    pub(super) fn answered(&mut self, node: &Address) {
        self.0.remove(node);
    }

    /// Counts a datagram that `node` did not answer. After enough in a row, or one stray, only connections are used
    /// with it for a time that doubles with each further miss.
    ///
    /// Protocol: `tcp-only`.
    pub(super) fn missed(&mut self, now: Instant, node: Address, miss: Miss) {
        if self.0.len() >= MAX_NODES {
            self.0.clear();
        }

        let record = self.0.entry(node).or_insert(Record { times: 0, until: now });
        // Datagrams that were under way together count once.
        if now < record.until {
            return;
        }

        let max_misses = if miss == Miss::SilenceUnderLoss { MAX_MISSES_UNDER_LOSS } else { MAX_MISSES };
        record.times = record.times.saturating_add(1);
        if miss == Miss::Stray {
            record.times = record.times.max(max_misses);
        }
        if let Some(again) = record.times.checked_sub(max_misses) {
            record.until = now + INITIAL_TCP_ONLY_TIME * (1 << again.min(MAX_DOUBLINGS));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;
    use alloc::vec::Vec;

    #[test]
    fn datagrams_back_off_only_for_unresponsive_peers() {
        let (mut unheard, node) = (Unheard::default(), Address::new("10.0.0.1", 7000));
        let asked = (0..86_400).filter(|second| {
            let is_asked = unheard.may_answer(secs(*second), &node);
            if is_asked {
                unheard.missed(secs(*second), node.clone(), Miss::Silence);
            }
            is_asked
        });
        let asked: Vec<u64> = asked.collect();
        assert_eq!(asked[..6], [0, 1, 2, 3, 63, 183]);
        assert!(asked.len() < 40, "{asked:?}");
        unheard.answered(&node);
        assert!(unheard.may_answer(secs(0), &node));
    }

    #[test]
    fn stray_datagrams_disable_udp_for_one_minute() {
        let (mut unheard, node) = (Unheard::default(), Address::new("10.0.0.1", 7000));
        (0..5).for_each(|_| unheard.missed(secs(0), node.clone(), Miss::Stray));
        assert_eq!([59, 60].map(|second| unheard.may_answer(secs(second), &node)), [false, true]);
    }

    #[test]
    fn heavy_loss_raises_the_threshold_for_abandoning_udp() {
        let (mut unheard, node) = (Unheard::default(), Address::new("10.0.0.1", 7000));
        let gives_up = |_: &u32| {
            unheard.missed(secs(0), node.clone(), Miss::SilenceUnderLoss);
            !unheard.may_answer(secs(0), &node)
        };
        assert_eq!((1..100).find(gives_up), Some(MAX_MISSES_UNDER_LOSS));
    }
}
