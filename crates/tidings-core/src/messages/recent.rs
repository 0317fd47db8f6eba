//! The ids of recently accepted messages, so that no message is accepted twice.
//!
//! Protocol: `duplicates`.

use alloc::collections::{BTreeSet, VecDeque};
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

/// How late a copy can be. The sender's kernel may repeat lost segments for minutes after the exchange has failed.
pub(super) const LATE_COPY_SECONDS: u64 = 240;

/// How long message ids are remembered, and how many. At a limit, new messages are refused until the oldest ids expire.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bounds {
    pub(super) seconds: u64,
    /// How long they are remembered while no limit is reached.
    pub(super) seconds_with_room: u64,
    /// The limit per author.
    pub(super) of_one: u32,
    pub(super) of_all: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Noted {
    New,
    Known,
    TooMany,
}

/// Recently accepted messages, by author and id. They expire by the active clock, because duplicates may wait in the
/// sockets while this process is paused.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Recent {
    ids: BTreeSet<(NodeHash, u64)>,
    order: VecDeque<(Instant, NodeHash, u64)>,
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    counts: LiteMap<NodeHash, u32>,
}

impl Recent {
    pub(super) fn holds(&self, author: NodeHash, id: u64) -> bool {
        self.ids.contains(&(author, id))
    }

    /// Forgets all ids older than `bounds` allows, and then remembers this one, unless it is known or a limit is
    /// reached.
    pub(super) fn note(&mut self, active: Instant, bounds: &Bounds, author: NodeHash, id: u64) -> Noted {
        self.forget_older(active, bounds.seconds_with_room);
        if self.holds(author, id) {
            return Noted::Known;
        }

        if !self.has_room(bounds, author) {
            self.forget_older(active, bounds.seconds);
            if !self.has_room(bounds, author) {
                return Noted::TooMany;
            }
        }

        *self.counts.entry(author).or_default() += 1;
        self.ids.insert((author, id));
        self.order.push_back((active, author, id));
        Noted::New
    }

    fn has_room(&self, bounds: &Bounds, author: NodeHash) -> bool {
        self.counts.get(&author).copied().unwrap_or(0) < bounds.of_one && self.ids.len() < bounds.of_all
    }

    fn forget_older(&mut self, active: Instant, seconds: u64) {
        let memory = Duration::from_secs(seconds);
        while let Some((_, author, id)) = self.order.front().copied().filter(|(at, ..)| *at + memory < active) {
            self.order.pop_front();
            self.ids.remove(&(author, id));
            match self.counts.get_mut(&author) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.counts.remove(&author)),
            }
        }
    }

    pub(super) fn check(&self, bounds: &Bounds) -> Result<(), &'static str> {
        let is_sound = self.ids.len() == self.order.len() && self.ids.len() <= bounds.of_all;
        let is_counted = self.counts.values().map(|count| *count as usize).sum::<usize>() == self.ids.len();
        if is_sound && is_counted {
            Ok(())
        } else {
            Err("the record of recent messages does not match its counters, or is over its limit")
        }
    }
}
