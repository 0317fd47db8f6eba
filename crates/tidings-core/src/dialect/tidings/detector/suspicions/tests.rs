//! The evidence against one member, and the invariants of the table.

use alloc::vec::Vec;

use super::series::Step;
use super::state::{OwnProbe, Suspicion};
use super::*;
use crate::basics::time::LastSeen;
use crate::health::LocalHealth;
use crate::testing::{config, id, peer_with_round_trips};

fn at(millis: u64) -> Instant {
    Instant::from_millis(millis)
}

#[test]
fn evidence_needs_failures_on_several_paths_and_instants_after_the_start() {
    let mut series = ProbeSeries::new(at(10_000), 12.0, true, false);
    let mut fail = |sent, path| {
        series.take(Step::Failed { sent: at(sent), relay: Some(NodeHash(path)), worth: 1.0 });
        series.is_complete(5, 10, &config("a"))
    };
    assert!(!(0..6).any(|number| fail(8_000 + 250 * number, number)), "before the start");
    assert!(!(0..5).any(|instant| fail(10_000 + 250 * instant, 0)), "one path");
    assert!(!(0..5).any(|path| fail(10_000, path)), "five instants");
    assert!(fail(11_250, 0));

    let mut series = ProbeSeries::new(at(10_000), 12.0, true, false);
    (0..6).for_each(|instant| series.take(Step::Failed { sent: at(10_000 + 250 * instant), relay: None, worth: 1.0 }));
    assert_eq!([0, 1].map(|answering| series.is_complete(answering, 10, &config("a"))), [true, false]);
}

#[test]
fn probe_spacing_adapts_to_loss_and_pace_until_probing_is_given_up() {
    let turns = |worth, is_slow| {
        let mut series = ProbeSeries::new(at(0), worth, true, false);
        let next = || {
            let turn = series.turn(worth, is_slow, &config("a"))?;
            series.take(Step::Probed { per_batch: turn.per_batch });
            Some((turn.interval.as_millis(), turn.probe.is_indirect))
        };
        core::iter::from_fn(next).collect::<Vec<_>>()
    };
    assert_eq!(turns(1.5, false), [(125, true), (125, false)].repeat(60));
    assert_eq!(turns(1.5, true), [(1_000, true)].repeat(60));
    assert_eq!(turns(0.01, false), [(20, true), (20, false)].repeat(360));
}

#[test]
fn extra_time_after_a_false_verdict_ends_soon_unless_more_follow() {
    let mut damping = damping::Damping::default();
    let mut returns = |second: u64| {
        damping.returned(NodeHash(1), at(second * 1_000), at(second * 1_000));
        (second..).take_while(|now| damping.multiplier(at(now * 1_000), NodeHash(1)) > 1).count()
    };
    assert_eq!([0, 100, 200, 400, 650, 2_000].map(&mut returns), [30, 60, 120, 240, 300, 30]);
}

#[test]
fn invariants_notice_a_missing_timer_and_a_baseless_verdict() {
    let (config, health, id) = (config("a"), LocalHealth::default(), id("x", 1));
    let (policy, peer) = (health.policy(at(14_000), &config), peer_with_round_trips(&[]));
    let (x, failed_at) = (NodeHash(1), LastSeen::at(at(12_000)));
    let suspicion = Suspicion {
        heard_at: at(12_500),
        silent_since: failed_at,
        failed_at,
        is_lone: false,
        has_taken_back_loss: false,
        own_probe: OwnProbe::pending(at(12_500), None, &config),
        role: None,
    };

    let mut suspicions = Suspicions::default();
    suspicions.table.apply(x, Input::Accused(suspicion));
    assert!(suspicions.check().unwrap_err().contains("no timer"));
    suspicions.plan_verdict(policy, x, suspicion, true);
    assert_eq!(suspicions.check(), Ok(()));

    suspicions.judge(policy, Member { hash: x, id: &id, peer: &peer }, at(14_000));
    assert!(suspicions.check().unwrap_err().contains("waiver"));
}
