//! Times the verdict on each accused member.
//!
//! While an accusation stands in a member's [`Account`], each node suspects the member, and declares it dead once it
//! has been silent for long enough. The member's record stores the outcome.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, LastSeen, Moment, Timers};
use crate::config::Config;
use crate::suspicion::cases::{BATCH, BUSY_SLOWDOWN, MAX_CASES_WITH_EXTRA_PROBES};
use crate::suspicion::links::Links;
use crate::suspicion::{Account, Accuser, Cases};

/// The minimum time until a verdict, after hearing an accusation or waking from a pause.
const MIN_TIME_TO_REFUTE: Duration = Duration::from_millis(1_500);

/// An accusation is old if its last failure is longer ago than this. A node that hears it only then was paused or cut
/// off.
const MAX_ACCUSATION_AGE: Duration = Duration::from_secs(10);

/// A verdict was false if the member is alive again within this time. The member is slow or hard to reach.
const FALSE_VERDICT_WINDOW: Duration = Duration::from_secs(10);

/// How long a member gets extra time after a false verdict. Each false verdict adds one `suspicion_time`.
const FLAP_DAMPING_PERIOD: Duration = Duration::from_secs(300);

/// The limit on that extended time, in multiples of `suspicion_time`.
const MAX_SUSPICION_MULTIPLIER: u32 = 4;

/// This node's state for a member with a standing accusation.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Suspicion {
    /// The last failure that other nodes were told of.
    failed_at: LastSeen,
    /// When the verdict was due, once there is one. It only serves to recognise a false verdict.
    verdict_at: Option<Instant>,
    /// Whether only this node accuses the member, while no peer answers this node. The verdict then takes twice as
    /// long.
    is_lone: bool,
    /// Whether a failed exchange was taken out of the failure ratio. It counts again if the member turns out to be
    /// alive.
    is_uncounted: bool,
}

/// A member's account, and whether this node has declared it dead.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberStatus<'a> {
    pub(crate) account: &'a Account,
    pub(crate) is_dead: bool,
}

/// The members with a standing accusation.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Suspects {
    suspicions: BTreeMap<NodeHash, Suspicion>,
    /// When each suspect's verdict is due.
    verdicts: Timers<NodeHash>,
    /// When to ask other nodes whether a suspect has refuted.
    last_calls: Timers<NodeHash>,
    /// The members that were wrongly declared dead: how often, and until when they get extra time.
    false_verdicts: BTreeMap<NodeHash, (u32, Instant)>,
    /// When this node last found that it had been cut off.
    pub(crate) cut_off_until: Instant,
    /// After a pause, no verdict comes before this active time.
    pub(crate) rests_until: Instant,
}

impl Suspects {
    /// Returns whether an accusation stands against `member`, with or without a verdict.
    pub(crate) fn is_suspected(&self, member: NodeHash) -> bool {
        self.suspicions.contains_key(&member)
    }

    /// Returns whether only this node accuses `member`, while no peer answers this node. Such an accusation is not
    /// spread.
    pub(crate) fn is_lone(&self, member: NodeHash) -> bool {
        self.suspicions.get(&member).is_some_and(|suspicion| suspicion.is_lone)
    }

    /// Returns the suspects that await a verdict, except those with a lone accusation (see `is_lone`).
    pub(crate) fn awaiting_verdict(&self) -> impl Iterator<Item = NodeHash> {
        self.verdicts.iter().map(|(_, member)| *member).filter(|member| !self.is_lone(*member))
    }

    /// Returns the number of suspects that await a verdict.
    pub(crate) fn awaiting_verdict_len(&self) -> usize {
        self.verdicts.len()
    }

    /// Returns the members against which an accusation stands, with or without a verdict.
    pub(crate) fn accused(&self) -> impl Iterator<Item = NodeHash> {
        self.suspicions.keys().copied()
    }

    /// Returns the accused members, each with its last failure.
    pub(crate) fn failures(&self) -> impl Iterator<Item = (NodeHash, LastSeen)> {
        self.suspicions.iter().map(|(member, suspicion)| (*member, suspicion.failed_at))
    }

    /// Returns the last failure of `member`, if it is accused.
    pub(crate) fn failed_at(&self, member: NodeHash) -> Option<LastSeen> {
        Some(self.suspicions.get(&member)?.failed_at)
    }

    /// Returns whether the accusation of `member` is old.
    pub(crate) fn is_old(&self, now: Instant, member: NodeHash) -> bool {
        self.failed_at(member).is_some_and(|failed_at| failed_at.silence(now) > MAX_ACCUSATION_AGE)
    }

    /// Returns the earliest time for the verdict that `member` awaits.
    pub(crate) fn verdict_due(&self, member: NodeHash) -> Option<Instant> {
        self.verdicts.get(&member)
    }

    /// Makes a verdict due that was held.
    pub(crate) fn resume(&mut self, member: NodeHash, now: Instant) {
        if self.awaits_verdict(member) {
            self.verdicts.set(member, now);
        }
    }

    /// Lets the verdict that `member` awaits come no sooner than `until`.
    pub(crate) fn postpone(&mut self, member: NodeHash, until: Instant) {
        if let Some(due) = self.verdicts.get(&member) {
            self.verdicts.set(member, due.max(until));
        }
    }

    /// Returns when `member` was declared dead, if that verdict stands.
    fn verdict_at(&self, member: NodeHash) -> Option<Instant> {
        self.suspicions.get(&member)?.verdict_at
    }

    pub(crate) fn has_verdict(&self, member: NodeHash) -> bool {
        self.verdict_at(member).is_some()
    }

    /// Returns whether a relayed sign of life is too old to overturn a verdict on `member`.
    ///
    /// Each slow relay dates an accusation earlier, until the member's real last sign of life seems to refute it. But the
    /// failure came before this node heard of it, and every verdict waits at least a `round` from then.
    ///
    /// Protocol: `stay-dead`.
    pub(crate) fn predates_verdict(&self, member: NodeHash, seen: LastSeen, round: Duration) -> bool {
        self.verdict_at(member).is_some_and(|verdict_at| seen.silence(verdict_at) >= round)
    }

    fn awaits_verdict(&self, member: NodeHash) -> bool {
        self.verdicts.get(&member).is_some()
    }

    /// Updates the case and suspicion of `member` from its account. `by` is the accuser, if this is an accusation.
    /// Returns whether to spread the accusation or its refutation.
    ///
    /// Protocol: `lone-accuser`, `old-accusation`, `death-is-no-loss`.
    pub(crate) fn follow(
        &mut self,
        cases: &mut Cases,
        now: Instant,
        member: NodeHash,
        MemberStatus { account, is_dead }: MemberStatus<'_>,
        by: Option<Accuser<'_>>,
        config: &Config,
    ) -> bool {
        cases.see(member, account.seen);
        let Some(accusation) = account.standing() else {
            return self.refute(&mut cases.links, member, account.seen.instant());
        };

        let silent_since = accusation.silent_since;
        let failed_at = accusation.failed_at;
        let usual_patience = self.patience(now, member, false);
        if let Some(known) = self.suspicions.get_mut(&member) {
            if known.is_lone && by.is_some_and(|by| !by.is_lone) {
                // Another node accuses the member too.
                known.is_lone = false;
                if self.verdicts.get(&member).is_some() {
                    self.verdicts.set(member, due_of(now, silent_since, usual_patience, config));
                }
            }
            let is_news = failed_at.is_later_than(known.failed_at);
            if is_news {
                known.failed_at = failed_at;
            }
            return is_news;
        }

        let is_lone = by.is_some_and(|by| by.is_lone);
        // A dead member's silence says nothing about the network. If it counted, a node that sees many members vanish
        // at once would take all links for bad, and need many times the evidence.
        let is_uncounted = cases.close(member);
        cases.links.discount(u8::from(is_uncounted));

        let mut due = due_of(now, silent_since, self.patience(now, member, is_lone), config);
        // When a partition ends, each side accuses the whole other side. So many refutations take longer to spread.
        if failed_at.silence(now) > MAX_ACCUSATION_AGE {
            due = due.max(now + config.detection.suspicion_time);
        }

        let verdict_at = if is_dead { Some(now) } else { None };
        self.suspicions.insert(member, Suspicion { failed_at, verdict_at, is_lone, is_uncounted });
        if !is_dead {
            self.verdicts.set(member, due);
            if self.verdicts.len() <= MAX_CASES_WITH_EXTRA_PROBES {
                self.last_calls.set(member, due - MIN_TIME_TO_REFUTE / 3);
            }
        }
        !is_lone
    }

    /// Ends the suspicion of a member that was last seen at `seen`, and records any false verdict. Returns whether it
    /// was suspected.
    ///
    /// Protocol: `flap-damping`.
    fn refute(&mut self, links: &mut Links, member: NodeHash, seen: Instant) -> bool {
        // An isolated node declares all members dead, which says nothing about them.
        let verdict = self.suspicions.get(&member).filter(|suspicion| !suspicion.is_lone).and_then(|of| of.verdict_at);
        if verdict.is_some_and(|at| at > self.cut_off_until && seen < at + FALSE_VERDICT_WINDOW) {
            let times = self.patience(seen, member, false);
            self.false_verdicts.retain(|_, (_, until)| seen < *until);
            self.false_verdicts.insert(member, (times, seen + FLAP_DAMPING_PERIOD));
        }
        let Some(suspicion) = self.end_suspicion(member) else { return false };
        // The member lives, so the failure was the network's after all.
        if suspicion.is_uncounted {
            links.exchange_failed();
        }
        true
    }

    /// Returns the time until a verdict, in multiples of `suspicion_time`. Each recent false verdict adds one, up to
    /// `MAX_SUSPICION_MULTIPLIER`, and a lone accusation doubles the result.
    fn patience(&self, now: Instant, member: NodeHash, is_lone: bool) -> u32 {
        let false_verdicts = self.false_verdicts.get(&member).filter(|(_, until)| now < *until);
        let patience = false_verdicts.map_or(1, |(times, _)| times.saturating_add(1).min(MAX_SUSPICION_MULTIPLIER));
        if is_lone { 2 * patience } else { patience }
    }

    /// Removes a suspicion and its timers.
    fn end_suspicion(&mut self, member: NodeHash) -> Option<Suspicion> {
        let suspicion = self.suspicions.remove(&member)?;
        self.last_calls.cancel(&member);
        self.verdicts.cancel(&member);
        Some(suspicion)
    }

    /// Returns the next suspect to declare dead. `seen` returns when a member was last seen. A later sign of life
    /// postpones the verdict; a later accusation does not, or every accuser would delay it.
    ///
    /// `awaited_since` returns the start of a suspect's silence if it or this node is busy. The suspect then gets the
    /// longest time, for as long as that is so. `hold` may hold a due verdict until the time that it returns, or `resume`.
    ///
    /// Protocol: `verdict`.
    pub(crate) fn next_verdict(
        &mut self,
        Moment { now, active }: Moment,
        config: &Config,
        seen: impl Fn(NodeHash) -> Option<LastSeen>,
        awaited_since: impl Fn(NodeHash) -> Option<LastSeen>,
        mut hold: impl FnMut(NodeHash, bool) -> Option<Instant>,
    ) -> Option<NodeHash> {
        while let Some((due, member)) = self.verdicts.pop(now) {
            let Some(seen) = seen(member) else { continue };
            let usual = due_of(Instant::ZERO, seen, self.patience(now, member, self.is_lone(member)), config);
            let rested = now + self.rests_until.saturating_duration_since(active);
            let awaited = match awaited_since(member) {
                Some(since) => {
                    let longest = since.plus(config.detection.suspicion_time * MAX_SUSPICION_MULTIPLIER).instant();
                    // Look again soon: the wait ends when neither node is busy any more.
                    longest.min(now + BATCH * BUSY_SLOWDOWN)
                }
                None => Instant::ZERO,
            };
            let later = usual.max(rested).max(awaited);
            if later > now {
                self.verdicts.set(member, later);
                continue;
            }
            if let Some(until) = hold(member, awaited_since(member).is_some()) {
                self.verdicts.set(member, until);
                continue;
            }

            self.decide(member, due);
            return Some(member);
        }
        None
    }

    /// Returns whether a suspect may be declared dead early: the accusation is fresh, and the suspect gets no extra
    /// time.
    pub(crate) fn may_hurry(&self, now: Instant, member: NodeHash, config: &Config) -> bool {
        self.suspicions.get(&member).is_some_and(|suspicion| {
            let is_fresh = suspicion.failed_at.silence(now) < config.detection.suspicion_time;
            is_fresh && self.awaits_verdict(member) && self.patience(now, member, suspicion.is_lone) == 1
        })
    }

    /// Ends the wait for a suspect that the caller declares dead as of `at`.
    pub(crate) fn decide(&mut self, member: NodeHash, at: Instant) {
        self.verdicts.cancel(&member);
        if let Some(suspicion) = self.suspicions.get_mut(&member) {
            suspicion.verdict_at = Some(at);
        }
    }

    /// Returns the next suspect whose verdict is near, and how many nodes to ask about it so that one is likely to
    /// answer. The number is 0 unless this node may have missed a refutation: its links are lossy, or it `is_left_out`
    /// by some members when they pass news on.
    pub(crate) fn next_last_call(&mut self, links: &Links, now: Instant, is_left_out: bool) -> Option<(NodeHash, u32)> {
        let (_, member) = self.last_calls.pop(now)?;
        let enough = (1..8).find(|asked| f64::from(*asked) * links.worth() >= 2.0).unwrap_or(8);
        let may_have_missed = is_left_out || links.is_lossy();
        Some((member, if may_have_missed && self.awaits_verdict(member) { enough } else { 0 }))
    }

    /// Returns when the next timer is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.verdicts.next().into_iter().chain(self.last_calls.next()).min()
    }

    /// Forgets a node, and closes its case.
    pub(crate) fn forget(&mut self, cases: &mut Cases, member: NodeHash) {
        self.false_verdicts.remove(&member);
        cases.close(member);
        self.end_suspicion(member);
    }
}

/// Returns the minimum time from an accusation to the verdict. The news of a refutation occasionally misses a node, so
/// one of that node's regular exchanges must fit in between.
pub(crate) fn time_to_refute(config: &Config) -> Duration {
    MIN_TIME_TO_REFUTE.max(config.gossip_interval * 3 / 2)
}

/// Returns when a verdict is due: `times` the `suspicion_time` after the `start` of the silence, but no sooner than
/// `time_to_refute` from `now`.
fn due_of(now: Instant, start: LastSeen, times: u32, config: &Config) -> Instant {
    start.plus(config.detection.suspicion_time * times).instant().max(now + time_to_refute(config))
}
