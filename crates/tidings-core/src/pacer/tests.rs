//! What the pacer releases, in which order, and how fast.

use alloc::vec::Vec;

use super::*;
use crate::basics::id::hash::NodeHash;
use crate::testing::config;

fn at(millis: u64) -> Instant {
    Instant::from_millis(100_000 + millis)
}

fn dial(number: u16, priority: Priority) -> Dial {
    Dial::new(Address::new("peer", number), Purpose::News(NodeHash(number.into()))).with(priority)
}

/// Releases all that may be opened now, in datagrams.
fn drain(pacer: &mut Pacer, now: Instant) -> Vec<Dial> {
    pacer.expire(now);
    let next = || {
        let dial = pacer.release(now, |_| false)?;
        pacer.charge(now, dial.priority, Carrier::Datagrams, &config("a"));
        if dial.purpose.is_in_probe_budget() {
            pacer.charge_probe(now, &config("a"));
        }
        Some(dial)
    };
    core::iter::from_fn(next).collect()
}

/// Runs rounds in which 40 dials of each of these priorities are wanted, and `each_round` happens. Returns the dials
/// released in each round.
fn rounds(
    pacer: &mut Pacer,
    seconds: core::ops::Range<u64>,
    priorities: &[Priority],
    each_round: impl Fn(&mut Pacer, Instant),
) -> Vec<Vec<Dial>> {
    let round = |second: u64| {
        each_round(pacer, at(second * 1_000));
        pacer.begin_round(at(second * 1_000), &config("a"));
        let step = |step: u16| {
            let now = at(second * 1_000 + u64::from(step) * 25);
            priorities.iter().for_each(|priority| pacer.want(now, dial(step, *priority)));
            drain(pacer, now)
        };
        (0..40).flat_map(step).collect()
    };
    seconds.map(round).collect()
}

fn runs_late(pacer: &mut Pacer, now: Instant) {
    pacer.ran_late(now, now + Duration::from_secs(5), &config("a"));
}

fn counts(rounds: &[Vec<Dial>]) -> Vec<usize> {
    rounds.iter().map(Vec::len).collect()
}

#[test]
fn punctual_node_dials_immediately_by_priority_without_duplicates() {
    let mut pacer = Pacer::default();
    let wanted =
        [(1, Priority::Repair), (2, Priority::Data), (3, Priority::Vital), (2, Priority::Data), (4, Priority::Probe)];
    wanted.into_iter().for_each(|(number, priority)| pacer.want(at(0), dial(number, priority)));
    let released: Vec<u16> = drain(&mut pacer, at(0)).iter().map(|dial| dial.to.port()).collect();
    assert_eq!((released, pacer.due(at(0))), ([3, 4, 2, 1].to_vec(), None));
}

#[test]
fn dial_allowance_shrinks_under_lateness_and_then_recovers() {
    let mut pacer = Pacer::default();
    assert_eq!(counts(&rounds(&mut pacer, 0..2, &[Priority::Data], |_, _| {})), [40, 40]);
    let late = counts(&rounds(&mut pacer, 2..10, &[Priority::Data], runs_late));
    assert!(late[1] <= 11 && late[2] <= 6 && late[5..] == [2, 2, 2], "{late:?}");
    let calm = counts(&rounds(&mut pacer, 10..20, &[Priority::Data], |_, _| {}));
    assert!(calm.iter().all(|count| *count >= 30) && calm[9] == 40, "{calm:?}");
}

#[test]
fn one_late_timer_ends_the_trial_of_a_higher_allowance() {
    let mut pacer = Pacer::default();
    rounds(&mut pacer, 0..10, &[Priority::Data], runs_late);
    let on_trial = counts(&rounds(&mut pacer, 10..12, &[Priority::Data], |_, _| {}));
    let late_again = counts(&rounds(&mut pacer, 12..13, &[Priority::Data], runs_late));
    assert!(on_trial[1] >= 30 && late_again[0] <= 3, "{on_trial:?}, then {late_again:?}");
}

#[test]
fn vital_dials_always_pass_and_no_priority_starves() {
    let mut pacer = Pacer::default();
    let priorities = [Priority::Vital, Priority::Probe, Priority::Data, Priority::Repair];
    let released = rounds(&mut pacer, 0..40, &priorities, runs_late).split_off(10).concat();
    let [vital, probe, data, repair] = priorities.map(|of| released.iter().filter(|dial| dial.priority == of).count());
    assert!(vital == 30 * 40 && probe > 4 * data && data >= 5 && repair >= 5, "{vital} {probe} {data} {repair}");
}

#[test]
fn probes_stay_within_their_budget_and_own_ones_go_first() {
    let mut pacer = Pacer::default();
    let mut released = Vec::new();
    for step in 0..1_000_u16 {
        let (now, target) = (at(u64::from(step) * 10), NodeHash(step.into()));
        let relays = (0..5).map(|asker| Purpose::Relay { target, asked_by: NodeHash(asker) });
        for purpose in relays.chain(step.is_multiple_of(2).then_some(Purpose::Probe(target))) {
            pacer.want(now, Dial::new(Address::new("peer", 1), purpose));
        }
        released.extend(drain(&mut pacer, now));
        assert!(step < 20 || pacer.due(now).is_some_and(|due| due > now));
    }
    let own = released.iter().filter(|dial| dial.priority == Priority::Probe).count();
    assert!(own >= 499 && (960..=1_010).contains(&released.len()), "{own} of {}", released.len());
}

#[test]
fn flood_of_urgent_relays_crowds_out_neither_calls_nor_own_probes() {
    let mut pacer = Pacer::default();
    let mut released = Vec::new();
    for step in 0..100_u16 {
        let (now, target) = (at(u64::from(step) * 100), NodeHash(step.into()));
        for asked_by in (0..300).map(NodeHash) {
            let relay = Dial::new(Address::new("peer", 1), Purpose::Relay { target, asked_by });
            pacer.want_urgently(now, relay, &config("a"));
        }
        pacer.want(now, Dial::new(Address::new("peer", 1), Purpose::Probe(target)));
        pacer.want(now, dial(step, Priority::Vital));
        released.extend(drain(&mut pacer, now));
    }

    let own = released.iter().filter(|dial| !matches!(dial.purpose, Purpose::Relay { .. }));
    assert_eq!(own.count(), 200);
}

#[test]
fn blocked_dials_delay_no_others_and_expire_except_deliveries() {
    let mut pacer = Pacer::default();
    (1..=2).for_each(|number| pacer.want(at(0), dial(number, Priority::Data)));
    pacer.want(at(0), Dial::new(Address::new("peer", 1), Purpose::Deliver(NodeHash(1))));
    let mut next = || pacer.release(at(0), |dial| dial.to.port() == 1).map(|dial| dial.to.port());
    assert_eq!([next(), next()], [Some(2), None]);
    assert_eq!([2_999, 3_000, 999_000].map(|millis| pacer.expire(at(millis))), [0, 1, 0]);
    assert_eq!(pacer.waiting(), 1);
}

#[test]
fn dial_queue_is_bounded() {
    let mut pacer = Pacer::default();
    (0..1_000).for_each(|number| pacer.want(at(0), dial(number, Priority::Relay)));
    assert_eq!(pacer.waiting(), MAX_QUEUED);
}

/// Returns what a congested node releases of news and a message, after a late timer.
fn released_under_congestion(saves_cpu_until: Instant) -> Vec<Purpose> {
    let (now, config) = (at(0), config("a"));
    let mut pacer = Pacer::default();
    pacer.allowance.cut_for_congestion(now);
    pacer.ran_late(now, saves_cpu_until, &config);
    pacer.charge(now, Priority::Data, Carrier::Connection, &config);

    for purpose in [Purpose::News(NodeHash(1)), Purpose::Deliver(NodeHash(1))] {
        pacer.want(now, Dial::new(Address::new("b", 1), purpose));
    }
    drain(&mut pacer, now).iter().map(|dial| dial.purpose).collect()
}

#[test]
fn congestion_holds_back_gossip_but_no_messages() {
    assert_eq!(released_under_congestion(Instant::ZERO), [Purpose::Deliver(NodeHash(1))]);
}

#[test]
fn congestion_exempts_nothing_at_a_busy_node() {
    assert_eq!(released_under_congestion(at(5_000)), []);
}

#[test]
fn probes_under_congestion_need_no_allowance_and_keep_their_priority() {
    let (now, config) = (at(0), config("a"));
    let mut pacer = Pacer::default();
    pacer.allowance.cut_for_congestion(now);
    pacer.charge(now, Priority::Data, Carrier::Connection, &config);

    (0..100).for_each(|port| pacer.want(now, Dial::new(Address::new("b", port), Purpose::Probe(NodeHash(1)))));
    let released = drain(&mut pacer, now);
    assert!(released.len() > 40 && released.iter().all(|dial| dial.priority == Priority::Probe));
    assert!(pacer.holds_back_probes(at(1)), "the rest wait for the budget");
    assert!(pacer.due(now).is_some_and(|due| due < at(50)));
}
