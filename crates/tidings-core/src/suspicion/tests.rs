//! When a silent node is suspected and declared dead, and what refutes that.

use alloc::vec::Vec;
use core::time::Duration;

use super::cases::CaseEvidence;
use super::*;
use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, LastSeen};
use crate::config::Config;

const X: NodeHash = NodeHash(7);

fn config() -> Config {
    crate::testing::config("a")
}

fn at(millis: u64) -> Instant {
    Instant::from_millis(millis)
}

fn lived(millis: u64) -> LastSeen {
    LastSeen::at(at(millis))
}

/// A node whose peers 1 to 5 answer, with a case against X that was opened at 10 s.
fn with_case() -> Cases {
    let mut cases = Cases::default();
    (1..=5).for_each(|other| cases.answered(at(12_000), NodeHash(other)));
    cases.open(at(10_500), X, at(10_000), true);
    cases
}

/// What a node does about X, of which it has this account.
struct Suspect {
    cases: Cases,
    suspects: Suspects,
    account: Account,
    config: Config,
    is_busy: bool,
}

impl Suspect {
    fn seen_at(millis: u64) -> Suspect {
        Suspect {
            cases: Cases::default(),
            suspects: Suspects::default(),
            account: Account { incarnation: 0, seen: lived(millis), accusation: None, replaced: None },
            config: config(),
            is_busy: false,
        }
    }

    /// X is said to have been silent since then, and to have failed to answer. True: that is news.
    fn is_accused(&mut self, now: u64, since: u64, failed: u64, is_lone: bool) -> bool {
        let accusation = Some(Accusation::new(self.account.incarnation, lived(since), lived(failed)));
        self.account.merge(Account { accusation, ..self.account });
        let by = Accuser { id: &crate::testing::id("b", 1), strength: None, is_lone, port_refuses: false };
        self.suspects.follow(
            &mut self.cases,
            at(now),
            X,
            MemberStatus { account: &self.account, is_dead: false },
            Some(by),
            &self.config,
        )
    }

    /// X lived then. True: that refutes an accusation.
    fn is_seen(&mut self, millis: u64) -> bool {
        self.account.merge(Account { seen: lived(millis), ..self.account });
        self.suspects.follow(
            &mut self.cases,
            at(millis),
            X,
            MemberStatus { account: &self.account, is_dead: false },
            None,
            &self.config,
        )
    }

    fn is_dead(&mut self, now: u64) -> bool {
        self.suspects.next_verdict(
            crate::basics::time::Moment { now: at(now), active: at(now) },
            &self.config,
            |_| Some(self.account.seen),
            |_| self.is_busy.then_some(self.account.seen),
            |_, _| None,
        ) == Some(X)
    }
}

fn complete(cases: &mut Cases) -> Option<CaseEvidence> {
    cases.complete(at(12_500), X, 10, false, &config())
}

#[test]
fn evidence_needs_failures_on_several_paths_and_instants() {
    let mut cases = with_case();
    (0..100).for_each(|_| cases.fail(X, at(10_000), None));
    assert_eq!(complete(&mut cases), None, "one path, one instant");
    (0..6).for_each(|instant| cases.fail(X, at(10_000 + 250 * instant), None));
    assert_eq!(complete(&mut cases), None, "one path");
    (1..=4).for_each(|path| cases.fail(X, at(11_000), Some(NodeHash(path))));
    let complete = complete(&mut cases).expect("five paths at six instants");
    assert_eq!((complete.start, complete.failed_at, complete.is_lone), (at(10_000), at(11_250), false));
    assert!(complete.evidence >= config().detection.threshold);
}

#[test]
fn probes_aborted_together_count_as_one_failure() {
    let evidence = |cases: &Cases| cases.so_far(X).unwrap().evidence;
    let mut cases = with_case();
    let (before, worth) = (evidence(&cases), cases.links.worth());
    (0..12).for_each(|_| cases.fail_closed_by_peer(X, at(10_000)));
    assert!((evidence(&cases) - before).abs() < 1e-9, "the exchange that opened the case failed then too");
    (0..12).for_each(|_| cases.fail_closed_by_peer(X, at(10_250)));
    assert!((evidence(&cases) - before - worth).abs() < 1e-9);
    // One that gets no answer in time is a failure of its own.
    cases.fail(X, at(10_250), None);
    assert!((evidence(&cases) - before - 2.0 * worth).abs() < 1e-9);
}

#[test]
fn probes_sent_before_a_case_opened_are_no_evidence() {
    let mut cases = with_case();
    for path in 1..=5 {
        (0..6).for_each(|instant| cases.fail(X, at(8_000 + 250 * instant), Some(NodeHash(path))));
    }
    (0..6).for_each(|instant| cases.fail(X, at(10_000 + 250 * instant), None));
    assert_eq!(complete(&mut cases), None);
}

#[test]
fn newer_sign_of_life_closes_a_suspicion_case() {
    let mut suspect = Suspect { cases: with_case(), ..Suspect::seen_at(9_000) };
    assert!(!suspect.is_seen(10_000) && suspect.cases.is_open(X));
    assert!(!suspect.is_seen(10_001) && !suspect.cases.is_open(X));
}

#[test]
fn unconfirmed_accuser_waits_double_except_in_two_node_clusters() {
    for (live, is_lone) in [(10, true), (2, false)] {
        let mut suspect = Suspect::seen_at(9_000);
        suspect.cases.open(at(10_500), X, at(10_000), false);
        (0..12).for_each(|instant| suspect.cases.fail(X, at(10_000 + 250 * instant), None));
        let complete = suspect.cases.complete(at(13_500), X, live, false, &config()).expect("no other path can be had");
        assert_eq!(complete.is_lone, is_lone);
        assert_eq!(suspect.is_accused(13_500, 10_000, 12_750, is_lone), !is_lone, "nobody else is told");
        let verdict = if is_lone { 18_000 } else { 15_000 };
        assert!(!suspect.is_dead(verdict - 1) && suspect.is_dead(verdict));
        assert_eq!(suspect.suspects.awaiting_verdict().count(), 0);
    }
}

#[test]
fn accusations_by_others_cancel_a_lone_accusers_extra_wait() {
    let mut suspect = Suspect::seen_at(9_000);
    suspect.is_accused(13_500, 10_000, 12_750, true);
    suspect.is_accused(13_600, 10_000, 12_750, false);
    assert!(!suspect.is_dead(15_099) && suspect.is_dead(15_100), "time to refute, and no more");
}

#[test]
fn later_accusations_do_not_postpone_the_verdict() {
    let mut suspect = Suspect::seen_at(11_000);
    assert!(suspect.is_accused(12_500, 10_000, 12_000, false));
    assert!(!suspect.is_seen(11_900), "it failed to answer later");
    for later in 1..=20 {
        let is_news = suspect.is_accused(12_500 + 100 * later, 10_000 + 100 * later, 12_000 + 100 * later, false);
        assert!(is_news, "whoever saw it live in between is to hear of that");
    }
    assert!(!suspect.is_accused(14_600, 10_000, 14_050, false), "that is the same failure, told by another way");
    assert!(!suspect.is_dead(15_899) && suspect.is_dead(15_900));
}

#[test]
fn suspect_seen_after_its_last_failure_is_cleared() {
    let mut suspect = Suspect::seen_at(9_000);
    suspect.is_accused(12_500, 10_000, 12_000, false);
    assert!(!suspect.is_seen(12_060) && suspect.is_seen(12_061));
    assert!(!suspect.is_dead(99_000));
}

#[test]
fn verdict_never_immediately_follows_an_accusation_or_pause() {
    let mut suspect = Suspect::seen_at(9_000);
    suspect.is_accused(20_000, 10_000, 12_000, false);
    assert!(!suspect.is_dead(21_499));
    suspect.suspects.rests_until = at(22_900);
    assert!(!suspect.is_dead(22_899) && suspect.is_dead(22_900));
}

#[test]
fn late_arriving_accusation_leaves_extra_time_to_refute() {
    for (heard_at, verdict) in [(22_000, 23_500), (22_001, 26_001)] {
        let mut suspect = Suspect::seen_at(9_000);
        suspect.is_accused(heard_at, 10_000, 12_000, false);
        assert!(!suspect.is_dead(verdict - 1) && suspect.is_dead(verdict));
    }
}

#[test]
fn false_verdict_temporarily_extends_the_suspicion_time() {
    let mut suspect = Suspect::seen_at(0);
    let mut verdict_after = |secs: u64, lives_after: u64| {
        let begin = secs * 1_000;
        suspect.is_accused(begin, begin, begin, false);
        let verdict = (0..60).find(|secs| suspect.is_dead(begin + secs * 1_000)).expect("nobody refutes it");
        assert!(suspect.is_seen(begin + (verdict + lives_after) * 1_000));
        verdict
    };
    assert_eq!([100, 200, 300, 400, 500].map(|secs| verdict_after(secs, 1)), [4, 8, 12, 16, 16]);
    assert_eq!(verdict_after(900, 20), 4, "that is long ago");
    assert_eq!(verdict_after(1_000, 1), 4, "it may have been cut off, and was not slow");
}

#[test]
fn suspect_has_at_least_one_round_to_refute() {
    let config = Config { gossip_interval: Duration::from_secs(10), ..config() };
    let mut suspect = Suspect { config, ..Suspect::seen_at(9_000) };
    suspect.is_accused(20_000, 10_000, 12_000, false);
    assert!(!suspect.is_dead(34_999) && suspect.is_dead(35_000));
}

#[test]
fn failure_weighs_less_on_a_lossy_network() {
    let mut cases = Cases::default();
    let quiet = cases.links.worth();
    (0..300).for_each(
        |number| if number % 4 == 0 { cases.links.exchange_succeeded() } else { cases.links.exchange_failed() },
    );
    assert!((0.74..0.85).contains(&cases.links.failure_ratio()), "{}", cases.links.failure_ratio());
    assert!(quiet > 1.2 && cases.links.worth() < 0.14, "{quiet} {}", cases.links.worth());
}

#[test]
fn failures_of_ended_nodes_do_not_affect_loss_estimate() {
    let mut suspect = Suspect::seen_at(9_000);
    let quiet = suspect.cases.links.failure_ratio();
    suspect.cases.open(at(10_500), X, at(10_000), true);
    let doubtful = suspect.cases.links.failure_ratio();
    suspect.is_accused(12_500, 10_000, 12_000, false);
    assert!(doubtful > quiet && suspect.cases.links.failure_ratio() < (quiet + doubtful) / 2.0);
    assert!(suspect.is_seen(12_100));
    assert!(suspect.cases.links.failure_ratio() > (quiet + doubtful) / 2.0, "it lives, so the link was bad");
}

#[test]
fn forgetting_a_suspect_does_not_raise_the_loss_estimate() {
    let mut suspect = Suspect::seen_at(9_000);
    suspect.cases.open(at(10_500), X, at(10_000), true);
    suspect.is_accused(12_500, 10_000, 12_000, false);
    let before = suspect.cases.links.failure_ratio();
    suspect.suspects.forget(&mut suspect.cases, X);
    assert!(suspect.cases.links.failure_ratio() <= before);
}

/// Returns the times of the next probes against X, in milliseconds, each with whether a helper is asked too.
fn turns(cases: &mut Cases, is_slow: bool, count: usize) -> Vec<(u64, bool)> {
    let next = || {
        let now = cases.next_due()?;
        let turn = cases.next_probe(now).and_then(|who| cases.plan_probe(now, who, is_slow, &config()))?;
        Some((now.as_nanos() / 1_000_000, turn.asks_helper))
    };
    core::iter::from_fn(next).take(count).collect()
}

#[test]
fn probe_spacing_adapts_to_loss_and_busy_members() {
    let usual = [(10_500, true), (10_625, false), (10_750, true), (10_875, false)];
    let mut healthy = with_case();
    (0..300).for_each(|_| healthy.links.exchange_succeeded());
    assert_eq!(turns(&mut healthy, false, 4), usual);
    assert_eq!(turns(&mut with_case(), true, 3), [(10_500, true), (11_500, true), (12_500, true)]);
    let mut lossy = with_case();
    (0..300).for_each(|_| lossy.links.exchange_failed());
    assert_eq!(turns(&mut lossy, false, 13).last(), Some(&(10_749, true)), "twelve in a batch, and never more");
}

#[test]
fn busy_suspect_gets_the_maximum_suspicion_time() {
    let busy = || {
        let mut suspect = Suspect { is_busy: true, ..Suspect::seen_at(10_000) };
        suspect.is_accused(12_500, 10_000, 12_000, false);
        suspect
    };
    let mut suspect = busy();
    assert_eq!((14..60).find(|second| suspect.is_dead(second * 1_000)), Some(26));
    let mut suspect = busy();
    assert!(!suspect.is_dead(14_000));
    suspect.is_busy = false;
    assert!(suspect.is_dead(15_000));
}

#[test]
fn inconclusive_suspicion_case_is_dropped() {
    let mut cases = with_case();
    let last = turns(&mut cases, false, 1_000).last().map(|(millis, _)| *millis);
    assert_eq!((last, cases.is_open(X), cases.next_due()), (Some(25_416), false, None));
}

#[test]
fn node_consults_peers_if_it_may_have_missed_a_refutation() {
    let asked = |failures, has_unreachable| {
        let mut suspect = Suspect::seen_at(10_000);
        (0..failures).for_each(|_| suspect.cases.links.exchange_failed());
        suspect.is_accused(13_000, 10_000, 12_900, false);
        assert!(!suspect.is_dead(14_000));
        suspect.suspects.next_last_call(&suspect.cases.links, at(14_000), has_unreachable).unwrap().1
    };
    assert_eq!(asked(0, false), 0);
    assert!(asked(5, false) > 0 && asked(0, true) > 0);
}
