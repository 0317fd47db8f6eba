//! Limits what a node sends to those who join or are behind.

use alloc::collections::BTreeMap;

use crate::exchange::Source;

/// The bytes that are sent in one round. Half of them are for key-values alone.
const A_ROUND: usize = 448 << 10;

/// Where several hosts ask, one gets at most one part in so many of what the others leave. Whoever asks without end leaves
/// enough for them.
const PART_OF_A_HOST: usize = 4;

/// Up to so many hosts in a round are no crowd.
const FEW: usize = 4;

/// What may still be sent until the next round.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Service {
    left: usize,
    /// What each host has got. One that asked in vain has got nothing.
    taken: BTreeMap<Source, usize>,
    /// Several hosts asked in the last round.
    is_shared: bool,
}

impl Default for Service {
    fn default() -> Service {
        Service { left: A_ROUND, taken: BTreeMap::new(), is_shared: false }
    }
}

impl Service {
    pub(super) fn begin_round(&mut self) {
        *self = Service { is_shared: self.taken.len() > 1, ..Service::default() };
    }

    /// The bytes of key-values that a host may still be sent.
    pub(super) fn for_keys(&self, host: Source) -> usize {
        if !self.is_shared && self.taken.keys().all(|other| *other == host) {
            return self.left;
        }
        let taken = self.taken.get(&host).copied().unwrap_or(0);
        ((self.left + taken) / PART_OF_A_HOST).saturating_sub(taken)
    }

    /// The bytes of tables that a host may still be sent.
    pub(super) fn for_table(&self, host: Source) -> usize {
        self.for_keys(host).min(self.left.saturating_sub(A_ROUND / 2))
    }

    /// Whether so many join that this node tells no news until the next round.
    pub(super) fn is_crowded(&self) -> bool {
        self.taken.len() > FEW && self.left <= A_ROUND / 2
    }

    /// A host has asked for something, and was sent so many bytes.
    pub(super) fn serve(&mut self, host: Source, bytes: usize) {
        *self.taken.entry(host).or_default() += bytes;
        self.tell(bytes);
    }

    /// So many bytes of news were sent, which nobody had to ask for.
    pub(super) fn tell(&mut self, bytes: usize) {
        self.left = self.left.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    fn take_all(service: &mut Service, host: Source) -> usize {
        let mut sent = 0;
        for _ in 0..1_000 {
            let bytes = service.for_keys(host).min(40 << 10);
            service.serve(host, bytes);
            sent += bytes;
        }
        sent
    }

    #[test]
    fn whoever_asks_without_end_leaves_enough_for_others_from_the_next_round_on() {
        let (greedy, other) = (Source::of_host(0, "greedy"), Source::of_host(0, "other"));
        let mut service = Service::default();
        assert_eq!(take_all(&mut service, greedy), A_ROUND, "nobody else asks");
        service.serve(other, 0);
        assert!(!service.is_crowded());
        service.begin_round();
        assert_eq!(take_all(&mut service, greedy), A_ROUND / PART_OF_A_HOST);
        assert!(service.for_table(other) >= 64 << 10 && service.for_keys(other) >= 64 << 10, "{service:?}");
    }

    #[test]
    fn half_is_for_key_values_alone() {
        let mut service = Service::default();
        (0..12).for_each(|host| service.serve(Source::of_host(0, &format!("host {host}")), 20 << 10));
        let next = Source::of_host(0, "next");
        assert_eq!((service.for_table(next), service.is_crowded()), (0, true));
        assert!(service.for_keys(next) > 40 << 10);
    }
}
