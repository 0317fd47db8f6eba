//! Whatever one member says of others, no honest node declares a running honest member dead.

use std::time::Duration;

use tidings_core::wire::tidings::Status;
use tidings_core::{Dialect, EventKind};
use tidings_sim::{LinkConfig, Random, World};

use super::liar::Claims;
use crate::common::*;

/// How often the liar brings its claims up to date.
const STEP: Duration = Duration::from_millis(20);
/// The lies outlast the 20 s for which a node waits for its own probe.
const LYING_TIME: Duration = Duration::from_secs(30);

/// A cluster without loss, whose last member lies about the first ones.
#[derive(Clone, Debug)]
struct Attack {
    seed: u64,
    nodes: usize,
    victims: usize,
    has_datagrams: bool,
    /// The liar tells each of these in turn, for an equal share of the time.
    claims: Vec<Claims>,
    /// The liar gossips ten times as often as the others.
    is_hurried: bool,
    /// The liar also calls one member in every step.
    pesters: bool,
    /// These members run their timers late, and so are CPU-starved.
    starved: Vec<usize>,
}

impl Attack {
    /// Without datagrams, news takes longer, so some nodes hear an accusation well before its refutation.
    fn new(nodes: usize, claims: Claims) -> Attack {
        let (claims, starved) = (vec![claims], Vec::new());
        Attack { seed: 2, nodes, victims: 1, has_datagrams: false, claims, is_hurried: false, pesters: true, starved }
    }

    fn draw(seed: u64) -> Attack {
        let random = &mut Random::from_seed(seed);
        let most = [40, 40, 100, 200][random.index(4)];
        let changes = [1, 1, 1, 6, 100][random.index(5)];
        Attack {
            seed,
            nodes: most / 2 + random.index(most / 2 + 1),
            victims: [1, 1, 1, 3, 12, 18][random.index(6)],
            has_datagrams: random.chance(0.5),
            claims: (0..changes).map(|_| Claims::draw(random)).collect(),
            is_hurried: random.chance(0.3),
            pesters: random.chance(0.3),
            starved: Vec::new(),
        }
    }

    fn form(&self) -> World {
        let mut world = World::new(self.seed, LinkConfig::default());
        if !self.has_datagrams {
            world.set_max_datagram_bytes(0);
        }
        world.use_realistic_hosts(true);
        for index in 0..self.nodes {
            let mut config = config(index, 1);
            config.dialect = Some(Dialect::Tidings);
            if self.is_hurried && index == self.nodes - 1 {
                config.gossip_interval /= 10;
            }
            world.add(config).expect("a valid config");
        }

        let introduction = world.introduction().expect("several nodes");
        (0..self.nodes).for_each(|index| world.introduce(index, &introduction));
        self.starved.iter().for_each(|index| world.delay_timers(*index, Duration::from_millis(100)));
        // By then, most nodes have not heard from most members for longer than any verdict waits.
        world.run_until(secs(20));
        world
    }

    /// Runs the attack. Returns how often honest nodes have suspected an honest member, and each verdict on one.
    fn run(&self) -> (usize, Vec<String>) {
        let mut world = self.form();
        let liar = self.nodes - 1;
        let pestered = id(liar - 1, 1);

        let steps = usize::try_from(LYING_TIME.as_millis() / STEP.as_millis()).expect("few steps");
        for step in 0..steps {
            let mut victims: Vec<_> = (0..self.victims).filter_map(|index| world.node(index)).collect();
            victims.rotate_left(step / 100 % self.victims);
            let lies = self.claims[step * self.claims.len() / steps].about(&victims);
            world.add_to_packets(liar, lies);
            if self.pesters {
                world.send(liar, &pestered, b"hello");
                world.receive(liar - 1);
            }
            pass(&mut world, STEP);
        }
        world.add_to_packets(liar, Vec::new());
        pass(&mut world, Duration::from_secs(25));

        let honest: Vec<_> = (0..liar).map(|index| id(index, 1)).collect();
        let (mut suspicions, mut verdicts) = (0, Vec::new());
        for (index, event) in world.take_events().into_iter().filter(|(index, _)| *index != liar) {
            match &event.kind {
                EventKind::NodeSuspected { node, .. } if honest.contains(node) => suspicions += 1,
                EventKind::NodeDied { node, .. } | EventKind::NodeRestarted { old: node, .. }
                    if honest.contains(node) =>
                {
                    verdicts.push(format!("node {index}: {}", event.kind));
                }
                _ => {}
            }
        }
        (suspicions, verdicts)
    }

    #[track_caller]
    fn assert_harmless(&self) -> usize {
        let (suspicions, verdicts) = self.run();
        assert!(verdicts.is_empty(), "{} verdicts, the first by {}: {self:?}", verdicts.len(), verdicts[0]);
        suspicions
    }
}

fn accusation() -> Claims {
    Claims { status: Some(Status::Dead { silent_ms: 20_000, failed_ms: 0 }), is_fresh: true, ..Claims::default() }
}

#[test]
fn claim_of_starvation_kills_nobody() {
    assert!(Attack::new(60, Claims { is_starved: true, ..accusation() }).assert_harmless() > 0);
}

#[test]
fn claim_of_a_replacement_kills_nobody() {
    let claims = Claims { status: Some(Status::Replaced { silent_ms: 0 }), ..Claims::default() };
    Attack { pesters: false, ..Attack::new(40, claims) }.assert_harmless();
}

/// Only among more than a hundred members do some nodes not dial at once.
#[test]
#[ignore = "takes a quarter of a minute"]
fn claim_of_a_refusing_port_kills_nobody() {
    assert!(Attack::new(140, Claims { refuses: true, ..accusation() }).assert_harmless() > 0);
}

#[test]
fn starved_nodes_do_not_believe_an_accusation_either() {
    assert!(Attack { starved: (20..50).collect(), ..Attack::new(60, accusation()) }.assert_harmless() > 0);
}

#[test]
#[ignore = "takes ten minutes"]
#[allow(clippy::print_stdout, reason = "it shows the progress")]
fn no_combination_of_lies_kills_anybody() {
    let mut fatal = Vec::new();
    for seed in 0..200 {
        let attack = Attack::draw(seed);
        let (suspicions, verdicts) = attack.run();
        println!("seed {seed}: {} nodes, {suspicions} suspicions, verdicts {verdicts:?}", attack.nodes);
        fatal.extend(verdicts.first().map(|_| seed));
    }
    assert_eq!(fatal, [0; 0], "the seeds with verdicts");
}
