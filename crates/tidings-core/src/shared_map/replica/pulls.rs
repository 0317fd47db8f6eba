//! Fetches what peers' tables have and this one lacks, and serves their fetches.

use alloc::borrow::ToOwned;
use alloc::string::String;
use core::time::Duration;

use super::Replica;
use super::entry::SharedEntry;
use super::saved::Saved;
use super::wire::{Kind, Message, encoded_len};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;

/// The most bytes of entries in a page. The longest entry fits.
pub(super) const PAGE_BYTES: usize = 20_000;

/// The most pulls that peers can make this node begin at once.
const MAX_PULLS: usize = 32;

/// Fetches take turns, so that a newcomer gets the map only once. One that is silent for this long loses its turn.
const FETCH_STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// A pull ends after this much silence. By default, the node retries a message for as long.
const PULL_TIMEOUT: Duration = Duration::from_secs(10);

/// One pass over a peer's table.
#[derive(Debug)]
pub(super) struct Pull {
    peer: NodeId,
    step: Step,
    /// When this node last sent something.
    since: Instant,
    /// Whether the peer has asked to be told if the tables still differ at the end.
    tells_back: bool,
}

#[derive(Debug)]
enum Step {
    Asked,
    Queued(Summary),
    Fetching { after: String },
}

/// What each message says about its sender's table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Summary {
    pub(super) hash: u64,
    pub(super) is_open: bool,
    /// Whether the sender has more entries, which it cannot give yet. It says so with a `Page` that is empty.
    pub(super) is_partial: bool,
}

impl Summary {
    fn of(message: &Message) -> Summary {
        Summary { hash: message.hash, is_open: message.is_open, is_partial: message.kind == Kind::Page }
    }
}

impl Replica {
    /// Begins a pull from `peer`, unless there is one.
    pub(super) fn ask(&mut self, now: Instant, peer: &NodeId) {
        if self.pull_from(peer).is_none() {
            self.pulls.push(Pull { peer: peer.clone(), step: Step::Asked, since: now, tells_back: false });
            self.send(peer, Message::new(Kind::Ask));
        }
    }

    /// Handles a `Tell` or an `Offer`.
    pub(super) fn hear_summary(&mut self, now: Instant, peer: &NodeId, message: &Message) {
        let step = Step::Queued(Summary::of(message));
        let tells_back = message.kind == Kind::Offer;
        match self.pull_from(peer) {
            Some(position) => {
                let pull = &mut self.pulls[position];
                pull.tells_back |= tells_back;
                if !matches!(pull.step, Step::Fetching { .. }) {
                    pull.step = step;
                }
            }
            None if self.pulls.len() < MAX_PULLS => {
                self.pulls.push(Pull { peer: peer.clone(), step, since: now, tells_back });
            }
            None => {}
        }
    }

    /// Answers a `Fetch` with one page. The request says where to go on, so nothing is kept.
    pub(super) fn serve(&mut self, peer: &NodeId, request: Message) {
        let saved = self.opening.as_ref().map(|opening| &opening.saved);
        let is_held = self.is_held();
        // A held node gives nothing, and keeps only those peers waiting that have nothing either.
        let is_partial = if is_held { request.hash == 0 } else { saved.is_some_and(Saved::is_withheld) };
        let is_given = |entry: &&SharedEntry| !is_held && !saved.is_some_and(|saved| saved.withholds(entry));

        let mut page = Message::new(if is_partial { Kind::Page } else { Kind::LastPage });
        let mut bytes = 0;
        for entry in self.table.differing(&request.buckets, &request.after).filter(is_given) {
            bytes += encoded_len(entry);
            if bytes > PAGE_BYTES {
                page.kind = Kind::Page;
                break;
            }
            page.entries.push(entry.clone());
        }

        let (is_first, is_last) = (request.after.is_empty(), page.kind == Kind::LastPage || page.entries.is_empty());
        page.after = request.after;
        self.send(peer, page);
        self.note_served(peer, is_first, is_last);
    }

    /// Merges a page, and continues or ends its pull.
    pub(super) fn hear_page(&mut self, now: Instant, peer: &NodeId, page: &Message) {
        self.repair(now, &page.entries);

        let Some(position) = self.pull_from(peer) else { return };
        if !matches!(&self.pulls[position].step, Step::Fetching { after } if *after == page.after) {
            return;
        }
        match page.entries.last() {
            Some(last) if page.kind == Kind::Page => self.fetch(now, position, &last.key),
            _ => self.finish(position, Summary::of(page)),
        }
    }

    /// Ends the pulls that are silent or have nothing to fetch, and gives the next one its turn.
    pub(super) fn advance_pulls(&mut self, now: Instant) {
        for position in (0..self.pulls.len()).rev() {
            match self.pulls[position].step {
                Step::Queued(summary) if summary.hash == self.table.hash => self.finish(position, summary),
                Step::Queued(_) => {}
                _ if self.pulls[position].since + PULL_TIMEOUT <= now => drop(self.pulls.remove(position)),
                _ => {}
            }
        }

        if !self.is_fetching(now)
            && let Some(next) = self.pulls.iter().position(|pull| matches!(pull.step, Step::Queued(_)))
        {
            self.fetch(now, next, "");
        }
    }

    pub(super) fn is_fetching(&self, now: Instant) -> bool {
        self.pulls
            .iter()
            .any(|pull| matches!(pull.step, Step::Fetching { .. }) && now < pull.since + FETCH_STALL_TIMEOUT)
    }

    pub(super) fn end_pulls_from(&mut self, name: &str) {
        self.pulls.retain(|pull| pull.peer.name() != name);
    }

    fn fetch(&mut self, now: Instant, position: usize, after: &str) {
        let pull = &mut self.pulls[position];
        pull.step = Step::Fetching { after: after.to_owned() };
        pull.since = now;

        let peer = pull.peer.clone();
        let buckets = self.table.view.buckets.iter().map(|bucket| bucket.hash).collect();
        self.send(&peer, Message { buckets, after: after.to_owned(), ..Message::new(Kind::Fetch) });
    }

    fn finish(&mut self, position: usize, summary: Summary) {
        let Pull { peer, tells_back, .. } = self.pulls.remove(position);
        if tells_back && summary.hash != self.table.hash {
            self.send(&peer, Message::new(Kind::Tell));
        }
        if let Some(opening) = &mut self.opening {
            opening.note_answer(peer, summary);
        }
        // A held node goes on asking.
        self.has_open_answer |= summary.is_open && !self.is_held();
    }

    fn pull_from(&self, peer: &NodeId) -> Option<usize> {
        self.pulls.iter().position(|pull| pull.peer == *peer)
    }
}
