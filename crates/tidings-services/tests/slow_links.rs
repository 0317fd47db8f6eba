//! Tells slow links from stalled processes, in virtual time.
#![cfg(feature = "history")]

use std::cell::OnceCell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use tidings_services::internal::health::slow_links;
use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated};

const SECOND: Duration = Duration::from_secs(1);
const ONE_WAY: Duration = Duration::from_millis(400);

fn start(sim: &mut Sim, number: usize, preset: fn(Builder) -> Builder) -> Cluster {
    let node = Rc::new(OnceCell::new());
    let slot = Rc::clone(&node);
    sim.host(&format!("n{number}"), move || {
        let slot = Rc::clone(&slot);
        async move {
            let builder = Cluster::builder(format!("n{number}")).listen(format!("n{number}:7000")).seed("n0");
            let started = preset(builder).start().await.expect("the node starts");
            slot.get_or_init(|| started);
            pending::<()>().await;
        }
    });
    sim.run_until(SECOND, || node.get().is_some());
    node.get().expect("the node has started").clone()
}

fn cluster(size: usize) -> (Sim, Vec<Cluster>) {
    let mut sim = Sim::new(1);
    let nodes = (0..size).map(|number| start(&mut sim, number, Builder::lan)).collect();
    sim.run_for(20 * SECOND);
    (sim, nodes)
}

/// Asks each node once a second. A paused node is asked too: a process that resumes may look for slow links before its
/// node has noticed the pause.
fn warnings(sim: &mut Sim, nodes: &[Cluster], seconds: usize) -> Vec<String> {
    let nodes = nodes.to_vec();
    sim.block_on(600 * SECOND, async move {
        let mut warnings = Vec::new();
        for _ in 0..seconds {
            Simulated::sleep(SECOND).await;
            warnings.extend(nodes.iter().filter_map(|node| Some(slow_links(node, Simulated::now())?.text)));
        }
        warnings
    })
}

#[test]
fn stalls_are_not_reported_as_slow_links() {
    // Each node is paused in one or two of every three turns.
    for (paused, seconds) in [(1, 2), (2, 2), (2, 5)] {
        let (mut sim, nodes) = cluster(6);
        let case = format!("paused for {} s in {}", paused * seconds, 3 * seconds);
        for turn in 0..18 {
            for number in 0..nodes.len() {
                let name = format!("n{number}");
                if (turn + number) % 3 < paused { sim.pause(&name) } else { sim.resume(&name) }
            }
            assert_eq!(warnings(&mut sim, &nodes, seconds).first(), None, "{case}, turn {turn}");
        }
        nodes.iter().for_each(|node| sim.resume(node.id().name()));
        assert_eq!(warnings(&mut sim, &nodes, 30).first(), None, "{case}, afterwards");
    }
}

#[test]
fn slow_links_are_reported_without_a_break() {
    for size in [2, 6] {
        let (mut sim, nodes) = cluster(size);
        sim.set_latency(ONE_WAY..=ONE_WAY);
        sim.run_for(60 * SECOND);
        assert_eq!(warnings(&mut sim, &nodes, 60).len(), 60 * size);
    }
}

/// All questions that a node asks before it has a member's token take two round trips.
#[test]
fn new_nodes_report_only_links_that_are_too_slow_for_their_preset() {
    let is_reported = |seed, preset| {
        let mut sim = Sim::new(seed);
        sim.set_latency(ONE_WAY..=ONE_WAY + SECOND / 200);
        let nodes = [0, 1].map(|number| start(&mut sim, number, preset));
        sim.block_on(600 * SECOND, async move {
            let mut is_reported = false;
            for turn in 0..200 {
                Simulated::sleep(SECOND / 10).await;
                nodes[0].set("turn", turn.to_string()).expect("the node runs");
                is_reported |= nodes.iter().any(|node| slow_links(node, Simulated::now()).is_some());
            }
            is_reported
        })
    };

    for seed in 0..4 {
        assert!(!is_reported(seed, |builder| builder.wan().gossip_interval(SECOND)), "seed {seed}");
        assert!(is_reported(seed, Builder::lan), "seed {seed}");
    }
}
