//! Fetches what peers' tables have and this one lacks, and serves their fetches.

use alloc::borrow::ToOwned;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::Replica;
use super::entry::SharedEntry;
use super::opening::Opening;
use super::reunion::Doubtful;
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

/// The ticket of a review's fetches and pages.
const REVIEW: u64 = 1;

/// One pass over a peer's table.
#[derive(Debug)]
pub(super) struct Pull {
    peer: NodeId,
    step: Step,
    /// When this node last sent something.
    since: Instant,
    /// Whether the peer has asked to be told if the tables still differ at the end.
    tells_back: bool,
    /// `Some` during a second pass, which only looks for these values.
    review: Option<Doubtful>,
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
            self.pulls.push(Pull {
                peer: peer.clone(),
                step: Step::Asked,
                since: now,
                tells_back: false,
                review: None,
            });
            self.send(peer, Message::new(Kind::Ask));
        }
    }

    /// Handles a `Tell` or an `Offer`, or takes a `Fetch` for an `Offer`.
    pub(super) fn hear_summary(&mut self, now: Instant, peer: &NodeId, message: &Message) {
        let step = Step::Queued(Summary::of(message));
        let tells_back = message.kind != Kind::Tell;
        match self.pull_from(peer) {
            Some(position) => {
                let pull = &mut self.pulls[position];
                pull.tells_back |= tells_back;
                if !matches!(pull.step, Step::Fetching { .. }) {
                    pull.step = step;
                }
            }
            None if self.pulls.len() < MAX_PULLS => {
                self.pulls.push(Pull { peer: peer.clone(), step, since: now, tells_back, review: None });
            }
            None => {}
        }
    }

    /// Answers a `Fetch` with one page. The request says where to go on, so nothing is kept.
    pub(super) fn serve(&mut self, now: Instant, peer: &NodeId, request: Message) {
        let is_review = request.ticket == REVIEW;
        let lone_writes = self.lone_writes().filter(|_| request.is_alone && self.table.is_empty());
        let saved = self.opening.as_ref().map(|opening| &opening.saved);
        let lacks_entries = self.lacks_entries();
        // A node that is opening or alone has no deletions that this one lacks.
        let may_have_deleted = request.is_open && !request.is_alone && !is_review;
        let agreed = self.reunions.withheld_from(peer).filter(|_| may_have_deleted);
        let reviews = Vec::from_iter(self.pulls.iter().filter_map(|pull| pull.review.as_ref()).filter(|_| !is_review));

        // A node that lacks entries gives nothing, and keeps only those peers waiting that have nothing either.
        let is_partial = if lacks_entries {
            request.hash == 0
        } else {
            saved.is_some_and(Saved::is_withheld)
                || (agreed.is_some() || !reviews.is_empty())
                || (self.lone_writes().is_some() && !request.is_alone)
                || (self.is_alone() && is_review)
        };
        let is_withheld = |entry: &SharedEntry| {
            lacks_entries
                || saved.is_some_and(|saved| saved.withholds(entry))
                || agreed.is_some_and(|agreed| agreed.has(entry))
                || reviews.iter().any(|review| review.contains_key(&entry.key))
        };

        let mut page = Message::new(if is_partial { Kind::Page } else { Kind::LastPage });
        (page.ticket, page.is_alone) = (request.ticket, lone_writes.is_some());
        let differing = lone_writes.unwrap_or(&self.table).differing(&request.buckets, &request.after);
        let mut bytes = 0;
        for entry in differing.filter(|entry| !is_withheld(entry)) {
            bytes += encoded_len(entry);
            if bytes > PAGE_BYTES {
                page.kind = Kind::Page;
                break;
            }
            page.entries.push(entry.clone());
        }

        if agreed.is_some() {
            self.hear_summary(now, peer, &request);
        }
        let (is_first, is_last) = (request.after.is_empty(), page.kind == Kind::LastPage);
        page.after = request.after;
        self.send(peer, page);
        self.note_served(now, peer, !is_partial && !is_review && self.lone_writes().is_none(), is_first, is_last);
    }

    /// Merges a page, and continues or ends its pull.
    pub(super) fn hear_page(&mut self, now: Instant, peer: &NodeId, page: &Message) {
        if page.is_alone {
            self.hear_lone_writes(&page.entries);
        } else if page.ticket != REVIEW {
            self.repair(now, &page.entries);
        }

        let Some(position) = self.pull_from(peer) else { return };
        if !matches!(&self.pulls[position].step, Step::Fetching { after } if *after == page.after) {
            return;
        }
        if let Some(review) = &mut self.pulls[position].review {
            page.entries.iter().for_each(|entry| _ = review.remove(&entry.key));
        }

        // A node without lone writes takes none, and waits until their writer has merged them.
        let is_declined = page.is_alone && self.lone_writes().is_none();
        match page.entries.last() {
            _ if is_declined => self.finish(position, Summary { is_partial: true, ..Summary::of(page) }),
            Some(last) if page.kind == Kind::Page => self.fetch(now, position, &last.key),
            _ => self.end_pass(now, position, Summary::of(page)),
        }
    }

    /// Ends the pulls that are silent or have nothing to fetch, and gives the next one its turn.
    pub(super) fn advance_pulls(&mut self, now: Instant) {
        self.end_silent_pulls(now);
        for position in (0..self.pulls.len()).rev() {
            if let Step::Queued(summary) = self.pulls[position].step
                && summary.hash == self.table.hash
            {
                if summary.is_open && self.is_open() {
                    self.agree_with(now, &self.pulls[position].peer.clone(), false);
                }
                self.finish(position, summary);
            }
        }

        if self.is_fetching(now) {
            return;
        }
        let next = self.pulls.iter().enumerate().find_map(|(position, pull)| match pull.step {
            Step::Queued(summary) => Some((position, summary)),
            _ => None,
        });
        if let Some((position, summary)) = next {
            self.note_fetch(summary);
            self.fetch(now, position, "");
        }
    }

    pub(super) fn end_silent_pulls(&mut self, now: Instant) {
        self.pulls.retain(|pull| matches!(pull.step, Step::Queued(_)) || now < pull.since + PULL_TIMEOUT);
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
        let mut fetch = Message { after: after.to_owned(), is_alone: self.lone.is_some(), ..Message::new(Kind::Fetch) };
        if pull.review.is_some() {
            fetch.ticket = REVIEW;
        } else {
            fetch.buckets = self.table.view.buckets.iter().map(|bucket| bucket.hash).collect();
        }
        self.send(&peer, fetch);
    }

    /// Ends a pull after its last page, unless a review has to follow.
    fn end_pass(&mut self, now: Instant, position: usize, summary: Summary) {
        let peer = self.pulls[position].peer.clone();
        match self.pulls[position].review.take() {
            _ if !summary.is_open || !self.is_open() => {}
            // The values may be among those that the peer has not shown.
            Some(_) if summary.is_partial => {}
            Some(missing) => {
                self.end_review(now, missing);
                self.agree_with(now, &peer, true);
            }
            None => {
                let doubtful = self.doubtful_beside(&peer);
                if !doubtful.is_empty() {
                    self.pulls[position].review = Some(doubtful);
                    return self.fetch(now, position, "");
                }
                self.agree_with(now, &peer, true);
            }
        }
        self.finish(position, summary);
    }

    fn finish(&mut self, position: usize, summary: Summary) {
        let Pull { peer, tells_back, .. } = self.pulls.remove(position);
        if tells_back && summary.hash != self.table.hash {
            self.send(&peer, Message::new(Kind::Tell));
        }
        if let Some(opening) = &mut self.opening {
            opening.note_answer(peer.clone(), summary);
        }
        // A node that awaits entries goes on asking.
        if !summary.is_partial && !self.opening.as_ref().is_some_and(Opening::awaits_entries) {
            self.has_open_answer |= summary.is_open;
            self.note_meeting(&peer);
        }
    }

    fn pull_from(&self, peer: &NodeId) -> Option<usize> {
        self.pulls.iter().position(|pull| pull.peer == *peer)
    }
}
