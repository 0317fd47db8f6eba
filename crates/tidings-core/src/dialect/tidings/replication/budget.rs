//! Limits what this node sends to peers that are joining or behind.

use litemap::LiteMap;

use crate::exchange::Source;

/// The byte budget of one round. Half of it is reserved for key-values.
pub(super) const BYTES_PER_ROUND: usize = 448 << 10;

/// When several hosts ask, each gets at most `1 / HOST_SHARE_DIVISOR` of what the others leave. So a host that asks
/// without end cannot starve them.
pub(super) const HOST_SHARE_DIVISOR: usize = 4;

/// The most hosts that can ask in one round without this node counting as crowded.
const MAX_UNCROWDED_HOSTS: usize = 4;

/// The budget that remains until the next round.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct SendBudget {
    left: usize,
    /// The bytes sent to each host. A host that asked and got nothing is listed with 0.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    taken: LiteMap<Source, usize>,
    /// Whether several hosts asked in the last round.
    is_shared: bool,
}

impl Default for SendBudget {
    fn default() -> SendBudget {
        SendBudget { left: BYTES_PER_ROUND, taken: LiteMap::new(), is_shared: false }
    }
}

impl SendBudget {
    pub(in super::super) fn begin_round(&mut self, budget: usize) {
        *self = SendBudget { left: budget, taken: LiteMap::new(), is_shared: self.taken.len() > 1 };
    }

    /// Returns whether other hosts than `host` have asked lately.
    pub(super) fn is_shared_with(&self, host: Source) -> bool {
        self.is_shared || self.taken.keys().any(|other| *other != host)
    }

    /// Returns how many bytes of key-values a host may still be sent.
    pub(in super::super) fn for_keys(&self, host: Source) -> usize {
        if !self.is_shared_with(host) {
            return self.left;
        }
        let taken = self.taken.get(&host).copied().unwrap_or(0);
        (self.left.saturating_add(taken) / HOST_SHARE_DIVISOR).saturating_sub(taken)
    }

    /// Returns how many bytes of table pieces a host may still be sent.
    pub(in super::super) fn for_table(&self, host: Source) -> usize {
        self.for_keys(host).min(self.left.saturating_sub(BYTES_PER_ROUND / 2))
    }

    /// Returns whether so many nodes are joining that this node leaves news out of its answers until the next round.
    pub(in super::super) fn is_crowded(&self) -> bool {
        self.taken.len() > MAX_UNCROWDED_HOSTS && self.left <= BYTES_PER_ROUND / 2
    }

    /// Records that a host made a request and was sent `bytes`.
    pub(in super::super) fn charge(&mut self, host: Source, bytes: usize) {
        let taken = self.taken.entry(host).or_default();
        *taken = taken.saturating_add(bytes);
        self.charge_unrequested(bytes);
    }

    /// Charges `bytes` to the budget but to no host, as for unrequested news.
    pub(in super::super) fn charge_unrequested(&mut self, bytes: usize) {
        self.left = self.left.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    fn take_all(budget: &mut SendBudget, host: Source) -> usize {
        let mut sent = 0;
        for _ in 0..1_000 {
            let bytes = budget.for_keys(host).min(40 << 10);
            budget.charge(host, bytes);
            sent += bytes;
        }
        sent
    }

    #[test]
    fn greedy_host_is_limited_from_the_next_round() {
        let greedy = Source::of_host(0, "greedy");
        let other = Source::of_host(0, "other");
        let mut budget = SendBudget::default();
        assert_eq!(take_all(&mut budget, greedy), BYTES_PER_ROUND, "nobody else asks");
        budget.charge(other, 0);
        assert!(!budget.is_crowded());
        budget.begin_round(BYTES_PER_ROUND);
        assert_eq!(take_all(&mut budget, greedy), BYTES_PER_ROUND / HOST_SHARE_DIVISOR);
        assert!(budget.for_table(other) >= 64 << 10 && budget.for_keys(other) >= 64 << 10, "{budget:?}");
    }

    #[test]
    fn half_the_serving_budget_is_reserved_for_key_values() {
        let mut budget = SendBudget::default();
        (0..12).for_each(|host| budget.charge(Source::of_host(0, &format!("host {host}")), 20 << 10));
        let next = Source::of_host(0, "next");
        assert_eq!((budget.for_table(next), budget.is_crowded()), (0, true));
        assert!(budget.for_keys(next) > 40 << 10);
    }
}
