//! Helpers that build small clusters, and inspect the nodes' views of each other.

pub(crate) mod returns;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{
    CertificateNames, Config, Dialect, EventKind, Instant, Lifetime, Liveness, Node, NodeId, PeerIdentity, Stats,
};
use tidings_sim::{LinkConfig, Report, Setup, World, address};

/// The id of a node's run.
pub(crate) fn id(index: usize, generation: u64) -> NodeId {
    NodeId::new(format!("node{index}"), generation, address(index))
}

/// Returns a node's config, in aiocluster's dialect and with the first two nodes as seeds.
pub(crate) fn config(index: usize, generation: u64) -> Config {
    let mut config = Config::new(id(index, generation));
    config.dialect = Some(Dialect::Aiocluster);
    config.seeds = vec![address(0), address(1)];
    config
}

/// Returns the id of the node that runs on the host `index`.
pub(crate) fn id_of(world: &World, index: usize) -> NodeId {
    world.node(index).expect("a running node").id().clone()
}

pub(crate) fn certificate(name: &str) -> PeerIdentity {
    PeerIdentity::RequiredCertificate(Arc::new(CertificateNames::new(vec![name.to_owned()], Vec::new())))
}

pub(crate) fn pass(world: &mut World, time: Duration) {
    world.run_until(world.now() + time);
}

pub(crate) fn secs(seconds: u64) -> Instant {
    Instant::from_secs(seconds)
}

/// Returns a simulated wall clock in nanoseconds, for use as a generation.
pub(crate) fn wall_clock(world: &World) -> u64 {
    1_750_000_000_000_000_000 + world.now().as_nanos()
}

/// Starts a cluster and runs it for ten seconds, until all nodes know each other. `change` adjusts each node's config.
pub(crate) fn cluster(seed: u64, nodes: usize, change: impl Fn(&mut Config)) -> World {
    let mut world = World::new(seed, LinkConfig::default());
    for index in 0..nodes {
        let mut config = config(index, wall_clock(&world));
        change(&mut config);
        world.add(config).expect("a valid config");
    }
    world.run_until(secs(10));
    for index in 0..nodes {
        assert_eq!(live_names(&world, index).len(), nodes, "node {index} must know all nodes");
    }
    world.take_events();
    world
}

/// Starts nodes in tidings' dialect, whose seed is the first one, and runs them until `end`. `change` may alter the
/// world and the config before each node starts.
pub(crate) fn settle(
    mut world: World,
    nodes: usize,
    end: Instant,
    change: impl Fn(usize, &mut World, &mut Config),
) -> World {
    for index in 0..nodes {
        let mut config = config(index, 1);
        config.dialect = Some(Dialect::Tidings);
        config.seeds = vec![address(0)];
        change(index, &mut world, &mut config);
        world.add(config).expect("a valid config");
    }
    world.run_until(end);
    world.take_events();
    world
}

pub(crate) fn set(world: &mut World, index: usize, key: &str, value: &str) {
    world.set(index, key, value, Lifetime::Forever).expect("a running node").expect("a valid key");
}

/// Returns the sorted names of the nodes that the node `index` considers live, including its own.
pub(crate) fn live_names(world: &World, index: usize) -> Vec<String> {
    let mut names: Vec<String> = live(world, index).iter().map(|id| id.name().to_string()).collect();
    names.sort();
    names
}

pub(crate) fn live(world: &World, index: usize) -> Vec<NodeId> {
    world.node(index).map(|node| node.live_nodes()).unwrap_or_default()
}

/// Returns the number of members that the node `index` knows, in any state.
pub(crate) fn known(world: &World, index: usize) -> usize {
    world.node(index).map_or(0, |node| node.snapshot(world.local_now(index)).members.len())
}

/// Returns the value of `key` of the node `id`, as the node `index` sees it.
pub(crate) fn value(world: &World, index: usize, id: &NodeId, key: &str) -> Option<String> {
    world.node(index)?.node_state(id)?.get(key).map(str::to_string)
}

/// Describes the first replica among `nodes` that differs from its owner's key-values, if there is one.
pub(crate) fn wrong_values(world: &World, nodes: &[usize]) -> Option<String> {
    for owner in nodes.iter().filter_map(|index| world.node(*index)) {
        let own: Vec<(&str, Arc<str>)> = values(owner, owner.id());
        for index in nodes {
            let Some(observer) = world.node(*index) else { continue };
            if values(observer, owner.id()) != own {
                return Some(format!("node {index} shows {:?} of {}", values(observer, owner.id()), owner.id()));
            }
        }
    }
    None
}

fn values<'a>(node: &'a Node, of: &NodeId) -> Vec<(&'a str, Arc<str>)> {
    let state = node.node_state(of).into_iter().flat_map(|state| state.iter());
    state.map(|(key, value)| (key, value.value.clone())).collect()
}

/// Runs until `until`, and returns the longest period in which `is_right` was false, checked every 100 ms.
pub(crate) fn longest_wrong(world: &mut World, until: Instant, is_right: impl Fn(&World) -> bool) -> Duration {
    let (mut longest, mut wrong) = (Duration::ZERO, Duration::ZERO);
    let step = Duration::from_millis(100);
    while world.now() < until {
        world.run_until(world.now() + step);
        wrong = if is_right(world) { Duration::ZERO } else { wrong + step };
        longest = longest.max(wrong);
    }
    longest
}

/// Runs until `is_right` holds, and returns the elapsed time, or `None` if that takes longer than `within`.
pub(crate) fn time_until(world: &mut World, within: Duration, is_right: impl Fn(&World) -> bool) -> Option<Duration> {
    let began = world.now();
    while !is_right(world) {
        if world.now() >= began + within {
            return None;
        }
        world.run_until(world.now() + Duration::from_millis(100));
    }
    Some(world.now().saturating_duration_since(began))
}

/// Returns whether each of `nodes` considers exactly the current runs of `nodes` live.
pub(crate) fn agree(world: &World, nodes: &[usize]) -> bool {
    let mut ids: Vec<NodeId> = nodes.iter().filter_map(|index| world.node(*index)).map(|n| n.id().clone()).collect();
    ids.sort();
    nodes.iter().all(|index| {
        let mut live = live(world, *index);
        live.sort();
        live == ids
    })
}

/// Returns the largest number of `nodes` that any one of them does not consider live.
pub(crate) fn most_missing(world: &World, nodes: &[usize]) -> usize {
    let missing = |observer: &usize| {
        let live = live(world, *observer);
        let ids = nodes.iter().filter_map(|index| world.node(*index)).map(|node| node.id());
        ids.filter(|id| !live.contains(id)).count()
    };
    nodes.iter().map(missing).max().unwrap_or(0)
}

/// Takes the events that report a death, leave or restart, each with the index of the reporting node.
pub(crate) fn obituaries(world: &mut World) -> Vec<(usize, EventKind)> {
    let is_one = |kind: &EventKind| {
        matches!(kind, EventKind::NodeDied { .. } | EventKind::NodeLeft { .. } | EventKind::NodeRestarted { .. })
    };
    world.take_events().into_iter().map(|(index, event)| (index, event.kind)).filter(|(_, kind)| is_one(kind)).collect()
}

pub(crate) fn liveness(world: &World, index: usize, id: &NodeId) -> Option<Liveness> {
    world.node(index)?.snapshot(world.local_now(index)).get(id).map(|member| member.liveness)
}

/// Returns the sum of a counter over all running nodes.
pub(crate) fn total(world: &World, count: impl Fn(&Stats) -> u64) -> u64 {
    world.running().filter_map(|index| world.node(index)).map(|node| count(node.stats())).sum()
}

/// Runs for `seconds`, in which each of `writers` changes a key five times a second.
pub(crate) fn write_steadily(world: &mut World, writers: Range<usize>, seconds: u32) {
    for _ in 0..5 * seconds {
        let now = world.now().as_nanos().to_string();
        for writer in writers.clone() {
            set(world, writer, "load", &now);
        }
        world.run_until(world.now() + Duration::from_millis(200));
    }
}

/// Returns links that differ from the default in their one-way latency, such as `40ms..60ms`.
pub(crate) fn with_latency(latency: &str) -> LinkConfig {
    let mut links = LinkConfig::default();
    links.latency = latency.parse().expect("a latency");
    links
}

/// Returns links that differ from the default in the share of packets that they lose.
pub(crate) fn with_loss(loss: f64) -> LinkConfig {
    let mut links = LinkConfig::default();
    links.loss = loss;
    links
}

/// Returns links that differ from the default in their bytes per second.
pub(crate) fn with_bandwidth(bandwidth: u64) -> LinkConfig {
    let mut links = LinkConfig::default();
    links.bandwidth = bandwidth;
    links
}

/// Runs a formed cluster with a key on a LAN. `rest` has the other fields of the scenario.
pub(crate) fn run_formed(rest: &str) -> Report {
    let report = formed(rest).run().expect("a valid scenario");
    assert_eq!(report.violations, [""; 0]);
    report
}

/// Returns the setup that [`run_formed`] runs.
pub(crate) fn formed(rest: &str) -> Setup {
    let common = "formed = true\nprotocol.dialect = 'tidings'\nlink.latency = '200us..2ms'";
    let keys = if rest.contains("workload.keys") { "" } else { "workload.keys = 0" };
    toml::from_str(&format!("{common}\n{keys}\nhosts.key = true\n{rest}")).expect("a scenario")
}

/// Starts nodes with a key on realistic hosts. The first one is the seed.
pub(crate) fn realistic_cluster(seed: u64, nodes: usize) -> World {
    realistic_cluster_in(World::new(seed, LinkConfig::default()), nodes)
}

/// Like [`realistic_cluster`], in an empty `world`.
pub(crate) fn realistic_cluster_in(mut world: World, nodes: usize) -> World {
    world.use_realistic_hosts(true);
    for index in 0..nodes {
        let mut config = Config::new(id(index, 1));
        config.seeds = vec![address(0)];
        world.add(config).expect("a valid config");
    }
    world
}

/// Returns the mean of a figure over some seeds of the scenario that [`run_formed`] would run, without its checks.
pub(crate) fn mean_of(seeds: Range<u64>, rest: &str, figure: impl Fn(Report) -> f64) -> f64 {
    let count = seeds.end - seeds.start;
    let run = |seed| formed(&format!("seed = {seed}\nchecks = 'off'\n{rest}")).run().expect("a valid scenario");
    seeds.map(run).map(figure).sum::<f64>() / count as f64
}
