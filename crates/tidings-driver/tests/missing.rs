//! A restarted node misses the members that it remembers, unless they have left or were forgotten.

use std::fs;
use std::time::Duration;

use tempfile::TempDir;
use tidings_driver::{EventKind, Liveness};
use tidings_sim::runtime::{Cluster, Sim};

use super::pods::Pods;
use super::{MINUTE, SECOND};

const HOUR: Duration = Duration::from_hours(1);

/// Hosts whose nodes remember members and fetch ended ones, as agents do. Only `first` has no seed.
struct Site {
    sim: Sim,
    pods: Pods,
    folder: TempDir,
}

impl Site {
    fn new(others: &[&str]) -> Site {
        let mut site = Site { sim: Sim::new(1), pods: Pods::default(), folder: tempfile::tempdir().expect("a folder") };
        for name in ["first"].iter().chain(others) {
            let file = site.folder.path().join(name);
            let seeds = if *name == "first" { Vec::new() } else { vec!["first:7000"] };
            site.pods.start(&mut site.sim, name, move |builder| {
                builder.seeds(seeds.clone()).remember_members(&file).fetch_ended_within(HOUR).key_value("role", "db")
            });
        }
        site.sim.run_for(MINUTE);
        site
    }

    fn kill(&mut self, names: &[&str]) {
        names.iter().for_each(|name| self.pods.crash(&mut self.sim, name));
    }

    fn leave(&mut self, name: &str) {
        let node = self.pods.node(name);
        self.sim.block_on(MINUTE, async move { node.leave().await });
        self.kill(&[name]);
    }

    /// Kills a node if it runs, and returns its next process.
    fn restart(&mut self, name: &str) -> Cluster {
        self.kill(&[name]);
        self.sim.restart(name);
        self.sim.run_until(SECOND, || self.pods.has_started(name));
        self.pods.node(name)
    }

    fn is_write_replicated(&mut self, node: &Cluster) -> bool {
        let node = node.clone();
        let version = node.set("written", format!("{:?}", self.sim.elapsed())).expect("the write fits");
        self.sim.block_on(MINUTE, async move { node.wait_until_replicated(version, 10 * SECOND).await.is_ok() })
    }
}

/// Returns the dead members, with a `!` for each whose port refuses connections.
fn dead(node: &Cluster) -> String {
    let members = node.snapshot().members.into_iter().filter(|member| member.liveness == Liveness::Dead);
    let refuses = |member: &tidings_driver::Member| member.evidence.as_ref().is_some_and(|it| it.port_refuses);
    Vec::from_iter(members.map(|it| format!("{}{}", it.name(), if refuses(&it) { "!" } else { "" }))).join(" ")
}

#[test]
fn killed_members_are_listed_with_their_ids_and_causes_and_without_an_event() {
    for (killed, expected) in [(&["a", "b"][..], "a! b!"), (&["a"], "a!")] {
        let mut site = Site::new(&["a", "b"]);
        site.kill(killed);
        site.sim.run_for(MINUTE);
        let ids = site.pods.node("first").dead_nodes();

        let first = site.restart("first");
        let mut events = first.subscribe();
        site.sim.run_for(2 * SECOND);
        assert_eq!((dead(&first), first.dead_nodes()), (expected.to_owned(), ids));
        assert!(first.member("a").unwrap().silent_for > Some(50 * SECOND));

        site.sim.run_for(MINUTE);
        assert_eq!(first.member("a").unwrap().get("role").is_some(), killed.len() == 1, "a peer supplies its keys");
        while let Some(event) = events.try_next() {
            let kind = event.unwrap().kind;
            assert!(!matches!(kind, EventKind::NodeDied { .. } | EventKind::Isolated { .. }), "{kind:?}");
        }
    }
}

#[test]
fn node_that_restarts_behind_a_cut_confirms_no_write_until_it_heals() {
    let mut site = Site::new(&["a", "b", "c"]);
    site.sim.partition(["first"], ["a", "b", "c"]);
    let first = site.restart("first");
    site.sim.run_for(70 * SECOND);
    assert!(first.is_synced() && !site.is_write_replicated(&first));
    assert_eq!(dead(&first), "a b c");

    site.sim.heal();
    site.sim.run_until(MINUTE, || first.live_nodes().len() > 1);
    site.sim.run_until(5 * SECOND, || first.live_nodes().len() == 4);
    assert!(site.is_write_replicated(&first));
}

#[test]
fn halves_that_restart_behind_a_cut_list_each_other_as_dead_and_reunite() {
    let mut site = Site::new(&["a", "b", "c", "d"]);
    site.leave("first");
    site.sim.partition(["a", "b"], ["c", "d"]);
    site.sim.run_for(MINUTE);
    let nodes = ["a", "b", "c", "d"].map(|name| site.restart(name));
    site.sim.run_for(MINUTE);
    assert_eq!(nodes.each_ref().map(dead), ["c d", "c d", "a b", "a b"]);

    site.sim.heal();
    site.sim.run_until(MINUTE, || nodes.iter().all(|node| node.live_nodes().len() == 4));
}

#[test]
fn nobody_who_has_left_or_was_forgotten_is_missed() {
    for is_forgotten in [true, false] {
        let mut site = Site::new(&["a", "b"]);
        site.leave("a");
        site.kill(&["b"]);
        site.sim.partition(["first"], ["a", "b"]);
        site.sim.run_for(MINUTE);
        if is_forgotten {
            site.pods.node("first").forget(&site.pods.node("first").dead_nodes()[0]).unwrap();
        }
        site.sim.run_for(5 * SECOND);

        for _ in 0..2 {
            let first = site.restart("first");
            let took = site.sim.run_until(2 * MINUTE, || first.is_synced());
            site.sim.run_for(20 * SECOND);
            assert_eq!((took <= SECOND, dead(&first).is_empty()), (is_forgotten, is_forgotten), "{took:?}");
            assert_eq!(site.is_write_replicated(&first), is_forgotten);
        }
    }
}

#[test]
fn member_that_went_during_the_downtime_is_dead_unless_a_witness_knows_better() {
    for has_witness in [true, false] {
        let mut site = Site::new(&["a", "b"]);
        site.leave("a");
        site.leave("b");
        let witness = site.pods.node("first");
        witness.forget(&witness.member("b").unwrap().id).unwrap();
        drop(witness);
        if !has_witness {
            drop(site.restart("first"));
        }

        let node = site.restart("a");
        site.sim.run_for(MINUTE);
        assert_eq!(node.member("b").map(|it| it.liveness), (!has_witness).then_some(Liveness::Dead));
    }
}

#[test]
fn members_that_start_a_little_later_are_never_dead() {
    let mut site = Site::new(&["a", "b"]);
    site.kill(&["a", "b"]);
    let first = site.restart("first");
    for name in ["a", "b"] {
        for _ in 0..40 {
            site.sim.run_for(SECOND / 10);
            assert_eq!(dead(&first), "");
        }
        drop(site.restart(name));
    }
    site.sim.run_for(20 * SECOND);
    assert_eq!(first.live_nodes().len(), 3);
}

#[test]
fn files_without_ids_invent_no_member() {
    for is_expected in [true, false] {
        let mut site = Site::new(&[]);
        site.kill(&["first"]);
        site.sim.host("a", std::future::pending::<()>);
        site.sim.partition(["first"], ["a"]);
        let text = "tidings members 1\na:7000\nend of 1\n";
        fs::write(site.folder.path().join("first"), text).unwrap();
        if !is_expected {
            fs::write(site.folder.path().join("first.dead"), text).unwrap();
        }

        for _ in 0..2 {
            let first = site.restart("first");
            site.sim.run_for(70 * SECOND);
            assert_eq!((first.snapshot().members.len(), site.is_write_replicated(&first)), (1, !is_expected));
        }
    }
}

#[test]
fn write_is_replicated_among_the_survivors_of_kills_but_not_behind_a_cut() {
    for is_cut in [false, true] {
        let mut site = Site::new(&["a", "b", "c", "d"]);
        if is_cut {
            site.sim.partition(["first", "a"], ["b", "c", "d"])
        } else {
            site.kill(&["b", "c", "d"])
        }
        site.sim.run_for(2 * MINUTE);
        let first = site.pods.node("first");
        assert!(first.reachable_ratio() < 0.5);
        assert_eq!(site.is_write_replicated(&first), !is_cut);
    }
}
