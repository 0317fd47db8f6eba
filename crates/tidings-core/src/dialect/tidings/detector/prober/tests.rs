//! When a silent member is accused and declared dead, and what refutes that.

mod full_link;

use alloc::vec::Vec;
use core::time::Duration;

use super::*;
use crate::basics::id::{NodeId, Run};
use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;
use crate::dialect::tidings::detector::suspicions::Suspicions;
use crate::dialect::tidings::tests::first_report;
use crate::dialect::tidings::{MemberRef, Tidings};
use crate::exchange::{Outcome, Pending, Purpose};
use crate::suspicion::{Accusation, Accuser, LivenessReport};
use crate::testing::{config, id, random};

fn at(millis: u64) -> Instant {
    Instant::from_millis(millis)
}

fn lived(millis: u64) -> LastSeen {
    LastSeen::at(at(millis))
}

/// Who makes an accusation.
#[derive(Clone, Copy, PartialEq)]
enum By {
    ThisNode,
    Peer,
    RefusedPeer,
}

/// A node that knows some members, and what it does about the one named x. Times are in milliseconds.
struct Judge {
    knowledge: Knowledge,
    tidings: Tidings,
    id: NodeId,
    x: NodeHash,
    /// For how long the process has been paused in all.
    paused: Duration,
}

impl Judge {
    /// All members were last seen at 9 s.
    fn among(nodes: usize) -> Judge {
        let config = Config { dialect: Some(crate::Dialect::Tidings), ..config("a") };
        let mut knowledge = Knowledge::new(config, Instant::ZERO, random(1));
        let mut tidings = *crate::dialect::tidings_of(&mut knowledge).unwrap();
        let moment = Moment { now: at(9_000), active: at(9_000) };
        for name in &["x", "b", "c", "d", "e"][..nodes - 1] {
            let (members, mut env) = knowledge.members(moment);
            let id = id(name, 1);
            members.hear_of_stranger(&mut env, &first_report(&id, Run::FIRST, moment.now));
            members.hear_liveness(&mut env, &id, members.get(&id).unwrap().liveness_report(), None);
        }
        tidings.follow(&mut knowledge, moment);
        assert_eq!(tidings.membership.table.live(), nodes);
        Judge { x: knowledge.hash_of(&id("x", 1)), id: id("x", 1), knowledge, tidings, paused: Duration::ZERO }
    }

    fn prober(&mut self, now: u64) -> Prober<'_> {
        self.tidings.prober(&mut self.knowledge, Moment { now: at(now), active: at(now) - self.paused })
    }

    fn suspicions(&self) -> &Suspicions {
        &self.tidings.detector.suspicions
    }

    fn policy(&self, now: u64) -> Policy<'_> {
        self.knowledge.policy(at(now))
    }

    fn hear(&mut self, now: u64, by: Option<Accuser<'_>>, change: impl FnOnce(&mut LivenessReport)) {
        let (hash, id) = (self.x, self.id.clone());
        let mut liveness_report = self.knowledge.members.get(&id).unwrap().liveness_report();
        change(&mut liveness_report);
        self.prober(now).hear_liveness(MemberRef { hash, id: &id }, liveness_report, None, by);
    }

    fn accuse(&mut self, now: u64, silent_since: u64, failed_at: u64, by: By) {
        let id = if by == By::ThisNode { self.knowledge.config.node_id.clone() } else { id("b", 1) };
        let by = Accuser { id: &id, strength: None, is_lone: false, port_refuses: by == By::RefusedPeer };
        self.hear(now, Some(by), |it| it.accusation = Some(Accusation::new(0, lived(silent_since), lived(failed_at))));
    }

    /// Reports a sign of life, and returns whether the member is trusted then.
    fn see(&mut self, now: u64) -> bool {
        self.hear(now, None, |liveness_report| liveness_report.seen = lived(now));
        self.suspicions().is_trusted(self.x)
    }

    /// Lets a dial that was `sent` then fail half a second later.
    fn fail(&mut self, purpose: fn(NodeHash) -> Purpose, sent: u64, outcome: Option<Outcome>) {
        let pending = Pending { purpose: purpose(self.x), sent: at(sent), carried_since: at(sent), is_late: false };
        self.prober(sent + 500).failed(pending, outcome);
    }

    /// Lets the call at 10 s fail, and enough probes after it.
    fn fail_all_probes(&mut self) {
        self.fail(Purpose::Round, 10_000, None);
        (0..30).for_each(|probe| self.fail(Purpose::Probe, 10_000 + 50 * probe, None));
    }

    fn set_busy(&mut self, now: u64, is_busy: bool) {
        let busy_for = is_busy.then_some(Duration::ZERO);
        self.knowledge.health.note_busy_reports(at(now), self.x, busy_for, at(now), [].into_iter());
    }

    fn pause(&mut self, from: u64, until: u64) {
        let stopped_at = Moment { now: at(from), active: at(from) - self.paused };
        self.paused += Duration::from_millis(until - from);
        self.tidings.woke(&mut self.knowledge, Moment { now: at(until), active: at(until) - self.paused }, stopped_at);
    }

    /// Runs the timers through a period, and returns the time of the verdict.
    fn verdict_in(&mut self, period: core::ops::Range<u64>) -> Option<u64> {
        let verdict = period.step_by(50).find(|now| {
            self.prober(*now).verify_accusations();
            self.prober(*now).judge_next()
        });
        assert_eq!(self.suspicions().check(), Ok(()));
        verdict
    }
}

#[test]
fn probes_aborted_together_count_as_one_failure() {
    let mut judge = Judge::among(6);
    judge.fail(Purpose::Round, 10_000, None);
    let mut failures = |sent, outcome| {
        (0..3).for_each(|_| judge.fail(Purpose::Probe, sent, outcome));
        (judge.suspicions().series(judge.x).unwrap().strength().0 / judge.policy(sent).evidence_per_failure()).round()
    };
    assert_eq!(failures(10_000, Some(Outcome::Failed)), 1.0, "the exchange before the probes failed then too");
    assert_eq!(failures(10_250, Some(Outcome::Failed)), 2.0);
    assert_eq!(failures(10_250, None), 5.0);
}

#[test]
fn only_a_later_sign_of_life_restores_trust() {
    let mut judge = Judge::among(6);
    judge.fail(Purpose::Round, 10_000, None);
    assert!(!judge.see(10_000) && judge.see(10_001));

    judge.accuse(12_500, 10_000, 12_000, By::ThisNode);
    assert!(!judge.see(12_060) && judge.see(12_061));
    assert_eq!(judge.suspicions().next_due(), None);
}

#[test]
fn lone_accuser_waits_double_unless_another_agrees_or_none_exists() {
    for (nodes, is_seconded, verdict) in [(6, false, 17_000), (6, true, 13_500), (2, false, 13_250)] {
        let mut judge = Judge::among(nodes);
        judge.fail_all_probes();
        if is_seconded {
            judge.accuse(12_000, 9_000, 11_500, By::Peer);
        }
        assert_eq!(judge.suspicions().may_spread(judge.x), verdict < 17_000);
        assert_eq!(judge.verdict_in(12_000..30_000), Some(verdict));
    }
}

#[test]
fn signs_of_life_postpone_the_verdict_and_accusations_do_not() {
    let mut judge = Judge::among(6);
    judge.accuse(12_500, 10_000, 12_000, By::ThisNode);
    assert!(!judge.see(11_900));
    judge.accuse(14_500, 13_000, 14_000, By::Peer);
    assert_eq!(judge.verdict_in(14_500..30_000), Some(15_900));
}

#[test]
fn verdict_leaves_time_to_refute() {
    for (round, heard_at, verdict) in [(1, 22_000, 23_500), (10, 20_000, 35_000)] {
        let mut judge = Judge::among(6);
        judge.knowledge.config.gossip_interval = Duration::from_secs(round);
        judge.accuse(heard_at, 10_000, 12_000, By::ThisNode);
        assert_eq!(judge.verdict_in(heard_at..60_000), Some(verdict));
    }
}

#[test]
fn rest_after_a_pause_goes_on_through_further_pauses() {
    let mut judge = Judge::among(6);
    judge.accuse(12_500, 10_000, 12_000, By::ThisNode);
    judge.pause(13_000, 15_000);
    assert_eq!(judge.verdict_in(15_000..16_000), None);
    judge.pause(16_000, 18_000);
    assert_eq!(judge.verdict_in(18_000..30_000), Some(18_500));
}

#[test]
fn only_a_long_pause_ends_the_probing() {
    let mut judge = Judge::among(6);
    judge.fail(Purpose::Round, 10_000, None);
    judge.pause(11_000, 21_000);
    assert!(!judge.suspicions().is_trusted(judge.x));
    judge.pause(22_000, 40_000);
    assert!(judge.suspicions().is_trusted(judge.x));
}

#[test]
fn missed_calls_make_a_member_unreachable_only_with_a_sign_of_life() {
    for is_alive in [false, true] {
        let mut judge = Judge::among(6);
        for call in [10_000, 40_000, 70_000] {
            judge.fail(Purpose::Round, call, None);
            judge.pause(call + 1_000, call + 20_000);
            if is_alive {
                judge.see(call + 20_000);
            }
        }
        assert_eq!(judge.tidings.detector.records.one_way.is_unreachable(judge.x), is_alive);
    }
}

#[test]
fn false_verdict_temporarily_extends_the_suspicion_time() {
    let mut judge = Judge::among(6);
    let mut verdict_after = |second: u64, lives_after: u64| {
        let begin = second * 1_000;
        judge.accuse(begin, begin, begin, By::ThisNode);
        let verdict = judge.verdict_in(begin..begin + 60_000).unwrap();
        assert!(judge.see(verdict + lives_after * 1_000));
        (verdict - begin) / 1_000
    };
    assert_eq!([100, 120, 140, 170, 200].map(|second| verdict_after(second, 1)), [4, 8, 12, 16, 16]);
    assert_eq!(verdict_after(900, 20), 4, "that is long ago");
    assert_eq!(verdict_after(930, 1), 4, "it may have been cut off, and was not slow");
}

#[test]
fn failure_counts_as_loss_only_if_the_member_is_alive() {
    for is_alive in [false, true] {
        let mut judge = Judge::among(6);
        judge.fail(Purpose::Round, 10_000, None);
        assert!(judge.policy(12_600).needs_final_check());
        judge.accuse(12_500, 10_000, 12_000, By::Peer);
        if is_alive {
            judge.see(12_600);
        }
        judge.tidings.detector.dismiss(judge.x);
        assert_eq!(judge.policy(12_600).needs_final_check(), is_alive);
    }
}

/// Every node probes a suspect only shortly before its verdict. Until then, a deaf suspect calls many of them.
#[test]
fn suspect_must_show_that_it_hears_unless_the_accusation_is_dubious() {
    let needs_token = |prepare: fn(&mut Judge)| {
        let mut judge = Judge::among(6);
        prepare(&mut judge);
        judge.tidings.detector.demands_token(judge.policy(30_000), judge.x)
    };
    assert!(needs_token(|judge| judge.accuse(30_000, 28_000, 29_500, By::Peer)));

    assert!(!needs_token(|_| ()), "it is trusted");
    assert!(!needs_token(|judge| judge.accuse(30_000, 10_000, 12_000, By::Peer)), "the accusation is withheld");
    let is_busy = |judge: &mut Judge| {
        judge.set_busy(27_000, true);
        judge.accuse(30_000, 28_000, 29_500, By::Peer);
    };
    assert!(!needs_token(is_busy), "it would return the token late");
}

#[test]
fn busy_member_is_probed_only_just_before_its_verdict() {
    let mut judge = Judge::among(6);
    judge.set_busy(9_000, true);
    judge.accuse(12_500, 10_000, 12_000, By::Peer);
    assert_eq!((judge.verdict_in(12_500..23_000), judge.knowledge.pacer.waiting()), (None, 0));
    assert_eq!((judge.verdict_in(23_000..23_050), judge.knowledge.pacer.waiting()), (None, 1));

    assert_eq!(judge.verdict_in(23_050..28_000), None, "silence does not replace the probe");
    judge.fail(Purpose::Probe, 27_500, None);
    assert_eq!(judge.verdict_in(28_000..30_000), Some(28_000));
}

#[test]
fn renewed_accusations_do_not_put_off_the_probe_of_a_busy_member() {
    let mut judge = Judge::among(6);
    judge.set_busy(9_000, true);
    for now in (10_000..24_000).step_by(1_000) {
        assert_eq!(judge.knowledge.pacer.waiting(), 0);
        judge.accuse(now, now, now, By::Peer);
        assert_eq!(judge.verdict_in(now..now + 1_000), None);
    }
    assert_eq!(judge.knowledge.pacer.waiting(), 1);
}

#[test]
fn probe_does_not_wait_for_a_member_that_has_recovered_or_refuses() {
    for (by, stays_busy) in [(By::Peer, false), (By::RefusedPeer, true)] {
        let mut judge = Judge::among(6);
        judge.set_busy(9_000, true);
        judge.accuse(12_500, 10_000, 12_000, by);
        assert_eq!(judge.verdict_in(12_500..15_000), None);
        judge.set_busy(15_000, stays_busy);
        assert_eq!(judge.verdict_in(15_000..20_000), None);

        assert_eq!(judge.knowledge.pacer.waiting(), 1);
        judge.fail(Purpose::Probe, 19_500, None);
        assert_eq!(judge.verdict_in(20_000..30_000), Some(20_000));
    }
}

#[test]
fn answer_restarts_the_wait_for_a_failed_probe() {
    let mut judge = Judge::among(6);
    judge.accuse(12_500, 10_000, 12_000, By::Peer);
    assert_eq!(judge.verdict_in(12_500..30_000), None);

    judge.tidings.detector.suspicions.renew_deadline(at(30_000), &judge.knowledge.config, judge.x);
    assert_eq!(judge.verdict_in(30_000..60_000), Some(50_000));
}

#[test]
fn deadline_brings_the_verdict_but_confirms_nothing() {
    let mut judge = Judge::among(6);
    judge.accuse(30_000, 10_000, 12_000, By::Peer);
    assert_eq!(judge.verdict_in(30_000..60_000), Some(50_000));
    assert_eq!(judge.verdict_in(50_000..60_000), None);
    assert!(!judge.suspicions().may_spread(judge.x));
}

/// Other nodes stop dialling a member that they cannot reach, and rely on its successor to miss its calls.
#[test]
fn node_expects_the_calls_of_a_predecessor_that_has_missed_a_dial() {
    let mut judge = Judge::among(2);
    let expected = |judge: &mut Judge| judge.prober(10_000).expected_callers();

    judge.knowledge.members.answered(&judge.id, Duration::from_millis(1));
    assert_eq!(expected(&mut judge), []);
    judge.knowledge.members.failed(&judge.id, at(10_000), Outcome::TimedOut);
    assert_eq!(expected(&mut judge), [judge.x]);
    judge.knowledge.members.answered(&judge.id, Duration::from_millis(1));
    assert_eq!(expected(&mut judge), []);
}

#[test]
fn unreachable_member_is_tried_within_eight_rounds_for_each_member() {
    let mut judge = Judge::among(6);
    judge.tidings.detector.records.one_way.mark_unreachable(judge.x);
    let mut dialled = Vec::new();
    for round in 0..8 * judge.knowledge.members.live_len() as u64 {
        judge.knowledge.rounds = round;
        judge.prober(10_000).try_unreachable_in_turn();
        dialled.extend(judge.knowledge.pacer.release(at(10_000), |_| false).map(|dial| dial.purpose));
    }
    assert_eq!(dialled, [Purpose::Round(judge.x)]);
}

#[test]
fn own_stall_explains_why_an_accusation_arrives_late() {
    let is_passed_on = |stall: Option<(u64, u64)>, now| {
        let mut judge = Judge::among(6);
        if let Some((from, until)) = stall {
            assert!(judge.knowledge.health.note_stall(at(from), at(until), &judge.knowledge.config));
        }
        judge.accuse(now, 18_000, 20_000, By::Peer);
        judge.suspicions().may_spread(judge.x)
    };
    assert_eq!([50_000, 50_001].map(|now| is_passed_on(Some((22_000, 30_000)), now)), [true, false]);

    assert_eq!([30_000, 30_001].map(|now| is_passed_on(None, now)), [true, false]);
    assert!(!is_passed_on(Some((10_000, 18_000)), 35_000), "the stall was over before the failure");
}
