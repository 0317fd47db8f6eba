//! `tidings forget --everywhere` among agents that all keep a history.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_services::internal::history::{History, Record};
use tidings_services::internal::problems::{EverywhereError, Problems, forget, forget_everywhere};
use tidings_services::internal::{Catalogue, Lookup};
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};

const AGENTS: [&str; 4] = ["a", "b", "c", "d"];
/// The only instance of `mail`, so all agents hold it.
const GONE: &str = "gone";
const KEY: &str = "agent.forgotten";
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);
const ALARMS: [&str; 2] = ["service-down", "member-dead"];

#[derive(Clone)]
struct Agent {
    node: Cluster,
    catalogue: Catalogue,
    history: History,
}

type Shared<T> = Arc<Mutex<BTreeMap<&'static str, T>>>;

struct Fleet {
    agents: Shared<Agent>,
    /// What each agent's next process finds in its data directory.
    files: Shared<Vec<(String, String)>>,
    sim: Sim,
}

impl Fleet {
    /// With an odd seed, the agents fetch the members that ended before their start.
    fn new(seed: u64) -> Fleet {
        let mut fleet = Fleet { agents: Shared::default(), files: Shared::default(), sim: Sim::new(seed) };
        let builder = |name: &str| {
            let builder = Cluster::builder(name).listen("0.0.0.0:7000").advertise(format!("{name}:7000"));
            AGENTS.iter().fold(builder, |builder, seed| builder.seed(format!("{seed}:7000")))
        };
        fleet.sim.host(GONE, move || async move {
            let _node = builder(GONE).key_value("service.mail", "gone:25").start().await.expect("a free port");
            std::future::pending::<()>().await;
        });

        for name in AGENTS {
            let (agents, files) = (Arc::clone(&fleet.agents), Arc::clone(&fleet.files));
            fleet.sim.host(name, move || {
                let (agents, files) = (Arc::clone(&agents), Arc::clone(&files));
                async move {
                    let window = if seed % 2 == 1 { HOUR } else { Duration::ZERO };
                    let node = builder(name).fetch_ended_within(window).start().await.expect("a free port");
                    let mut record = Record::default();
                    for (key, value) in files.lock().expect("no panic").remove(name).unwrap_or_default() {
                        record.restore(&key, &value).expect("an entry of this version");
                    }
                    let catalogue = Catalogue::start::<Simulated>(&node.to_any(), HOUR);
                    let history =
                        History::start::<Simulated>(&node.to_any(), Some(catalogue.clone()), async { record });
                    agents.lock().expect("no panic").insert(name, Agent { node, catalogue, history });
                    std::future::pending::<()>().await;
                }
            });
        }
        fleet.run(30);
        fleet
    }

    fn run(&mut self, seconds: u32) {
        self.sim.run_for(seconds * SECOND);
    }

    fn agent(&self, name: &str) -> Agent {
        self.agents.lock().expect("no panic")[name].clone()
    }

    /// Kills an agent whose data directory has caught up.
    fn kill(&mut self, name: &'static str) {
        let history = self.agent(name).history;
        let record = history.record();
        let entries = record.keys().into_iter().filter_map(|key| Some((key.to_string(), record.entry(&key)?)));
        self.files.lock().expect("no panic").insert(name, entries.collect());
        drop(record);
        self.sim.crash(name);
    }

    fn forget(&self, asked: &str, name: &str) -> Result<(), EverywhereError> {
        let Agent { node, catalogue, history } = self.agent(asked);
        forget_everywhere(&node.to_any(), Some(&catalogue), &history, name)
    }

    /// Checks the codes of the problems that these agents have with the member that is gone.
    #[track_caller]
    fn has(&self, names: &[&str], codes: &[&str]) {
        for name in names {
            let Agent { catalogue, history, .. } = self.agent(name);
            let mut present = Problems::of_node(&catalogue, &history).present;
            present.retain(|problem| problem.members.iter().any(|it| it == GONE) || problem.service.is_some());
            assert_eq!(Vec::from_iter(present.iter().map(|it| &it.code)), codes, "at {name}: {present:#?}");

            let is_held = matches!(catalogue.service("mail"), Lookup::Found(all) if all.iter().any(|it| it.is_held()));
            assert!(!(is_held && codes.is_empty()), "{name} holds it");
        }
    }

    fn publishers(&self) -> Vec<&'static str> {
        let running = AGENTS.into_iter().filter(|name| self.sim.is_running(name));
        running.filter(|name| self.agent(name).node.get(KEY).is_some()).collect()
    }
}

#[test]
fn request_reaches_agents_that_were_down_and_outlasts_restarts() {
    for seed in 0..4 {
        let mut fleet = Fleet::new(seed);
        assert!(fleet.forget("a", GONE).is_err() && fleet.forget("a", "nobody").is_err());
        fleet.kill("c");
        fleet.sim.crash(GONE);
        fleet.run(30);
        fleet.kill("d");
        fleet.has(&["a", "b"], &ALARMS);

        fleet.forget("a", GONE).expect("it is dead");
        fleet.run(2);
        fleet.has(&["a", "b"], &[]);

        fleet.kill("a");
        for name in ["a", "c", "d"] {
            fleet.sim.restart(name);
        }
        fleet.run(5);
        for _ in 0..40 {
            fleet.has(&AGENTS, &[]);
            fleet.run(1);
        }
    }
}

#[test]
fn plain_forget_stays_local_and_can_be_followed_by_a_request() {
    let mut fleet = Fleet::new(0);
    fleet.sim.crash(GONE);
    fleet.run(30);
    let Agent { node, catalogue, history } = fleet.agent("a");
    forget(&node.to_any(), Some(&catalogue), Some(&history), GONE).expect("it is dead");
    fleet.run(10);
    fleet.has(&AGENTS[1..], &ALARMS);

    fleet.forget("a", GONE).expect("it is known");
    fleet.run(2);
    fleet.has(&AGENTS, &[]);
}

#[test]
fn another_agent_publishes_the_request_of_one_without_a_data_directory_until_it_expires() {
    let mut fleet = Fleet::new(1);
    fleet.sim.crash(GONE);
    fleet.run(30);
    fleet.kill("d");
    fleet.forget("a", GONE).expect("it is dead");
    fleet.run(20);
    assert_eq!(fleet.publishers(), ["a"]);

    fleet.sim.crash("a");
    fleet.sim.restart("a");
    fleet.run(10);
    fleet.sim.restart("d");
    fleet.run(5);
    fleet.has(&AGENTS, &[]);
    assert!(!fleet.publishers().is_empty());

    AGENTS.iter().for_each(|name| fleet.sim.pause(name));
    fleet.sim.run_for(73 * HOUR);
    AGENTS.iter().for_each(|name| fleet.sim.resume(name));
    fleet.run(70);
    assert_eq!(fleet.publishers(), [""; 0]);
    fleet.has(&AGENTS, &[]);
}

#[test]
fn next_death_counts_everywhere_even_if_the_publisher_has_missed_the_return() {
    for (seed, is_same_process, is_missed) in [(0, true, false), (1, true, true), (2, true, true), (3, false, true)] {
        let mut fleet = Fleet::new(seed);
        fleet.kill("d");
        if is_same_process {
            fleet.sim.pause(GONE)
        } else {
            fleet.sim.crash(GONE)
        }
        fleet.run(30);
        fleet.forget("a", GONE).expect("it is dead");
        fleet.run(5);
        fleet.has(&AGENTS[..3], &[]);

        if is_missed {
            fleet.kill("a");
        }
        if is_same_process {
            fleet.sim.resume(GONE)
        } else {
            fleet.sim.restart(GONE)
        }
        fleet.run(5);
        fleet.sim.restart("d");
        fleet.run(20);
        assert_eq!(fleet.publishers(), [""; 0]);

        fleet.sim.crash(GONE);
        fleet.run(20);
        if is_missed {
            fleet.sim.restart("a");
        }
        fleet.run(30);
        fleet.has(&AGENTS[usize::from(is_missed)..], &ALARMS);
        if seed % 2 == 1 {
            let Agent { catalogue, history, .. } = fleet.agent("a");
            let present = Problems::of_node(&catalogue, &history).present;
            assert!(present.iter().any(|it| it.code == "member-dead" && it.members == [GONE]), "{present:#?}");
        }

        fleet.forget("b", GONE).expect("it is dead");
        fleet.run(2);
        fleet.has(&AGENTS, &[]);
    }
}

#[test]
fn request_of_an_agent_that_is_cut_off_covers_no_later_death() {
    let mut fleet = Fleet::new(0);
    fleet.sim.partition(["a"], [GONE, "b", "c", "d"]);
    fleet.run(60);
    fleet.forget("a", GONE).expect("it seems dead");
    fleet.run(30);
    fleet.sim.crash(GONE);
    fleet.run(30);
    fleet.sim.heal();
    fleet.run(60);
    assert!(fleet.agent("b").node.member("a").is_some_and(|a| a.is_live()));
    fleet.has(&AGENTS[1..], &ALARMS);
    assert!(!fleet.agent("b").history.losses().contains(&("mail".to_owned(), false)), "the loss counts as accepted");
}

#[test]
fn request_covers_no_death_that_follows_within_seconds() {
    for seed in 0..8 {
        let mut fleet = Fleet::new(seed);
        fleet.sim.partition(["a"], [GONE, "b", "c", "d"]);
        fleet.run(30);
        fleet.forget("a", GONE).expect("it seems dead");
        fleet.run(5);
        fleet.sim.crash(GONE);
        fleet.run(15);
        fleet.sim.heal();
        fleet.run(40);
        assert!(fleet.agent("b").node.member("a").is_some_and(|a| a.is_live()));
        fleet.has(&AGENTS[1..], &ALARMS);
    }
}

#[test]
fn request_reaches_an_agent_that_was_away_during_the_death() {
    for (seed, is_paused) in (0..8).flat_map(|seed| [(seed, true), (seed, false)]) {
        let mut fleet = Fleet::new(seed);
        if is_paused {
            fleet.sim.pause("d");
        } else {
            fleet.sim.partition(["d"], [GONE, "a", "b", "c"]);
        }
        fleet.run(5);
        fleet.sim.crash(GONE);
        fleet.run(30);
        fleet.forget("a", GONE).expect("it is dead");
        fleet.run(30);
        if is_paused {
            fleet.sim.resume("d");
        } else {
            fleet.sim.heal();
        }
        fleet.run(30);
        fleet.has(&AGENTS, &[]);
    }
}

#[test]
fn request_needs_no_common_clock() {
    let mut fleet = Fleet::new(0);
    let now = Simulated::wall_clock();
    fleet.sim.set_wall_clock("b", now + 24 * HOUR);
    fleet.sim.set_wall_clock("c", now - 100 * HOUR);
    fleet.run(5);
    fleet.sim.crash(GONE);
    fleet.run(30);
    fleet.forget("a", GONE).expect("it is dead");
    fleet.run(2);
    fleet.has(&AGENTS, &[]);
}
