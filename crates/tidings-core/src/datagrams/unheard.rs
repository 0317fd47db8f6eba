//! Which nodes datagrams do not reach, although connections do.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::id::Address;
use crate::time::Instant;

/// So many datagrams in a row go unanswered before a node is asked over connections only.
const VAIN: u32 = 4;

/// ... for so long. That doubles each time, up to so many times.
const WITHOUT: Duration = Duration::from_secs(60);
const MOST_DOUBLINGS: u32 = 6;

/// So many nodes are remembered. Beyond that, all are tried again.
const MOST: usize = 1 << 14;

/// The nodes that answered over a connection, and not a datagram before.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Unheard(BTreeMap<Address, Record>);

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Record {
    /// How often in a row.
    times: u32,
    /// No datagram is sent to it before.
    until: Instant,
}

impl Unheard {
    /// Whether to ask a node in a datagram.
    pub(super) fn may_answer(&self, now: Instant, node: &Address) -> bool {
        self.0.get(node).is_none_or(|record| now >= record.until)
    }

    pub(super) fn answered(&mut self, node: &Address) {
        self.0.remove(node);
    }

    pub(super) fn missed(&mut self, now: Instant, node: Address) {
        if self.0.len() >= MOST {
            self.0.clear();
        }
        let record = self.0.entry(node).or_insert(Record { times: 0, until: now });
        record.times = record.times.saturating_add(1);
        if let Some(again) = record.times.checked_sub(VAIN) {
            record.until = now + WITHOUT * (1 << again.min(MOST_DOUBLINGS));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;
    use alloc::vec::Vec;

    #[test]
    fn who_never_answers_is_asked_ever_more_rarely_and_who_does_as_always() {
        let (mut unheard, node) = (Unheard::default(), Address::new("10.0.0.1", 7000));
        let asked = (0..86_400).filter(|second| {
            let is_asked = unheard.may_answer(secs(*second), &node);
            if is_asked {
                unheard.missed(secs(*second), node.clone());
            }
            is_asked
        });
        let asked: Vec<u64> = asked.collect();
        assert_eq!(asked[..6], [0, 1, 2, 3, 63, 183]);
        assert!(asked.len() < 40, "{asked:?}");
        unheard.answered(&node);
        assert!(unheard.may_answer(secs(0), &node));
    }
}
