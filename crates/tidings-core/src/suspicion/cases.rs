//! Failure detection by probes. No heartbeats are relayed; a member that does not answer is probed, directly and
//! through other nodes.
//!
//! A failed regular exchange opens a *case*, which starts when the exchange was sent. Probes follow. Each failure is
//! worth -log10 of the failure ratio of this node's own regular exchanges, and any sign of life after the start closes
//! the case. With enough evidence, from enough nodes and at enough instants, the case becomes an *accusation*: since
//! when the member has been silent, and when it last failed to answer. That is part of the member's [`Account`], which
//! nodes tell each other. While it stands, each node suspects the member, and declares it dead once it has been silent
//! for long enough.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::time::Duration;

use crate::config::Config;
use crate::id::hash::NodeHash;
use crate::suspicion::{Account, Accuser};
use crate::time::{Instant, LastSeen, Timers};

/// The minimum time until a verdict, after hearing an accusation or waking from a pause.
const FLOOR: Duration = Duration::from_millis(1_500);

/// An accusation is old if its last failure is longer ago than this. A node that hears it only then was paused or cut
/// off.
const OLD: Duration = Duration::from_secs(10);

/// The length of a *batch*: the probes of a case that count as sent at the same instant.
pub(crate) const BATCH: Duration = Duration::from_millis(250);

/// The number of batches after which an inconclusive case is dropped.
const MAX_BATCHES: u32 = 60;

/// The number of nodes, including this one, that must report a failure. Fewer suffice if fewer answer.
const PATHS: usize = 5;

/// The number of distinct instants (see `instant_of`) at which probes must have failed.
const INSTANTS: u32 = 6;

/// How long a peer counts as answering after its last answer.
const ANSWERS: Duration = Duration::from_secs(2);

/// The maximum number of answers remembered, and of reporting nodes per case.
const MAX_ANSWERS: usize = 64;

/// The decay per exchange of the counts behind the failure ratio. About the last hundred exchanges matter.
const FADES: f64 = 0.99;

/// The most direct probes in a batch, however little one failure is worth.
const MOST_A_BATCH: u32 = 12;

/// If the member or this node is busy, a batch has a single probe and lasts this many times as long.
const SLOWER: u32 = 4;

/// With up to this many cases or suspects, a node asks additional members about each.
const MOST_WITH_EXTRA_QUESTIONS: usize = 2;

/// A verdict was false if the member is alive again within this time. The member is slow or hard to reach.
const WRONGLY: Duration = Duration::from_secs(10);

/// How long a member gets extra time after a false verdict. Each false verdict adds one `suspicion_time`.
const LENIENCY: Duration = Duration::from_secs(300);

/// The limit on that extended time, in multiples of `suspicion_time`.
const MOST_LENIENCY: u32 = 4;

/// The failure ratio above which this node may miss the news of a refutation.
const LOSSY: f64 = 0.08;

/// The evidence against a member that does not answer.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Case {
    /// Whether the exchange that opened the case counts in the failure ratio.
    is_counted: bool,
    start: Instant,
    failed_at: Instant,
    evidence: f64,
    /// The nodes whose probes have failed. The default hash stands for this node.
    paths: BTreeSet<NodeHash>,
    instants: u64,
    /// The instants at which this node's own probes failed, as a bit set.
    own_instants: u64,
    /// The number of batches that have begun, and the probes that are left in the last one.
    batches: u32,
    probes_left: u32,
    /// The members that were asked to probe.
    helpers: BTreeSet<NodeHash>,
    /// Whether the member cannot be dialled, and the case was opened because it stopped calling.
    is_missing: bool,
}

/// This node's state for a member with a standing accusation.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Suspicion {
    /// The last failure that other nodes were told of.
    failed_at: LastSeen,
    /// When the verdict was due, once there is one.
    decided: Option<Instant>,
    /// Whether only this node accuses the member, while no peer answers this node. The verdict then takes twice as
    /// long.
    is_lone: bool,
    /// Whether a failed exchange was taken out of the failure ratio. It counts again if the member turns out to be
    /// alive.
    is_uncounted: bool,
}

/// What a case does beside a direct probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) begins_batch: bool,
    /// Whether to ask another member to probe.
    pub(crate) asks_helper: bool,
    /// How many of the member's successors to ask at the start of a batch.
    pub(crate) successors: usize,
}

/// The evidence of a completed case.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Complete {
    pub(crate) start: Instant,
    pub(crate) failed_at: Instant,
    pub(crate) evidence: f64,
    /// Whether no other peer answers this node either.
    pub(crate) is_lone: bool,
}

/// The cases and suspicions of one node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Cases {
    open: BTreeMap<NodeHash, Case>,
    suspicions: BTreeMap<NodeHash, Suspicion>,
    /// When each suspect's verdict is due.
    verdicts: Timers<NodeHash>,
    /// When to ask other nodes whether a suspect has refuted.
    last_calls: Timers<NodeHash>,
    /// When the next probe of each case is due.
    probes: Timers<NodeHash>,
    succeeded: f64,
    failed: f64,
    answers: VecDeque<(Instant, NodeHash)>,
    woke_at: Option<Instant>,
    /// The members that were wrongly declared dead: how often, and until when they get extra time.
    false_verdicts: BTreeMap<NodeHash, (u32, Instant)>,
}

impl Default for Cases {
    fn default() -> Cases {
        Cases {
            open: BTreeMap::new(),
            suspicions: BTreeMap::new(),
            verdicts: Timers::default(),
            last_calls: Timers::default(),
            probes: Timers::default(),
            succeeded: 10.0,
            failed: 0.1,
            answers: VecDeque::new(),
            woke_at: None,
            false_verdicts: BTreeMap::new(),
        }
    }
}

impl Cases {
    /// Records an answered regular exchange.
    pub(crate) fn exchange_succeeded(&mut self) {
        self.succeeded = self.succeeded * FADES + 1.0;
        self.failed *= FADES;
    }

    /// Records a failed regular exchange with a member that is not suspected.
    pub(crate) fn exchange_failed(&mut self) {
        self.failed = self.failed * FADES + 1.0;
        self.succeeded *= FADES;
    }

    /// Returns the share of this node's own regular exchanges that fail, plus a margin for its uncertainty.
    pub(crate) fn failure_ratio(&self) -> f64 {
        let all = self.succeeded + self.failed;
        let share = self.failed / all;
        let ratio = share + sqrt(share * (1.0 - share) / all) + 0.01;
        // Unlike `clamp`, this replaces NaN.
        if ratio > 0.03 { ratio.min(0.98) } else { 0.03 }
    }

    /// Returns the evidence that one failure is worth.
    fn worth(&self) -> f64 {
        -log10(self.failure_ratio())
    }

    /// Records that `who` has answered this node.
    pub(crate) fn answered(&mut self, now: Instant, who: NodeHash) {
        while self.answers.front().is_some_and(|(at, _)| *at + ANSWERS <= now) || self.answers.len() >= MAX_ANSWERS {
            self.answers.pop_front();
        }
        self.answers.retain(|(_, other)| *other != who);
        self.answers.push_back((now, who));
        self.open.get_mut(&who).into_iter().for_each(|case| case.own_instants = 0);
    }

    /// Returns the peers that have answered recently.
    pub(crate) fn answerers(&self, now: Instant) -> impl Iterator<Item = NodeHash> {
        self.answers.iter().filter(move |(at, _)| *at + ANSWERS > now).map(|(_, who)| *who)
    }

    /// Handles the end of a pause of this process. Drops all open cases, because the silence was this node's own.
    pub(crate) fn wake(&mut self, now: Instant) {
        self.open.clear();
        self.probes = Timers::default();
        self.woke_at = Some(now);
    }

    /// Returns whether `sent` is before the end of this process's last pause.
    pub(crate) fn is_before_pause(&self, sent: Instant) -> bool {
        self.woke_at.is_some_and(|woke_at| sent < woke_at)
    }

    /// Returns whether there is a case or an accusation against `who`.
    pub(crate) fn is_about(&self, who: NodeHash) -> bool {
        self.open.contains_key(&who) || self.is_suspected(who)
    }

    /// Returns whether an accusation stands against `who`, with or without a verdict.
    pub(crate) fn is_suspected(&self, who: NodeHash) -> bool {
        self.suspicions.contains_key(&who)
    }

    /// Returns whether only this node accuses `who`, while no peer answers this node. Such an accusation is not spread.
    pub(crate) fn is_lone(&self, who: NodeHash) -> bool {
        self.suspicions.get(&who).is_some_and(|suspicion| suspicion.is_lone)
    }

    /// Returns whether `who` was declared dead.
    pub(crate) fn is_dead(&self, who: NodeHash) -> bool {
        self.suspicions.get(&who).is_some_and(|suspicion| suspicion.decided.is_some())
    }

    /// Returns the suspects that await a verdict, except those with a lone accusation (see `is_lone`).
    pub(crate) fn suspects(&self) -> impl Iterator<Item = NodeHash> {
        self.verdicts.iter().map(|(_, who)| *who).filter(|who| !self.is_lone(*who))
    }

    /// Returns the number of suspects that await a verdict.
    pub(crate) fn suspects_len(&self) -> usize {
        self.verdicts.len()
    }

    /// Returns the number of open cases plus suspects that await a verdict.
    pub(crate) fn len(&self) -> usize {
        self.open.len() + self.verdicts.len()
    }

    /// Returns the members that were declared dead.
    pub(crate) fn dead(&self) -> impl Iterator<Item = NodeHash> {
        self.suspicions.iter().filter(|(_, suspicion)| suspicion.decided.is_some()).map(|(who, _)| *who)
    }

    /// Opens a case for a failed exchange that was sent at `sent`. If `is_counted`, it counts in the failure ratio.
    pub(crate) fn open(&mut self, now: Instant, who: NodeHash, sent: Instant, is_counted: bool) {
        if self.is_about(who) {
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
            probes_left: 0,
            helpers: BTreeSet::new(),
            is_missing: false,
        };
        self.open.insert(who, case);
        self.probes.set(who, now);
        self.fail(who, sent, None);
    }

    /// Opens a case for a member that cannot be dialled and has stopped its regular calls, the last at `called_at`.
    pub(crate) fn open_missing(&mut self, now: Instant, who: NodeHash, called_at: Instant) {
        if !self.is_about(who) {
            self.open(now, who, called_at, false);
            self.open.get_mut(&who).into_iter().for_each(|case| case.is_missing = true);
        }
    }

    /// Moves the start of an open case back to `start`, by when the member is said to have ended.
    pub(crate) fn backdate(&mut self, who: NodeHash, start: Instant) {
        self.open.get_mut(&who).into_iter().for_each(|case| case.start = case.start.min(start));
    }

    /// Takes failures that say nothing about the network out of the failure ratio.
    pub(crate) fn discount(&mut self, failures: u8) {
        self.failed = (self.failed - f64::from(failures)).max(0.0);
    }

    /// Returns at how many instants of its open case `who` failed to answer this node's own probes.
    pub(crate) fn unanswered(&self, who: NodeHash) -> u32 {
        self.open.get(&who).map_or(0, |case| case.own_instants.count_ones())
    }

    /// Returns whether to ask the member's watchers now: the nodes that it calls even if it cannot be dialled. Most
    /// cases close before then.
    pub(crate) fn is_time_for_watchers(&self, who: NodeHash) -> bool {
        self.open.get(&who).is_some_and(|case| (3..=6).contains(&case.batches))
    }

    /// Records a failed probe that was sent at `sent`. `relay` is the node that sent it, unless this node did.
    pub(crate) fn fail(&mut self, who: NodeHash, sent: Instant, relay: Option<NodeHash>) {
        let worth = self.worth();
        let Some(case) = self.open.get_mut(&who).filter(|case| sent >= case.start) else { return };
        case.evidence += worth;
        case.failed_at = case.failed_at.max(sent);
        if case.paths.len() < MAX_ANSWERS {
            case.paths.insert(relay.unwrap_or_default());
        }
        case.instants |= instant_of(sent);
        if relay.is_none() {
            case.own_instants |= instant_of(sent);
        }
    }

    /// Records a probe whose connection the peer closed without an answer. A node at its connection limit does that to
    /// all probes of a moment, so together they count as one failure. They do count, because a proxy does the same when
    /// the node behind it has crashed.
    pub(crate) fn fail_closed_by_peer(&mut self, who: NodeHash, sent: Instant) {
        if self.open.get(&who).is_some_and(|case| case.instants & instant_of(sent) == 0) {
            self.fail(who, sent, None);
        }
    }

    /// Returns the case's evidence if it suffices for an accusation. `live` is the number of live nodes, including this
    /// one. `is_called` says whether other nodes dial this node.
    pub(crate) fn complete(
        &self,
        now: Instant,
        who: NodeHash,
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
        // A lack of answers does not mean isolation if the other nodes cannot be dialled either.
        Some(Complete { start, failed_at, evidence, is_lone: is_lone && live > 2 && !(case.is_missing && is_called) })
    }

    /// Returns the case's evidence so far, for a caller that accuses on other grounds.
    pub(crate) fn so_far(&self, who: NodeHash) -> Option<Complete> {
        let Case { start, failed_at, evidence, .. } = *self.open.get(&who)?;
        Some(Complete { start, failed_at, evidence, is_lone: false })
    }

    /// Closes a case, whatever its outcome. Returns whether its failure counts in the failure ratio.
    pub(crate) fn close(&mut self, who: NodeHash) -> bool {
        let Some(case) = self.open.remove(&who) else { return false };
        self.probes.cancel(&who);
        case.is_counted
    }

    /// Updates the case and suspicion of `who` from its account. `by` is the accuser, if this is an accusation. Returns
    /// whether to spread the accusation or its refutation.
    pub(crate) fn follow(
        &mut self,
        now: Instant,
        who: NodeHash,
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
                // Another node accuses the member too.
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
        // A dead member's silence says nothing about the network. If it counted, a node that sees many members vanish
        // at once would take all links for bad, and need many times the evidence.
        let is_uncounted = self.close(who);
        self.discount(u8::from(is_uncounted));
        let mut due = due_of(now, silent_since, self.patience(now, who, is_lone), config);
        // When a partition ends, each side accuses the whole other side. So many refutations take longer to spread.
        if failed_at.silence(now) > OLD {
            due = due.max(now + config.detection.suspicion_time);
        }
        let decided = is_dead.then_some(now);
        self.suspicions.insert(who, Suspicion { failed_at, decided, is_lone, is_uncounted });
        if !is_dead {
            self.verdicts.set(who, due);
            if self.verdicts.len() <= MOST_WITH_EXTRA_QUESTIONS {
                self.last_calls.set(who, due - FLOOR / 3);
            }
        }
        !is_lone
    }

    /// Ends the suspicion of a member that was last seen at `seen`, and records any false verdict. Returns whether it
    /// was suspected.
    fn refute(&mut self, who: NodeHash, seen: Instant) -> bool {
        // An isolated node declares all members dead, which says nothing about them.
        let verdict = self.suspicions.get(&who).filter(|suspicion| !suspicion.is_lone).and_then(|of| of.decided);
        if verdict.is_some_and(|decided| seen < decided + WRONGLY) {
            let times = self.patience(seen, who, false);
            self.false_verdicts.retain(|_, (_, until)| seen < *until);
            self.false_verdicts.insert(who, (times, seen + LENIENCY));
        }
        self.end_suspicion(who)
    }

    /// Returns the time until a verdict, in multiples of `suspicion_time`.
    fn patience(&self, now: Instant, who: NodeHash, is_lone: bool) -> u32 {
        let false_verdicts = self.false_verdicts.get(&who).filter(|(_, until)| now < *until);
        false_verdicts.map_or(1, |(times, _)| times.saturating_add(1).min(MOST_LENIENCY)) * if is_lone { 2 } else { 1 }
    }

    fn end_suspicion(&mut self, who: NodeHash) -> bool {
        let Some(suspicion) = self.suspicions.remove(&who) else { return false };
        if suspicion.is_uncounted {
            self.exchange_failed();
        }
        self.last_calls.cancel(&who);
        self.verdicts.cancel(&who);
        true
    }

    /// Declares the next due suspect dead, and returns it. `seen` returns when a member was last seen. A later sign of
    /// life postpones the verdict; a later accusation does not, or every accuser would delay it.
    ///
    /// `awaited_since` returns the start of a suspect's silence if it or this node is busy. The suspect then gets the
    /// longest time, for as long as that is so.
    pub(crate) fn next_verdict(
        &mut self,
        now: Instant,
        config: &Config,
        seen: impl Fn(NodeHash) -> Option<LastSeen>,
        awaited_since: impl Fn(NodeHash) -> Option<LastSeen>,
    ) -> Option<NodeHash> {
        while let Some((due, who)) = self.verdicts.pop(now) {
            let Some(seen) = seen(who) else { continue };
            let usual = due_of(Instant::ZERO, seen, self.patience(now, who, self.is_lone(who)), config);
            let rested = self.woke_at.map_or(Instant::ZERO, |at| at + time_to_refute(config));
            let longest = |since: LastSeen| since.plus(config.detection.suspicion_time * MOST_LENIENCY).instant();
            let awaited = awaited_since(who).map_or(Instant::ZERO, |since| longest(since).min(now + BATCH * SLOWER));
            let later = usual.max(rested).max(awaited);
            if later > due && later > now {
                self.verdicts.set(who, later);
                continue;
            }
            self.decide(who, due);
            return Some(who);
        }
        None
    }

    /// Returns whether a suspect may be declared dead early: the accusation is fresh, and the suspect gets no extra
    /// time.
    pub(crate) fn may_hurry(&self, now: Instant, who: NodeHash, config: &Config) -> bool {
        self.suspicions.get(&who).is_some_and(|suspicion| {
            let is_fresh = suspicion.failed_at.silence(now) < config.detection.suspicion_time;
            is_fresh && suspicion.decided.is_none() && self.patience(now, who, suspicion.is_lone) == 1
        })
    }

    /// Records the verdict that a suspect is dead as of `at`.
    pub(crate) fn decide(&mut self, who: NodeHash, at: Instant) {
        self.verdicts.cancel(&who);
        self.suspicions.get_mut(&who).into_iter().for_each(|suspicion| suspicion.decided = Some(at));
    }

    /// Returns the next suspect whose verdict is near, and how many nodes to ask about it so that one is likely to
    /// answer. It is worth asking only if this node may have missed a refutation: its links are lossy, or it
    /// `is_left_out` by some members when they pass news on.
    pub(crate) fn next_last_call(&mut self, now: Instant, is_left_out: bool) -> Option<(NodeHash, u32)> {
        let (_, who) = self.last_calls.pop(now)?;
        let enough = (1..8).find(|asked| f64::from(*asked) * self.worth() >= 2.0).unwrap_or(8);
        let may_have_missed = is_left_out || self.failure_ratio() > LOSSY;
        Some((who, if may_have_missed && !self.is_dead(who) { enough } else { 0 }))
    }

    /// Returns the next case whose probe is due. Call `take_turn` for it.
    pub(crate) fn next_probe(&mut self, now: Instant) -> Option<NodeHash> {
        self.probes.pop(now).map(|(_, who)| who)
    }

    /// Schedules a case's next probe, and returns what to do with this one. Returns `None` if the case is given up.
    ///
    /// Probes go one at a time, so the first answer saves the rest. They are spaced so that the evidence is complete
    /// when there have been enough instants. `is_slow` means that answers may be late, which more probes would make worse.
    pub(crate) fn take_turn(&mut self, now: Instant, who: NodeHash, is_slow: bool, config: &Config) -> Option<Turn> {
        let needed = config.detection.threshold / self.worth() / f64::from(INSTANTS);
        let a_batch = (1..MOST_A_BATCH).find(|probes| f64::from(*probes) >= needed).unwrap_or(MOST_A_BATCH);
        let (a_batch, batch) = if is_slow { (1, BATCH * SLOWER) } else { (a_batch, BATCH) };
        let case = self.open.get_mut(&who)?;
        let begins_batch = case.probes_left == 0;
        case.batches = case.batches.saturating_add(u32::from(begins_batch));
        case.probes_left = if begins_batch { a_batch } else { case.probes_left.min(a_batch) } - 1;
        // A relayed probe counts only if both the request and the report arrive, so most probes are direct.
        let asks_helper = (a_batch - case.probes_left) % 2 == 1;
        if case.batches > MAX_BATCHES {
            self.open.remove(&who);
            return None;
        }
        self.probes.set(who, now + batch / a_batch);
        let asks_successors = self.open.len() <= MOST_WITH_EXTRA_QUESTIONS && self.is_time_for_watchers(who);
        let successors = if asks_successors { 1 + usize::from(self.failure_ratio() > LOSSY) } else { 0 };
        Some(Turn { begins_batch, asks_helper, successors })
    }

    /// Records that `helper` is asked to probe `who`.
    pub(crate) fn asked(&mut self, who: NodeHash, helper: NodeHash) {
        if let Some(case) = self.open.get_mut(&who).filter(|case| case.helpers.len() < MAX_ANSWERS) {
            case.helpers.insert(helper);
        }
    }

    /// Returns the members that were asked to probe `who` in its open case.
    pub(crate) fn helpers(&self, who: NodeHash) -> impl Iterator<Item = NodeHash> {
        self.open.get(&who).into_iter().flat_map(|case| case.helpers.iter().copied())
    }

    /// Returns when the next timer is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.verdicts.next().into_iter().chain(self.probes.next()).chain(self.last_calls.next()).min()
    }

    /// Forgets a node.
    pub(crate) fn forget(&mut self, who: NodeHash) {
        self.false_verdicts.remove(&who);
        self.close(who);
        self.end_suspicion(who);
    }
}

/// Returns the bit for the `BATCH`-long time slot of `sent`. The probes of one batch share it.
fn instant_of(sent: Instant) -> u64 {
    1 << (sent.as_nanos() / u64::try_from(BATCH.as_nanos()).unwrap_or(1) % 64)
}

/// Returns the minimum time from an accusation to the verdict. The news of a refutation occasionally misses a node, so
/// one of that node's regular exchanges must fit in between.
pub(crate) fn time_to_refute(config: &Config) -> Duration {
    FLOOR.max(config.gossip_interval * 3 / 2)
}

fn due_of(now: Instant, start: LastSeen, times: u32, config: &Config) -> Instant {
    start.plus(config.detection.suspicion_time * times).instant().max(now + time_to_refute(config))
}

/// Returns the square root of a small positive number, to six digits. `f64::sqrt` needs `std`.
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

/// Returns the decimal logarithm of a number from 1/100 to 1, to six digits.
fn log10(number: f64) -> f64 {
    const LN_10: f64 = core::f64::consts::LN_10;
    // Scale the number to near 1, then use the series of artanh.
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
