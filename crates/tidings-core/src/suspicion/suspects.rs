//! Times the verdict on each accused member.
//!
//! While an accusation stands in a member's [`Account`], each node suspects the member, and declares it dead once it
//! has been silent for long enough. The member's record stores the outcome.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::basics::id::hash::NodeHash;
use crate::basics::time::{Instant, LastSeen, Timers};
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
}

impl Suspects {
    /// Returns whether an accusation stands against `who`, with or without a verdict.
    pub(crate) fn is_suspected(&self, who: NodeHash) -> bool {
        self.suspicions.contains_key(&who)
    }

    /// Returns whether only this node accuses `who`, while no peer answers this node. Such an accusation is not spread.
    pub(crate) fn is_lone(&self, who: NodeHash) -> bool {
        self.suspicions.get(&who).is_some_and(|suspicion| suspicion.is_lone)
    }

    /// Returns the suspects that await a verdict, except those with a lone accusation (see `is_lone`).
    pub(crate) fn awaiting_verdict(&self) -> impl Iterator<Item = NodeHash> {
        self.verdicts.iter().map(|(_, who)| *who).filter(|who| !self.is_lone(*who))
    }

    /// Returns the number of suspects that await a verdict.
    pub(crate) fn awaiting_verdict_len(&self) -> usize {
        self.verdicts.len()
    }

    /// Returns the members against which an accusation stands, with or without a verdict.
    pub(crate) fn accused(&self) -> impl Iterator<Item = NodeHash> {
        self.suspicions.keys().copied()
    }

    /// Returns when `who` was declared dead, if that verdict stands.
    pub(crate) fn verdict_at(&self, who: NodeHash) -> Option<Instant> {
        self.suspicions.get(&who)?.verdict_at
    }

    fn awaits_verdict(&self, who: NodeHash) -> bool {
        self.verdicts.get(&who).is_some()
    }

    /// Updates the case and suspicion of `who` from its account. `by` is the accuser, if this is an accusation. Returns
    /// whether to spread the accusation or its refutation.
    ///
    /// Protocol: `lone-accuser`, `old-accusation`, `death-is-no-loss`.
    pub(crate) fn follow(
        &mut self,
        cases: &mut Cases,
        now: Instant,
        who: NodeHash,
        MemberStatus { account, is_dead }: MemberStatus<'_>,
        by: Option<Accuser<'_>>,
        config: &Config,
    ) -> bool {
        cases.see(who, account.seen);
        let Some(accusation) = account.standing() else {
            return self.refute(&mut cases.links, who, account.seen.instant());
        };

        let silent_since = accusation.silent_since;
        let failed_at = accusation.failed_at;
        let usual_patience = self.patience(now, who, false);
        if let Some(known) = self.suspicions.get_mut(&who) {
            if known.is_lone && by.is_some_and(|by| !by.is_lone) {
                // Another node accuses the member too.
                known.is_lone = false;
                if self.verdicts.get(&who).is_some() {
                    self.verdicts.set(who, due_of(now, silent_since, usual_patience, config));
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
        let is_uncounted = cases.close(who);
        cases.links.discount(u8::from(is_uncounted));

        let mut due = due_of(now, silent_since, self.patience(now, who, is_lone), config);
        // When a partition ends, each side accuses the whole other side. So many refutations take longer to spread.
        if failed_at.silence(now) > MAX_ACCUSATION_AGE {
            due = due.max(now + config.detection.suspicion_time);
        }

        let verdict_at = if is_dead { Some(now) } else { None };
        self.suspicions.insert(who, Suspicion { failed_at, verdict_at, is_lone, is_uncounted });
        if !is_dead {
            self.verdicts.set(who, due);
            if self.verdicts.len() <= MAX_CASES_WITH_EXTRA_PROBES {
                self.last_calls.set(who, due - MIN_TIME_TO_REFUTE / 3);
            }
        }
        !is_lone
    }

    /// Ends the suspicion of a member that was last seen at `seen`, and records any false verdict. Returns whether it
    /// was suspected.
    ///
    /// Protocol: `flap-damping`.
    fn refute(&mut self, links: &mut Links, who: NodeHash, seen: Instant) -> bool {
        // An isolated node declares all members dead, which says nothing about them.
        let verdict = self.suspicions.get(&who).filter(|suspicion| !suspicion.is_lone).and_then(|of| of.verdict_at);
        if verdict.is_some_and(|at| seen < at + FALSE_VERDICT_WINDOW) {
            let times = self.patience(seen, who, false);
            self.false_verdicts.retain(|_, (_, until)| seen < *until);
            self.false_verdicts.insert(who, (times, seen + FLAP_DAMPING_PERIOD));
        }
        let Some(suspicion) = self.end_suspicion(who) else { return false };
        // The member lives, so the failure was the network's after all.
        if suspicion.is_uncounted {
            links.exchange_failed();
        }
        true
    }

    /// Returns the time until a verdict, in multiples of `suspicion_time`. Each recent false verdict adds one, up to
    /// `MAX_SUSPICION_MULTIPLIER`, and a lone accusation doubles the result.
    fn patience(&self, now: Instant, who: NodeHash, is_lone: bool) -> u32 {
        let false_verdicts = self.false_verdicts.get(&who).filter(|(_, until)| now < *until);
        let patience = false_verdicts.map_or(1, |(times, _)| times.saturating_add(1).min(MAX_SUSPICION_MULTIPLIER));
        if is_lone { 2 * patience } else { patience }
    }

    /// Removes a suspicion and its timers.
    fn end_suspicion(&mut self, who: NodeHash) -> Option<Suspicion> {
        let suspicion = self.suspicions.remove(&who)?;
        self.last_calls.cancel(&who);
        self.verdicts.cancel(&who);
        Some(suspicion)
    }

    /// Returns the next suspect to declare dead. `seen` returns when a member was last seen. A later sign of life
    /// postpones the verdict; a later accusation does not, or every accuser would delay it.
    ///
    /// `awaited_since` returns the start of a suspect's silence if it or this node is busy. The suspect then gets the
    /// longest time, for as long as that is so.
    ///
    /// Protocol: `verdict`.
    pub(crate) fn next_verdict(
        &mut self,
        links: &Links,
        now: Instant,
        config: &Config,
        seen: impl Fn(NodeHash) -> Option<LastSeen>,
        awaited_since: impl Fn(NodeHash) -> Option<LastSeen>,
    ) -> Option<NodeHash> {
        while let Some((due, who)) = self.verdicts.pop(now) {
            let Some(seen) = seen(who) else { continue };
            let usual = due_of(Instant::ZERO, seen, self.patience(now, who, self.is_lone(who)), config);
            let rested = links.woke_at.map_or(Instant::ZERO, |at| at + time_to_refute(config));
            let awaited = match awaited_since(who) {
                Some(since) => {
                    let longest = since.plus(config.detection.suspicion_time * MAX_SUSPICION_MULTIPLIER).instant();
                    // Look again soon: the wait ends when neither node is busy any more.
                    longest.min(now + BATCH * BUSY_SLOWDOWN)
                }
                None => Instant::ZERO,
            };
            let later = usual.max(rested).max(awaited);
            if later > now {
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
            is_fresh && self.awaits_verdict(who) && self.patience(now, who, suspicion.is_lone) == 1
        })
    }

    /// Ends the wait for a suspect that the caller declares dead as of `at`.
    pub(crate) fn decide(&mut self, who: NodeHash, at: Instant) {
        self.verdicts.cancel(&who);
        if let Some(suspicion) = self.suspicions.get_mut(&who) {
            suspicion.verdict_at = Some(at);
        }
    }

    /// Returns the next suspect whose verdict is near, and how many nodes to ask about it so that one is likely to
    /// answer. The number is 0 unless this node may have missed a refutation: its links are lossy, or it `is_left_out`
    /// by some members when they pass news on.
    pub(crate) fn next_last_call(&mut self, links: &Links, now: Instant, is_left_out: bool) -> Option<(NodeHash, u32)> {
        let (_, who) = self.last_calls.pop(now)?;
        let enough = (1..8).find(|asked| f64::from(*asked) * links.worth() >= 2.0).unwrap_or(8);
        let may_have_missed = is_left_out || links.is_lossy();
        Some((who, if may_have_missed && self.awaits_verdict(who) { enough } else { 0 }))
    }

    /// Returns when the next timer is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.verdicts.next().into_iter().chain(self.last_calls.next()).min()
    }

    /// Forgets a node, and closes its case.
    pub(crate) fn forget(&mut self, cases: &mut Cases, who: NodeHash) {
        self.false_verdicts.remove(&who);
        cases.close(who);
        self.end_suspicion(who);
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
