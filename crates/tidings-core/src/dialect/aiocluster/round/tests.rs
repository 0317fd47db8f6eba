//! The probabilities of aiocluster's choice, counted over many rounds.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec;
use core::time::Duration;

use super::*;
use crate::basics::id::NodeId;
use crate::basics::identity::Proof;
use crate::basics::time::Instant;
use crate::dialect::aiocluster::Sender;
use crate::exchange::{Outcome, Source};
use crate::members::Env;
use crate::state::{LEFT_KEY, ValueStatus};
use crate::status::event::EventQueue;
use crate::suspicion::PhiDetector;
use crate::testing::{NOW, config, entry, hear_from, id, members, random, sender};

const ROUNDS: usize = 2_000;

/// How often each address was dialled in [`ROUNDS`] rounds, and how often so many at once.
struct Counts {
    by_host: BTreeMap<alloc::string::String, usize>,
    by_number: BTreeMap<usize, usize>,
}

impl Counts {
    fn of(members: &Members, seeds: &[Address]) -> Counts {
        Counts::with(&config("me"), members, seeds)
    }

    fn with(config: &Config, members: &Members, seeds: &[Address]) -> Counts {
        let mut random = random(1);
        let own = [Address::new("me", 7000), Address::new("me-by-another-name", 7000)];
        let mut counts = Counts { by_host: BTreeMap::new(), by_number: BTreeMap::new() };
        for _ in 0..ROUNDS {
            let dialling = Dialling {
                avoided: &own,
                backoff: &Backoff::default(),
                hanging: 0,
                detector: PhiDetector::new(config, 0.0),
            };
            let at = Moment { now: NOW, active: NOW };
            let targets = targets(members, seeds, dialling, at, config, &mut random, &mut Stats::default());
            let distinct: BTreeSet<&Address> = targets.iter().collect();
            assert_eq!(distinct.len(), targets.len(), "an address twice: {targets:?}");
            assert!(!targets.iter().any(|target| own.contains(target)), "itself: {targets:?}");
            *counts.by_number.entry(targets.len()).or_default() += 1;
            for target in targets {
                *counts.by_host.entry(target.host().into()).or_default() += 1;
            }
        }
        counts
    }

    fn of_nodes(live: &[NodeId], dead: &[NodeId], seeds: &[&str]) -> Counts {
        let seeds: Vec<Address> = seeds.iter().map(|seed| Address::new(seed, 7000)).collect();
        Counts::of(&members(&config("me"), live, dead), &seeds)
    }

    #[track_caller]
    fn assert_share(&self, host: &str, share: f64) {
        let is = self.by_host.get(host).copied().unwrap_or(0) as f64 / ROUNDS as f64;
        // Three and a half standard deviations, at least.
        assert!((is - share).abs() < 0.04, "{host} in {is} of all rounds, not {share}");
    }
}

fn nodes(prefix: &str, count: usize) -> Vec<NodeId> {
    (0..count).map(|number| id(&format!("{prefix}{number}"), 1)).collect()
}

#[test]
fn round_picks_three_live_nodes_uniformly() {
    let counts = Counts::of_nodes(&nodes("live", 10), &[], &[]);
    assert_eq!(counts.by_number, BTreeMap::from([(3, ROUNDS)]));
    (0..10).for_each(|number| counts.assert_share(&format!("live{number}"), 0.3));
}

#[test]
fn round_picks_all_live_nodes_below_the_fanout() {
    let counts = Counts::of_nodes(&nodes("live", 2), &[], &[]);
    assert_eq!(counts.by_number, BTreeMap::from([(2, ROUNDS)]));
}

#[test]
fn round_tries_all_known_nodes_when_none_is_live() {
    // The dead one on top is a draw of its own, and often one of the three again.
    let counts = Counts::of_nodes(&[], &nodes("dead", 6), &[]);
    (0..6).for_each(|number| counts.assert_share(&format!("dead{number}"), 0.5 + 0.5 / 6.0));
    assert_eq!(counts.by_number.keys().copied().collect::<Vec<_>>(), [3, 4]);
}

#[test]
fn dead_node_dial_probability_follows_dead_to_live_ratio() {
    let counts = Counts::of_nodes(&nodes("live", 4), &nodes("dead", 2), &[]);
    counts.assert_share("dead0", 0.2);
    counts.assert_share("dead1", 0.2);
    let counts = Counts::of_nodes(&nodes("live", 1), &nodes("dead", 5), &[]);
    assert_eq!(counts.by_number, BTreeMap::from([(2, ROUNDS)]), "certain, and never two");
}

#[test]
fn seed_dial_probability_is_seeds_over_known_nodes() {
    let counts = Counts::of_nodes(&nodes("live", 6), &nodes("dead", 2), &["seed0", "seed1"]);
    counts.assert_share("seed0", 0.125);
    counts.assert_share("seed1", 0.125);
}

#[test]
fn a_seed_is_always_tried_while_nobody_is_live() {
    let counts = Counts::of_nodes(&[], &[], &["seed0", "seed1"]);
    assert_eq!(counts.by_number, BTreeMap::from([(1, ROUNDS)]));
    counts.assert_share("seed0", 0.5);
    let counts = Counts::of_nodes(&[], &nodes("dead", 9), &["seed"]);
    counts.assert_share("seed", 1.0);
}

#[test]
fn chosen_seed_prevents_another_unless_seeds_outnumber_live_nodes() {
    // "live0" is not among three of four one time in four; then 2 / 4 for a seed, and half of them for "away".
    let counts = Counts::of_nodes(&nodes("live", 4), &[], &["live0", "away"]);
    counts.assert_share("away", 0.25 * 0.5 * 0.5);
    // Three seeds and two live nodes: 3 / 2 is certain, and "away" is drawn one time in three.
    let counts = Counts::of_nodes(&nodes("live", 2), &[], &["live0", "live1", "away"]);
    counts.assert_share("away", 1.0 / 3.0);
}

#[test]
fn node_never_dials_itself_even_as_a_seed() {
    // Its old run is known, dead, at the same address; and a seed leads back to it.
    let counts = Counts::of_nodes(&nodes("live", 1), &[id("me", 0)], &["me", "me-by-another-name"]);
    assert_eq!(counts.by_number, BTreeMap::from([(1, ROUNDS)]));
    // Nodes of other names claim to be where it is.
    let here = |name| NodeId::new(name, 1, Address::new("me", 7000));
    let counts = Counts::of_nodes(&[id("live", 1), here("another")], &[here("gone")], &[]);
    assert_eq!(counts.by_host, BTreeMap::from([("live".into(), ROUNDS)]));
}

#[test]
fn round_dials_both_claimant_and_holder_of_a_name() {
    let elsewhere = NodeId::new("live0", 2, Address::new("new-place", 7000));
    let members = members(&config("me"), &[nodes("live", 2), vec![elsewhere]].concat(), &[]);
    let counts = Counts::of(&members, &[]);
    let all = ["live0", "live1", "new-place"].map(|host| (host.into(), ROUNDS));
    assert_eq!(counts.by_host, BTreeMap::from(all));
}

#[test]
fn only_part_of_a_large_cluster_dials_a_claimant() {
    let elsewhere = NodeId::new("live0", 2, Address::new("new-place", 7000));
    let members = members(&config("me"), &[nodes("live", 99), vec![elsewhere]].concat(), &[]);
    let asked = Counts::of(&members, &[]).by_host.get("new-place").copied().unwrap_or(0);
    assert!((ROUNDS / 20..ROUNDS / 5).contains(&asked), "about a tenth of {ROUNDS}: {asked}");
}

#[test]
fn silent_member_is_dialled_before_its_relayed_farewell_counts() {
    let (config, leaving) = (config("me"), id("live0", 1));
    let mut members = members(&config, &nodes("live", 99), &[]);
    let (key, value) = (LEFT_KEY.into(), "1".into());
    let peer = members.get_mut(&leaving).unwrap();
    peer.change_state(|state| state.write(NOW, key, value, ValueStatus::Set, &mut Vec::new()));
    let mut random = random(1);
    let mut asked_after = |silence| {
        let at = Moment { now: NOW + silence, active: NOW + silence };
        let dialling = Dialling {
            avoided: &[],
            backoff: &Backoff::default(),
            hanging: 0,
            detector: PhiDetector::new(&config, 0.0),
        };
        let round = |_| targets(&members, &[], dialling, at, &config, &mut random, &mut Stats::default());
        (0..100).map(round).filter(|targets| targets.contains(leaving.gossip_advertise_addr())).count()
    };
    assert_eq!([Duration::from_secs(1), Duration::from_secs(3)].map(&mut asked_after), [0, 100]);
}

#[test]
fn recent_refusals_raise_a_low_gossip_count_to_three() {
    let config = Config { gossip_count: 1, ..config("me") };
    let live = nodes("live", 5);
    for (refusals, rounds_ago, dialled) in [(1, 1, 2), (4, 1, 3), (4, 3, 1)] {
        let mut members = members(&config, &live, &[]);
        for id in &live[..refusals] {
            members.failed(id, NOW - config.gossip_interval * rounds_ago, Outcome::Refused);
        }
        assert_eq!(Counts::with(&config, &members, &[]).by_number, BTreeMap::from([(dialled, ROUNDS)]));
    }
}

#[test]
fn two_nodes_at_one_address_are_dialled_once() {
    let twins = [id("a", 1), NodeId::new("b", 1, Address::new("a", 7000))];
    let counts = Counts::of_nodes(&twins, &[], &["a"]);
    assert_eq!(counts.by_number, BTreeMap::from([(1, ROUNDS)]));
}

#[test]
fn formerly_live_dead_nodes_are_dialled_before_forged_ones() {
    let mut members = members(&config("me"), &nodes("live", 2), &nodes("invented", 100));
    let after = Instant::from_secs(1_008);
    let (config, mut events, mut stats) = (config("me"), EventQueue::default(), Stats::default());
    let detector = PhiDetector::new(&config, 0.0);
    let mut env = Env {
        has_key: false,
        saves_cpu: false,
        now: after,
        active: after,
        detector,
        source: Source::default(),
        speaker: None,
        config: &config,
        events: &mut events,
        stats: &mut stats,
    };
    members.refresh_all(&mut env);
    assert_eq!(members.with_liveness(Liveness::Live).count(), 0);
    let counts = Counts::of(&members, &[]);
    // Nobody is live, so that one of three is drawn from the two, and three of four times one more.
    let share = |host| counts.by_host.get(host).copied().unwrap_or(0) as f64 / ROUNDS as f64;
    assert!(share("live0") > 0.5 && share("live1") > 0.5, "{} and {}", share("live0"), share("live1"));
}

/// 150 invented members that are live, and two real ones that have answered at [`NOW`].
fn among_invented() -> Members {
    let mut members = members(&config("me"), &[nodes("invented", 150), nodes("real", 2)].concat(), &[]);
    let (config, mut events, mut stats) = (config("me"), EventQueue::default(), Stats::default());
    let detector = PhiDetector::new(&config, 0.0);
    let mut env = Env {
        has_key: false,
        saves_cpu: false,
        now: NOW,
        active: NOW,
        detector,
        source: Source::default(),
        speaker: None,
        config: &config,
        events: &mut events,
        stats: &mut stats,
    };
    for node in nodes("real", 2) {
        let said = entry(&node, 4);
        hear_from(&mut members, &mut env, &said, Sender { proof: Proof::Address, ..sender(&node, 1) });
    }
    members
}

#[test]
fn silent_member_is_dialled_despite_forged_live_members() {
    let (config, members, mut random) = (config("me"), among_invented(), random(1));
    // Neither counts as answering any more, and both are overdue.
    let later = NOW + config.max_interval() * 4;
    for _ in 0..100 {
        let dialling = Dialling {
            avoided: &[],
            backoff: &Backoff::default(),
            hanging: 0,
            detector: PhiDetector::new(&config, 0.0),
        };
        let at = Moment { now: later, active: later };
        let targets = targets(&members, &[], dialling, at, &config, &mut random, &mut Stats::default());
        assert!(nodes("real", 2).iter().all(|real| targets.contains(real.gossip_advertise_addr())), "{targets:?}");
    }
}

#[test]
fn untried_silent_members_are_dialled_before_failed_ones() {
    let (config, members, mut random) = (config("me"), among_invented(), random(1));
    let (real, later) = (nodes("real", 2), NOW + config.max_interval() * 4);
    let [failed, untried] = [0, 1].map(|number| real[number].gossip_advertise_addr());
    let mut backoff = Backoff::default();
    backoff.answered(failed);
    backoff.failed(later, failed, config.gossip_interval, &mut random);
    let mut asked_again = 0;
    for _ in 0..100 {
        let dialling =
            Dialling { avoided: &[], backoff: &backoff, hanging: 0, detector: PhiDetector::new(&config, 0.0) };
        let at = Moment { now: later, active: later };
        let targets = targets(&members, &[], dialling, at, &config, &mut random, &mut Stats::default());
        assert!(targets.contains(untried), "{targets:?}");
        asked_again += usize::from(targets.contains(failed));
    }
    assert!(asked_again < 10, "only as one of 152 live members, but it was dialled {asked_again} times");
}

#[test]
fn round_includes_a_responsive_peer_despite_forged_members() {
    let members = among_invented();
    let counts = Counts::of(&members, &[]);
    counts.assert_share("real0", 0.5);
    counts.assert_share("real1", 0.5);
    let one_a_round = Config { gossip_count: 1, ..config("me") };
    let counts = Counts::with(&one_a_round, &members, &[]);
    counts.assert_share("real0", 0.5);
    counts.assert_share("real1", 0.5);
}

#[test]
fn seeds_keep_a_minimum_dial_rate_in_large_clusters() {
    let counts = Counts::of_nodes(&nodes("live", 2), &nodes("invented", 200), &["seed"]);
    let tried = counts.by_host.get("seed").copied().unwrap_or(0);
    assert!((ROUNDS / 120..ROUNDS / 30).contains(&tried), "once in 60 of {ROUNDS}: {tried}");
}
