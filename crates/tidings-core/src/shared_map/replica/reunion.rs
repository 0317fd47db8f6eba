//! Keeps a node that was cut off or paused from reviving the values that were deleted meanwhile.
//!
//! The node notes its entries whenever its table has agreed with a peer's. It withholds those values from a *stranger*, a
//! participant that it has been out of touch with, until it has the stranger's deletions. If it has missed too many, its
//! values from before are doubtful, like [saved](super::saved) ones. It then *reviews* the stranger's table, and sets aside
//! those that are not in it. Readers see the others throughout.
//!
//! Writes that were made during the cut are never judged.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use core::time::Duration;

use super::Replica;
use super::entry::SharedEntry;
use super::saved::{doubtful_values, is_dated_value};
use super::table::MAX_DELETIONS;
use super::view::View;
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// After this long without an agreement, all participants are strangers. Usually there is one every few seconds.
const OUT_OF_TOUCH_AFTER: Duration = Duration::from_secs(30);

/// For this long afterwards, a message may be one that has waited through a pause of this process.
const BACKLOG_TIME: Duration = Duration::from_secs(5);

/// Participants that go within this time are taken to be behind the same cut.
const PARTING_TIME: Duration = Duration::from_secs(60);

/// The most partings that are kept. Each holds on to a table.
const MAX_PARTINGS: usize = 4;

/// How long values that were set aside are refused, so that the other nodes on this side of the cut can review theirs.
const REFUSAL_TIME: Duration = Duration::from_secs(60);

/// The values that a review has yet to find, by key.
pub(super) type Doubtful = BTreeMap<Arc<str>, SharedEntry>;

/// This node's entries at a time when it had all of a peer's.
#[derive(Clone, Debug, Default)]
pub(super) struct Agreement {
    at: Instant,
    view: Arc<View>,
    has_values: bool,
    /// [`Reunions::deletions_heard`] at that time.
    deletions_heard: u64,
}

impl Agreement {
    pub(super) fn has(&self, entry: &SharedEntry) -> bool {
        is_dated_value(entry) && self.view.get(&entry.key) == Some(entry)
    }
}

#[derive(Debug, Default)]
pub(super) struct Reunions {
    last: Agreement,
    /// When this node found `last` too old.
    out_of_touch_at: Option<Instant>,
    /// The participants that are no strangers, by name.
    in_touch: BTreeMap<Arc<str>, u64>,
    /// The last agreements before participants went, oldest first. Those on this side of a cut go on agreeing.
    partings: VecDeque<(Agreement, BTreeSet<NodeId>)>,
    /// How many deletions peers have supplied.
    deletions_heard: u64,
    refused: Doubtful,
    refused_until: Instant,
}

impl Reunions {
    pub(super) fn note_deletion(&mut self) {
        self.deletions_heard += 1;
    }

    /// Notes that `peer` has deleted nothing that this node could have missed.
    pub(super) fn trust(&mut self, peer: &NodeId) {
        if self.is_stranger(peer) {
            self.in_touch.insert(peer.name().into(), peer.generation_id());
            self.partings.retain_mut(|(_, gone)| {
                gone.remove(peer);
                !gone.is_empty()
            });
        }
    }

    /// Notes that the member `name` is gone, or has no map. `open` is its id if it was an open participant.
    pub(super) fn part(&mut self, name: &str, open: Option<NodeId>) {
        let was_in_touch = self.in_touch.remove(name).is_some();
        let Some(id) = open.filter(|_| was_in_touch) else { return };
        match self.partings.back_mut() {
            Some((agreement, gone)) if self.last.at < agreement.at + PARTING_TIME => _ = gone.insert(id),
            _ => self.partings.push_back((self.last.clone(), BTreeSet::from([id]))),
        }
        if self.partings.len() > MAX_PARTINGS {
            self.partings.pop_front();
        }
    }

    pub(super) fn distrust_all(&mut self) {
        self.in_touch.clear();
    }

    pub(super) fn refuses(&self, now: Instant, entry: &SharedEntry) -> bool {
        now < self.refused_until && self.refused.get(&entry.key) == Some(entry)
    }

    /// Returns the agreement whose values to withhold from `peer`, if it is a stranger.
    pub(super) fn withheld_from(&self, peer: &NodeId) -> Option<&Agreement> {
        let parting = self.partings.iter().find(|(_, gone)| gone.contains(peer));
        Some(parting.map_or(&self.last, |(agreement, _)| agreement))
            .filter(|it| it.has_values && self.is_stranger(peer))
    }

    fn is_stranger(&self, peer: &NodeId) -> bool {
        self.in_touch.get(peer.name()) != Some(&peer.generation_id())
    }
}

impl Replica {
    /// Makes all participants strangers if the last agreement is too old. Call it before handling a message.
    pub(super) fn check_touch(&mut self, now: Instant) {
        let reunions = &mut self.reunions;
        if self.opening.is_none() && reunions.out_of_touch_at.is_none() && reunions.last.at + OUT_OF_TOUCH_AFTER <= now
        {
            reunions.out_of_touch_at = Some(now);
            reunions.distrust_all();
            self.end_silent_pulls(now);
        }
    }

    /// Notes the present entries as agreed.
    pub(super) fn note_agreement(&mut self, now: Instant) {
        let reunions = &mut self.reunions;
        let (view, has_values) = (Arc::clone(&self.table.view), self.table.values > 0);
        reunions.last = Agreement { at: now, view, has_values, deletions_heard: reunions.deletions_heard };
        reunions.out_of_touch_at = None;
        if reunions.refused_until <= now {
            reunions.refused.clear();
        }
    }

    /// Notes that this node has the deletions of the open `peer`. Without a fetch, it has only seen an equal hash.
    pub(super) fn agree_with(&mut self, now: Instant, peer: &NodeId, has_fetched: bool) {
        if has_fetched || self.reunions.out_of_touch_at.is_none_or(|at| at + BACKLOG_TIME <= now) {
            self.reunions.trust(peer);
            self.note_agreement(now);
        }
    }

    /// Returns the values that `peer` may have deleted without this node having the deletions.
    pub(super) fn doubtful_beside(&self, peer: &NodeId) -> Doubtful {
        let Some(agreement) = self.reunions.withheld_from(peer) else { return Doubtful::new() };
        // This node's own deletions hide nothing from it.
        if self.reunions.deletions_heard - agreement.deletions_heard < MAX_DELETIONS as u64 / 2 {
            return Doubtful::new();
        }
        let doubtful = doubtful_values(&agreement.view, &self.table).into_iter();
        let held = doubtful.filter(|entry| self.table.view.get(&entry.key) == Some(entry));
        let mut by_key = Doubtful::new();
        by_key.extend(held.map(|entry| (Arc::clone(&entry.key), entry)));
        by_key
    }

    /// Sets aside the values that a review has not found.
    pub(super) fn end_review(&mut self, now: Instant, mut missing: Doubtful) {
        missing.retain(|key, entry| self.table.view.get(key) == Some(entry));
        for (key, entry) in &missing {
            self.table.remove(key);
            self.set_aside.insert(Arc::clone(key), entry.clone());
        }

        let reunions = &mut self.reunions;
        reunions.refused.append(&mut missing);
        reunions.refused_until = now + REFUSAL_TIME;
        // One review answers for all who were behind the cut.
        for (agreement, _) in &mut reunions.partings {
            agreement.deletions_heard = reunions.deletions_heard;
        }
    }
}
