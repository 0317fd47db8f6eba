//! When the detector takes its link for full, and what it then does differently.

use super::*;
use crate::exchange::Priority;
use crate::pacer::{Carrier, Dial};

#[test]
fn throttled_node_waits_much_longer_only_after_a_refutation() {
    for (has_refutation, until_late, verdict) in [(false, 1, 15_500), (true, 3, 26_000)] {
        let mut judge = Judge::among(6);
        (12..=30).for_each(|second| judge.knowledge.health.note_open_dials(at(second * 1_000), true, false));
        if has_refutation {
            judge.knowledge.health.note_refutation(at(12_000), NodeHash(1));
        }

        let dial = Dial::to(&judge.id, Purpose::Round(judge.x));
        let waits = judge.policy(12_000).waits(&dial, None, Carrier::Datagrams, |_| false);
        assert_eq!(waits.until_late, Duration::from_secs(until_late));
        judge.accuse(12_500, 10_000, 12_000, By::ThisNode);
        assert_eq!(judge.verdict_in(12_500..30_000), Some(verdict));
    }
}

/// Without the time that a throttled node adds, the verdict would be due at 14 s.
#[test]
fn congestion_that_begins_in_the_added_time_delays_no_verdict() {
    for (refuted_at, verdict) in [(14_000, 26_000), (14_500, 15_500)] {
        let mut judge = Judge::among(6);
        (12..=30).for_each(|second| judge.knowledge.health.note_open_dials(at(second * 1_000), false, true));
        judge.accuse(12_500, 10_000, 12_000, By::ThisNode);
        assert_eq!(judge.verdict_in(12_500..refuted_at), None);

        judge.knowledge.health.note_refutation(at(refuted_at), NodeHash(1));
        assert_eq!(judge.verdict_in(refuted_at..30_000), Some(verdict));
    }
}

#[test]
fn throttled_node_probes_a_single_member_while_most_exchanges_fail() {
    let probed = |failures, is_throttled| {
        let mut judge = Judge::among(6);
        (0..failures).for_each(|_| judge.knowledge.health.note_round_exchange(false));
        if is_throttled {
            judge.knowledge.health.note_open_dials(at(10_000), false, true);
        }
        let members = ["x", "b", "c"].map(|name| judge.knowledge.hash_of(&id(name, 1)));
        members.into_iter().for_each(|member| judge.prober(10_500).begin_probing(member, at(10_000), true));
        (judge.suspicions().probing_len(), judge.policy(10_500).evidence_per_failure())
    };
    let (lossy, full) = (probed(30, false), probed(30, true));
    assert_eq!((lossy.0, full.0, probed(7, true).0), (3, 1, 3));
    assert!(full.1 <= lossy.1, "the other failures count too");
}

#[test]
fn heavy_loss_throttles_only_a_node_that_lacks_members() {
    let is_throttled = |listed, prepare: fn(&mut Judge)| {
        let mut judge = Judge::among(6);
        (judge.knowledge.rounds, judge.tidings.membership.cursor) = (10, None);
        (0..10).for_each(|_| judge.knowledge.health.note_round_exchange(false));
        prepare(&mut judge);
        judge.prober(10_000).hear_member_count(listed);
        assert!(!judge.policy(20_000).saves_bandwidth());
        judge.policy(19_999).saves_bandwidth()
    };
    assert!(is_throttled(9, |_| ()));
    assert!(is_throttled(0, |judge| judge.tidings.membership.cursor = Some(NodeHash(0))));

    assert!(!is_throttled(6, |_| ()), "a lossy link needs more probes");
    assert!(!is_throttled(9, |judge| judge.knowledge.health.take_back_losses(10)), "the news is under way");
    assert!(!is_throttled(9, |judge| judge.knowledge.rounds = 9), "it has only just started");
    assert!(!is_throttled(9, |judge| judge.knowledge.rounds = 180), "sending less has not helped");
    assert!(!is_throttled(9, |judge| judge.knowledge.config.limits.max_nodes = 5), "it has no room for more");
}

#[test]
fn throttled_node_compares_tables_with_its_fastest_peer() {
    for is_throttled in [true, false] {
        let mut judge = Judge::among(6);
        for (name, millis) in [("b", 300), ("x", 1), ("c", 200)] {
            judge.knowledge.members.answered(&id(name, 1), Duration::from_millis(millis));
            judge.tidings.detector.records.answerers.add(at(10_000), judge.knowledge.hash_of(&id(name, 1)));
        }
        if is_throttled {
            judge.knowledge.health.note_open_dials(at(10_000), false, true);
        }

        judge.tidings.round(&mut judge.knowledge, Moment { now: at(10_000), active: at(10_000) }, &[], &[]);
        let mut dials = core::iter::from_fn(|| judge.knowledge.pacer.release(at(10_000), |_| false));
        let comparison = dials.find(|dial| dial.priority == Priority::Probe).map(|dial| dial.purpose);
        assert_eq!(comparison, is_throttled.then_some(Purpose::Round(judge.x)));
    }
}
