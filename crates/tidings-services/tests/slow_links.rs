//! Tells slow links from stalled processes, in virtual time.
#![cfg(feature = "history")]

use std::cell::OnceCell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use tidings_services::internal::health::slow_links;
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};

const SECOND: Duration = Duration::from_secs(1);

fn start(sim: &mut Sim, number: usize) -> Cluster {
    let node = Rc::new(OnceCell::new());
    let slot = Rc::clone(&node);
    sim.host(&format!("n{number}"), move || {
        let slot = Rc::clone(&slot);
        async move {
            let builder = Cluster::builder(format!("n{number}")).listen(format!("n{number}:7000")).seed("n0");
            let started = builder.start().await.expect("the node starts");
            slot.get_or_init(|| started);
            pending::<()>().await;
        }
    });
    sim.run_until(SECOND, || node.get().is_some());
    node.get().expect("the node has started").clone()
}

fn cluster(size: usize) -> (Sim, Vec<Cluster>) {
    let mut sim = Sim::new(1);
    let nodes = (0..size).map(|number| start(&mut sim, number)).collect();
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
        sim.set_latency(SECOND * 2 / 5..=SECOND * 2 / 5);
        sim.run_for(60 * SECOND);
        assert_eq!(warnings(&mut sim, &nodes, 60).len(), 60 * size);
    }
}
