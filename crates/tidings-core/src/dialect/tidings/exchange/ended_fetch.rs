//! Fetches the members that ended shortly before this node started. See
//! [`Config::fetch_ended_within`](crate::Config::fetch_ended_within).
//!
//! Any one member may be new itself, so this node asks several. Each request names the members that it has already.
//!
//! Protocol: `fetch-ended`.

use core::time::Duration;

use litemap::LiteMap;

use crate::basics::id::NodeId;
use crate::basics::time::{Moment, millis};
use crate::dialect::tidings::Tidings;
use crate::dialect::tidings::membership::{Sender, is_wanted};
use crate::dialect::tidings::replication::last_writes::RoundRobin;
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::status::snapshot::Liveness;
use crate::wire::tidings::{Ended, Entry, Named, NodeHash, Status, entry_len};

use super::hear::report_of;

/// The search ends when this many members have listed all their ended members.
const MAX_SOURCES: u8 = 16;

/// It also ends after this many pages, because a peer can announce further ones for ever.
const MAX_PAGES: u16 = 1_024;

/// The size limit of a page.
const MAX_PAGE_BYTES: usize = 8 << 10;

/// The most members to examine for a request or a page.
const MAX_SCANNED: usize = 512;

/// The progress of the search.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct EndedFetch {
    /// Where the next page of each member that has answered begins. `None` after its last one.
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    cursors: LiteMap<NodeHash, Option<NodeHash>>,
    sources: u8,
    pages: u16,
    turn: RoundRobin,
}

impl EndedFetch {
    fn cursor(&self, member: NodeHash) -> Option<NodeHash> {
        self.cursors.get(&member).copied().unwrap_or(Some(NodeHash(0)))
    }

    /// Stops asking `member` for pages.
    pub(in super::super) fn give_up(&mut self, member: NodeHash) {
        self.cursors.insert(member, None);
    }

    fn is_over(&self) -> bool {
        self.sources >= MAX_SOURCES || self.pages >= MAX_PAGES
    }
}

impl Tidings {
    /// Chooses the member to ask for a page. Live members' key-values come first, so an unsynced node asks nobody.
    ///
    /// Protocol: `fetched-slots`.
    pub(in super::super) fn next_page(&mut self, knowledge: &mut Knowledge) -> Option<Purpose> {
        let is_over = self.ended_fetch.is_over();
        if knowledge.ended_since().is_none() || is_over || !knowledge.catch_up.is_done() {
            return None;
        }
        let has_more = |member| self.ended_fetch.cursor(member).is_some();
        self.ended_fetch.turn = self.next_turn(knowledge, self.ended_fetch.turn, has_more)?;
        Some(Purpose::ListEnded(self.ended_fetch.turn.member))
    }

    /// Returns whether a member has yet to list its ended members, or their key-values have yet to arrive.
    pub(crate) fn is_fetching_ended(&self, knowledge: &Knowledge) -> bool {
        if knowledge.ended_since().is_none() {
            return false;
        }

        let has_more = |(member, id)| {
            self.ended_fetch.cursor(member).is_some()
                && !self.detector.is_unreachable(member)
                && knowledge.members.get(id).is_some_and(|peer| is_wanted(&knowledge.config, id, peer))
        };
        let mut live = self.membership.table.successors(NodeHash(0), usize::MAX);
        if !self.ended_fetch.is_over() && live.any(has_more) {
            return true;
        }

        let mut lacking = self.replication.lacking_owners().filter_map(|owner| self.membership.peer(knowledge, owner));
        lacking.any(|peer| peer.has_ended() && peer.heard_version > peer.complete_version)
    }

    /// Returns the request for the next page of `member`.
    pub(super) fn ask_for_page(&self, knowledge: &Knowledge, at: Moment, member: NodeHash) -> Option<Ended> {
        let since = knowledge.ended_since()?;
        let cursor = self.ended_fetch.cursor(member)?;
        let rows = self.membership.table.rows_from(cursor).take(MAX_SCANNED);
        let is_known = |peer: &Peer| peer.shown() != Liveness::Live && !peer.is_remembered();
        let known = rows.filter(|(_, id)| knowledge.members.get(id).is_some_and(is_known));
        Some(Ended {
            cursor: Some(cursor),
            within_ms: millis(since.silence(at.now)),
            known: known.map(|(hash, _)| hash).take(Ended::MAX_ITEMS).collect(),
            ..Ended::default()
        })
    }

    /// Returns a page of ended members from `cursor` on, within this round's budget for tables.
    pub(in super::super) fn serve_page(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        cursor: NodeHash,
        request: &Ended,
    ) -> Ended {
        let room = MAX_PAGE_BYTES
            .min(knowledge.config.max_payload_size / 2)
            .min(self.replication.budget.for_table(from.source));
        let within = Duration::from_millis(request.within_ms).saturating_add(from.transit);
        let last = request.known.get(Ended::MAX_ITEMS - 1).copied().unwrap_or(NodeHash(u64::MAX));

        let mut page = Ended::default();
        let mut len = 0;
        for (examined, (hash, id)) in self.membership.table.rows_from(cursor).enumerate() {
            if examined == MAX_SCANNED || hash > last || page.entries.len() == Ended::MAX_ITEMS {
                page.cursor = Some(hash);
                break;
            }
            knowledge.stats.work.visit(1);

            let Some(peer) = knowledge.members.get(id) else { continue };
            if request.known.binary_search(&hash).is_ok() {
                continue;
            }

            if peer.gone_for(at.now) > within {
                continue;
            }

            let Some(entry) = self.ended_entry(knowledge, at, hash) else { continue };
            let entry = Entry { node: Named::Id(id.clone()), ..entry };
            if len + entry_len(&entry) > room {
                page.cursor = Some(hash);
                break;
            }
            len += entry_len(&entry);
            page.entries.push(entry);
        }

        self.replication.budget.charge(from.source, len);
        page
    }

    /// Handles the answer to a request for a page.
    pub(in super::super) fn hear_page(&mut self, knowledge: &mut Knowledge, at: Moment, from: Sender<'_>) {
        self.ended_fetch.pages = self.ended_fetch.pages.saturating_add(1);
        let Some(page) = &from.versions.ended else {
            // The page is optional on the wire. Without one, asking this member again would not help.
            return self.ended_fetch.give_up(from.hash);
        };

        self.ended_fetch.cursors.insert(from.hash, page.cursor);
        if page.cursor.is_none() {
            self.ended_fetch.sources = self.ended_fetch.sources.saturating_add(1);
        }

        let members_before = knowledge.members.len();
        for entry in &page.entries {
            self.admit_ended(knowledge, at, from, entry);
        }
        self.ended_fetch.turn.continues = page.cursor.is_some() && knowledge.members.len() > members_before;
        self.follow(knowledge, at);
    }

    /// Admits the member of a page's entry if it has died or left since `ended_since`, and plans the transfer of its
    /// key-values.
    fn admit_ended(&mut self, knowledge: &mut Knowledge, at: Moment, from: Sender<'_>, entry: &Entry) {
        let Named::Id(id) = &entry.node else { return };
        let (seen_ms, ended_ms) = match entry.status {
            Status::Left { seen_ms } => (seen_ms, seen_ms),
            Status::Dead { silent_ms, failed_ms } => (silent_ms, failed_ms),
            Status::Live { .. } | Status::Suspect { .. } | Status::Replaced { .. } => return,
        };
        let ended_at = from.instant(ended_ms);
        if knowledge.ended_since().is_none_or(|since| ended_at < since) {
            return;
        }

        let (members, mut env) = knowledge.members_reported_by(at, from.id, from.source);
        // A remembered death keeps its cause, and gets its key-values.
        let is_remembered = members.get(id).is_some_and(|peer| peer.is_remembered() && peer.run() == Some(entry.run));
        if !is_remembered {
            members.yield_remembered(id);
        }
        if is_remembered || members.admit_ended(&mut env, &report_of(entry, id, from, Some(seen_ms)), ended_at) {
            self.enter_ended(knowledge, id);
            self.hear_of_copy(knowledge, at, from, knowledge.hash_of(id), entry);
        }
    }

    /// Gives a member that was admitted as ended a row, so that `follow` does not spread it as a newcomer.
    pub(crate) fn enter_ended(&mut self, knowledge: &Knowledge, id: &NodeId) {
        self.membership.table.enter(knowledge.hash_of(id), id);
    }
}
