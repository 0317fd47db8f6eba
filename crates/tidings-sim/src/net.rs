//! The links between nodes, with latency, loss, duplication, reordering, bandwidth and cuts.

pub(crate) mod queue;
pub(crate) mod uplink;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::Instant;
use tidings_core::internal::durations::format_duration;

use self::uplink::Bottleneck;
use crate::random::Random;
use crate::text::parse_duration;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Dialler,
    Acceptor,
}

impl Side {
    pub(crate) fn other(self) -> Side {
        match self {
            Side::Dialler => Side::Acceptor,
            Side::Acceptor => Side::Dialler,
        }
    }
}

/// The latency of a packet, evenly distributed between `min` and `max`. With the probability `tail`, it doubles, then
/// doubles again with the same probability, and so on, up to a factor of 64.
///
/// In text form: `5ms`, `1ms..20ms`, or `1ms..20ms tail 0.05`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Latency {
    /// The minimum.
    pub min: Duration,
    /// The maximum without the tail.
    pub max: Duration,
    /// The probability of each doubling, 0 to 1.
    pub tail: f64,
}

impl Latency {
    fn draw(&self, random: &mut Random) -> Duration {
        let mut latency = random.duration(self.min, self.max);
        for _ in 0..6 {
            if !random.chance(self.tail) {
                break;
            }
            latency *= 2;
        }
        latency
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |duration| format_duration(duration).replace(' ', "");
        write!(f, "{}", text(self.min))?;
        if self.max != self.min {
            write!(f, "..{}", text(self.max))?;
        }
        if self.tail > 0.0 {
            write!(f, " tail {}", self.tail)?;
        }
        Ok(())
    }
}

impl From<Latency> for String {
    fn from(latency: Latency) -> String {
        latency.to_string()
    }
}

impl TryFrom<String> for Latency {
    type Error = String;

    fn try_from(text: String) -> Result<Latency, String> {
        text.parse()
    }
}

impl FromStr for Latency {
    type Err = String;

    fn from_str(text: &str) -> Result<Latency, String> {
        let wrong = || format!("{text:?} is not a latency; write 5ms, 1ms..20ms, or 1ms..20ms tail 0.05");
        let (range, tail) = match text.split_once(" tail ") {
            Some((range, tail)) => (range, tail.trim().parse().map_err(|_| wrong())?),
            None => (text, 0.0),
        };
        let (min, max) = range.split_once("..").unwrap_or((range, range));
        let parse = |text: &str| parse_duration(text.trim()).map_err(|error| format!("{} ({error})", wrong()));
        let latency = Latency { min: parse(min)?, max: parse(max)?, tail };
        if latency.min <= latency.max && (0.0..=1.0).contains(&tail) { Ok(latency) } else { Err(wrong()) }
    }
}

/// The default properties of all links.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct LinkConfig {
    /// The latency in one direction.
    pub latency: Latency,
    /// The probability that a packet of an exchange is lost. The connection then stalls until a deadline ends it.
    /// TCP's handshake is not affected.
    pub loss: f64,
    /// The probability that a packet is delivered twice.
    pub duplicate: f64,
    /// The probability that a packet takes ten times as long, so that others overtake it.
    pub reorder: f64,
    /// The bandwidth of each node in bytes per second. 0 means no limit.
    pub bandwidth: u64,
}

impl Default for LinkConfig {
    fn default() -> LinkConfig {
        let latency = Latency { min: Duration::from_millis(1), max: Duration::from_millis(20), tail: 0.0 };
        LinkConfig { latency, loss: 0.0, duplicate: 0.0, reorder: 0.0, bandwidth: 0 }
    }
}

/// The result of sending a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The packet is lost.
    Lost,
    /// The packet is delivered.
    Arrives {
        /// The time of delivery.
        at: Instant,
        /// The time of a second delivery, if the packet is duplicated.
        again: Option<Instant>,
    },
}

/// The wrong destination of datagrams that are addressed to a node; see [`Network::misdirect_datagrams`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Detour {
    /// To the node with this index, as through a stale entry in a NAT's table.
    To(usize),
    /// Back to the sender, as from an echo service.
    Back,
}

/// All links with their current faults. Nodes are identified by their index.
#[derive(Debug)]
pub struct Network {
    config: LinkConfig,
    random: Random,
    /// One-way cuts, as pairs of sender and receiver.
    cuts: BTreeSet<(usize, usize)>,
    /// Nodes that receive no packets.
    deaf: BTreeSet<usize>,
    /// The side of the partition that each node is on. The default is side 0.
    sides: BTreeMap<usize, u32>,
    /// The fraction of links that drop all packets, and the number that selects them.
    silence: (f64, u64),
    /// The loss rates of individual nodes, in both directions. The highest applicable rate counts.
    losses: BTreeMap<usize, f64>,
    /// The longest packet that a node can send and receive, where that is limited.
    longest: BTreeMap<usize, usize>,
    /// Nodes that can open no connections.
    walled_in: BTreeSet<usize>,
    /// The fraction of links that drop datagrams, and the number that selects them.
    only_connections: (f64, u64),
    /// The nodes whose UDP ports lead elsewhere.
    detours: BTreeMap<usize, Detour>,
    /// The probability that a datagram is held back, and for how long.
    late: Option<(f64, RangeInclusive<Duration>)>,
    /// When each node will have finished sending its queued packets.
    free_at: BTreeMap<usize, Instant>,
    /// The nodes behind a firewall that rejects all packets between them and the others.
    fenced: BTreeSet<usize>,
    pub(crate) uplink: Option<Bottleneck>,
}

impl Network {
    /// Creates links with these properties. `random` decides about losses and latencies.
    #[must_use]
    pub fn new(config: LinkConfig, random: Random) -> Network {
        Network {
            config,
            random,
            cuts: BTreeSet::new(),
            deaf: BTreeSet::new(),
            sides: BTreeMap::new(),
            silence: (0.0, 0),
            losses: BTreeMap::new(),
            longest: BTreeMap::new(),
            walled_in: BTreeSet::new(),
            only_connections: (0.0, 0),
            detours: BTreeMap::new(),
            late: None,
            free_at: BTreeMap::new(),
            fenced: BTreeSet::new(),
            uplink: None,
        }
    }

    /// Changes the properties of the links from now on.
    pub fn configure(&mut self, config: LinkConfig) {
        self.config = config;
    }

    /// Cuts the link from one node to another. The opposite direction stays open.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.cuts.insert((from, to));
    }

    /// Ends a cut.
    pub fn mend(&mut self, from: usize, to: usize) {
        self.cuts.remove(&(from, to));
    }

    /// Starts or stops dropping all packets to `node`. Packets from it are still delivered.
    pub fn set_deaf(&mut self, node: usize, is_deaf: bool) {
        if is_deaf {
            self.deaf.insert(node);
        } else {
            self.deaf.remove(&node);
        }
    }

    /// Puts these nodes on one side of a partition. Packets are only delivered within a side.
    pub fn separate(&mut self, nodes: &[usize], side: u32) {
        self.sides.extend(nodes.iter().map(|node| (*node, side)));
    }

    /// Drops all packets on this fraction of the links, in both directions. Each `number` selects other links.
    pub fn silence(&mut self, share: f64, number: u64) {
        self.silence = (share, number);
    }

    fn is_silent(&self, from: usize, to: usize) -> bool {
        is_among(self.silence, from, to)
    }

    /// Drops datagrams on this fraction of the links, in both directions, as firewalls do that let only TCP pass. Each
    /// `number` selects other links.
    #[doc(hidden)]
    pub fn drop_datagrams(&mut self, share: f64, number: u64) {
        self.only_connections = (share, number);
    }

    pub(crate) fn carries_datagrams(&self, from: usize, to: usize) -> bool {
        !is_among(self.only_connections, from, to) && !self.walled_in.contains(&from) && !self.walled_in.contains(&to)
    }

    /// Redirects the datagrams for a node's advertised address, or stops doing so if `detour` is `None`. Connections,
    /// and answers to the node's own datagrams, still reach the node.
    #[doc(hidden)]
    pub fn misdirect_datagrams(&mut self, node: usize, detour: Option<Detour>) {
        match detour {
            Some(detour) => drop(self.detours.insert(node, detour)),
            None => drop(self.detours.remove(&node)),
        }
    }

    pub(crate) fn detour(&self, node: usize) -> Option<Detour> {
        self.detours.get(&node).copied()
    }

    /// Holds back each datagram with this probability, for a time within `by`. It then reaches whichever process runs on
    /// the host.
    #[doc(hidden)]
    pub fn delay_datagrams(&mut self, probability: f64, by: RangeInclusive<Duration>) {
        self.late = (probability > 0.0).then_some((probability, by));
    }

    /// Returns a random extra delay for a datagram, or `None` if the datagram is not held back.
    pub(crate) fn datagram_delay(&mut self) -> Option<Duration> {
        let (probability, by) = self.late.as_ref()?;
        self.random.chance(*probability).then(|| self.random.duration(*by.start(), *by.end()))
    }

    /// Sets the probability that packets from and to this node are lost.
    pub fn set_loss(&mut self, node: usize, loss: f64) {
        self.losses.insert(node, loss);
    }

    /// Drops all packets from and to `node` that are longer than `bytes`, as on a path whose MTU is smaller than both
    /// ends assume. `None` ends that.
    #[doc(hidden)]
    pub fn set_longest_packet(&mut self, node: usize, bytes: Option<usize>) {
        match bytes {
            Some(bytes) => drop(self.longest.insert(node, bytes)),
            None => drop(self.longest.remove(&node)),
        }
    }

    /// Blocks or unblocks the outgoing connections of `node`, and all its datagrams. Others can still connect to it.
    #[doc(hidden)]
    pub fn set_walled_in(&mut self, node: usize, is_walled_in: bool) {
        if is_walled_in {
            self.walled_in.insert(node);
        } else {
            self.walled_in.remove(&node);
        }
    }

    pub(crate) fn set_fenced(&mut self, node: usize, is_fenced: bool) {
        if is_fenced {
            self.fenced.insert(node);
        } else {
            self.fenced.remove(&node);
        }
    }

    /// Whether a firewall between two nodes answers TCP with resets.
    pub(crate) fn rejects(&self, from: usize, to: usize) -> bool {
        self.fenced.contains(&from) != self.fenced.contains(&to)
    }

    /// Whether connections from one node to the other can be opened.
    pub(crate) fn can_connect(&self, from: usize, to: usize) -> bool {
        !self.walled_in.contains(&from) && !self.is_cut(from, to)
    }

    /// Ends all cuts and partitions, and the faults of individual nodes.
    pub fn heal(&mut self) {
        self.cuts.clear();
        self.deaf.clear();
        self.fenced.clear();
        self.sides.clear();
        self.silence = (0.0, 0);
        self.losses.clear();
        self.longest.clear();
        self.walled_in.clear();
        self.late = None;
    }

    /// Discards all faults and state of a node that has been removed.
    pub(crate) fn forget(&mut self, node: usize) {
        self.cuts.retain(|(from, to)| *from != node && *to != node);
        self.deaf.remove(&node);
        self.sides.remove(&node);
        self.losses.remove(&node);
        self.longest.remove(&node);
        self.walled_in.remove(&node);
        self.detours.remove(&node);
        self.free_at.remove(&node);
    }

    /// Whether packets from one node to the other are dropped.
    #[must_use]
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        let side = |node| self.sides.get(node).copied().unwrap_or(0);
        self.cuts.contains(&(from, to))
            || self.deaf.contains(&to)
            || side(&from) != side(&to)
            || self.rejects(from, to)
            || self.is_silent(from, to)
    }

    /// Returns a random latency for a small packet, such as a segment of TCP's handshake.
    pub fn latency(&mut self) -> Duration {
        self.config.latency.draw(&mut self.random)
    }

    /// Sends a packet of `bytes` bytes at `now`.
    pub fn carry(&mut self, now: Instant, from: usize, to: usize, bytes: usize) -> Delivery {
        self.carry_framed(now, from, to, bytes, 0)
    }

    /// Like `carry`, for a packet that takes `framing` more bytes on the uplink.
    pub(crate) fn carry_framed(
        &mut self,
        now: Instant,
        from: usize,
        to: usize,
        bytes: usize,
        framing: usize,
    ) -> Delivery {
        let sent = self.sent_at(now, from, bytes);
        let worse = |node| self.losses.get(node).copied().unwrap_or(0.0);
        let loss = self.config.loss.max(worse(&from)).max(worse(&to));
        let is_too_long = |node| self.longest.get(node).is_some_and(|longest| bytes > *longest);
        if self.random.chance(loss) || self.is_cut(from, to) || is_too_long(&from) || is_too_long(&to) {
            return Delivery::Lost;
        }
        let Some(sent) = self.pass_uplink(sent, from, to, bytes + framing) else { return Delivery::Lost };
        let mut latency = self.latency();
        if self.random.chance(self.config.reorder) {
            latency *= 10;
        }
        let again = self.random.chance(self.config.duplicate);
        let again = again.then(|| sent + latency + self.latency() * 2);
        Delivery::Arrives { at: sent + latency, again }
    }

    /// Returns when a packet has passed the uplink, if that is on its way. Returns `None` if it is dropped there.
    pub(crate) fn pass_uplink(&mut self, now: Instant, from: usize, to: usize, bytes: usize) -> Option<Instant> {
        self.uplink.as_mut().map_or(Some(now), |uplink| uplink.pass(now, from, to, bytes))
    }

    /// Queues a packet on the sender's link, and returns when its last byte has been sent.
    fn sent_at(&mut self, now: Instant, from: usize, bytes: usize) -> Instant {
        if self.config.bandwidth == 0 {
            return now;
        }
        const SECOND: u64 = 1_000_000_000;
        let takes = Duration::from_nanos((bytes as u64).saturating_mul(SECOND) / self.config.bandwidth);
        let free_at = self.free_at.entry(from).or_insert(now);
        *free_at = (*free_at).max(now) + takes;
        *free_at
    }
}

/// Returns whether the link between two nodes is among the fraction `share` of links that `number` selects.
fn is_among((share, number): (f64, u64), from: usize, to: usize) -> bool {
    share > 0.0 && Random::from_seed(number ^ ((from.min(to) as u64) << 32 | from.max(to) as u64)).chance(share)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network(config: LinkConfig) -> Network {
        Network::new(config, Random::from_seed(1))
    }

    #[test]
    fn latencies_round_trip_through_text() {
        for text in ["5ms", "1ms..20ms", "1ms..20ms tail 0.05"] {
            assert_eq!(text.parse::<Latency>().unwrap().to_string(), text);
        }
        for text in ["", "5", "20ms..1ms", "1ms..20ms tail 2", "fast"] {
            assert!(text.parse::<Latency>().unwrap_err().contains("1ms..20ms"), "{text}");
        }
    }

    #[test]
    fn cuts_are_one_way_partitions_two_way_until_healed() {
        let mut network = network(LinkConfig::default());
        network.cut(0, 1);
        assert!(network.is_cut(0, 1) && !network.is_cut(1, 0));
        network.set_deaf(2, true);
        assert!(network.is_cut(0, 2) && !network.is_cut(2, 0));
        network.separate(&[3, 4], 1);
        assert!(network.is_cut(3, 0) && network.is_cut(0, 3) && !network.is_cut(3, 4));
        assert_eq!(network.carry(Instant::ZERO, 0, 3, 1), Delivery::Lost);
        network.heal();
        assert!(!network.is_cut(0, 1) && !network.is_cut(0, 2) && !network.is_cut(3, 0));
    }

    #[test]
    fn size_filter_drops_only_long_packets_in_both_directions() {
        let mut network = network(LinkConfig::default());
        network.set_longest_packet(1, Some(1_400));
        let mut is_lost = |from, to, bytes| network.carry(Instant::ZERO, from, to, bytes) == Delivery::Lost;
        assert!(is_lost(0, 1, 1_401) && is_lost(1, 0, 1_401) && !is_lost(0, 1, 1_400) && !is_lost(0, 2, 9_000));
        network.heal();
        assert_ne!(network.carry(Instant::ZERO, 0, 1, 9_000), Delivery::Lost);
    }

    #[test]
    fn loss_and_duplication_match_the_configured_rates() {
        let mut network = network(LinkConfig { loss: 0.2, duplicate: 0.5, ..LinkConfig::default() });
        let fates: Vec<Delivery> = (0..10_000).map(|_| network.carry(Instant::ZERO, 0, 1, 100)).collect();
        let lost = fates.iter().filter(|fate| **fate == Delivery::Lost).count();
        let twice = fates.iter().filter(|fate| matches!(fate, Delivery::Arrives { again: Some(_), .. })).count();
        assert!((1_850..2_150).contains(&lost), "{lost}");
        assert!((3_800..4_200).contains(&twice), "{twice}");
    }

    #[test]
    fn bandwidth_limit_queues_packets() {
        let latency = Latency { min: Duration::ZERO, max: Duration::ZERO, tail: 0.0 };
        let mut network = network(LinkConfig { latency, bandwidth: 1_000, ..LinkConfig::default() });
        for second in 1..=3 {
            let fate = network.carry(Instant::ZERO, 0, 1, 1_000);
            assert_eq!(fate, Delivery::Arrives { at: Instant::from_secs(second), again: None });
        }
        assert!(matches!(network.carry(Instant::ZERO, 1, 0, 0), Delivery::Arrives { at: Instant::ZERO, .. }));
    }
}
