//! Asks members whether they hold a write, while a caller waits for its copies.
//!
//! The answer to an offer says which of this node's versions its sender holds. Regular offers go to random members and
//! end after three confirmations, so they would find the last of six holders only by chance.

use alloc::vec::Vec;
use core::time::Duration;

use litemap::LiteMap;

use crate::basics::time::Instant;
use crate::exchange::Purpose;
use crate::pacer::{COALESCE_DELAY, Dial};
use crate::wire::tidings::{NodeHash, Slice};

use super::super::view::NEVER;
use super::{Replication, Replicator};

/// How long a caller's request lasts. A caller that waits longer repeats it, and one that gives up has nothing to undo.
const REQUEST_LIFETIME: Duration = Duration::from_secs(2);

/// The time between two waves of questions.
const WAVE_INTERVAL: Duration = Duration::from_millis(200);

/// The copies that callers wait for.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct WantedCopies {
    /// For each number of copies, the highest version that needs them, and the end of that request.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    requests: LiteMap<usize, (u64, Instant)>,
    next_wave: Instant,
}

impl Replication {
    /// Records that a caller waits for `count` copies of this node's `version`.
    pub(crate) fn want_copies(&mut self, now: Instant, version: u64, count: usize) {
        let wanted = &mut self.wanted_copies;
        if wanted.requests.is_empty() {
            // The regular offers of a new write go first, and often suffice.
            wanted.next_wave = now + 2 * COALESCE_DELAY;
        }

        let highest = wanted.requests.get(&count).map_or(version, |(earlier, _)| version.max(*earlier));
        wanted.requests.insert(count, (highest, now + REQUEST_LIFETIME));
    }

    /// Returns when members are next asked for their copies.
    pub(in super::super) fn copies_due(&self) -> Option<Instant> {
        (!self.wanted_copies.requests.is_empty()).then_some(self.wanted_copies.next_wave)
    }
}

impl Replicator<'_> {
    /// If a wave is due, queues an offer for each missing copy, to members that have not confirmed one.
    ///
    /// Protocol: `seek-copies`.
    pub(in super::super) fn ask_for_copies(&mut self) {
        let now = self.at.now;
        if self.replication.copies_due().is_none_or(|due| due > now) {
            return;
        }

        let knowledge = &mut *self.knowledge;
        let wanted = &mut self.replication.wanted_copies;
        wanted.next_wave = now + WAVE_INTERVAL;
        wanted.requests.retain(|count, (version, until)| {
            now < *until && !knowledge.own.has_left() && knowledge.holders_of(*version).count() < *count
        });

        let membership = self.view.membership;
        let slice = Slice::of(membership.own, membership.table.slice_bits());
        let mut asked: Vec<NodeHash> = Vec::new();
        for (count, (version, _)) in &wanted.requests {
            let holders = knowledge.holders_of(*version).map(|holder| knowledge.hash_of(holder));
            let mut covered: Vec<NodeHash> = holders.filter(|holder| !asked.contains(holder)).collect();
            covered.extend(&asked);

            while covered.len() < *count
                && let Some((to, id)) = self.view.draw_any_partner(knowledge, now, &covered, NEVER)
            {
                covered.push(to);
                asked.push(to);
                knowledge.pacer.want(now, Dial::to(&id, Purpose::Offer { to, slice, is_repeated: true }));
            }
        }
    }
}
