//! Broadcasts that this node is spreading.
//!
//! Protocol: `broadcast`.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::recent::{Bounds, Noted, Recent};
use crate::basics::time::{Instant, Moment};
use crate::wire::tidings::{Broadcast, NodeHash};

/// The age at which a broadcast is no longer relayed or accepted.
pub(crate) const LIFE: Duration = Duration::from_secs(20);

/// The maximum number of broadcasts that this node sends per minute.
const MOST_OWN: u32 = 100;

/// The limits on broadcasts accepted from other members. `of_one` exceeds `MOST_OWN`, because broadcasts may arrive in
/// bursts. Ids are remembered for longer than `LIFE`.
const TAKEN: Bounds = Bounds { seconds: 60, of_one: 128, of_all: 16_384 };

/// The maximum number of broadcasts that this node spreads at once.
const MOST_ON_THEIR_WAY: usize = 256;

/// The room for broadcasts in one packet, in bytes. The first broadcast is included even if it is longer.
const ROOM: usize = 1_200;

/// The maximum number of bytes that a broadcast takes in a packet besides its body.
const WIRE_OVERHEAD: usize = 40;

/// The broadcasts that this node is spreading, and the ids of those that it accepted recently.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Broadcasts {
    on_their_way: Vec<Passing>,
    /// Broadcasts received directly from their authors, and this node's own. Counted separately from relayed ones, so
    /// that broadcasts forged in a member's name cannot use up this quota.
    first_hand: Recent,
    relayed: Recent,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Passing {
    author: NodeHash,
    id: u64,
    body: Bytes,
    sent_at: Instant,
    /// For a query, the time until which its author waits for answers.
    until: Option<Instant>,
    /// How often this node has sent the broadcast.
    told: u32,
}

impl Broadcasts {
    /// Starts to spread a broadcast of this node. Returns `false` if the rate limit is reached.
    pub(crate) fn send(&mut self, at: Moment, own: NodeHash, id: u64, body: Bytes, until: Option<Instant>) -> bool {
        let bounds = Bounds { of_one: MOST_OWN, ..TAKEN };
        if self.first_hand.note(at.active, &bounds, own, id) != Noted::New {
            return false;
        }
        self.pass_on(Passing { author: own, id, body, sent_at: at.now, until, told: 0 });
        true
    }

    /// Handles a broadcast received from `teller`, and queues it for relaying if it is new and within the rate limits.
    /// An expired one counts as `Known`. `waited` is how long the packet lay unread, which adds to the age.
    ///
    /// Protocol: `broadcast-rate`.
    pub(crate) fn hear(&mut self, at: Moment, teller: NodeHash, broadcast: &Broadcast, waited: Duration) -> Noted {
        let Broadcast { author, id, age_ms, wait_ms, body } = broadcast;
        let age = Duration::from_millis((*age_ms).into()).saturating_add(waited);
        // Ignore duplicates, expired broadcasts, and queries whose author no longer waits for answers.
        if age >= LIFE || *wait_ms == Some(0) || self.first_hand.holds(*author, *id) || self.relayed.holds(*author, *id)
        {
            return Noted::Known;
        }
        let taken = if teller == *author { &mut self.first_hand } else { &mut self.relayed };
        let noted = taken.note(at.active, &TAKEN, *author, *id);
        if noted == Noted::New {
            let until = wait_ms.map(|wait_ms| at.now + Duration::from_millis(wait_ms.into()));
            self.pass_on(Passing {
                author: *author,
                id: *id,
                body: body.clone(),
                sent_at: at.now - age,
                until,
                told: 0,
            });
        }
        noted
    }

    /// Queues a broadcast for spreading. If the queue is full, the one that was sent most often gives way.
    fn pass_on(&mut self, broadcast: Passing) {
        if self.on_their_way.len() >= MOST_ON_THEIR_WAY {
            let most_told = (0..self.on_their_way.len()).max_by_key(|position| self.on_their_way[*position].told);
            if let Some(position) = most_told {
                self.on_their_way.remove(position);
            }
        }
        self.on_their_way.push(broadcast);
    }

    /// Returns the broadcasts for the next packet, the least often sent first, and counts them as sent. Drops those
    /// that have expired or were already sent `most` times.
    pub(crate) fn tell(&mut self, now: Instant, most: u32) -> Vec<Broadcast> {
        let is_over =
            |passing: &Passing| passing.until.is_some_and(|until| until <= now) || passing.sent_at + LIFE <= now;
        self.on_their_way.retain(|passing| passing.told < most && !is_over(passing));
        self.on_their_way.sort_by_key(|passing| passing.told);
        let mut told = Vec::new();
        let mut room = ROOM;
        for passing in &mut self.on_their_way {
            let len = passing.body.len() + WIRE_OVERHEAD;
            if len > room && !told.is_empty() {
                break;
            }
            room = room.saturating_sub(len);
            passing.told = passing.told.saturating_add(1);
            told.push(Broadcast {
                author: passing.author,
                id: passing.id,
                age_ms: millis(now.saturating_duration_since(passing.sent_at)),
                wait_ms: passing.until.map(|until| millis(until.saturating_duration_since(now))),
                body: passing.body.clone(),
            });
        }
        told
    }

    pub(super) fn clear(&mut self) {
        self.on_their_way.clear();
    }

    pub(super) fn check(&self) -> Result<(), &'static str> {
        self.first_hand.check(&TAKEN)?;
        self.relayed.check(&TAKEN)?;
        let is_within = self.on_their_way.len() <= MOST_ON_THEIR_WAY;
        if is_within { Ok(()) } else { Err("too many broadcasts are being relayed") }
    }
}

fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}
