//! The driver's `Cluster` on the simulated runtime.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::future::pending;
use std::rc::Rc;

use tidings_driver::StartError;
use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated};

use super::{MINUTE, SECOND};

const NAMES: [&str; 3] = ["one", "two", "three"];

fn node(name: &str) -> Builder {
    Cluster::builder(name).listen(format!("{name}:7000")).seeds(["one:7000", "two:7000"])
}

/// The handle of each node's latest run, and the events of all nodes in the order in which they were read.
#[derive(Clone, Default)]
struct Nodes {
    handles: Rc<RefCell<BTreeMap<&'static str, Cluster>>>,
    events: Rc<RefCell<Vec<String>>>,
}

impl Nodes {
    fn start(&self, sim: &mut Sim) {
        for name in NAMES {
            let nodes = self.clone();
            sim.host(name, move || nodes.clone().run(name));
        }
    }

    async fn run(self, name: &'static str) -> Result<(), StartError> {
        let start = Simulated::wall_clock();
        let node = node(name).start().await?;
        let mut events = node.subscribe();
        self.handles.borrow_mut().insert(name, node);
        while let Some(Ok(event)) = events.next().await {
            let at = Simulated::wall_clock().duration_since(start).unwrap_or_default();
            self.events.borrow_mut().push(format!("{at:?} {name}: {}", event.kind));
        }
        Ok(())
    }

    fn live(&self, name: &str) -> usize {
        self.handles.borrow().get(name).map_or(0, |node| node.live_nodes().len())
    }

    fn all_see(&self, names: &[&str], count: usize) -> bool {
        names.iter().all(|name| self.live(name) == count)
    }
}

/// Takes a cluster through a crash, a restart and a partition, at 30 % loss. Returns its events and the fingerprint.
fn troubled(seed: u64) -> (Vec<String>, u64) {
    let (mut sim, nodes) = (Sim::new(seed), Nodes::default());
    nodes.start(&mut sim);
    sim.set_loss(0.3);
    sim.run_until(MINUTE, || nodes.all_see(&NAMES, 3));
    sim.crash("three");
    sim.run_until(MINUTE, || nodes.all_see(&["one", "two"], 2));
    sim.restart("three");
    sim.run_until(MINUTE, || nodes.all_see(&NAMES, 3));
    sim.partition(["one"], ["two", "three"]);
    sim.run_until(MINUTE, || nodes.live("one") == 1 && nodes.all_see(&["two", "three"], 2));
    sim.heal();
    sim.run_until(MINUTE, || nodes.all_see(&NAMES, 3));
    (nodes.events.take(), sim.fingerprint())
}

#[test]
fn cluster_survives_crash_partition_and_loss_deterministically() {
    let (events, fingerprint) = troubled(1);
    assert!(events.len() > 20, "{events:?}");
    let (again, same) = troubled(1);
    assert_eq!(events, again);
    assert_eq!(fingerprint, same);
    assert_ne!(events, troubled(2).0);
}

#[test]
fn idle_cluster_runs_over_udp_without_deaths_or_failures() {
    let (mut sim, nodes) = (Sim::new(3), Nodes::default());
    nodes.start(&mut sim);
    sim.run_until(10 * SECOND, || nodes.all_see(&NAMES, 3));
    sim.run_for(10 * MINUTE);
    assert!(nodes.all_see(&NAMES, 3));
    let stats = nodes.handles.borrow()["one"].stats();
    assert_eq!((stats.events.died, stats.driver.timed_out, stats.driver.failed), (0, 0, 0));
    assert!(stats.driver.dialled > 500, "{stats:?}");
    let exchanges = stats.driver.dialled + stats.driver.accepted;
    assert!(stats.driver.datagrams_sent + 50 > exchanges, "rounds need no connections: {stats:?}");
}

#[test]
fn leave_notifies_peers_and_stops_without_timing_out() {
    let (mut sim, nodes) = (Sim::new(4), Nodes::default());
    nodes.start(&mut sim);
    sim.run_until(MINUTE, || nodes.all_see(&NAMES, 3));
    let leaving = nodes.handles.borrow()["three"].clone();
    let report = sim.block_on(MINUTE, async move { leaving.leave().await });
    assert!(!report.timed_out && report.notified > 0, "{report:?}");
    sim.run_until(MINUTE, || nodes.handles.borrow()["one"].left_nodes().len() == 1);
    assert!(!sim.is_running("three"), "the end of the event stream must end the software");
}

/// A paused node still considers itself live, which is why applications need fencing tokens.
#[test]
fn paused_node_is_declared_dead_and_resumes_its_run() {
    let (mut sim, nodes) = (Sim::new(6), Nodes::default());
    nodes.start(&mut sim);
    sim.run_until(MINUTE, || nodes.all_see(&NAMES, 3));
    let run = nodes.handles.borrow()["three"].run();
    sim.pause("three");
    sim.run_until(MINUTE, || nodes.all_see(&["one", "two"], 2));
    assert_eq!(nodes.live("three"), 3, "a paused node notices nothing");
    sim.resume("three");
    sim.run_until(MINUTE, || nodes.all_see(&NAMES, 3));
    assert_eq!(nodes.handles.borrow()["three"].run(), run);
    sim.pause("three");
    sim.restart("three");
    sim.run_until(MINUTE, || nodes.all_see(&NAMES, 3) && nodes.handles.borrow()["three"].run() != run);
}

/// A node that sees a member's `host` also sees its `port`, even while twenty nodes start at the same time.
#[test]
fn batched_write_arrives_atomically() {
    const NODES: usize = 20;
    let mut sim = Sim::new(7);
    let handles: Rc<RefCell<Vec<Cluster>>> = Rc::default();
    for number in 0..NODES {
        let handles = Rc::clone(&handles);
        sim.host(&format!("node-{number}"), move || {
            let handles = Rc::clone(&handles);
            async move {
                let keys = ["host", "port", "zone"].map(|key| (key, "x".repeat(100)));
                let builder = Cluster::builder(format!("node-{number}")).listen(format!("node-{number}:7000"));
                let node = builder.seed("node-0:7000").key_values(keys).start().await?;
                handles.borrow_mut().push(node);
                pending::<Result<(), StartError>>().await
            }
        });
    }
    let mut complete = 0;
    for _ in 0..200 {
        sim.run_for(SECOND / 20);
        let snapshots: Vec<_> = handles.borrow().iter().map(Cluster::snapshot).collect();
        let known = snapshots.iter().flat_map(|snapshot| &snapshot.members).map(|member| member.state.len());
        let known: Vec<usize> = known.collect();
        assert!(known.iter().all(|keys| [0, 3].contains(keys)), "after {:?}: {known:?}", sim.elapsed());
        complete = known.iter().filter(|keys| **keys == 3).count();
    }
    assert_eq!(complete, NODES * NODES);
}

#[test]
fn default_address_is_reachable_only_from_the_same_host() {
    let mut sim = Sim::new(5);
    sim.host("alone", || async {
        let first = Cluster::builder("first").start().await?;
        let _second = Cluster::builder("second").seed(first.local_addr().to_string()).start().await?;
        while first.live_nodes().len() < 2 {
            Simulated::sleep(SECOND).await;
        }
        Ok::<(), StartError>(())
    });
    sim.run_for(MINUTE);
    assert!(!sim.is_running("alone"), "the two nodes must have found each other");
}

/// The search for members restarts on the members file after that file has become shorter.
#[test]
fn lone_node_survives_its_members_file_shrinking() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("members");
    fs::write(&path, "tidings members 1\ntwo:7000\nthree:7000\nfour:7000\nfive:7000\nend of 4\n").unwrap();
    let mut sim = Sim::new(1);
    let (remembering, file) = (Rc::new(RefCell::new(None)), path.clone());
    let handle = Rc::clone(&remembering);
    sim.host("one", move || {
        let (handle, builder) =
            (Rc::clone(&handle), Cluster::builder("one").listen("one:7000").remember_members(&file));
        async move {
            *handle.borrow_mut() = Some(builder.start().await?);
            pending::<Result<(), StartError>>().await
        }
    });
    let live = || remembering.borrow().as_ref().map_or(0, |node: &Cluster| node.live_nodes().len());
    // After 10 s, the node has dialled the first three addresses.
    sim.run_for(10 * SECOND);
    sim.host("two", || async {
        let _node = Cluster::builder("two").listen("two:7000").seed("one:7000").start().await?;
        pending::<Result<(), StartError>>().await
    });
    sim.run_until(MINUTE, || live() == 2);
    sim.run_for(10 * SECOND);
    sim.crash("two");
    sim.run_until(MINUTE, || live() == 1);
    // A panic of any task fails the test.
    sim.run_for(MINUTE);
}
