//! What observations of several kinds together allow a node to do.

use super::*;
use crate::exchange::Purpose;
use crate::pacer::Dial;
use crate::testing::{config, id, peer_with_round_trips};

const X: NodeHash = NodeHash(7);

fn at(millis: u64) -> Instant {
    Instant::from_millis(millis)
}

fn after_failures(count: u32) -> LocalHealth {
    let mut health = LocalHealth::default();
    (0..count).for_each(|_| health.note_round_exchange(false));
    health
}

fn took(health: &mut LocalHealth, carrier: Carrier, millis: u64) {
    (0..50).for_each(|_| health.round_trips.note(carrier, Duration::from_millis(millis)));
}

/// Returns the milliseconds until a datagram to `peer` is repeated over a connection, and until it has failed.
fn waits(health: &LocalHealth, now: u64, peer: &Peer, purpose: Purpose) -> (u128, u128) {
    let dial = Dial::to(&id("x", 1), purpose);
    let waits = health.policy(at(now), &config("a")).waits(&dial, Some((X, peer)), Carrier::Datagrams, |_| false);
    (waits.until_fallback.unwrap().as_millis(), waits.until_late.as_millis())
}

#[test]
fn late_node_stays_busy_until_punctual_for_five_seconds() {
    let mut health = LocalHealth::default();
    let mut late = |millis| {
        let timer = health.note_timer(at(millis), Duration::from_millis(80), &config("a")).unwrap();
        (timer.is_news, [millis, millis + 4_999, millis + 5_000].map(|millis| health.status(at(millis)).busy_since()))
    };
    assert_eq!((late(100), late(9_080)), ((false, [None; 3]), (false, [None; 3])), "the first is forgotten");
    assert_eq!(late(10_000), (true, [Some(at(9_000)), Some(at(9_000)), None]));
    assert_eq!(late(11_000), (false, [Some(at(9_000)), Some(at(9_000)), None]));
}

#[test]
fn change_of_dialect_keeps_only_what_both_dialects_measure() {
    let (mut health, config) = (after_failures(30), config("a"));
    health.note_open_dials(at(1_000), false, true);
    health.note_timer(at(1_000), Duration::from_millis(200), &config);
    let holds_back = |health: &LocalHealth| {
        let policy = health.policy(at(1_000), &config);
        (policy.saves_cpu(), policy.saves_bandwidth(), policy.tolerates_lost_datagrams())
    };
    assert_eq!(holds_back(&health), (true, true, true));
    health.reset_for_dialect();
    assert_eq!(holds_back(&health), (true, false, false));
}

#[test]
fn failure_weighs_less_on_a_lossy_network() {
    let (mut health, config) = (LocalHealth::default(), config("a"));
    let worth = |health: &LocalHealth| health.policy(at(0), &config).evidence_per_failure();
    let quiet = worth(&health);
    (0..300).for_each(|number| health.note_round_exchange(number % 4 == 0));
    assert!((0.74..0.85).contains(&health.loss.failure_ratio()), "{}", health.loss.failure_ratio());
    assert!(quiet > 1.2 && worth(&health) < 0.14, "{quiet} {}", worth(&health));
}

#[test]
fn timeout_of_connections_forgets_the_late_handshakes_of_a_partition() {
    let timeout_after_a_minute = |round_trip_ms| {
        let (mut health, config) = (LocalHealth::default(), config("a"));
        // Datagrams were slow when they were last used.
        took(&mut health, Carrier::Datagrams, 2_000);
        took(&mut health, Carrier::Reused, round_trip_ms);
        took(&mut health, Carrier::Connection, 3_000);

        (0..60).for_each(|second| health.begin_round(at(second * 1_000), &config));
        health.policy(at(60_000), &config).timeout(Carrier::Connection).as_millis()
    };
    assert_eq!(timeout_after_a_minute(2), 500);
    assert!(timeout_after_a_minute(800) >= 3_000, "on a slow link, it is right");
}

#[test]
fn member_that_was_paused_before_its_only_answer_gets_little_more_time_than_a_distant_one() {
    let mut health = LocalHealth::default();
    took(&mut health, Carrier::Datagrams, 1);
    let waits = |round_trip| waits(&health, 60_000, &peer_with_round_trips(&[round_trip]), Purpose::Probe(X));
    assert_eq!([1, 800, 2_750].map(waits), [(100, 500), (1_000, 2_666), (1_250, 3_333)]);
}

/// If a link has been full since the node started, even the shortest round trips include its queue.
#[test]
fn new_node_that_loses_much_takes_a_long_round_trip_for_a_queue() {
    let after_answer = |earlier: &[u64], millis, rounds, prepare: fn(&mut LocalHealth)| {
        let (mut health, peer) = (after_failures(10), peer_with_round_trips(earlier));
        prepare(&mut health);
        let round_trip = Duration::from_millis(millis);
        let answer = TimedAnswer { member: X, peer: Some(&peer), carrier: Carrier::Datagrams, round_trip };
        let slows_down = health.note_round_trip(at(10_000), rounds, answer);
        assert_eq!(slows_down, health.status(at(19_999)).throttled_since().is_some());
        slows_down
    };
    let is_throttled = |millis, prepare: fn(&mut LocalHealth)| after_answer(&[millis], millis, 0, prepare);
    fn refute(health: &mut LocalHealth, taken_back: u8) {
        health.note_refutation(at(1_000), NodeHash(1));
        health.take_back_losses(taken_back);
    }
    assert!(is_throttled(301, |_| ()) && is_throttled(51, |health| refute(health, 7)));

    assert!(!is_throttled(300, |_| ()) && !is_throttled(50, |health| refute(health, 0)), "it may just be far away");
    assert!(!is_throttled(600, |health| refute(health, 10)), "a full link drops packets");
    assert!(!is_throttled(600, |health| health.take_back_losses(7)), "long links lose packets too");
    assert!(!after_answer(&[600], 600, 180, |_| ()), "a storm would have ended by now");
    assert!(!after_answer(&[600, 1], 600, 0, |_| ()), "one late datagram is no queue");

    let is_first_answer_slow = |millis| after_answer(&[], millis, 0, |_| ());
    assert_eq!([600, 602].map(is_first_answer_slow), [false, true], "the token takes a round trip");
}

#[test]
fn queue_delays_the_retry_and_only_with_a_loss_also_the_failure() {
    let (mut health, peer) = (LocalHealth::default(), peer_with_round_trips(&[1]));
    took(&mut health, Carrier::Datagrams, 300);
    let waits = |health: &LocalHealth| waits(health, 111_000, &peer, Purpose::Round(X));
    assert_eq!(waits(&health), (100, 500));

    for second in 0..110 {
        let round_trip = Duration::from_millis(if second < 100 { 1 } else { 300 });
        let answer = congestion::Answer { round_trip, base: Duration::ZERO, is_datagram: true, hides_queue: false };
        health.congestion.note_answer(at(second * 1_000), answer);
    }
    assert_eq!(waits(&health), (300, 500));
    health.note_lost_exchange(at(110_000));
    assert_eq!(waits(&health), (300, 800));
}

#[test]
fn refutation_starts_no_window_where_most_exchanges_fail_anyway() {
    let has_window = |failures, is_throttled| {
        let mut health = after_failures(failures);
        health.note_refutation(at(10_000), NodeHash(1));
        if is_throttled {
            health.congestion.note_crowding_out(at(10_000));
        }
        health.policy(at(10_500), &config("a")).window().is_some()
    };
    assert!(!has_window(30, false));
    assert!(has_window(2, false) && has_window(30, true));
}
