//! Whole nodes, core and driver, hold no more memory after many exchanges than before.

use std::time::Duration;

use allocation_counter::measure;
use tidings_conformance::key::{KeyFile, OLD};
use tidings_core::Dialect;
use tidings_driver::Transport;
use tidings_sim::runtime::{Builder, Cluster, Sim};

const SECOND: Duration = Duration::from_secs(1);
/// The number of exchanges after which all bounded tables are full.
const WARM_UP: u64 = 5_000;
/// The number of measured exchanges. It exceeds the warm-up, so that a vector that keeps growing has to double.
const EXCHANGES: u64 = 10_000;

/// Three nodes that write and delete keys.
struct Busy {
    nodes: Vec<Cluster>,
    sim: Sim,
    /// The bytes allocated since the nodes started, and not freed.
    bytes: i64,
}

impl Busy {
    fn start(configure: impl Fn(Builder) -> Builder) -> Busy {
        let mut sim = Sim::new(1);
        let start = |number: u16| {
            let builder = Cluster::builder(format!("node-{number}"))
                .listen(format!("test:{}", 7_000 + number))
                .seed("test:7000")
                .config(|config| config.marked_for_deletion_grace_period = 10 * SECOND);
            sim.block_on(SECOND, configure(builder).start()).expect("a node")
        };
        Busy { nodes: (0..3).map(start).collect(), sim, bytes: 0 }
    }

    fn exchanges(&self) -> u64 {
        self.nodes.iter().map(|node| node.stats().driver.dialled_outcomes.completed).sum()
    }

    fn work(&mut self, exchanges: u64) {
        let enough = self.exchanges() + exchanges;
        while self.exchanges() < enough {
            let second = self.sim.elapsed().as_secs();
            assert!(second < WARM_UP + EXCHANGES, "the nodes complete less than one exchange a second");
            self.second(|node| {
                node.set(format!("key-{second:06}"), "value").expect("a short value");
            });
            self.second(|node| {
                node.delete(format!("key-{second:06}")).expect("an ordinary key");
            });
        }
    }

    /// Returns the lowest memory use in a minute without writes, when no exchange is open and no tombstone is left.
    fn level(&mut self) -> i64 {
        (0..60).map(|_| self.second(|_| {})).min().expect("sixty readings")
    }

    /// Calls `act` on each node, runs for a second, and returns the bytes in use.
    fn second(&mut self, act: impl Fn(&Cluster)) -> i64 {
        let counted = measure(|| {
            self.nodes.iter().for_each(act);
            self.sim.run_for(SECOND);
        });
        self.bytes += counted.bytes_current;
        self.bytes
    }
}

fn assert_no_leak(what: &str, configure: impl Fn(Builder) -> Builder) {
    assert_no_leak_beyond(0, what, configure);
}

fn assert_no_leak_beyond(slack: i64, what: &str, configure: impl Fn(Builder) -> Builder) {
    let mut busy = Busy::start(configure);
    busy.work(WARM_UP);
    let before = busy.level();
    busy.work(EXCHANGES);
    let grown = busy.level() - before;
    println!("{what}: {grown} bytes more after {EXCHANGES} exchanges");
    // Allow some growth: a queue may reach a new peak length at any time, and keeps that capacity.
    assert!(grown < slack + EXCHANGES.cast_signed() / 2, "{what}: {grown} bytes more after {EXCHANGES} exchanges");
}

#[test]
fn exchanges_in_encrypted_datagrams_leak_nothing() {
    let key = KeyFile::new(&[OLD]);
    assert_no_leak("UDP with a key", |node| node.key_file(key.path()).transport(Transport::Udp));
}

#[test]
fn exchanges_over_connections_leak_nothing() {
    assert_no_leak("TCP", |node| node.transport(Transport::Tcp).reuse_connections(false));
}

#[test]
fn exchanges_over_kept_connections_leak_nothing() {
    // At any reading, zero to three of the kept connections are open.
    assert_no_leak_beyond(56 << 10, "kept connections", |node| node.transport(Transport::Tcp));
}

#[test]
fn exchanges_in_the_aiocluster_dialect_leak_nothing() {
    assert_no_leak("aiocluster", |node| node.dialect(Dialect::Aiocluster));
}
