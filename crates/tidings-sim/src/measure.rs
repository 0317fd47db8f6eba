//! Measurements of a run.

pub(crate) mod staleness;
pub(crate) mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use tidings_core::{EventKind, Instant, NodeId};

/// Percentiles of a set of durations, in seconds. All are zero if the set is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Percentiles {
    /// The median.
    pub median: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The maximum.
    pub max: f64,
    /// The number of durations.
    pub count: usize,
}

impl Percentiles {
    pub(crate) fn of(mut times: Vec<Duration>) -> Percentiles {
        times.sort_unstable();
        let at = |percent: usize| {
            let index = (times.len() * percent).div_ceil(100).saturating_sub(1);
            times.get(index).map_or(0.0, Duration::as_secs_f64)
        };
        Percentiles { median: at(50), p99: at(99), max: at(100), count: times.len() }
    }
}

/// The state of the whole cluster at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Sample {
    /// The time in seconds since the start.
    pub at_s: f64,
    /// The number of running nodes.
    pub running: usize,
    /// The average number of running nodes that a running node considers live, including itself.
    pub known_live: f64,
    /// The average number of ended nodes that a running node considers live.
    pub known_wrongly: f64,
    /// How often a running node has been declared dead so far.
    pub false_positives: u64,
    /// The average number of bytes that a node has sent per second since the last sample.
    pub bytes_per_node_per_s: f64,
    /// The bytes per second since the last sample, of the node that sent the most.
    pub busiest_bytes_per_s: f64,
}

/// Computes measurements from the nodes' reports about each other. Nodes are identified by index, and their runs by
/// id.
#[derive(Debug, Default)]
pub struct Measure {
    /// When each id's process ended.
    ended: BTreeMap<NodeId, Instant>,
    indexes: BTreeMap<NodeId, usize>,
    /// The peers that each node considers live.
    live: Vec<BTreeSet<NodeId>>,
    /// When one of those sets last changed.
    changed_at: Instant,
    /// The end of the last partition or pause, unless a process has started or ended since.
    repaired_at: Option<Instant>,
    detections: Vec<Duration>,
    false_positives: FalsePositives,
    /// The nodes that a fault affects while they run.
    disturbed: BTreeSet<usize>,
    /// The time of each tracked write, by owner and version.
    written: BTreeMap<(NodeId, u64), Instant>,
    spreads: Vec<Duration>,
    /// The peers that each node has declared dead.
    dead: Vec<BTreeSet<NodeId>>,
    /// How often a node that had ended was considered live again after being declared dead.
    revived: u64,
    /// How often a running node was considered live again after being declared dead.
    flaps: u64,
    /// The nodes that have reported being cut off.
    isolated: BTreeSet<usize>,
    suspicions: Suspicions,
    samples: Vec<Sample>,
    bytes: u64,
    /// The total bytes that each node had sent at the last sample.
    sent: Vec<u64>,
    sampled_at: Instant,
}

/// How often running nodes declared running nodes dead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FalsePositives {
    /// All cases.
    pub all: u64,
    /// Cases in which no fault affected the node declared dead.
    pub about_healthy: u64,
    /// Cases in which no fault affected either node.
    pub among_healthy: u64,
}

/// Suspicions against running nodes, in dialects that report a suspicion before a death.
#[derive(Clone, Debug, Default)]
struct Suspicions {
    /// The current suspicions, as pairs of suspect and observer.
    now: BTreeSet<(NodeId, usize)>,
    /// The number of distinct nodes that are currently suspected.
    suspects: usize,
    most_suspects: usize,
    among_healthy: u64,
}

impl Suspicions {
    fn of(&self, node: &NodeId) -> usize {
        self.now.range((node.clone(), 0)..=(node.clone(), usize::MAX)).take(1).count()
    }

    fn begin(&mut self, observer: usize, node: &NodeId, is_among_healthy: bool) {
        self.suspects += 1 - self.of(node);
        self.most_suspects = self.most_suspects.max(self.suspects);
        self.now.insert((node.clone(), observer));
        self.among_healthy += u64::from(is_among_healthy);
    }

    fn end(&mut self, observer: usize, node: &NodeId) {
        if self.now.remove(&(node.clone(), observer)) {
            self.suspects -= 1 - self.of(node);
        }
    }
}

impl Measure {
    /// Records that a fault affects these running nodes.
    pub(crate) fn disturb(&mut self, nodes: &[usize]) {
        self.disturbed.extend(nodes);
    }

    /// Records the end of a partition or a pause.
    pub(crate) fn repaired(&mut self, now: Instant) {
        self.repaired_at = Some(now);
    }

    /// Records that the node `index` starts as `id`.
    pub fn begin(&mut self, index: usize, id: &NodeId) {
        self.observe(index);
        self.indexes.insert(id.clone(), index);
        self.ended.remove(id);
        self.repaired_at = None;
    }

    /// Records that the node `index` has changed its id from `old` to `new`.
    pub(crate) fn moved(&mut self, now: Instant, index: usize, old: &NodeId, new: &NodeId) {
        self.indexes.insert(new.clone(), index);
        self.end(now, old);
    }

    /// Resets the view of the node `index`, which has just started.
    pub(crate) fn observe(&mut self, index: usize) {
        if self.live.len() <= index {
            self.live.resize_with(index + 1, BTreeSet::new);
            self.dead.resize_with(index + 1, BTreeSet::new);
        }
        self.live[index].clear();
        self.dead[index].clear();
    }

    /// Frees the view of the node `index`, whose host has been removed.
    pub(crate) fn retire(&mut self, index: usize) {
        if let Some(live) = self.live.get_mut(index) {
            (*live, self.dead[index]) = (BTreeSet::new(), BTreeSet::new());
        }
    }

    /// Discards a run that no node reports on any more.
    pub(crate) fn forget(&mut self, id: &NodeId) {
        self.ended.remove(id);
        self.indexes.remove(id);
    }

    /// Records that the process of `id` has ended.
    pub fn end(&mut self, now: Instant, id: &NodeId) {
        self.ended.insert(id.clone(), now);
        self.repaired_at = None;
    }

    /// Records an event of the node `observer`. Returns `true` if the event declares a running node dead.
    pub(crate) fn event(&mut self, now: Instant, observer: usize, kind: &EventKind) -> bool {
        if matches!(
            kind,
            EventKind::NodeJoined { .. }
                | EventKind::NodeDied { .. }
                | EventKind::NodeLeft { .. }
                | EventKind::NodeRestarted { .. }
                | EventKind::NodeMoved { .. }
        ) {
            self.changed_at = now;
        }

        match kind {
            EventKind::NodeJoined { node } => self.joined(observer, node),
            EventKind::NodeLeft { node } | EventKind::NodeRestarted { old: node, .. } => self.left(observer, node),
            // Ignore the observer's own move: its live set holds only peers.
            EventKind::NodeMoved { new, .. } if self.indexes.get(new) == Some(&observer) => {}
            EventKind::NodeMoved { old, new } => {
                self.left(observer, old);
                self.joined(observer, new);
            }
            EventKind::NodeDied { node, .. } => return self.died(now, observer, node),
            EventKind::NodeSuspected { node, .. } => {
                if let Some(subject) = self.indexes.get(node).filter(|_| !self.ended.contains_key(node)) {
                    let is_healthy = |node| !self.disturbed.contains(node);
                    self.suspicions.begin(observer, node, is_healthy(subject) && is_healthy(&observer));
                }
            }
            EventKind::NodeRecovered { node } => self.suspicions.end(observer, node),
            EventKind::Isolated { .. } => _ = self.isolated.insert(observer),
            EventKind::KeyChanged { node, new, .. } if self.indexes.get(node) != Some(&observer) => {
                if let Some(written) = self.written.get(&(node.clone(), new.version)) {
                    self.spreads.push(now.saturating_duration_since(*written));
                }
            }
            _ => {}
        }
        false
    }

    /// Records the time of a write, to measure how fast the write spreads.
    pub(crate) fn wrote(&mut self, now: Instant, node: &NodeId, version: u64) {
        self.written.insert((node.clone(), version), now);
    }

    /// Returns the time of the node's last tracked write at or below `version`.
    pub(crate) fn written_at(&self, node: &NodeId, version: u64) -> Option<Instant> {
        self.written.range((node.clone(), 0)..=(node.clone(), version)).next_back().map(|(_, at)| *at)
    }

    pub(crate) fn has_writes(&self) -> bool {
        !self.written.is_empty()
    }

    /// Returns the time of the node's first tracked write above `version`.
    pub(crate) fn first_write_above(&self, node: &NodeId, version: u64) -> Option<Instant> {
        self.written.range((node.clone(), version + 1)..=(node.clone(), u64::MAX)).next().map(|(_, at)| *at)
    }

    pub(crate) fn has_ended(&self, id: &NodeId) -> bool {
        self.ended.contains_key(id)
    }

    pub(crate) fn index_of(&self, id: &NodeId) -> Option<usize> {
        self.indexes.get(id).copied()
    }

    /// Records that `observer` now considers `node` live.
    pub fn joined(&mut self, observer: usize, node: &NodeId) {
        // Count only nodes that this observer had declared dead: a newcomer may first see an ended node as live.
        if self.dead.get_mut(observer).is_some_and(|dead| dead.remove(node)) {
            let count = if self.ended.contains_key(node) { &mut self.revived } else { &mut self.flaps };
            *count += 1;
        }
        if let Some(live) = self.live.get_mut(observer) {
            live.insert(node.clone());
        }
    }

    /// Records that `observer` no longer considers `node` live, but not because it died.
    pub fn left(&mut self, observer: usize, node: &NodeId) {
        if let Some(live) = self.live.get_mut(observer) {
            live.remove(node);
        }
    }

    /// Records that `observer` declares `node` dead. Returns `true` if the node is running.
    pub fn died(&mut self, now: Instant, observer: usize, node: &NodeId) -> bool {
        self.left(observer, node);
        self.suspicions.end(observer, node);
        if let Some(dead) = self.dead.get_mut(observer) {
            dead.insert(node.clone());
        }
        if let Some(ended) = self.ended.get(node) {
            self.detections.push(now.saturating_duration_since(*ended));
            return false;
        }
        let Some(subject) = self.indexes.get(node) else { return false };
        self.false_positives.all += 1;
        if !self.disturbed.contains(subject) {
            self.false_positives.about_healthy += 1;
            self.false_positives.among_healthy += u64::from(!self.disturbed.contains(&observer));
        }
        true
    }

    /// The nodes that `observer` considers live, without itself.
    #[must_use]
    pub fn live(&self, observer: usize) -> Option<&BTreeSet<NodeId>> {
        self.live.get(observer)
    }

    /// The time between the end of a process and each other node's report of its death.
    #[must_use]
    pub fn detection(&self) -> Percentiles {
        Percentiles::of(self.detections.clone())
    }

    /// How often running nodes declared running nodes dead.
    #[must_use]
    pub fn false_positives(&self) -> FalsePositives {
        self.false_positives
    }

    /// Whether each of the running nodes considers exactly the running nodes of its own cluster live.
    #[must_use]
    pub fn is_membership_right(&self, running: &[usize], cluster_of: impl Fn(usize) -> usize) -> bool {
        let mut sizes: BTreeMap<usize, usize> = BTreeMap::new();
        for index in running {
            *sizes.entry(cluster_of(*index)).or_default() += 1;
        }
        running.iter().all(|index| {
            let Some(live) = self.live.get(*index) else { return false };
            let is_complete = sizes.get(&cluster_of(*index)) == Some(&(live.len() + 1));
            is_complete && live.iter().all(|id| !self.ended.contains_key(id))
        })
    }

    /// Returns the time from the last repair to the last change of any node's list of live members.
    pub(crate) fn last_change_after_repair(&self) -> Option<Duration> {
        Some(self.changed_at.saturating_duration_since(self.repaired_at?))
    }

    /// Takes a sample. `running` contains the running nodes, and `bytes` is the total that they have sent since the
    /// start.
    pub fn sample(&mut self, now: Instant, running: &[usize], bytes: u64) {
        let nodes = running.len().max(1) as f64;
        let live: Vec<_> = running.iter().filter_map(|index| self.live.get(*index)).collect();
        let known: usize = live.iter().map(|live| live.len()).sum();
        // Iterate over the smaller set, and look up in the larger one.
        let ended_among = |live: &BTreeSet<NodeId>| match self.ended.len() < live.len() {
            true => self.ended.keys().filter(|id| live.contains(*id)).count(),
            false => live.iter().filter(|id| self.ended.contains_key(*id)).count(),
        };
        let known_wrongly: usize = live.iter().map(|live| ended_among(live)).sum();
        let elapsed = now.saturating_duration_since(self.sampled_at).as_secs_f64();
        let rate = if elapsed > 0.0 { (bytes - self.bytes) as f64 / nodes / elapsed } else { 0.0 };
        self.samples.push(Sample {
            at_s: now.saturating_duration_since(Instant::ZERO).as_secs_f64(),
            running: running.len(),
            known_live: if running.is_empty() { 0.0 } else { 1.0 + (known - known_wrongly) as f64 / nodes },
            known_wrongly: known_wrongly as f64 / nodes,
            false_positives: self.false_positives.all,
            bytes_per_node_per_s: rate,
            busiest_bytes_per_s: 0.0,
        });
        (self.bytes, self.sampled_at) = (bytes, now);
    }

    /// Records the bytes that each node had sent by the last sample.
    pub fn sent(&mut self, bytes: Vec<u64>) {
        let sent = bytes.iter().zip(self.sent.iter().chain(std::iter::repeat(&0))).map(|(now, before)| now - before);
        let most = sent.max().unwrap_or(0);
        self.sent = bytes;
        let before = self.samples.iter().rev().nth(1).map_or(0.0, |sample| sample.at_s);
        if let Some(last) = self.samples.last_mut().filter(|last| last.at_s > before) {
            last.busiest_bytes_per_s = most as f64 / (last.at_s - before);
        }
    }

    /// The time that writes took to reach each of the other nodes.
    #[must_use]
    pub fn key_propagation(&self) -> Percentiles {
        Percentiles::of(self.spreads.clone())
    }

    /// How often a node that had ended became live again on some node, and how often a running node that had been
    /// declared dead did.
    #[must_use]
    pub fn revived_and_flaps(&self) -> (u64, u64) {
        (self.revived, self.flaps)
    }

    /// How often a running node suspected another while no fault affected either, and the maximum number of running
    /// nodes suspected at the same time.
    #[must_use]
    pub(crate) fn suspicions(&self) -> (u64, usize) {
        (self.suspicions.among_healthy, self.suspicions.most_suspects)
    }

    /// The number of nodes that reported being cut off.
    #[must_use]
    pub fn isolated(&self) -> usize {
        self.isolated.len()
    }

    /// The maximum number of bytes that one node sent per second, starting 20 s before `fault`, or in the last 20 s.
    #[must_use]
    pub(crate) fn busiest(&self, fault: Option<Duration>) -> f64 {
        self.since(fault).map(|sample| sample.busiest_bytes_per_s).fold(0.0, f64::max)
    }

    /// Returns the samples from 20 s before `fault` on, or those of the last 20 s.
    fn since(&self, fault: Option<Duration>) -> impl Iterator<Item = &Sample> + Clone {
        let end = self.samples.last().map_or(0.0, |sample| sample.at_s);
        let to = fault.map_or(end, |fault| fault.as_secs_f64()).min(end);
        self.samples.iter().filter(move |sample| sample.at_s > to - 20.0)
    }

    /// The average number of bytes that a node sent per second in the 20 s before `fault`, or in the last 20 s, and
    /// the maximum since then.
    #[must_use]
    pub fn quiet_and_peak(&self, fault: Option<Duration>) -> (f64, f64) {
        let end = self.samples.last().map_or(0.0, |sample| sample.at_s);
        let to = fault.map_or(end, |fault| fault.as_secs_f64()).min(end);
        let since = self.since(fault);
        let quiet: Vec<f64> =
            since.clone().filter(|sample| sample.at_s <= to).map(|sample| sample.bytes_per_node_per_s).collect();
        let peak = since.map(|sample| sample.bytes_per_node_per_s).fold(0.0, f64::max);
        (quiet.iter().sum::<f64>() / quiet.len().max(1) as f64, peak)
    }

    /// The samples taken so far.
    #[must_use]
    pub fn samples(&self) -> &[Sample] {
        &self.samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_taken_from_the_exact_samples() {
        let spread = Percentiles::of((1..=200).map(Duration::from_secs).collect());
        assert_eq!((spread.median, spread.p99, spread.max, spread.count), (100.0, 198.0, 200.0, 200));
        assert_eq!(Percentiles::of(Vec::new()), Percentiles::default());
        assert_eq!(Percentiles::of(vec![Duration::from_secs(3)]).p99, 3.0);
    }
}
