//! What the calls on one connection have shown about it.

use std::time::{Duration, Instant};

/// A connection yields with each further batch of this many open calls since its last answer. Ranking by single calls
/// would send most of them to a server that answers each with an error at once.
pub(super) const BATCH: usize = 4;

/// Last choices with more calls than this since their last answer are equally bad. Otherwise one that has failed for a
/// day would never get a turn.
const HOPELESS: usize = 4 * BATCH;

/// A near connection yields to the fallback once a batch of calls is open, and none was answered for this long. The
/// number alone would send most of each burst to other zones.
const LONGEST_SILENCE: Duration = Duration::from_millis(100);

const FIRST_EJECTION: Duration = Duration::from_secs(1);
const LONGEST_EJECTION: Duration = Duration::from_secs(10);

/// A replaced connection stays open for its calls, so impatient callers must not replace it more often than this.
const REDIAL_PAUSE: Duration = Duration::from_secs(10);

/// A connection that has not been ready for this long is stuck rather than busy.
const LONGEST_CONGESTION: Duration = Duration::from_secs(10);

/// A reliable connection has at most this many failures among its last 16 results.
const TOLERATED_FAILURES: u32 = 4;

/// How a call has ended.
#[derive(Clone, Copy, PartialEq)]
pub enum Outcome {
    /// A response that is no failure.
    Answer,
    /// A response that blames the server, or its reset of the call.
    Failure,
    /// The connection has returned an error.
    Loss,
    /// The call has expired, or its caller has given up.
    Silence,
    /// Another connection was ready first, and has taken the call.
    Unready,
}

/// Unless it is sound, the connection is in doubt, and its task connects again.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Link {
    Sound,
    Silent,
    Broken,
}

/// The lowest gets the next call.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub(super) is_last_choice: bool,
    /// Among last choices, the zone does not count.
    pub(super) is_fallback: bool,
    pub(super) backlog: usize,
    last_turn: u64,
}

impl Rank {
    /// No fallback has a lower rank, and all near connections do, except for last choices.
    pub(super) const FIRST_FALLBACK: Rank = Rank { is_last_choice: false, is_fallback: true, backlog: 0, last_turn: 0 };
}

/// The state of a connection when a call began.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    edition: u64,
    answers: u64,
}

/// The record of an instance's successive clients.
pub(super) struct Connection {
    /// How often the client has been replaced.
    edition: u64,
    /// The service prefers other instances, which are nearer.
    pub(super) is_fallback: bool,
    pub(super) link: Link,
    pub(super) last_turn: u64,
    pub(super) open: usize,
    answers: u64,
    /// The open calls that began after the last answer, also on former clients. If a new client started at zero, it
    /// would attract all long polls.
    unanswered: usize,
    /// When that number last rose from zero.
    unanswered_since: Option<Instant>,
    /// The calls that began after the last answer, and have ended without one.
    missed: usize,
    /// A bit for each of the last calls that had a result, which is set unless that was an answer.
    failures: u16,
    pub(super) ejected_until: Option<Instant>,
    next_ejection: Duration,
    next_redial: Option<Instant>,
    unready_since: Option<Instant>,
}

impl Connection {
    pub(super) fn new(turn: u64, is_fallback: bool) -> Connection {
        Connection {
            edition: 0,
            is_fallback,
            link: Link::Sound,
            last_turn: turn,
            open: 0,
            answers: 0,
            unanswered: 0,
            unanswered_since: None,
            missed: 0,
            failures: 0,
            ejected_until: None,
            next_ejection: FIRST_EJECTION,
            next_redial: None,
            unready_since: None,
        }
    }

    #[inline]
    pub(super) fn rank(&self) -> Rank {
        let is_last_choice = self.ejected_until.is_some() || self.link != Link::Sound;
        // Among last choices, one that fails at once must not look better than one that holds long polls.
        let backlog =
            if is_last_choice { HOPELESS.min(self.unanswered + self.missed) } else { self.unanswered / BATCH };
        Rank { is_last_choice, is_fallback: self.is_fallback && !is_last_choice, backlog, last_turn: self.last_turn }
    }

    #[inline]
    pub(super) fn is_reliable(&self) -> bool {
        self.failures.count_ones() <= TOLERATED_FAILURES
    }

    /// Returns whether calls pile up without an answer, as when the server's host has vanished.
    #[inline]
    pub(super) fn is_stalled(&self, now: Instant) -> bool {
        self.unanswered >= BATCH && self.unanswered_since.is_some_and(|since| since + LONGEST_SILENCE <= now)
    }

    /// Returns whether a call has gone unanswered since the last answer.
    pub(super) fn is_on_probation(&self) -> bool {
        self.missed > 0
    }

    /// Returns whether the call's client is still in use.
    pub(super) fn is_current(&self, ticket: Ticket) -> bool {
        self.edition == ticket.edition
    }

    /// Notes that the client has been replaced. An ejection runs its course, since the server may accept every connection.
    pub(super) fn renew(&mut self) {
        self.edition += 1;
        self.link = Link::Sound;
        self.unready_since = None;
    }

    #[inline]
    pub(super) fn begin_call(&mut self, now: Instant, turn: u64) -> Ticket {
        if self.unanswered == 0 {
            self.unanswered_since = Some(now);
        }
        self.open += 1;
        self.unanswered += 1;
        self.last_turn = turn;
        Ticket { edition: self.edition, answers: self.answers }
    }

    #[inline]
    pub(super) fn end_call(&mut self, ticket: Ticket, outcome: Outcome, now: fn() -> Instant) {
        self.open -= 1;
        if !matches!(outcome, Outcome::Silence | Outcome::Unready) {
            self.failures = self.failures << 1 | u16::from(outcome != Outcome::Answer);
        }
        if outcome == Outcome::Answer {
            return self.restore();
        }

        let has_answered = self.answers != ticket.answers;
        if !has_answered {
            self.unanswered -= 1;
        }
        if !self.is_current(ticket) {
            return;
        }

        let now = now();
        match outcome {
            Outcome::Unready if now < *self.unready_since.get_or_insert(now) + LONGEST_CONGESTION => return,
            // The server may have died right after its last answer, and a retry must not go there.
            Outcome::Loss if has_answered => {}
            _ if has_answered => return,
            Outcome::Loss => self.link = Link::Broken,
            Outcome::Unready | Outcome::Silence => self.suspect(now),
            Outcome::Failure | Outcome::Answer => {}
        }
        self.missed += usize::from(!has_answered);
        self.eject(now);
    }

    #[inline]
    fn restore(&mut self) {
        self.answers += 1;
        (self.unanswered, self.missed) = (0, 0);
        (self.link, self.unready_since) = (Link::Sound, None);
        (self.ejected_until, self.next_ejection) = (None, FIRST_EJECTION);
    }

    fn suspect(&mut self, now: Instant) {
        if self.link == Link::Sound && self.next_redial.is_none_or(|earliest| earliest <= now) {
            (self.link, self.next_redial) = (Link::Silent, Some(now + REDIAL_PAUSE));
        }
    }

    fn eject(&mut self, now: Instant) {
        if self.ejected_until.is_none() {
            self.ejected_until = Some(now + self.next_ejection);
            self.next_ejection = LONGEST_EJECTION.min(2 * self.next_ejection);
        }
    }
}
