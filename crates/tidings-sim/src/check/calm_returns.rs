//! The guarantee that calm returns: after a fault, traffic falls below twice the quiet level.

use std::time::Duration;

use tidings_core::Instant;

use super::troubles::Trouble;
use super::{Rule, Violation};
use crate::net::uplink::Uplink;
use crate::scenario::Scenario;
use crate::world::World;

/// The time after the end of the last fault from which traffic must be low.
const CALM_BOUND: Duration = Duration::from_secs(60);

/// Traffic is averaged over this many samples, which are a second apart.
const WINDOW: usize = 30;

/// A formed cluster is quiet once its nodes have had their first 20 rounds.
const QUIET_FROM: Instant = Instant::from_secs(22);

/// A link needs this many times its quiet traffic to recover from a restart of most members.
const ROOM_FOR_RESTARTS: u64 = 4;

#[derive(Debug)]
pub(crate) struct CalmReturns {
    troubles: Vec<Trouble>,
    /// The bytes that all hosts had put on the wire by each sample, since the cluster last had to become calm.
    totals: Vec<u64>,
    /// The bytes of the last window before the first fault. `None` if the cluster was not quiet for that long.
    quiet: Option<u64>,
}

impl CalmReturns {
    /// The longest queue of an uplink that the guarantee covers.
    pub(crate) const LONGEST_QUEUE: Duration = Duration::from_millis(500);

    /// Returns whether the guarantee allows a storm on `uplink` to go on for ever. `zone` nodes are behind the link, and
    /// up to `replaced` nodes restart together at new addresses while it is narrow.
    pub(crate) fn excludes(scenario: &Scenario, uplink: &Uplink, zone: usize, replaced: usize) -> bool {
        let prevents_connecting =
            uplink.longest_wait().saturating_mul(2) > scenario.config(0, 1).exchange_timeouts.connect;
        let is_tight = uplink.rate < ROOM_FOR_RESTARTS * Uplink::quiet_rate(zone, scenario.nodes, scenario.tls);
        prevents_connecting || (is_tight && replaced * 2 > scenario.nodes)
    }

    pub(crate) fn new(troubles: Vec<Trouble>) -> CalmReturns {
        CalmReturns { troubles, totals: Vec::new(), quiet: None }
    }

    /// Takes a sample. Fails if the traffic of the last window is too high.
    pub(crate) fn check(&mut self, world: &World) -> Result<(), Violation> {
        let now = world.now();
        if now < QUIET_FROM || self.troubles.iter().any(|trouble| trouble.is_within(CALM_BOUND, now)) {
            self.totals.clear();
            return Ok(());
        }

        let total: u64 = (0..world.len()).map(|index| world.wire_bytes(index)).sum();
        self.totals.push(total);
        let Some(bytes) = self.totals.iter().rev().nth(WINDOW).map(|before| total - before) else { return Ok(()) };
        if self.troubles.iter().all(|trouble| now < *trouble.period.start()) {
            self.quiet = Some(bytes);
        }

        match self.quiet {
            Some(quiet) if bytes > 2 * quiet => {
                let times = bytes as f64 / quiet as f64;
                let message =
                    format!("traffic is {times:.1} times the quiet level, over {CALM_BOUND:?} after the last fault");
                Err(Violation { at: now, rule: Rule::Calm, message })
            }
            _ => Ok(()),
        }
    }
}
