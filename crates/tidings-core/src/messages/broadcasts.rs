//! The broadcasts that this node holds. It pushes each a few times, and keeps it for its whole life, so that members
//! that have missed it can pull it.
//!
//! Protocol: `broadcast`.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::recent::{Bounds, LATE_COPY_SECONDS, Noted, Recent};
use crate::basics::compact;
use crate::basics::time::{Instant, Moment};
use crate::wire::tidings::{Broadcast, BroadcastPull, NodeHash};

/// The age at which a broadcast is no longer relayed or accepted.
pub(crate) const TTL: Duration = Duration::from_secs(20);

/// The maximum number of broadcasts that this node sends per minute.
const MAX_OWN: u32 = 100;

/// The limits on broadcasts accepted from other members. An author's bursts of two minutes arrive within one if the
/// first is late. Ids are remembered for longer than `TTL`.
const ACCEPT_BOUNDS: Bounds =
    Bounds { seconds: 60, seconds_with_room: LATE_COPY_SECONDS, of_one: 2 * MAX_OWN, of_all: 16_384 };

/// The room for pushed broadcasts in one packet, in bytes. The first broadcast is included even if it is longer.
const MAX_PUSH_BYTES: usize = 1_200;

/// The maximum number of bytes that a broadcast takes in a packet besides its body.
const WIRE_OVERHEAD: usize = 40;

/// The broadcasts that this node holds, and the ids of those that it accepted recently.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Broadcasts {
    /// In the order of their arrival.
    held: Vec<Held>,
    /// The number of broadcasts that this node has ever held.
    arrivals: u64,
    /// Broadcasts received directly from their authors, and this node's own. Counted separately from relayed ones, so
    /// that broadcasts forged in a member's name cannot use up this quota.
    first_hand: Recent,
    relayed: Recent,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Held {
    /// The position in the order of arrival, from 1.
    number: u64,
    author: NodeHash,
    id: u64,
    body: Bytes,
    sent_at: Instant,
    /// For a query, the time until which its author waits for answers.
    until: Option<Instant>,
    pushes: u32,
    /// Whether a member that stays has shown that it holds the broadcast, since this node began to leave.
    is_handed_over: bool,
}

impl Held {
    fn is_current(&self, now: Instant) -> bool {
        now < self.sent_at + TTL && self.until.is_none_or(|until| now < until)
    }

    fn wire_len(&self) -> usize {
        self.body.len() + WIRE_OVERHEAD
    }

    fn to_wire(&self, now: Instant) -> Broadcast {
        Broadcast {
            author: self.author,
            id: self.id,
            age_ms: millis(now.saturating_duration_since(self.sent_at)),
            wait_ms: self.until.map(|until| millis(until.saturating_duration_since(now))),
            body: self.body.clone(),
        }
    }
}

impl Broadcasts {
    /// Starts to spread a broadcast of this node. Returns `false` if the rate limit is reached.
    pub(crate) fn send(&mut self, at: Moment, own: NodeHash, id: u64, body: Bytes, until: Option<Instant>) -> bool {
        let bounds = Bounds { of_one: MAX_OWN, ..ACCEPT_BOUNDS };
        if self.first_hand.note(at.active, &bounds, own, id) != Noted::New {
            return false;
        }

        let number = self.make_room(at.now);
        self.held.push(Held {
            number,
            author: own,
            id,
            body,
            sent_at: at.now,
            until,
            pushes: 0,
            is_handed_over: false,
        });
        true
    }

    /// Handles a broadcast of this `age` from `relayer`, and holds it if it is new and within the rate limits. An
    /// expired one counts as `Known`.
    ///
    /// Protocol: `broadcast-rate`.
    pub(crate) fn hear(&mut self, at: Moment, relayer: NodeHash, broadcast: &Broadcast, age: Duration) -> Noted {
        let Broadcast { author, id, wait_ms, .. } = *broadcast;
        if age >= TTL || wait_ms == Some(0) || self.first_hand.holds(author, id) || self.relayed.holds(author, id) {
            return Noted::Known;
        }

        let taken = if relayer == author { &mut self.first_hand } else { &mut self.relayed };
        let noted = taken.note(at.active, &ACCEPT_BOUNDS, author, id);
        if noted == Noted::New {
            let number = self.make_room(at.now);
            let body = broadcast.body.clone();
            let sent_at = at.now - age;
            let until = wait_ms.map(|wait_ms| at.now + Duration::from_millis(wait_ms.into()));
            self.held.push(Held { number, author, id, body, sent_at, until, pushes: 0, is_handed_over: false });
        }
        noted
    }

    /// Makes room for one more broadcast, and returns its number. The oldest of those pushed most often gives way.
    fn make_room(&mut self, now: Instant) -> u64 {
        self.expire(now);
        if self.held.len() >= BroadcastPull::MAX_HELD
            && let Some((position, _)) = self.held.iter().enumerate().rev().max_by_key(|(_, held)| held.pushes)
        {
            self.held.remove(position);
        }

        self.arrivals = self.arrivals.saturating_add(1);
        self.arrivals
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.held.retain(|held| held.is_current(now));
    }

    fn current(&self, now: Instant) -> impl DoubleEndedIterator<Item = &Held> {
        self.held.iter().filter(move |held| held.is_current(now))
    }

    /// Returns the broadcasts to push in the next packet, the least often pushed first, and counts them. Leaves out those
    /// that were pushed `max_pushes` times, and those whose author and time of sending fail `suits_reader`.
    pub(crate) fn push(
        &mut self,
        now: Instant,
        max_pushes: u32,
        suits_reader: impl Fn(NodeHash, Instant) -> bool,
    ) -> Vec<Broadcast> {
        self.expire(now);
        let is_due = |held: &&mut Held| held.pushes < max_pushes && suits_reader(held.author, held.sent_at);
        let mut due: Vec<&mut Held> = self.held.iter_mut().filter(is_due).collect();
        compact::sort_by_key(&mut due, |held| held.pushes);

        let mut pushed = Vec::new();
        let mut bytes = 0;
        for held in due {
            bytes += held.wire_len();
            if bytes > MAX_PUSH_BYTES && !pushed.is_empty() {
                break;
            }
            held.pushes += 1;
            pushed.push(held.to_wire(now));
        }
        pushed
    }

    pub(crate) fn ids(&self, now: Instant) -> impl DoubleEndedIterator<Item = u64> {
        self.current(now).map(|held| held.id)
    }

    /// Returns the sum of the ids, or `None` if this node holds no broadcast.
    pub(crate) fn sum(&self, now: Instant) -> Option<u64> {
        self.ids(now).reduce(u64::wrapping_add)
    }

    /// Returns whether a peer with this sum surely has nothing new: it holds the same broadcasts as this node, or only
    /// the first or the last of them.
    pub(crate) fn covers(&self, now: Instant, sum: u64) -> bool {
        let add = |total: &mut u64, id| {
            *total = total.wrapping_add(id);
            Some(*total)
        };
        self.ids(now).scan(0, add).chain(self.ids(now).rev().scan(0, add)).any(|total| total == sum)
    }

    /// Returns the broadcasts that `pull` asks for and that fit in `room` bytes, and the cursor for the next page.
    pub(crate) fn page(&self, now: Instant, pull: &BroadcastPull, mut room: usize) -> (Vec<Broadcast>, u64) {
        let within = Duration::from_millis(pull.within_ms);
        let is_asked = |held: &&Held| {
            held.number > pull.cursor
                && !pull.held.contains(&held.id)
                && now.saturating_duration_since(held.sent_at) <= within
        };

        let mut page = Vec::new();
        let mut cursor = pull.cursor;
        for held in self.current(now).filter(is_asked) {
            let Some(left) = room.checked_sub(held.wire_len()) else { break };
            room = left;
            cursor = held.number;
            page.push(held.to_wire(now));
        }
        (page, cursor)
    }

    /// Records what a member that stays has shown to this leaving node: its sum, and the ids in its request.
    pub(crate) fn hand_over(&mut self, now: Instant, sum: u64, ids: Option<&BTreeSet<u64>>) {
        let has_all = self.sum(now) == Some(sum);
        for held in &mut self.held {
            held.is_handed_over |= has_all || ids.is_some_and(|ids| ids.contains(&held.id));
        }
    }

    /// Returns whether all broadcasts will outlive this leaving node.
    pub(crate) fn are_handed_over(&self, now: Instant) -> bool {
        self.current(now).all(|held| held.is_handed_over)
    }

    pub(super) fn clear(&mut self) {
        self.held.clear();
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        self.first_hand.check(&ACCEPT_BOUNDS)?;
        self.relayed.check(&ACCEPT_BOUNDS)?;
        if self.held.len() <= BroadcastPull::MAX_HELD { Ok(()) } else { Err("too many broadcasts are held") }
    }
}

fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}
