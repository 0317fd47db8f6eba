//! When the detector takes its link for full, and what it then does differently.

use super::*;
use crate::exchange::Priority;

#[test]
fn throttled_node_waits_much_longer_only_after_a_refutation() {
    for (has_refutation, until_late, verdict) in [(false, 1, 15_500), (true, 3, 26_000)] {
        let mut judge = Judge::among(6);
        let Detection { congestion, busy, .. } = &mut judge.tidings.detection;
        (12..=30).for_each(|second| congestion.note_hanging_handshakes(at(second * 1_000)));
        if has_refutation {
            congestion.note_refutation(at(12_000), NodeHash(1), busy);
        }

        let dial = Dial::to(&judge.id, Purpose::Round(judge.x));
        let waits = judge.tidings.detection.waits(&judge.knowledge, at(12_000), &dial, None, Carrier::Datagrams);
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
        (12..=30).for_each(|second| judge.tidings.detection.congestion.note_hanging_handshakes(at(second * 1_000)));
        judge.accuse(12_500, 10_000, 12_000, By::ThisNode);
        assert_eq!(judge.verdict_in(12_500..refuted_at), None);

        let Detection { congestion, busy, .. } = &mut judge.tidings.detection;
        congestion.note_refutation(at(refuted_at), NodeHash(1), busy);
        assert_eq!(judge.verdict_in(refuted_at..30_000), Some(verdict));
    }
}

#[test]
fn throttled_node_has_a_single_case_while_most_exchanges_fail() {
    let cases = |failures, is_throttled| {
        let mut judge = Judge::among(6);
        (0..failures).for_each(|_| judge.tidings.detection.links.exchange_failed());
        if is_throttled {
            judge.tidings.detection.congestion.note_hanging_handshakes(at(10_000));
        }
        let members = ["x", "b", "c"].map(|name| judge.knowledge.hash_of(&id(name, 1)));
        members.into_iter().for_each(|member| judge.prober(10_500).open_case(member, at(10_000), true));
        (judge.doubts().cases_len(), judge.tidings.detection.links.failure_ratio())
    };
    let (lossy, full) = (cases(30, false), cases(30, true));
    assert_eq!((lossy.0, full.0, cases(7, true).0), (3, 1, 3));
    assert!(full.1 >= lossy.1, "the other failures count too");
}

#[test]
fn heavy_loss_throttles_only_a_node_that_lacks_members() {
    let is_throttled = |listed, prepare: fn(&mut Judge)| {
        let mut judge = Judge::among(6);
        (judge.knowledge.rounds, judge.tidings.membership.cursor) = (10, None);
        (0..10).for_each(|_| judge.tidings.detection.links.exchange_failed());
        prepare(&mut judge);
        judge.prober(10_000).hear_member_count(listed);
        assert!(!judge.tidings.detection.congestion.is_throttled(at(20_000)));
        judge.tidings.detection.congestion.is_throttled(at(19_999))
    };
    assert!(is_throttled(9, |_| ()));
    assert!(is_throttled(0, |judge| judge.tidings.membership.cursor = Some(NodeHash(0))));

    assert!(!is_throttled(6, |_| ()), "a lossy link needs more probes");
    assert!(!is_throttled(9, |judge| judge.tidings.detection.links.discount(10)), "the news is under way");
    assert!(!is_throttled(9, |judge| judge.knowledge.rounds = 9), "it has only just started");
    assert!(!is_throttled(9, |judge| judge.knowledge.rounds = 180), "sending less has not helped");
    assert!(!is_throttled(9, |judge| judge.knowledge.config.limits.max_nodes = 5), "it has no room for more");
}

/// If a link has been full since the node started, even the shortest round trips include its queue.
#[test]
fn new_node_that_loses_much_takes_a_long_round_trip_for_a_queue() {
    let is_throttled = |millis, prepare: fn(&mut Judge)| {
        let (mut judge, round_trip) = (Judge::among(6), Duration::from_millis(millis));
        (0..10).for_each(|_| judge.tidings.detection.links.exchange_failed());
        judge.knowledge.members.answered(&judge.id, round_trip);
        prepare(&mut judge);
        let member = judge.x;
        judge.prober(10_000).note_round_trip(member, Carrier::Datagrams, round_trip);
        judge.tidings.detection.congestion.is_throttled(at(19_999))
    };
    fn refute(judge: &mut Judge, discounted: u8) {
        let Detection { congestion, busy, links, .. } = &mut judge.tidings.detection;
        congestion.note_refutation(at(1_000), NodeHash(1), busy);
        links.discount(discounted);
    }
    assert!(is_throttled(301, |_| ()) && is_throttled(51, |judge| refute(judge, 7)));

    assert!(!is_throttled(300, |_| ()) && !is_throttled(50, |judge| refute(judge, 0)), "it may just be far away");
    assert!(!is_throttled(600, |judge| refute(judge, 10)), "a full link drops packets");
    assert!(!is_throttled(600, |judge| judge.tidings.detection.links.discount(7)), "long links lose packets too");
    assert!(!is_throttled(600, |judge| judge.knowledge.rounds = 180), "a storm would have ended by now");
    let had_quick_answer =
        |judge: &mut Judge| _ = judge.knowledge.members.answered(&judge.id, Duration::from_millis(1));
    assert!(!is_throttled(600, had_quick_answer), "one late datagram is no queue");

    let is_first_answer_slow = |millis| {
        let mut judge = Judge::among(6);
        (0..10).for_each(|_| judge.tidings.detection.links.exchange_failed());
        let member = judge.x;
        judge.prober(10_000).note_round_trip(member, Carrier::Datagrams, Duration::from_millis(millis));
        judge.tidings.detection.congestion.is_throttled(at(10_000))
    };
    assert_eq!([600, 602].map(is_first_answer_slow), [false, true], "the token takes a round trip");
}

#[test]
fn queue_delays_the_retry_and_only_with_a_loss_also_the_failure() {
    let mut judge = Judge::among(6);
    judge.knowledge.members.answered(&judge.id, Duration::from_millis(1));
    (0..50).for_each(|_| judge.tidings.detection.in_datagrams.took(Duration::from_millis(300)));
    let waits = |judge: &Judge| {
        let (dial, peer) = (Dial::to(&judge.id, Purpose::Round(judge.x)), judge.knowledge.members.get(&judge.id));
        let peer = peer.map(|peer| (judge.x, peer));
        let waits = judge.tidings.detection.waits(&judge.knowledge, at(111_000), &dial, peer, Carrier::Datagrams);
        (waits.until_fallback.unwrap().as_millis(), waits.until_late.as_millis())
    };
    assert_eq!(waits(&judge), (100, 500));

    for second in 0..110 {
        let round_trip = Duration::from_millis(if second < 100 { 1 } else { 300 });
        let answer = congestion::Answer { round_trip, base: Duration::ZERO, is_datagram: true, hides_queue: false };
        judge.tidings.detection.congestion.note_answer(at(second * 1_000), answer);
    }
    assert_eq!(waits(&judge), (300, 500));
    judge.tidings.detection.congestion.note_loss(at(110_000));
    assert_eq!(waits(&judge), (300, 800));
}

#[test]
fn throttled_node_compares_tables_with_its_fastest_peer() {
    for is_throttled in [true, false] {
        let mut judge = Judge::among(6);
        for (name, millis) in [("b", 300), ("x", 1), ("c", 200)] {
            judge.knowledge.members.answered(&id(name, 1), Duration::from_millis(millis));
            judge.tidings.detection.links.answered(at(10_000), judge.knowledge.hash_of(&id(name, 1)));
        }
        if is_throttled {
            judge.tidings.detection.congestion.note_hanging_handshakes(at(10_000));
        }

        judge.tidings.round(&mut judge.knowledge, Moment { now: at(10_000), active: at(10_000) }, &[], &[]);
        let mut dials = core::iter::from_fn(|| judge.knowledge.pacer.release(at(10_000), |_| false));
        let comparison = dials.find(|dial| dial.priority == Priority::Probe).map(|dial| dial.purpose);
        assert_eq!(comparison, is_throttled.then_some(Purpose::Round(judge.x)));
    }
}

#[test]
fn refutation_starts_no_window_where_most_exchanges_fail_anyway() {
    let has_window = |failures, is_throttled| {
        let detection = &mut Judge::among(6).tidings.detection;
        (0..failures).for_each(|_| detection.links.exchange_failed());
        detection.congestion.note_refutation(at(10_000), NodeHash(1), &detection.busy);
        if is_throttled {
            detection.congestion.note_crowding_out(at(10_000));
        }
        detection.window(at(10_500)).is_some()
    };
    assert!(!has_window(30, false));
    assert!(has_window(2, false) && has_window(30, true));
}
