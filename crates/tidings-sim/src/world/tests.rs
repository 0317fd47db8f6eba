//! Tests of realistic hosts: their kernels, their processors and their reports.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::NodeIo;
use tidings_core::{Config, Instant, NodeId, Recipient};

use super::connection::Dial;
use super::{World, address};
use crate::{HostReport, LinkConfig, Report, Rule, Setup};

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl Write for Lines {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Two nodes that do not know each other, so that only the test makes them talk. Packets take 1 ms.
struct Pair {
    world: World,
    lines: Lines,
}

impl Pair {
    fn new(has_key: bool) -> Pair {
        let mut world = World::new(1, LinkConfig { latency: "1ms".parse().unwrap(), ..LinkConfig::default() });
        world.use_realistic_hosts(has_key);
        for index in 0..2 {
            world.add(Config::new(NodeId::new(format!("node{index}"), 1, address(index)))).unwrap();
        }
        let lines = Lines::default();
        world.write_trace_to(Box::new(lines.clone()));
        Pair { world, lines }
    }

    fn dial(&mut self) {
        self.world.dial(0, 1, Dial { exchange: None, syn: Bytes::from_static(b"hello"), expects: None });
    }

    /// Stalls node 1 for at least two seconds.
    fn stall(&mut self) {
        let quota = self.world.add_quota(ms(500), ms(1_000));
        self.world.set_quota(1, Some(quota));
        self.world.spend(1, ms(1_500));
    }

    /// Runs until `until_ms`, and returns the times in milliseconds of the trace lines that contain `text`.
    fn times(&mut self, until_ms: u64, text: &str) -> Vec<u64> {
        let mut times = Vec::new();
        while self.world.now() < Instant::from_millis(until_ms) {
            let began = self.world.now();
            self.world.run_until(began + ms(1) - Duration::from_nanos(1));
            let lines = String::from_utf8(std::mem::take(&mut self.lines.0.lock().unwrap())).unwrap();
            times.extend(lines.matches(text).map(|_| began.as_nanos() / 1_000_000));
            self.world.now = began + ms(1);
        }
        times
    }
}

#[test]
fn lost_syn_is_retransmitted_after_one_then_two_seconds() {
    let mut pair = Pair::new(false);
    pair.world.network().cut(0, 1);
    pair.dial();
    assert_eq!(pair.times(2_000, "0 repeats"), [1_000]);
    pair.world.network().heal();
    assert_eq!(pair.times(9_000, "1 receives"), [3_003]);
}

#[test]
fn lost_data_is_retransmitted_with_backoff_from_200_ms() {
    let mut pair = Pair::new(false);
    pair.dial();
    pair.times(2, "");
    pair.world.network().cut(0, 1);
    assert_eq!(pair.times(900, "0 repeats"), [204, 608]);
    pair.world.network().heal();
    assert_eq!(pair.times(9_000, "1 receives"), [1_417]);
    assert_eq!(pair.world.connections(), 0);
}

#[test]
fn cluster_key_handshake_adds_a_round_trip() {
    let mut pair = Pair::new(true);
    pair.dial();
    assert_eq!(pair.times(100, "1 receives"), [5]);
}

#[test]
fn stalled_process_has_a_bounded_accept_backlog() {
    let mut pair = Pair::new(false);
    pair.stall();
    (0..128).for_each(|_| pair.dial());
    assert_eq!(pair.times(500, "0 sends").len(), 128);
    pair.dial();
    assert_eq!(pair.times(1_900, "0 sends"), [0; 0]);
    assert_eq!(pair.times(4_000, "1 accepts").len(), 129);
}

#[test]
fn resumed_process_reads_limited_datagrams_before_its_timer() {
    let mut pair = Pair::new(false);
    pair.stall();
    assert_eq!(pair.times(1_900, "1 wakes"), [0; 0]);
    assert!(pair.world.node(1).unwrap().poll_timeout() < Some(pair.world.now()), "the timer is due first");
    (0..300).for_each(|_| pair.world.post(0, Recipient::Node(address(1)), Bytes::from_static(b"hello")));
    pair.world.run_until(Instant::from_secs(4));
    let lines = String::from_utf8(pair.lines.0.lock().unwrap().clone()).unwrap();
    let (before_timer, after) = lines.split_once("1 wakes").unwrap();
    assert_eq!(
        (before_timer.matches("1 gets").count(), after.matches("1 gets").count()),
        (8, 248),
        "the kernel keeps 256"
    );
}

fn run(text: &str) -> Report {
    toml::from_str::<Setup>(text).unwrap().run().unwrap()
}

fn measure(text: &str) -> HostReport {
    let report = run(&format!("protocol.dialect = 'tidings'\nlink.latency = '50us..200us'\nchecks = 'off'\n{text}"));
    assert_eq!(report.violations, [""; 0]);
    report.hosts.unwrap()
}

#[test]
fn simulated_idle_cpu_is_within_a_third_of_measured() {
    // Measurements of real agents on a 2 GHz Xeon, which also cover seconds 30 to 50.
    for (hosts, percent, bytes) in [
        ("[hosts]", 0.050, 199.0),
        ("hosts.key = true", 0.056, 319.0),
        ("hosts.datagrams = false\nhosts.reuse_connections = false", 0.107, 861.0),
        ("tls = true\nhosts.reuse_connections = false", 0.246, 2_243.0),
    ] {
        let quiet = measure(&format!("nodes = 10\nfor = '50s'\nworkload.keys = 1\n{hosts}")).before.unwrap();
        for ratio in [quiet.processor_percent / percent, quiet.wire_bytes_per_s / bytes] {
            assert!((0.67..1.33).contains(&ratio), "{hosts}: {quiet:?}");
        }
    }
}

#[test]
fn tls_sessions_are_resumed_once_nodes_have_met() {
    let HostReport { whole, before, .. } = measure("nodes = 4\ntls = true\nhosts.reuse_connections = false");
    let (whole, quiet) = (whole.unwrap(), before.unwrap());
    assert!(whole.full_handshakes_per_s * 60.0 >= 3.0, "{whole:?}");
    assert!(quiet.full_handshakes_per_s * 20.0 < quiet.connections_per_s, "{quiet:?}");
}

#[test]
fn cpu_quota_delays_replication_while_it_is_set() {
    let HostReport { before, during, after, .. } = measure(
        "nodes = 4\nfor = '70s 500ms'\nworkload.writes_per_s = 4.0\nhosts.steady_writes = true\n\
         [[hosts.quota]]\nwho = 'all'\nat = '25s'\nfor = '20s'\ntime = '40us'",
    );
    let [before, during, after] = [before, during, after].map(Option::unwrap);
    assert_eq!([before.seconds, during.seconds, after.seconds], [20.0, 20.0, 15.0]);
    assert!((0.009..0.014).contains(&during.processor_percent), "{during:?}");
    assert!(during.value_age_s.median > 2.0, "{during:?}");
    for free in [before, after] {
        assert!(free.processor_percent > 0.03 && (0.3..1.0).contains(&free.value_age_s.median), "{free:?}");
    }
}

#[test]
fn death_counts_distinguish_starved_from_healthy_nodes() {
    let HostReport { false_deaths, crashes, .. } = measure(
        "nodes = 5\n[[fault]]\nkind = 'crash'\nat = '50s'\nwho = [1]\n\
         [[hosts.quota]]\nwho = [4]\nat = '10s'\ntime = '1us'\nperiod = '1s'",
    );
    assert_eq!(false_deaths, crate::FalseDeaths { starved_by_healthy: 4, ..Default::default() });
    assert!(crashes[0].known_after_s.is_some_and(|seconds| (1.0..8.0).contains(&seconds)), "{crashes:?}");
}

#[test]
fn a_quota_excuses_the_death_of_a_starved_node_only() {
    let quota = "nodes = 6\nheal = true\n[[hosts.quota]]\nwho = [5]\nat = '10s'\ntime = '1us'\nperiod = '1s'";
    let report = run(quota);
    assert!(report.false_positives > 0 && report.violations.is_empty(), "{report:?}");
    assert_eq!(
        run(&format!("protocol.dialect = 'aiocluster'\nprotocol.phi_threshold = 1.0\n{quota}")).violated,
        Some(Rule::FalseAlarm)
    );
}
