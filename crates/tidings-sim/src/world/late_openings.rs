//! Records the connections that reached their acceptors late. An acceptor cannot detect that, so the age rule has to
//! allow for it.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::{Dialect, Instant, NodeId};

use super::connection::Dialler;

/// When the kernels of acceptors completed connections, as far as it affects the ages that nodes report.
#[derive(Debug, Default)]
pub(crate) struct LateOpenings {
    /// When each node's last connection was completed. That can be after the node's end.
    last: BTreeMap<NodeId, Instant>,
    /// In order of arrival.
    held: Vec<HeldSyn>,
}

/// A Syn of aiocluster's dialect that a stalled network held for longer than its acceptor allows.
#[derive(Debug)]
struct HeldSyn {
    written: Instant,
    arrived: Instant,
    /// The time beyond the acceptor's allowance. Every age that the Syn relays is too low by this much.
    excess: Duration,
}

impl LateOpenings {
    /// Records that an acceptor's kernel has completed a connection from `dialler`. `stalled_until` is the end of the
    /// latest stall at either host.
    pub(super) fn record(&mut self, dialler: Dialler, stalled_until: Instant, now: Instant) {
        let allowed = dialler.timeouts.connect + dialler.timeouts.packet;
        let excess = now.saturating_duration_since(dialler.at + allowed);
        if dialler.dialect == Dialect::Aiocluster && stalled_until > dialler.at && !excess.is_zero() {
            self.held.push(HeldSyn { written: dialler.at, arrived: now, excess });
        }
        self.last.insert(dialler.id, now);
    }

    /// Returns the latest time at which a correct node can believe that `run` was alive, given that it `ended`.
    pub(crate) fn seems_alive_until(&self, run: &NodeId, ended: Instant) -> Instant {
        // A late connection looks like a sign of life of its dialler.
        let direct = self.last.get(run).map_or(ended, |last| ended.max(*last));
        // The bound before any held Syn has arrived, and after each. A Syn relays only what was known when it was written.
        let mut bounds = vec![direct];
        let mut latest = direct;
        for syn in &self.held {
            let known = bounds[self.held.partition_point(|earlier| earlier.arrived <= syn.written)];
            latest = latest.max(known.min(syn.written) + syn.excess);
            bounds.push(latest);
        }
        latest
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::{Address, ExchangeTimeouts};

    use super::*;

    fn secs(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    fn id(name: &str) -> NodeId {
        NodeId::new(name, 1, Address::new(name, 7000))
    }

    /// Returns until when a run that ended at 10 s seems alive, after another node's connections. Each has the times of
    /// its dial and its completion.
    fn after(dialect: Dialect, stalled_until: u64, connections: &[(u64, u64)]) -> Instant {
        let mut openings = LateOpenings::default();
        for (dialled, completed) in connections {
            let timeouts = ExchangeTimeouts::default();
            let dialler = Dialler { id: id("relay"), at: secs(*dialled), dialect, timeouts };
            openings.record(dialler, secs(stalled_until), secs(*completed));
        }
        openings.seems_alive_until(&id("ended"), secs(10))
    }

    #[test]
    fn only_a_held_syns_excess_delay_is_excused() {
        assert_eq!(after(Dialect::Aiocluster, 26, &[(20, 26)]), secs(10), "the acceptor allows 6 s");
        assert_eq!(after(Dialect::Aiocluster, 30, &[(20, 30)]), secs(14));
        assert_eq!(after(Dialect::Aiocluster, 12, &[(2, 12)]), secs(10), "the Syn dates the run at 6 s at the latest");
        assert_eq!(after(Dialect::Aiocluster, 0, &[(20, 30)]), secs(10), "retransmissions are no excuse");
        assert_eq!(after(Dialect::Tidings, 30, &[(20, 30)]), secs(10));
    }

    #[test]
    fn excess_delays_add_up_only_along_possible_relay_chains() {
        assert_eq!(after(Dialect::Aiocluster, 30, &[(20, 30), (20, 30)]), secs(14));
        assert_eq!(after(Dialect::Aiocluster, 50, &[(20, 30), (40, 50)]), secs(18));
    }
}
