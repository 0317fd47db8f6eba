//! What a rolling deploy costs, and how soon members know a newcomer. The phases are those of `tidings-bench fleet`.

#![expect(clippy::print_stdout, reason = "the figures help to compare two versions")]

use std::time::Duration;

use tidings_core::{Config, EventKind, Instant, NodeId};
use tidings_sim::{World, address};

use crate::common::*;

const SECOND: Duration = Duration::from_secs(1);
/// The time that a new process takes to start its node.
const START: Duration = Duration::from_millis(10);
const KEY_VALUES: [(&str, &str); 4] =
    [("role", "web"), ("zone", "eu-west-1a"), ("version", "1.42.0"), ("cluster.key", "1f0c22ab")];

struct Fleet {
    world: World,
    started: Vec<(NodeId, Instant)>,
    /// For each newcomer and older member, the time from the start to `NodeJoined`.
    delays: Vec<Duration>,
    joins_without_keys: usize,
}

#[derive(Debug)]
struct Figures {
    /// On the wire, for each node and replacement.
    bytes: u64,
    median_delay: Duration,
    delay_of_99_percent: Duration,
    share_with_keys: f64,
}

impl Fleet {
    /// Starts a cluster, and lets it settle.
    fn form(nodes: usize, loss: f64) -> Fleet {
        let mut fleet = Fleet::start(nodes, loss);
        fleet.run_for(60 * SECOND);
        Fleet { delays: Vec::new(), joins_without_keys: 0, ..fleet }
    }

    /// Starts ten encrypted nodes a second on a LAN.
    fn start(nodes: usize, loss: f64) -> Fleet {
        let mut links = with_loss(loss);
        links.latency.min = Duration::from_micros(100);
        links.latency.max = Duration::from_millis(2);
        let mut world = World::new(0, links);
        world.use_realistic_hosts(true);
        let mut fleet = Fleet { world, started: Vec::new(), delays: Vec::new(), joins_without_keys: 0 };
        for _ in 0..nodes {
            fleet.add();
            fleet.run_for(SECOND / 10);
        }
        fleet
    }

    fn add(&mut self) -> usize {
        let id = id(self.world.len(), wall_clock(&self.world));
        let mut config = Config::new(id.clone());
        config.seeds = vec![address(0)];
        let index = self.world.add(config).expect("a valid config");
        self.started.push((id, self.world.now()));
        for (key, value) in KEY_VALUES {
            set(&mut self.world, index, key, value);
        }
        index
    }

    fn run_for(&mut self, time: Duration) {
        let until = self.world.now() + time;
        while self.world.step(until).is_some() {
            for (observer, event) in self.world.take_events() {
                match event.kind {
                    EventKind::NodeJoined { node } => self.note_join(observer, &node),
                    EventKind::LeaveFinished { .. } => self.world.crash(observer),
                    EventKind::NodeDied { node, .. } => panic!("node {observer} reports {node} as dead"),
                    _ => {}
                }
            }
        }
    }

    fn note_join(&mut self, observer: usize, node: &NodeId) {
        let Some((_, started)) = self.started[observer..].iter().find(|(id, _)| id == node) else { return };
        self.delays.push(self.world.now().saturating_duration_since(*started));
        if KEY_VALUES.iter().any(|(key, _)| value(&self.world, observer, node, key).is_none()) {
            self.joins_without_keys += 1;
        }
    }

    fn wire_bytes(&self) -> u64 {
        (0..self.world.len()).map(|index| self.world.wire_bytes(index)).sum()
    }

    /// Each second, lets the oldest member but the seed leave, and starts one under a new name.
    fn deploy(mut self, replacements: usize) -> Figures {
        let nodes = self.world.len();
        let before = self.wire_bytes();
        for oldest in 1..=replacements {
            self.world.leave(oldest);
            self.run_for(START);
            self.add();
            self.run_for(SECOND - START);
        }
        let bytes = (self.wire_bytes() - before) / (nodes * replacements) as u64;
        self.run_for(8 * SECOND);
        let running: Vec<usize> = self.world.running().collect();
        assert!(agree(&self.world, &running));
        assert_eq!(wrong_values(&self.world, &running), None);
        self.delays.sort_unstable();
        let joins = self.delays.len();
        Figures {
            bytes,
            median_delay: self.delays[joins / 2],
            delay_of_99_percent: self.delays[joins * 99 / 100],
            share_with_keys: 1.0 - self.joins_without_keys as f64 / joins as f64,
        }
    }
}

#[test]
fn deploy_is_cheap_and_joins_come_with_their_keys() {
    let figures = Fleet::form(100, 0.0).deploy(30);
    println!("{figures:?}");
    assert!(figures.bytes <= 1_550, "{figures:?}");
    assert!(figures.share_with_keys >= 0.99, "{figures:?}");
    assert!(figures.median_delay <= Duration::from_millis(150), "{figures:?}");
    assert!(figures.delay_of_99_percent <= Duration::from_millis(250), "{figures:?}");
}

#[test]
fn forming_host_by_host_is_cheap_and_soon_complete() {
    let mut fleet = Fleet::start(150, 0.0);
    let bytes = fleet.wire_bytes() / 150;
    println!("{bytes} bytes a node");
    assert!(bytes <= 70_000, "{bytes}");

    fleet.run_for(SECOND / 2);
    let all: Vec<usize> = fleet.world.running().collect();
    assert!(agree(&fleet.world, &all));
    assert_eq!(wrong_values(&fleet.world, &all), None);
}

#[test]
fn write_during_a_surge_of_joins_arrives_within_three_seconds() {
    let mut fleet = Fleet::start(60, 0.0);
    set(&mut fleet.world, 7, "role", "db");
    for _ in 0..30 {
        fleet.add();
        fleet.run_for(SECOND / 10);
    }
    let (writer, _) = &fleet.started[7];
    assert!((0..60).all(|member| value(&fleet.world, member, writer, "role").as_deref() == Some("db")));
}

#[test]
fn deploy_under_loss_reports_no_leave_as_a_death() {
    let figures = Fleet::form(40, 0.1).deploy(20);
    println!("{figures:?}");
    assert!(figures.share_with_keys >= 0.95, "{figures:?}");
}

#[test]
fn keys_too_long_for_news_follow_within_a_second() {
    let mut fleet = Fleet::form(20, 0.0);
    for _ in 0..5 {
        let newcomer = fleet.add();
        set(&mut fleet.world, newcomer, "long", &"x".repeat(600));
        fleet.run_for(SECOND);
        let (id, _) = &fleet.started[newcomer];
        assert!((0..newcomer).all(|member| value(&fleet.world, member, id, "long").is_some()), "{id}");
    }
}

/// Without `asked-is-no-news`, it sends 18 kB in a second instead of 12.
#[test]
fn newcomer_does_not_spread_the_table_that_it_has_fetched() {
    let story = "nodes = 50\nfor = '36s'\nworkload.keys = 2
        fault = [{ kind = 'churn', at = '22s', each = '1s', lives = '5s', leave = true, for = '12s' }]";
    let busiest = mean_of(0..6, story, |report| report.busiest_node_bytes_per_s);
    assert!(busiest < 15_500.0, "{busiest}");
}
