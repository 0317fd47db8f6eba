//! Measurements on realistic hosts: what nodes spend before, during and after a quota, and who suffers from it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use tidings_core::wire::tidings::hash_of;
use tidings_core::{Instant, Node, NodeId};

use super::{Measure, Percentiles};
use crate::scenario::Scenario;
use crate::scenario::hosts::Hosts;
use crate::world::World;
use crate::world::host::Spent;

/// The length of [`HostReport::before`].
const BEFORE: Duration = Duration::from_secs(20);
/// The time between the end of the last quota and [`HostReport::after`].
const RECOVERY: Duration = Duration::from_secs(10);
/// The approximate number of nodes at which the ages of values are sampled, so that large clusters stay cheap.
const READERS: usize = 50;

/// The results of a run on [`Hosts`]. A node is *starved* if any quota names it, and *healthy* otherwise.
///
/// Each span consists of whole gossip rounds and excludes the time to heal. A span without a round is `None`.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct HostReport {
    /// The starved nodes.
    pub starved: Vec<usize>,
    /// How often a running node declared a running node dead.
    pub false_deaths: FalseDeaths,
    /// The processes and hosts that crashed.
    pub crashes: Vec<Crash>,
    /// The whole run.
    pub whole: Option<Usage>,
    /// The 20 s before the first quota or fault, or the last 20 s if there is none.
    pub before: Option<Usage>,
    /// From the start of the first quota to the end of the last.
    pub during: Option<Usage>,
    /// From 10 s after the end of the last quota.
    pub after: Option<Usage>,
}

/// False deaths, by the node declared dead and the node that declared it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FalseDeaths {
    /// How often a healthy node was declared dead by a healthy node.
    pub healthy_by_healthy: u64,
    /// How often a healthy node was declared dead by a starved node.
    pub healthy_by_starved: u64,
    /// How often a starved node was declared dead by a healthy node.
    pub starved_by_healthy: u64,
    /// How often a starved node was declared dead by a starved node.
    pub starved_by_starved: u64,
}

/// How soon the healthy nodes learned of a crash.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Crash {
    /// The node that crashed.
    pub node: usize,
    /// Whether its watcher, the next running member in the order of hashes, is starved.
    pub is_watcher_starved: bool,
    /// The seconds until no healthy node considered it live. `None` if one still did at the end.
    pub known_after_s: Option<f64>,
}

/// The resources that the nodes used in a span of time. Rates are per second.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Usage {
    /// The length of the span in seconds.
    pub seconds: f64,
    /// The connections that a node dialled, on average.
    pub connections_per_s: f64,
    /// The connections dialled by the node that dialled the most.
    pub most_connections_per_s: f64,
    /// The TLS handshakes without a ticket that a node began, on average.
    pub full_handshakes_per_s: f64,
    /// The bytes that a node sent, on average, with all headers, handshakes, acknowledgements and repeats.
    pub wire_bytes_per_s: f64,
    /// The IP packets that a node sent, on average.
    pub wire_packets_per_s: f64,
    /// The processor time that a node took, on average, in percent of a core.
    pub processor_percent: f64,
    /// The age of the newest write that a node shows of each other node, sampled every round.
    pub value_age_s: Percentiles,
}

/// Collects a [`HostReport`].
#[derive(Debug)]
pub(crate) struct Meter {
    starved: BTreeSet<usize>,
    false_deaths: FalseDeaths,
    crashes: Vec<Unnoticed>,
    /// The whole run, and before, during and after the quotas.
    spans: [Span; 4],
    sampled_at: Instant,
    /// The total usage of each host at `sampled_at`.
    spent: BTreeMap<usize, Spent>,
}

/// A crash, and the healthy nodes that have yet to notice it.
#[derive(Debug)]
struct Unnoticed {
    crash: Crash,
    id: NodeId,
    at: Instant,
    by: BTreeSet<usize>,
}

#[derive(Debug, Default)]
struct Span {
    from: Instant,
    to: Instant,
    /// The measured time. `node_seconds` is that time multiplied by the number of running nodes.
    seconds: f64,
    node_seconds: f64,
    spent: BTreeMap<usize, Spent>,
    ages: Vec<Duration>,
}

impl Meter {
    pub(crate) fn new(scenario: &Scenario, hosts: &Hosts, starved: BTreeSet<usize>) -> Meter {
        let end = Instant::ZERO + scenario.duration;
        let starts = hosts.quotas.iter().map(|quota| Instant::ZERO + quota.at);
        let ends = hosts.quotas.iter().map(|quota| quota.duration.map_or(end, |long| Instant::ZERO + quota.at + long));
        let (set, lifted) = (starts.min().unwrap_or(end), ends.max().unwrap_or(end).min(end));
        let calm_until = scenario.faults.iter().map(|fault| Instant::ZERO + fault.at).fold(set, Instant::min);
        let spans = [(Instant::ZERO, end), (calm_until - BEFORE, calm_until), (set, lifted), (lifted + RECOVERY, end)];
        Meter {
            starved,
            false_deaths: FalseDeaths::default(),
            crashes: Vec::new(),
            spans: spans.map(|(from, to)| Span { from, to, ..Span::default() }),
            sampled_at: Instant::ZERO,
            spent: BTreeMap::new(),
        }
    }

    /// Counts that `observer` has declared the running node `subject` dead.
    pub(crate) fn false_death(&mut self, observer: usize, subject: usize) {
        let deaths = &mut self.false_deaths;
        *match (self.starved.contains(&subject), self.starved.contains(&observer)) {
            (false, false) => &mut deaths.healthy_by_healthy,
            (false, true) => &mut deaths.healthy_by_starved,
            (true, false) => &mut deaths.starved_by_healthy,
            (true, true) => &mut deaths.starved_by_starved,
        } += 1;
    }

    /// Starts timing the detection of a crash. Call this just before `node` crashes.
    pub(crate) fn crash(&mut self, world: &World, measure: &Measure, node: usize) {
        let Some(victim) = world.node(node) else { return };
        let hash = |node: &Node| hash_of(&node.config().cluster_id, node.id()).0;
        let knows = |index: &usize| measure.live(*index).is_some_and(|live| live.contains(victim.id()));
        let members = || world.running().filter(|index| *index != node).filter(knows);
        let watcher = members().min_by_key(|index| world.node(*index).map(|it| hash(it).wrapping_sub(hash(victim))));
        let is_watcher_starved = watcher.is_some_and(|watcher| self.starved.contains(&watcher));
        let by: BTreeSet<usize> = members().filter(|index| !self.starved.contains(index)).collect();
        let crash = Crash { node, is_watcher_starved, known_after_s: by.is_empty().then_some(0.0) };
        self.crashes.push(Unnoticed { crash, id: victim.id().clone(), at: world.now(), by });
        self.noticed(world.now(), node, |_| true);
    }

    /// Records that `observer` has noticed the crashes of all ids for which `is_gone` returns `true`.
    pub(crate) fn noticed(&mut self, now: Instant, observer: usize, is_gone: impl Fn(&NodeId) -> bool) {
        for Unnoticed { crash, id, at, by } in &mut self.crashes {
            if by.contains(&observer) && is_gone(id) && by.remove(&observer) && by.is_empty() {
                crash.known_after_s = Some(now.saturating_duration_since(*at).as_secs_f64());
            }
        }
    }

    /// Adds the round that has just ended to the spans that it is part of.
    pub(crate) fn sample(&mut self, world: &World, measure: &Measure, running: &[usize]) {
        let (now, before) = (world.now(), std::mem::replace(&mut self.sampled_at, world.now()));
        let seconds = now.saturating_duration_since(before).as_secs_f64();
        let ages = ages(world, measure, running);
        let mut since = |index: usize| {
            let spent = world.spent(index);
            (index, spent - self.spent.insert(index, spent).unwrap_or_default())
        };
        let spent: Vec<(usize, Spent)> = running.iter().map(|index| since(*index)).collect();
        for span in self.spans.iter_mut().filter(|span| span.from <= before && now <= span.to) {
            span.seconds += seconds;
            span.node_seconds += seconds * running.len() as f64;
            span.ages.extend(&ages);
            for (index, spent) in &spent {
                let sum = span.spent.entry(*index).or_default();
                *sum = *sum + *spent;
            }
        }
    }

    pub(crate) fn report(self) -> HostReport {
        let [whole, before, during, after] = self.spans.map(Span::usage);
        HostReport {
            starved: self.starved.into_iter().collect(),
            false_deaths: self.false_deaths,
            crashes: self.crashes.iter().map(|unnoticed| unnoticed.crash).collect(),
            whole,
            before,
            during,
            after,
        }
    }
}

/// Returns the age of the newest write that each sampled node shows of each other writer.
fn ages(world: &World, measure: &Measure, running: &[usize]) -> Vec<Duration> {
    let nodes = || running.iter().filter_map(|index| world.node(*index));
    let writers: Vec<&Node> = nodes().filter(|node| measure.written_at(node.id(), u64::MAX).is_some()).collect();
    let mut ages = Vec::new();
    for reader in nodes().step_by(running.len().div_ceil(READERS).max(1)) {
        let is_read =
            |writer: &&&Node| writer.id() != reader.id() && writer.config().cluster_id == reader.config().cluster_id;
        for writer in writers.iter().filter(is_read) {
            let version = reader.node_state(writer.id()).map_or(0, |state| state.max_version());
            let written = measure.written_at(writer.id(), version).unwrap_or(Instant::ZERO);
            ages.push(world.now().saturating_duration_since(written));
        }
    }
    ages
}

impl Span {
    fn usage(self) -> Option<Usage> {
        let all = self.spent.values().copied().reduce(|sum, spent| sum + spent)?;
        let most_connections = self.spent.values().map(|spent| spent.connections).max()?;
        Some(Usage {
            seconds: self.seconds,
            connections_per_s: all.connections as f64 / self.node_seconds,
            most_connections_per_s: most_connections as f64 / self.seconds,
            full_handshakes_per_s: all.full_handshakes as f64 / self.node_seconds,
            wire_bytes_per_s: all.wire_bytes as f64 / self.node_seconds,
            wire_packets_per_s: all.wire_packets as f64 / self.node_seconds,
            processor_percent: all.time.as_secs_f64() * 100.0 / self.node_seconds,
            value_age_s: Percentiles::of(self.ages),
        })
    }
}
