//! A link between two zones, whose rate all their packets share.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::Instant;

use crate::text::{Who, duration};

/// The bytes that Ethernet adds to each packet.
const FRAME_BYTES: u64 = 14;

/// About what a quiet node puts on the wire in a second.
const QUIET_BYTES: u64 = 400;

/// The time in which other traffic fills a queue and backs off again.
const BACKLOG_PERIOD_MS: u32 = 7_000;

/// The link between a zone and all other nodes. Each direction has a queue, which drops the packets that do not fit.
/// Healing removes the link only if the guarantee that calm returns excludes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Uplink {
    /// The nodes of the zone.
    pub who: Who,
    /// When the link becomes as narrow as this. By default, from the start.
    #[serde(default, with = "duration")]
    pub at: Duration,
    /// The rate of each direction in bytes per second, with all headers.
    pub rate: u64,
    /// The size of the queue, as the time that it takes to drain.
    #[serde(with = "duration")]
    pub queue: Duration,
    /// The latency that the link adds. By default, none.
    #[serde(default, with = "duration")]
    pub delay: Duration,
}

impl Uplink {
    /// Returns about how many bytes a quiet cluster of `nodes` sends each way in a second, if `zone` of them are behind
    /// the link.
    pub(crate) fn quiet_rate(zone: usize, nodes: usize, has_tls: bool) -> u64 {
        // In a small cluster, all members of the zone may have their neighbours outside.
        let crossing = (zone * (nodes - zone) / nodes).max(7) as u64;
        let handshakes = if has_tls { 2 } else { 1 };
        QUIET_BYTES * handshakes * crossing
    }

    /// Returns the longest time for which the link holds a packet, apart from sending it.
    pub(crate) fn longest_wait(&self) -> Duration {
        self.queue.saturating_add(self.delay)
    }

    pub(crate) fn validate(&self, nodes: usize) -> Result<(), String> {
        if self.rate == 0 {
            return Err("rate is 0, allowed: 1 byte per second or more".to_string());
        }
        self.who.check("who", nodes, false)
    }
}

/// An [`Uplink`] with its queues.
#[derive(Debug)]
pub(crate) struct Bottleneck {
    uplink: Uplink,
    zone: BTreeSet<usize>,
    /// When the queues into the zone and out of it will be empty.
    free_at: [Instant; 2],
    /// The longest wait behind other traffic.
    backlog: Duration,
}

impl Bottleneck {
    pub(crate) fn new(uplink: Uplink, zone: Vec<usize>) -> Bottleneck {
        Bottleneck { uplink, zone: zone.into_iter().collect(), free_at: [Instant::ZERO; 2], backlog: Duration::ZERO }
    }

    /// Adds traffic that keeps the queues between a third of `backlog` and all of it, as a long TCP transfer does.
    #[cfg(any(feature = "cli", test))]
    pub(crate) fn with_other_traffic(self, backlog: Duration) -> Bottleneck {
        Bottleneck { backlog, ..self }
    }

    fn backlog_at(&self, now: Instant) -> Duration {
        let phase = u32::try_from(now.as_nanos() / 1_000_000 % u64::from(BACKLOG_PERIOD_MS)).unwrap_or_default();
        let from_peak = phase.abs_diff(BACKLOG_PERIOD_MS / 2);
        self.backlog - self.backlog * 4 * from_peak / (3 * BACKLOG_PERIOD_MS)
    }

    /// Returns when an IP packet that is sent at `now` has passed the link, or `None` if the queue is full.
    pub(crate) fn pass(&mut self, now: Instant, from: usize, to: usize, bytes: usize) -> Option<Instant> {
        let leaves_zone = self.zone.contains(&from);
        if leaves_zone == self.zone.contains(&to) || now < Instant::ZERO + self.uplink.at {
            return Some(now);
        }

        let delay = self.uplink.delay + self.backlog_at(now);
        let free_at = &mut self.free_at[usize::from(leaves_zone)];
        let takes = Duration::from_nanos((bytes as u64 + FRAME_BYTES) * 1_000_000_000 / self.uplink.rate);
        // A queue is limited in bytes, so a nearly full one still takes small packets.
        if *free_at > now && *free_at + takes > now + self.uplink.queue {
            return None;
        }
        *free_at = now.max(*free_at) + takes;
        Some(*free_at + delay)
    }

    /// See [`Uplink::longest_wait`].
    pub(crate) fn longest_wait(&self) -> Duration {
        self.uplink.longest_wait().saturating_add(self.backlog)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_share_the_rate_and_the_queue_of_each_direction() {
        let uplink = toml::from_str("who = [0, 1]\nrate = 1000\nqueue = '2500ms'\ndelay = '50ms'").unwrap();
        let mut link = Bottleneck::new(uplink, vec![0, 1]);
        let mut pass = |from, to| link.pass(Instant::ZERO, from, to, 986).map(|at| at.as_nanos() / 1_000_000);

        assert_eq!([pass(0, 2), pass(1, 3), pass(0, 3)], [Some(1_050), Some(2_050), None]);
        assert_eq!([pass(2, 0), pass(0, 1), pass(2, 3)], [Some(1_050), Some(0), Some(0)]);
        assert_eq!(link.pass(Instant::ZERO, 0, 3, 86), Some(Instant::from_millis(2_150)));
    }

    #[test]
    fn other_traffic_keeps_a_queue_that_swells_and_shrinks() {
        let uplink = toml::from_str("who = [0]\nrate = 1000000000\nqueue = '1s'").unwrap();
        let mut link = Bottleneck::new(uplink, vec![0]).with_other_traffic(Duration::from_millis(150));
        let wait = |at| link.pass(Instant::from_millis(at), 0, 1, 100).unwrap().as_nanos() / 1_000_000 - at;
        assert_eq!([0, 1_750, 3_500, 7_000].map(wait), [50, 100, 150, 50]);
    }
}
