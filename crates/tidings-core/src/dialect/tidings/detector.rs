//! The failure detector of this dialect. It decides when a member is suspected, and when it is dead.
//!
//! No heartbeats are relayed. In each round, a node calls its successor in hash order, so every member is called. A
//! member that answers is trusted, and has no record here. Any other member has one [`Doubt`](doubt::Doubt):
//!
//! ```text
//!           a call fails             enough probes fail              the verdict is due
//! trusted ---------------> Probing ----------------------> Accused ----------------------> Dead
//!    |                                                        ^
//!    +----------------- a peer's accusation ------------------+
//!
//! A sign of life from after the failure leads from each state back to trusted.
//! ```
//!
//! With the defaults, a vanished host misses a call within 1 s. That call fails after 0.5 s, and the probes take another
//! 1.5 s. The accusation then reaches all nodes as news, and each makes its own verdict: after 4 s of silence, and at
//! least 1.5 s after it heard of the accusation. The 4 s become 8 s after a false verdict or if nobody answers this node,
//! and 16 s while either side is busy or this node is congested. As a last resort, [`watch`] declares a member dead without a case, after a far longer silence.
//!
//! | question | module |
//! |---|---|
//! | What does this node hold against a member, and what changes that? | [`doubt`], in the table [`doubts`] |
//! | What does an answer mean, and what a failure? | [`outcomes`], after the time in [`waits`] |
//! | When is a member accused? | [`case`] adds up the evidence that [`probing`] and [`relay`] collect |
//! | What do accusations and refutations change? | [`accounts`] |
//! | When is a suspect dead? | [`verdict`], after this node's own probe in [`verification`] |
//! | When is a killed process dead? | [`early_verdict`] |
//! | What if a member has restarted? | [`restarts`] |
//! | What if a node is busy, or a link is full? | [`pace`], from [`busy`] and [`congestion`] |
//! | Is the fault this node's own? | [`links`] for packet loss, [`reach`] and [`sampling`] for a cut |
//! | What becomes of the verdicts from a cut? | [`retrial`] |
//! | What about members that cannot be dialled? | [`one_way`] and [`watch`] |
//!
//! What nodes tell each other about a member is its [`Account`](crate::suspicion::Account).
//!
//! | here | in SWIM and Lifeguard |
//! |---|---|
//! | a round's call | the periodic ping, but to a fixed member |
//! | a case, and its relayed probes | what follows one missed ack: pings and ping-reqs, but repeated until the evidence suffices |
//! | a report of a failed probe | Lifeguard's nack |
//! | accusation, refutation, incarnation | suspect message, alive message, incarnation |
//! | verdict | the end of the suspicion timeout. No confirm message binds other nodes |
//! | the failure ratio, and the pace | Lifeguard's local health multiplier |

mod accounts;
mod busy;
mod case;
mod congestion;
mod damping;
mod doubt;
mod doubts;
mod early_verdict;
mod links;
mod one_way;
mod outcomes;
mod pace;
mod prober;
mod probing;
mod reach;
mod relay;
mod restarts;
mod retrial;
mod round_trips;
mod sampling;
mod stalls;
mod verdict;
mod verification;
mod waits;
mod watch;

use alloc::collections::VecDeque;
use core::time::Duration;

use crate::basics::time::{Instant, Moment, Timers};
use crate::knowledge::Knowledge;
use crate::wire::tidings::NodeHash;

use doubt::Input;
pub(crate) use prober::Prober;

/// A pause of this process that is longer than this drops the open cases. If every pause did, a node that keeps
/// stalling would finish no case.
const LONG_PAUSE: Duration = Duration::from_secs(17);

/// The evidence against members, and what this node knows of itself.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Detection {
    pub(crate) doubts: doubts::Doubts,
    pub(crate) links: links::Links,
    pub(crate) reach: reach::Reach,
    retrial: Option<retrial::Retrial>,
    pub(crate) busy: busy::Busy,
    pub(crate) stalls: stalls::Stalls,
    pub(crate) congestion: congestion::Congestion,
    pub(super) one_way: one_way::OneWay,
    damping: damping::Damping,
    /// When to check whether each of these members has restarted.
    restarts: Timers<NodeHash>,
    hangup: Option<early_verdict::Hangup>,
    /// How long answers take on each carrier. They are measured apart, because TCP's retransmissions say nothing about the
    /// time that a datagram needs.
    in_datagrams: round_trips::RoundTrips,
    over_connections: round_trips::RoundTrips,
    over_reused: round_trips::RoundTrips,
    /// Whether a reused connection has brought an answer since the last datagram did.
    has_reused_last: bool,
    /// The count of unanswered round and news exchanges. Each answer halves it.
    pub(super) unanswered: u8,
    undelivered: VecDeque<relay::Undelivered>,
    /// Until this time, a peer's report of a refusing port may replace this node's own probe, because some port has
    /// recently refused this node too.
    believes_refusals_until: Instant,
    /// A dial from before this time is no evidence, because this process was paused.
    woke_at: Instant,
    /// After a pause, no verdict comes before this active time.
    rests_until: Instant,
}

impl Detection {
    /// Drops all evidence against a run that has ended.
    pub(super) fn dismiss(&mut self, member: NodeHash) {
        self.trust(member);
        self.damping.forget(member);
        self.reach.forget(member);
        self.restarts.cancel(&member);
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        [self.doubts.next_due(), self.restarts.next()].into_iter().flatten().min()
    }

    /// Handles the end of a pause of this process that began at `stopped_at`.
    ///
    /// Protocol: `own-pause`.
    pub(super) fn woke(&mut self, knowledge: &Knowledge, at: Moment, stopped_at: Moment) {
        let is_long = at.now > stopped_at.now + LONG_PAUSE;
        self.doubts.apply_to_all(|| Input::Paused { is_long });
        self.hangup = None;

        // Dials from before the pause may time out through no fault of the peer. They still count after a short pause
        // if the node detects its lateness, because it has then extended their timeouts.
        if is_long || !knowledge.config.detect_lateness {
            self.woke_at = at.now;
        }
        // The wait for verdicts after an earlier pause does not restart after a short one. Otherwise regular stalls
        // would prevent all verdicts.
        if is_long || self.rests_until <= stopped_at.active {
            self.rests_until = at.active + verdict::time_to_refute(&knowledge.config);
        }
    }
}

#[cfg(test)]
mod tests;
