//! Asks members whether they hold a write, while a caller waits for its copies.
//!
//! The answer to an offer says which of this node's versions its sender holds. Regular offers go to random members and
//! end after three confirmations, so they would find the last of six holders only by chance.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::exchange::Purpose;
use crate::pacer::{Dial, SOON};
use crate::wire::tidings::{NodeHash, Slice};

use super::super::view::NEVER;
use super::{Replication, Replicator};

/// How long a caller's request lasts. A caller that waits longer repeats it, and one that gives up has nothing to undo.
const REQUEST_LIFETIME: Duration = Duration::from_secs(2);

/// The time between two waves of questions.
const PAUSE: Duration = Duration::from_millis(200);

/// The highest version and the most copies that callers wait for.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct WantedCopies {
    version: u64,
    count: usize,
    until: Instant,
    next_wave: Instant,
}

impl Replication {
    /// Records that a caller waits for `count` copies of this node's `version`.
    pub(crate) fn want_copies(&mut self, now: Instant, version: u64, count: usize) {
        let until = now + REQUEST_LIFETIME;
        // The regular offers of a new write go first, and often suffice.
        let next_wave = now + 2 * SOON;
        let wanted = self.wanted_copies.get_or_insert(WantedCopies { version, count, until, next_wave });
        wanted.version = wanted.version.max(version);
        wanted.count = wanted.count.max(count);
        wanted.until = until;
    }

    /// Returns when members are next asked for their copies.
    pub(in super::super) fn copies_due(&self) -> Option<Instant> {
        self.wanted_copies.map(|wanted| wanted.next_wave)
    }
}

impl Replicator<'_> {
    /// If a wave is due, queues an offer for each missing copy, to members that have not confirmed one.
    ///
    /// Protocol: `seek-copies`.
    pub(in super::super) fn ask_for_copies(&mut self) {
        let now = self.at.now;
        let Some(wanted) = self.replication.wanted_copies else { return };
        if wanted.next_wave > now {
            return;
        }
        let holders = self.knowledge.holders_of(wanted.version);
        let mut covered: Vec<NodeHash> = holders.map(|holder| self.knowledge.hash_of(holder)).collect();
        if covered.len() >= wanted.count || wanted.until <= now || self.knowledge.own.has_left() {
            self.replication.wanted_copies = None;
            return;
        }
        self.replication.wanted_copies = Some(WantedCopies { next_wave: now + PAUSE, ..wanted });
        let membership = self.view.membership;
        let slice = Slice::of(membership.own, membership.table.slice_bits());
        while covered.len() < wanted.count
            && let Some((to, id)) = self.view.draw_any_partner(self.knowledge, now, &covered, NEVER)
        {
            covered.push(to);
            self.knowledge.pacer.want(now, Dial::to(&id, Purpose::Offer { to, slice, is_repeated: true }));
        }
    }
}
