//! Decides whether this node is *congested*: whether gossip overfills one of its links.
//!
//! Loss makes nodes probe harder, which is right unless the probes cause the loss. Random loss hardly ever leads to an
//! accusation. A full link does so all the time, and the accused then refute. Those refutations are the *signs* of
//! congestion.
//!
//! On such a link, a single write can start the next storm. So a node that has seen the link's queue stays *wary*: one
//! answer that has waited there makes it congested again, and throttles its pacer. Jitter looks the same, but does not
//! come and go with the storm. So only answers that are slower than in calm times show a queue, unless the storm goes on.
//!
//! A storm may also starve the nodes of processor time. They then accuse few members, and the link stays full with hardly
//! a sign. So one recent sign makes a node wary for a moment, if it loses exchanges and sees datagrams queue.
//!
//! Protocol: `congestion`.

use core::time::Duration;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

use super::busy::Busy;

/// Signs within this time count as one. The end of a cut brings many at once.
const SIGN_SPACING: Duration = Duration::from_secs(1);

/// Three signs within this time show congestion.
const SIGN_WINDOW: Duration = Duration::from_secs(5);

/// How long congestion lasts after the last sign, or after an answer that has waited in a queue.
const HOLD: Duration = Duration::from_secs(10);

/// For how long a node stays wary after it has seen the queue.
const MEMORY: Duration = Duration::from_secs(900);

/// For how long a node stays wary after a single sign. Jitter sometimes produces that much evidence, and must not slow
/// detection for long.
const BRIEF_MEMORY: Duration = Duration::from_secs(20);

/// An answer is *slow* if it takes this much longer than one and a half base round trips.
const SLOW: Duration = Duration::from_millis(50);

/// A datagram that is this late on a lossy network is a sign too, because a long queue also delays the refutations.
const LONG_QUEUE_DELAY: Duration = Duration::from_millis(1_500);

/// Answers show a queue if the slow ones exceed this multiple of their share in calm times by at least `MIN_EXCESS`.
/// The comparison needs `MIN_CALM_ANSWERS` answers from calm times.
const EXCESS_FACTOR: u32 = 3;
const MIN_EXCESS: u32 = 3;
const MIN_CALM_ANSWERS: u32 = 20;

/// For this long after a single sign, slow datagrams can make the node wary.
const AFTERMATH: Duration = Duration::from_secs(60);

/// A spell that lasts this long is a storm, whatever the link is like in calm times.
const STORM: Duration = Duration::from_secs(15);

/// Answers are counted in periods of this length.
const PERIOD: Duration = Duration::from_secs(10);

/// Beyond this many answers in calm times, the older ones count half.
const MAX_CALM_ANSWERS: u32 = 512;

/// So many slow answers with hardly a loss are jitter, and the node is no longer wary.
const MAX_SLOW_WITHOUT_LOSS: u8 = 32;

/// How a node treats its links.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Clear,
    /// The node probes slowly, and gives members more time.
    Congested {
        since: Instant,
    },
    /// Congestion is over, but one slow answer brings it back.
    Wary,
}

/// The evidence of congestion.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Congestion {
    /// The last two signs, the earlier one first.
    signs: [Option<(Instant, NodeHash)>; 2],
    /// The latest *spell* of frequent signs: its first sign, and `HOLD` after its last.
    spell: (Instant, Instant),
    /// When this node sent its latest exchange that a live member did not answer.
    lost_at: Instant,
    answers: Answers,
    /// The number of slow answers while this node was wary. A loss halves the count instead of resetting it, because
    /// jitter also causes losses: peers ignore a question that a later one has overtaken.
    slow_without_loss: u8,
    since: Instant,
    until: Instant,
    wary_until: Instant,
}

impl Congestion {
    pub(super) fn state(&self, now: Instant) -> State {
        if now < self.until {
            State::Congested { since: self.since }
        } else if now < self.wary_until {
            State::Wary
        } else {
            State::Clear
        }
    }

    /// Returns since when this node has been congested, if it is.
    pub(crate) fn since(&self, now: Instant) -> Option<Instant> {
        if let State::Congested { since } = self.state(now) { Some(since) } else { None }
    }

    pub(crate) fn is_congested(&self, now: Instant) -> bool {
        self.since(now).is_some()
    }

    /// Records a sign from `member`. Signs from busy members do not count, because the link did not cause their
    /// silence. A member's report that it is busy may arrive after its sign, so the stored signs are checked again.
    pub(super) fn note_sign(&mut self, now: Instant, member: NodeHash, busy: &Busy) {
        let counts = |(at, member): &(Instant, NodeHash)| now <= *at + SIGN_WINDOW && !busy.is_spared(now, *member);
        let [first, second] = self.signs.map(|sign| sign.filter(counts));
        if busy.is_spared(now, member) || second.or(first).is_some_and(|(at, _)| now < at + SIGN_SPACING) {
            return;
        }

        if let (Some((first, _)), Some(_)) = (first, second) {
            let (start, end) = self.spell;
            self.spell = (if now < end { start } else { first }, now + HOLD);
            self.confirm_spell(now);
        }
        self.signs = [second.or(first), Some((now, member))];
    }

    /// Records that a member is alive, although it did not answer an exchange that was sent at `sent`.
    pub(super) fn note_loss(&mut self, now: Instant, sent: Instant) {
        self.lost_at = self.lost_at.max(sent);
        self.slow_without_loss /= 2;
        self.confirm_spell(now);
    }

    /// Makes this node congested if it has lost an exchange during the current spell. Without that condition, false
    /// refutations or the end of a cut would slow a node that all members answer.
    fn confirm_spell(&mut self, now: Instant) {
        let (start, end) = self.spell;
        if start < self.lost_at && self.lost_at < end {
            self.hold(now, end);
        }
    }

    /// Makes this node congested until `until`, or longer.
    pub(crate) fn hold(&mut self, now: Instant, until: Instant) {
        if self.until <= now {
            self.since = now;
        }
        self.until = self.until.max(until);
    }

    /// Records an answer. Returns whether it has waited in a queue, so that the pacer must slow down.
    pub(super) fn note_answer(&mut self, now: Instant, answer: Answer) -> bool {
        let last_sign = self.signs[1].map(|(at, _)| at);
        self.answers.count(now, answer.is_unexplained(), last_sign.unwrap_or_default().max(self.until));
        if answer.delay() <= SLOW {
            return false;
        }

        let (start, end) = self.spell;
        let is_in_spell = self.is_congested(now) && now < end;
        let is_storm = is_in_spell && start + STORM + HOLD <= end;
        // On a connection, the retransmissions after a cut look like a queue.
        let is_aftermath =
            answer.is_datagram && now < self.lost_at + HOLD && last_sign.is_some_and(|at| now < at + AFTERMATH);
        if is_storm || (is_in_spell && self.answers.show_queue()) {
            self.wary_until = now + MEMORY;
        } else if is_aftermath && self.answers.show_queue() {
            self.wary_until = self.wary_until.max(now + BRIEF_MEMORY);
        }
        if self.wary_until <= now {
            return false;
        }

        self.hold(now, now + HOLD);
        self.slow_without_loss = self.slow_without_loss.saturating_add(1);
        if self.slow_without_loss >= MAX_SLOW_WITHOUT_LOSS {
            self.wary_until = now;
        }
        true
    }
}

/// How long an answer has taken.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub(super) round_trip: Duration,
    /// The member's shortest round trip.
    pub(super) base: Duration,
    pub(super) is_datagram: bool,
    /// Whether the member is busy, which explains any delay.
    pub(super) is_excused: bool,
}

impl Answer {
    /// Returns by how much the round trip exceeds what is normal for the member.
    fn delay(self) -> Duration {
        self.round_trip.saturating_sub(self.base * 3 / 2)
    }

    /// Returns whether nothing but a queue or jitter explains the delay. The first questions to a new member take one more
    /// round trip, for the token.
    fn is_unexplained(self) -> bool {
        !self.is_excused && self.delay() > SLOW + self.base
    }

    /// Returns whether this is a sign of congestion, if other exchanges fail. Random loss delays no datagram.
    pub(super) fn shows_long_queue(self) -> bool {
        self.is_datagram && self.delay() > LONG_QUEUE_DELAY
    }
}

/// How many answers are slow: now, and in calm times.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Answers {
    /// The last two periods, the earlier one first. A queue fills before its first sign, so a period counts as calm only
    /// once the next one has been calm too.
    recent: [(Instant, Tally); 2],
    calm: Tally,
}

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Tally {
    all: u32,
    slow: u32,
}

impl Answers {
    /// Counts an answer. There has been neither a sign nor congestion since `calm_since`.
    fn count(&mut self, now: Instant, is_slow: bool, calm_since: Instant) {
        let [(earlier_start, earlier), (start, latest)] = self.recent;
        if now >= start + PERIOD {
            if calm_since <= earlier_start {
                self.calm = self.calm.plus(earlier);
            }
            if self.calm.all > MAX_CALM_ANSWERS {
                self.calm = Tally { all: self.calm.all / 2, slow: self.calm.slow / 2 };
            }
            self.recent = [(start, latest), (now, Tally::default())];
        }

        let (_, latest) = &mut self.recent[1];
        *latest = latest.plus(Tally { all: 1, slow: is_slow.into() });
    }

    /// Returns whether far more answers are slow than in calm times.
    fn show_queue(&self) -> bool {
        let [(_, earlier), (_, latest)] = self.recent;
        let recent = earlier.plus(latest);
        // Add one slow answer to the calm ones, because a small sample may have been all quick by chance.
        let usual = u64::from(recent.all) * (u64::from(self.calm.slow) * u64::from(EXCESS_FACTOR) + 1);
        let excess = u64::from(recent.slow).checked_sub(usual.div_ceil(self.calm.all.max(1).into()));
        self.calm.all >= MIN_CALM_ANSWERS && excess >= Some(MIN_EXCESS.into())
    }
}

impl Tally {
    fn plus(self, other: Tally) -> Tally {
        Tally { all: self.all.saturating_add(other.all), slow: self.slow.saturating_add(other.slow) }
    }
}

#[cfg(test)]
mod tests;
