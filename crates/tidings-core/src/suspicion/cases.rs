//! Detection by cases: no heartbeat is told on, and whoever does not answer is asked again, also through others.
//!
//! A regular exchange that fails opens a *case*, from the instant at which it was sent. Probes follow; each failure that
//! is reported is worth -log10 of the share of this node's own regular exchanges that fail, and any sign of life later
//! than the start closes the case. With enough evidence, by enough others and at enough instants, the case becomes an
//! *accusation*: silent since, last failed at. It is part of the member's [`Account`], which nodes tell each other. While
//! it stands, each of them suspects the member, and declares it dead once it has been silent for long enough.
//!
//! Nodes are named by numbers here, whatever stands behind them.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::time::Duration;

use crate::config::Config;
use crate::suspicion::{Account, Accuser};
use crate::time::{Instant, LastSeen, Timers};

/// No verdict sooner than this after an accusation is heard, nor after waking from a pause.
const FLOOR: Duration = Duration::from_millis(1_500);

/// An accusation is old when the node last failed to answer so long ago. Whoever hears of it only now was paused or cut off.
const OLD: Duration = Duration::from_secs(10);

/// Probes of one case follow each other by this.
pub(crate) const BATCH: Duration = Duration::from_millis(250);

/// A case that has not come to anything after so many batches is given up.
const MAX_BATCHES: u32 = 60;

/// Failures have to be reported by so many others, or as many as answer.
const PATHS: usize = 5;

/// ... and at so many instants.
const INSTANTS: u32 = 6;

/// Who has answered within this counts as one who answers.
const ANSWERS: Duration = Duration::from_secs(2);

/// So many answers are remembered.
const MAX_ANSWERS: usize = 64;

/// What the last exchange counts for in the share of those that fail: about a hundred make it.
const FADES: f64 = 0.99;

/// The probes of a second are enough for so many cases, whatever each of them asks for.
const FEW: usize = 2;

/// So many probes a second a case needs. Whoever has more cases than probes for them comes to no end with any.
const PROBES_A_CASE: usize = 12;

/// A node that lives again so soon after the verdict was declared dead wrongly: it is slow, or hard to reach.
const WRONGLY: Duration = Duration::from_secs(10);

/// For so long it is given more time then, each time as much again ...
const LENIENCY: Duration = Duration::from_secs(300);

/// ... up to so many times the usual.
const MOST_LENIENCY: u32 = 4;

/// If more exchanges than this fail, the news of a refutation may miss a node.
const LOSSY: f64 = 0.08;

/// A node that does not answer.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Case {
    /// Whether it counts in the share of exchanges that fail.
    is_counted: bool,
    start: Instant,
    failed_at: Instant,
    evidence: f64,
    paths: BTreeSet<u64>,
    instants: u64,
    /// The instants of this node's own probes that were not answered.
    own_instants: u64,
    batches: u32,
    /// It has not failed to answer, for it never does, but to call.
    is_missing: bool,
}

/// What this node does about a member against which an accusation stands.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Suspicion {
    /// The last failure that others were told of.
    failed_at: LastSeen,
    /// When the verdict was due, once there is one.
    decided: Option<Instant>,
    /// Nobody answers this node, and nobody else accuses the member. So the verdict takes twice as long.
    is_lone: bool,
    /// Whether an exchange of this node's failed that counts only if the member lives after all.
    is_uncounted: bool,
}

/// Evidence that is complete.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Complete {
    pub(crate) start: Instant,
    pub(crate) failed_at: Instant,
    pub(crate) evidence: f64,
    /// Nobody else answers.
    pub(crate) is_lone: bool,
}

/// The cases and suspicions of one node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Cases {
    open: BTreeMap<u64, Case>,
    suspicions: BTreeMap<u64, Suspicion>,
    /// When there is to be a verdict on a suspect.
    verdicts: Timers<u64>,
    /// When others are asked whether a suspect has refuted.
    last_calls: Timers<u64>,
    /// When the next probes of a case are due.
    batches: Timers<u64>,
    succeeded: f64,
    failed: f64,
    answers: VecDeque<(Instant, u64)>,
    woke_at: Option<Instant>,
    /// The members that were declared dead wrongly: how often, and until when that counts.
    false_verdicts: BTreeMap<u64, (u32, Instant)>,
}

impl Default for Cases {
    fn default() -> Cases {
        Cases {
            open: BTreeMap::new(),
            suspicions: BTreeMap::new(),
            verdicts: Timers::default(),
            last_calls: Timers::default(),
            batches: Timers::default(),
            succeeded: 10.0,
            failed: 0.1,
            answers: VecDeque::new(),
            woke_at: None,
            false_verdicts: BTreeMap::new(),
        }
    }
}

impl Cases {
    /// A regular exchange was answered.
    pub(crate) fn exchange_succeeded(&mut self) {
        self.succeeded = self.succeeded * FADES + 1.0;
        self.failed *= FADES;
    }

    /// A regular exchange with one who is not suspected was not.
    pub(crate) fn exchange_failed(&mut self) {
        self.failed = self.failed * FADES + 1.0;
        self.succeeded *= FADES;
    }

    /// The share of this node's own regular exchanges that fail, with its uncertainty added.
    pub(crate) fn failure_ratio(&self) -> f64 {
        let all = self.succeeded + self.failed;
        let share = self.failed / all;
        (share + sqrt(share * (1.0 - share) / all) + 0.01).clamp(0.03, 0.98)
    }

    /// What one failure is worth.
    fn worth(&self) -> f64 {
        -log10(self.failure_ratio())
    }

    /// Somebody has answered this node.
    pub(crate) fn answered(&mut self, now: Instant, who: u64) {
        while self.answers.front().is_some_and(|(at, _)| *at + ANSWERS <= now) || self.answers.len() >= MAX_ANSWERS {
            self.answers.pop_front();
        }
        self.answers.retain(|(_, other)| *other != who);
        self.answers.push_back((now, who));
        self.open.get_mut(&who).into_iter().for_each(|case| case.own_instants = 0);
    }

    /// Those who have answered lately.
    pub(crate) fn answerers(&self, now: Instant) -> impl Iterator<Item = u64> {
        self.answers.iter().filter(move |(at, _)| *at + ANSWERS > now).map(|(_, who)| *who)
    }

    /// This process was stopped until now: what it took for silence was its own.
    pub(crate) fn wake(&mut self, now: Instant) {
        self.open.clear();
        self.batches = Timers::default();
        self.woke_at = Some(now);
    }

    /// Whether something sent then was sent before this process was last stopped.
    pub(crate) fn is_before_pause(&self, sent: Instant) -> bool {
        self.woke_at.is_some_and(|woke_at| sent < woke_at)
    }

    /// Whether there is a case, or an accusation.
    pub(crate) fn is_about(&self, who: u64) -> bool {
        self.open.contains_key(&who) || self.is_suspected(who)
    }

    /// Whether an accusation stands against a member, with or without a verdict.
    pub(crate) fn is_suspected(&self, who: u64) -> bool {
        self.suspicions.contains_key(&who)
    }

    /// Whether nobody but this node accuses a member, and nobody answers this node. Others are not told of that.
    pub(crate) fn is_lone(&self, who: u64) -> bool {
        self.suspicions.get(&who).is_some_and(|suspicion| suspicion.is_lone)
    }

    /// Whether a member was declared dead.
    pub(crate) fn is_dead(&self, who: u64) -> bool {
        self.suspicions.get(&who).is_some_and(|suspicion| suspicion.decided.is_some())
    }

    /// Those who are suspected and not declared dead yet, unless nobody but this node does.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = u64> {
        self.verdicts.iter().map(|(_, who)| *who).filter(|who| !self.is_lone(*who))
    }

    /// How many are suspected.
    pub(crate) fn suspects_len(&self) -> usize {
        self.verdicts.len()
    }

    /// How many do not answer: cases, and suspects.
    pub(crate) fn len(&self) -> usize {
        self.open.len() + self.verdicts.len()
    }

    /// Those who were declared dead.
    pub(crate) fn dead(&self) -> impl Iterator<Item = u64> {
        self.suspicions.iter().filter(|(_, suspicion)| suspicion.decided.is_some()).map(|(who, _)| *who)
    }

    /// An exchange that was sent then has failed. `is_counted`: it is one of those whose share that fail is measured.
    pub(crate) fn open(&mut self, now: Instant, who: u64, sent: Instant, is_counted: bool, config: &Config) {
        let most = (config.detection.probe_budget as usize / PROBES_A_CASE).max(1);
        if self.is_about(who) || self.open.len() >= most {
            return;
        }
        if is_counted {
            self.exchange_failed();
        }
        let case = Case {
            is_counted,
            start: sent,
            failed_at: sent,
            evidence: 0.0,
            paths: BTreeSet::new(),
            instants: 0,
            own_instants: 0,
            batches: 0,
            is_missing: false,
        };
        self.open.insert(who, case);
        self.batches.set(who, now);
        self.fail(who, sent, 0);
    }

    /// A node that cannot be dialled called regularly, and last then.
    pub(crate) fn open_missing(&mut self, now: Instant, who: u64, called_at: Instant, config: &Config) {
        if !self.is_about(who) {
            self.open(now, who, called_at, false, config);
            self.open.get_mut(&who).into_iter().for_each(|case| case.is_missing = true);
        }
    }

    /// So many of the exchanges that failed say nothing of the links.
    pub(crate) fn discount(&mut self, failures: u8) {
        self.failed = (self.failed - f64::from(failures)).max(0.0);
    }

    /// At how many instants a node that is a case has not answered this one.
    pub(crate) fn unanswered(&self, who: u64) -> u32 {
        self.open.get(&who).map_or(0, |case| case.own_instants.count_ones())
    }

    /// Whether those are to be asked whom a node calls if it can only dial. Most cases are closed before.
    pub(crate) fn is_time_for_watchers(&self, who: u64) -> bool {
        self.open.get(&who).is_some_and(|case| (3..=6).contains(&case.batches))
    }

    /// A probe that was sent then was not answered; `path`: by whose report, 0 for this node's own.
    pub(crate) fn fail(&mut self, who: u64, sent: Instant, path: u64) {
        let worth = self.worth();
        let Some(case) = self.open.get_mut(&who).filter(|case| sent >= case.start) else { return };
        case.evidence += worth;
        case.failed_at = case.failed_at.max(sent);
        if case.paths.len() < MAX_ANSWERS {
            case.paths.insert(path);
        }
        case.instants |= instant_of(sent);
        if path == 0 {
            case.own_instants |= instant_of(sent);
        }
    }

    /// The peer closed the connection of a probe that was sent then, without an answer. A node with no place left does that
    /// to all probes of a moment, so they count as one failure together. They do count: a proxy does the same when the node
    /// behind it has crashed.
    pub(crate) fn fail_cut_off(&mut self, who: u64, sent: Instant) {
        if self.open.get(&who).is_some_and(|case| case.instants & instant_of(sent) == 0) {
            self.fail(who, sent, 0);
        }
    }

    /// What is known of a case whose evidence is complete. `live`: how many live nodes are known, this one too. `is_called`:
    /// others dial this node.
    pub(crate) fn complete(
        &self,
        now: Instant,
        who: u64,
        live: usize,
        is_called: bool,
        config: &Config,
    ) -> Option<Complete> {
        let case = self.open.get(&who)?;
        let others = self.answerers(now).filter(|other| *other != who).count();
        let most = live.saturating_sub(2).max(1);
        let is_lone = others == 0;
        let paths = if is_lone { 1 } else { PATHS.min(others + 1).max(2).min(most) };
        let is_complete = case.evidence >= config.detection.threshold
            && case.paths.len() >= paths
            && case.instants.count_ones() >= INSTANTS;
        if !is_complete {
            return None;
        }
        let Case { start, failed_at, evidence, .. } = *case;
        // That nobody else answers is nothing new where others can only dial as well.
        Some(Complete { start, failed_at, evidence, is_lone: is_lone && live > 2 && !(case.is_missing && is_called) })
    }

    /// What is known of a case so far, for an accuser with other evidence.
    pub(crate) fn so_far(&self, who: u64) -> Option<Complete> {
        let Case { start, failed_at, evidence, .. } = *self.open.get(&who)?;
        Some(Complete { start, failed_at, evidence, is_lone: false })
    }

    /// Ends a case, whatever came of it. True: its failure counts in the share of those that fail.
    pub(crate) fn close(&mut self, who: u64) -> bool {
        let Some(case) = self.open.remove(&who) else { return false };
        self.batches.cancel(&who);
        case.is_counted
    }

    /// Follows what is known of a member. `by`: who accuses it now. True: others are to hear of the accusation, or that it is
    /// refuted.
    pub(crate) fn follow(
        &mut self,
        now: Instant,
        who: u64,
        (account, is_dead): (&Account, bool),
        by: Option<Accuser<'_>>,
        config: &Config,
    ) -> bool {
        if self.open.get(&who).is_some_and(|case| account.seen > LastSeen::at(case.start)) {
            self.close(who);
        }
        let Some(accusation) = account.standing() else { return self.refute(who, account.seen.instant()) };
        let (silent_since, failed_at) = (accusation.silent_since, accusation.failed_at);
        let usual_patience = self.patience(now, who, false);
        if let Some(known) = self.suspicions.get_mut(&who) {
            if known.is_lone && by.is_some_and(|by| !by.is_lone) {
                // Others find it silent, too.
                known.is_lone = false;
                if known.decided.is_none() {
                    self.verdicts.set(who, due_of(now, silent_since, usual_patience, config));
                }
            }
            let is_news = failed_at.is_later_than(known.failed_at);
            known.failed_at = if is_news { failed_at } else { known.failed_at };
            return is_news;
        }
        let is_lone = by.is_some_and(|by| by.is_lone);
        // The silence of a dead member says nothing about the links. Otherwise a node that sees many vanish at once would take
        // all links for bad, and need many times the evidence.
        let is_uncounted = self.close(who);
        self.discount(u8::from(is_uncounted));
        let mut due = due_of(now, silent_since, self.patience(now, who, is_lone), config);
        // When a partition ends, one side accuses everybody on the other, and so many refute at once that it takes longer.
        if failed_at.silence(now) > OLD {
            due = due.max(now + config.detection.suspicion_time);
        }
        let decided = is_dead.then_some(now);
        self.suspicions.insert(who, Suspicion { failed_at, decided, is_lone, is_uncounted });
        if !is_dead {
            self.verdicts.set(who, due);
            if self.failure_ratio() > LOSSY && self.verdicts.len() <= FEW {
                self.last_calls.set(who, due - FLOOR / 3);
            }
        }
        !is_lone
    }

    /// No accusation stands against a member any more, which was last seen then. True: one did.
    fn refute(&mut self, who: u64, seen: Instant) -> bool {
        // A node that nobody answers finds everybody dead, which says nothing about them.
        let verdict = self.suspicions.get(&who).filter(|suspicion| !suspicion.is_lone).and_then(|of| of.decided);
        if verdict.is_some_and(|decided| seen < decided + WRONGLY) {
            let before =
                self.false_verdicts.get(&who).filter(|(_, until)| seen < *until).map_or(0, |(times, _)| *times);
            self.false_verdicts.retain(|_, (_, until)| seen < *until);
            self.false_verdicts.insert(who, ((before + 1).min(MOST_LENIENCY - 1), seen + LENIENCY));
        }
        self.end_suspicion(who)
    }

    /// How many times the usual time passes before a verdict.
    fn patience(&self, now: Instant, who: u64, is_lone: bool) -> u32 {
        let false_verdicts = self.false_verdicts.get(&who).filter(|(_, until)| now < *until);
        (1 + false_verdicts.map_or(0, |(times, _)| *times)) * if is_lone { 2 } else { 1 }
    }

    fn end_suspicion(&mut self, who: u64) -> bool {
        let Some(suspicion) = self.suspicions.remove(&who) else { return false };
        if suspicion.is_uncounted {
            self.exchange_failed();
        }
        self.last_calls.cancel(&who);
        self.verdicts.cancel(&who);
        true
    }

    /// The next whose time is over, as a verdict. `seen`: when a member was last seen. That postpones its verdict; a later
    /// accusation does not, or each accuser would.
    pub(crate) fn next_verdict(
        &mut self,
        now: Instant,
        config: &Config,
        seen: impl Fn(u64) -> Option<LastSeen>,
    ) -> Option<u64> {
        while let Some((due, who)) = self.verdicts.pop(now) {
            let Some(seen) = seen(who) else { continue };
            let usual = due_of(Instant::ZERO, seen, self.patience(now, who, self.is_lone(who)), config);
            let rested = self.woke_at.map_or(Instant::ZERO, |at| at + time_to_refute(config));
            let later = usual.max(rested);
            if later > due && later > now {
                self.verdicts.set(who, later);
                continue;
            }
            self.decide(who, due);
            return Some(who);
        }
        None
    }

    /// Whether a suspect may be declared dead before its time: the accusation is fresh, and nothing calls for patience.
    pub(crate) fn may_hurry(&self, now: Instant, who: u64, config: &Config) -> bool {
        self.suspicions.get(&who).is_some_and(|suspicion| {
            let is_fresh = suspicion.failed_at.silence(now) < config.detection.suspicion_time;
            is_fresh && suspicion.decided.is_none() && self.patience(now, who, suspicion.is_lone) == 1
        })
    }

    /// A suspect is dead from then on.
    pub(crate) fn decide(&mut self, who: u64, at: Instant) {
        self.verdicts.cancel(&who);
        self.suspicions.get_mut(&who).into_iter().for_each(|suspicion| suspicion.decided = Some(at));
    }

    /// The next suspect whose verdict is near, and how many others to ask about it so that one of them answers.
    pub(crate) fn next_last_call(&mut self, now: Instant) -> Option<(u64, u32)> {
        let (_, who) = self.last_calls.pop(now)?;
        let enough = (1..8).find(|asked| f64::from(*asked) * self.worth() >= 2.0).unwrap_or(8);
        Some((who, if self.is_dead(who) { 0 } else { enough }))
    }

    /// The next case whose batch of probes is due.
    pub(crate) fn next_batch(&mut self, now: Instant) -> Option<u64> {
        while let Some((_, who)) = self.batches.pop(now) {
            let Some(case) = self.open.get_mut(&who) else { continue };
            case.batches = case.batches.saturating_add(1);
            if case.batches > MAX_BATCHES {
                self.open.remove(&who);
                continue;
            }
            self.batches.set(who, now + BATCH);
            return Some(who);
        }
        None
    }

    /// How many probes the next batch is to have, those through others too.
    pub(crate) fn probes(&self, who: u64, config: &Config) -> usize {
        let first = self.open.get(&who).is_some_and(|case| case.batches == 1);
        // One that is alone has all that it may need at once; of many each has what it needs in as many batches as there have to
        // be anyway.
        let (least, part) = if self.open.len() > FEW { (1, 0.1) } else { (4, 0.6) };
        let wanted = part * config.detection.threshold / self.worth();
        let most = if first { 6 } else { 16 };
        (least..=most).find(|number| *number as f64 >= wanted).unwrap_or(most)
    }

    /// When there is something to do.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.verdicts.next().into_iter().chain(self.batches.next()).chain(self.last_calls.next()).min()
    }

    /// Forgets a node.
    pub(crate) fn forget(&mut self, who: u64) {
        self.false_verdicts.remove(&who);
        self.close(who);
        self.end_suspicion(who);
    }
}

/// The bit of an instant: those of one batch of probes share it.
fn instant_of(sent: Instant) -> u64 {
    1 << (sent.as_nanos() / u64::try_from(BATCH.as_nanos()).unwrap_or(1) % 64)
}

/// From an accusation to the verdict: rumours of a refutation miss a node now and then, so a regular exchange of its own has to
/// lie between.
pub(crate) fn time_to_refute(config: &Config) -> Duration {
    FLOOR.max(config.gossip_interval * 3 / 2)
}

fn due_of(now: Instant, start: LastSeen, times: u32, config: &Config) -> Instant {
    start.plus(config.detection.suspicion_time * times).instant().max(now + time_to_refute(config))
}

/// The square root of a small positive number, to six digits: there is none without `std`.
fn sqrt(number: f64) -> f64 {
    if number <= 0.0 {
        return 0.0;
    }
    let mut root = if number > 1.0 { number } else { 1.0 };
    for _ in 0..32 {
        root = 0.5 * (root + number / root);
    }
    root
}

/// The decimal logarithm of a number from 1/100 to 1, to six digits.
fn log10(number: f64) -> f64 {
    const LN_10: f64 = core::f64::consts::LN_10;
    // The series of artanh, after the number is brought near 1.
    let (mut mantissa, mut twos) = (number, 0.0);
    while mantissa < 0.75 && twos < 64.0 {
        mantissa *= 2.0;
        twos += 1.0;
    }
    let quotient = (mantissa - 1.0) / (mantissa + 1.0);
    let square = quotient * quotient;
    let (mut term, mut sum) = (quotient, 0.0);
    for odd in [1.0, 3.0, 5.0, 7.0, 9.0, 11.0, 13.0] {
        sum += term / odd;
        term *= square;
    }
    (2.0 * sum - twos * core::f64::consts::LN_2) / LN_10
}

#[cfg(test)]
mod tests;
