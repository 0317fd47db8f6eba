//! Decides when a node has fetched enough for its map to open.

use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::participants::{KEEPERS, Participant};
use super::pulls::Summary;
use super::saved::Saved;
use super::wire::{Kind, Message};
use super::{Output, Replica};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// How long a node waits for silent keepers. Giving up at once loses confirmed writes, and never giving up lets one
/// broken link block a start.
pub(super) const KEEPER_TIMEOUT: Duration = Duration::from_secs(15);

/// The same for keepers that others hear and this node cannot dial, once another participant has answered. They have
/// passed their writes on by then.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a random participant has to answer before another is asked.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(1);

/// The most answers that are remembered. Only those of the present keepers matter.
const MAX_ANSWERS: usize = 16 * KEEPERS;

#[derive(Debug, Default)]
pub(super) struct Opening {
    /// Since when the node knows the participants.
    synced_at: Option<Instant>,
    /// When a random participant was last asked.
    source_asked_at: Option<Instant>,
    /// The peers whose tables have been merged.
    answers: Vec<(NodeId, Summary)>,
    /// See [`Replica::set_held`].
    is_held: bool,
    /// Whether this node has begun to fetch a map, of which it has saved nothing, and has not got all of it yet.
    is_unfinished: bool,
    pub(super) saved: Saved,
}

impl Opening {
    pub(super) fn note_answer(&mut self, peer: NodeId, summary: Summary) {
        if summary.is_open && summary.hash != 0 && !summary.is_partial {
            (self.is_held, self.is_unfinished) = (false, false);
        }
        self.answers.retain(|(answered, _)| *answered != peer);
        if self.answers.len() == MAX_ANSWERS {
            self.answers.remove(0);
        }
        self.answers.push((peer, summary));
    }

    /// Returns whether only an open participant with entries can end the opening.
    pub(super) fn awaits_entries(&self) -> bool {
        self.is_held || self.is_unfinished
    }

    pub(super) fn is_synced(&self) -> bool {
        self.synced_at.is_some()
    }

    /// Returns the keeper's answer, unless the keeper has opened since.
    fn answer_of(&self, keeper: &Participant) -> Option<Summary> {
        let (_, summary) = self.answers.iter().find(|(peer, _)| *peer == keeper.id)?;
        if keeper.is_open && !summary.is_open { None } else { Some(*summary) }
    }
}

impl Replica {
    /// Sets whether the node is synced and can send messages. The map opens only while it is.
    pub fn set_synced(&mut self, now: Instant, is_synced: bool) {
        if let Some(opening) = &mut self.opening {
            opening.synced_at = if is_synced { opening.synced_at.or(Some(now)) } else { None };
        }
    }

    /// Sets whether the node has lost its saved entries. Its map then stays closed until an open participant has supplied
    /// some, and so do the maps of peers that have none. Otherwise, the lost keys would read as unset.
    pub fn set_held(&mut self, is_held: bool) {
        if let Some(opening) = &mut self.opening {
            opening.is_held = is_held;
            opening.is_unfinished = false;
        }
    }

    /// Returns whether the map stays closed because of [`set_held`](Replica::set_held).
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.opening.as_ref().is_some_and(|opening| opening.is_held)
    }

    /// Returns whether the map stays closed because the participants from which it was fetching have gone.
    #[must_use]
    pub fn is_cut_short(&self) -> bool {
        self.opening.as_ref().is_some_and(|opening| opening.is_unfinished) && self.participants.open().next().is_none()
    }

    /// Returns whether this node knows that it lacks entries, and cannot fetch them at present.
    pub(super) fn lacks_entries(&self) -> bool {
        self.is_held() || self.is_cut_short()
    }

    /// Notes that a fetch begins, from a peer with this summary.
    pub(super) fn note_fetch(&mut self, summary: Summary) {
        let has_nothing = self.is_alone() && self.lone_writes().is_none() && !self.has_open_answer;
        if let Some(opening) = self.opening.as_mut().filter(|opening| !opening.saved.has_unverified()) {
            opening.is_unfinished |= has_nothing && summary.is_open && summary.hash != 0;
        }
    }

    /// Returns the keepers that the opening waits for.
    #[must_use]
    pub fn silent_keepers(&self) -> Vec<NodeId> {
        let Some(opening) = &self.opening else { return Vec::new() };
        let keepers = self.participants.keepers().into_iter();
        keepers.filter(|keeper| opening.answer_of(keeper).is_none_or(|it| it.is_partial)).map(|it| it.id).collect()
    }

    /// Returns the keepers without whose answers the map has opened.
    #[must_use]
    pub fn skipped_keepers(&self) -> &[NodeId] {
        &self.skipped_keepers
    }

    /// Opens the map early if it waits only for keepers that cannot be dialled.
    pub(crate) fn skip_keepers(&mut self, now: Instant, is_unreachable: impl Fn(&NodeId) -> bool) {
        let Some(synced_at) = self.opening.as_ref().and_then(|opening| opening.synced_at) else { return };
        if self.has_open_answer && synced_at + UNREACHABLE_TIMEOUT <= now {
            self.try_to_open(now, &is_unreachable);
        }
    }

    /// Pulls from a random open participant, so that the keepers do not serve every newcomer the whole map. Then pulls
    /// from the keepers, and opens.
    pub(super) fn advance_opening(&mut self, now: Instant) {
        let Some(opening) = &self.opening else { return };
        let Some(synced_at) = opening.synced_at else { return };

        let lacks_source = !self.has_open_answer && self.participants.open().next().is_some();
        // If all open participants have died without an answer, this node may be the one that is cut off.
        let may_be_cut_off = !self.has_open_answer && opening.source_asked_at.is_some();
        let is_late = synced_at + KEEPER_TIMEOUT <= now;
        if !lacks_source && (is_late || !may_be_cut_off) {
            self.try_to_open(now, &|_| is_late);
        }

        let is_fetching = self.is_fetching(now);
        let mut silent = self.silent_keepers();
        let Some(opening) = &mut self.opening else { return };
        // A keeper whose answer is partial, or contradicts its marker, would otherwise be asked without a pause.
        if now < self.next_tick {
            silent.retain(|keeper| opening.answers.iter().all(|(peer, _)| peer != keeper));
        }
        if lacks_source && !is_fetching && opening.source_asked_at.is_none_or(|at| at + SOURCE_TIMEOUT <= now) {
            opening.source_asked_at = Some(now);
            if let Some(source) = self.participants.random_open() {
                self.ask(now, &source);
            }
        }
        if !lacks_source || synced_at + SOURCE_TIMEOUT <= now {
            silent.iter().for_each(|keeper| self.ask(now, keeper));
        }
    }

    /// Judges the saved values once the keepers have supplied their deletions, and opens once they have supplied all.
    /// It does not wait for those that are `excused`.
    fn try_to_open(&mut self, now: Instant, is_excused: &dyn Fn(&NodeId) -> bool) {
        let Some(opening) = &mut self.opening else { return };
        let keepers = self.participants.keepers();
        if opening.awaits_entries() || keepers.iter().any(|it| opening.answer_of(it).is_none() && !is_excused(&it.id)) {
            return;
        }

        if opening.saved.judge(&mut self.table) {
            // The peers have left out what this node had. Now they show which of the doubtful values they have too.
            opening.answers.clear();
            opening.synced_at = Some(now);
            return self.pulls.clear();
        }

        let knows_nothing = self.table.is_empty() && !self.has_open_answer && !opening.saved.has_unverified();
        let mut partial = keepers.iter().filter(|it| opening.answer_of(it).is_some_and(|answer| answer.is_partial));
        if partial.all(|keeper| is_excused(&keeper.id) && !knows_nothing) {
            self.open(now);
        }
    }

    /// Opens the map, and offers its table to the keepers that lack some of it.
    fn open(&mut self, now: Instant) {
        self.skipped_keepers = self.silent_keepers();
        let Some(mut opening) = self.opening.take() else { return };
        self.settle_saved(mem::take(&mut opening.saved));
        self.merge_deferred();
        self.meet_at_opening();
        self.note_agreement(now);
        self.outputs.push(Output::Opened);

        for keeper in self.participants.keepers() {
            if opening.answer_of(&keeper).is_none_or(|summary| summary.hash != self.table.hash) {
                self.send(&keeper.id, Message::new(Kind::Offer));
            }
        }
        self.spread();
    }
}
