//! Receives broadcasts, and pulls those that no push has brought.
//!
//! While a node holds broadcasts, its packets show the sum of their ids. A reader that may lack some pulls them. A pull
//! that fails is not repeated: the next packet of any holder causes another.

use alloc::collections::{BTreeSet, VecDeque};
use core::time::Duration;

use crate::basics::compact;
use crate::basics::id::{NodeId, Run};
use crate::basics::protobuf::Fields;
use crate::basics::time::{Instant, Moment, millis};
use crate::dialect::tidings::Tidings;
use crate::dialect::tidings::membership::Sender;
use crate::exchange::{Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::messages::{BROADCAST_TTL, Message as Incoming, MessageId, MessageKind, Noted};
use crate::pacer::{Carrier, Dial};
use crate::wire::tidings::{
    Broadcast, BroadcastPull, Ended, Entry, Kind, Message, Named, NodeHash, Status, Versions, entry_len,
};

use super::messages::MAX_QUERY_TIMEOUT;
use super::step::Step;

/// The maximum number of members that wait for their turn to be pulled from.
const MAX_HOLDERS: usize = 8;

/// The maximum number of former members whose broadcasts are still accepted.
const MAX_FORMER_MEMBERS: usize = 256;

/// The size limit of a page, in bytes.
const MAX_PAGE_BYTES: usize = 32 << 10;

/// The pause after a pull has ended.
const PULL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a pull may go without a page before the next one begins.
const PAGE_TIMEOUT: Duration = Duration::from_millis(500);

/// The search for a page that fits does not tell broadcasts apart that were sent within this time.
const SEARCH_RESOLUTION: Duration = Duration::from_millis(10);

/// What this node needs to get the broadcasts that it has missed.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct BroadcastRepair {
    /// The members that may hold such broadcasts, each with its latest sum.
    holders: VecDeque<(NodeHash, u64)>,
    next_pull: Instant,
    /// The members that were lately replaced or forgotten, and when. Their broadcasts may still be under way.
    former_members: VecDeque<(Instant, NodeHash, NodeId)>,
    search: Option<PageSearch>,
}

/// The search for a page that fits this node's packet limit. A request cannot name a size, only how far back to look.
///
/// Protocol: `page-search`.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct PageSearch {
    /// The page of the broadcasts since then was too long.
    too_early: Instant,
    /// No broadcast since then was missing.
    too_late: Instant,
}

impl PageSearch {
    /// Returns the time from which to ask next.
    fn since(self) -> Instant {
        if self.is_over() { self.too_late } else { self.too_early + self.span() / 2 }
    }

    fn is_over(self) -> bool {
        self.span() < SEARCH_RESOLUTION
    }

    fn span(self) -> Duration {
        self.too_late.saturating_duration_since(self.too_early)
    }
}

impl BroadcastRepair {
    pub(in super::super) fn due(&self) -> Option<Instant> {
        self.holders.front().map(|_| self.next_pull)
    }

    pub(in super::super) fn note_former_member(&mut self, now: Instant, hash: NodeHash, id: &NodeId) {
        self.former_members.truncate(MAX_FORMER_MEMBERS - 1);
        self.former_members.push_front((now, hash, id.clone()));
    }

    pub(in super::super) fn expire(&mut self, now: Instant) {
        self.former_members.retain(|(since, ..)| now < *since + BROADCAST_TTL);
        self.search.take_if(|search| now >= search.too_late + BROADCAST_TTL);
    }

    /// Returns the request for the page at `cursor`.
    pub(in super::super) fn request(&self, knowledge: &Knowledge, at: Moment, cursor: u64) -> BroadcastPull {
        let held = compact::collect(knowledge.messages.broadcasts.ids(at.now));
        BroadcastPull { held, within_ms: millis(self.window(knowledge, at)), cursor }
    }

    /// Returns how far back a request looks.
    fn window(&self, knowledge: &Knowledge, at: Moment) -> Duration {
        let since = self.search.map_or(knowledge.started_at, PageSearch::since);
        at.now.saturating_duration_since(since).min(BROADCAST_TTL)
    }

    /// Handles a page that has exceeded this node's packet limit. The next request looks less far back.
    pub(in super::super) fn hear_page_too_long(&mut self, knowledge: &Knowledge, at: Moment) {
        let too_late = self.search.filter(|search| !search.is_over()).map_or(at.now, |search| search.too_late);
        self.search = Some(PageSearch { too_early: at.now - self.window(knowledge, at), too_late });
    }

    fn note_holder(&mut self, now: Instant, holder: NodeHash, sum: u64) {
        self.next_pull = self.next_pull.max(now);
        if let Some((_, known_sum)) = self.holders.iter_mut().find(|(known, _)| *known == holder) {
            *known_sum = sum;
        } else if self.holders.len() < MAX_HOLDERS {
            self.holders.push_back((holder, sum));
        }
    }

    /// Delays the next pull by `time`, or for longer if pulls would take over half of a limited allowance.
    fn wait(&mut self, knowledge: &Knowledge, now: Instant, time: Duration) {
        self.next_pull = now + time.max(knowledge.pacer.pause_for(1, Carrier::Datagrams, &knowledge.config));
    }
}

impl Tidings {
    /// Delivers the broadcasts in `message` that are new here, and notes whether its sender holds further ones.
    pub(super) fn hear_broadcasts(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
    ) {
        if message.broadcasts.is_empty() && from.extras.broadcast_sum.is_none() {
            return;
        }
        let Some(peer) = knowledge.members.get(from.id) else { return };
        let stays = !peer.is_leaving();

        if peer.has_proved_itself()
            && let Some(unread) = time_unread(knowledge, at, from, message)
        {
            self.hear_former_authors(knowledge, at, from);
            for broadcast in &message.broadcasts {
                self.hear_broadcast(knowledge, at, from.hash, broadcast, unread);
            }
        }

        let Some(sum) = from.extras.broadcast_sum else { return };

        let pull = from.versions.broadcasts.as_ref();
        if knowledge.own.has_left() && stays {
            knowledge.messages.broadcasts.hand_over(at.now, sum, pull.map(|pull| &pull.held));
        }

        // Sums can differ for good reasons, so a pull must not cause the next.
        if pull.is_none() && !knowledge.messages.broadcasts.covers(at.now, sum) {
            self.broadcast_repair.note_holder(at.now, from.hash, sum);
        }
    }

    /// Delivers one broadcast if it is new, and has it passed on.
    ///
    /// Protocol: `no-earlier-broadcast`.
    fn hear_broadcast(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        relayer: NodeHash,
        broadcast: &Broadcast,
        unread: Duration,
    ) {
        let age = Duration::from_millis(broadcast.age_ms.into()).saturating_add(unread);
        if age > uptime(knowledge, at) {
            return;
        }
        // If the author is not known here yet, a later copy is accepted.
        let Some(author) = self.author(knowledge, broadcast.author).cloned() else { return };

        match knowledge.messages.broadcasts.hear(at, relayer, broadcast, age) {
            Noted::New => self.news.hurry(at.now, Priority::Data),
            Noted::Known => return,
            Noted::TooMany => {
                knowledge.stats.broadcasts_dropped += 1;
                return;
            }
        }

        let kind = match broadcast.wait_ms {
            None => MessageKind::Broadcast,
            Some(wait_ms) => {
                let until = at.now + Duration::from_millis(wait_ms.into()).min(MAX_QUERY_TIMEOUT);
                MessageKind::Query { query: MessageId(broadcast.id), until }
            }
        };

        let incoming = Incoming { from: author, body: broadcast.body.clone(), kind };
        if !knowledge.messages.deliver(incoming, &knowledge.config.limits) {
            knowledge.stats.broadcasts_dropped += 1;
        }
    }

    /// Returns the other member with this hash, if its broadcasts are accepted.
    fn author<'a>(&'a self, knowledge: &'a Knowledge, hash: NodeHash) -> Option<&'a NodeId> {
        if let Some((id, peer)) = self.membership.member(knowledge, hash) {
            return peer.was_live().then_some(id);
        }
        self.broadcast_repair.former_members.iter().find(|(_, former, _)| *former == hash).map(|(.., id)| id)
    }

    /// Accepts the ids that a page lists for its authors, where they are unknown ids of known members.
    ///
    /// Protocol: `former-author`.
    fn hear_former_authors(&mut self, knowledge: &Knowledge, at: Moment, from: Sender<'_>) {
        let is_page = !from.is_dialler && from.versions.broadcasts.is_some();
        let Some(authors) = from.versions.ended.as_ref().filter(|_| is_page) else { return };
        for entry in &authors.entries {
            let Named::Id(id) = &entry.node else { continue };
            let hash = knowledge.hash_of(id);
            if let Some(holder) = knowledge.members.current_run(id.name())
                && holder.tls_name() == id.tls_name()
                && knowledge.members.get(holder).is_some_and(|peer| peer.was_live())
                && self.author(knowledge, hash).is_none()
            {
                self.broadcast_repair.note_former_member(at.now, hash, id);
            }
        }
    }

    /// Lists the authors of a page that are no longer live, as far as a quarter of a packet allows.
    fn former_authors(&self, knowledge: &Knowledge, page: &[Broadcast]) -> Option<Ended> {
        let authors: BTreeSet<NodeHash> = compact::collect(page.iter().map(|broadcast| broadcast.author));
        let mut room = knowledge.config.max_payload_size / 4;
        let mut ended = Ended::default();
        for hash in authors {
            let has_ended = !self.membership.table.is_live(hash) || self.detector.is_accused(hash);
            let Some(id) = self.author(knowledge, hash).filter(|_| has_ended) else { continue };

            // The reader uses only the id.
            let node = Named::Id(id.clone());
            let status = Status::Dead { silent_ms: 0, failed_ms: 0 };
            let entry = Entry { node, run: Run::FIRST, incarnation: 0, status, max_version: 0, last_gc_version: 0 };
            let Some(left) = room.checked_sub(entry_len(&entry)) else { break };
            room = left;
            ended.entries.push(entry);
        }
        (!ended.entries.is_empty()).then_some(ended)
    }

    /// Dials the next holder, if a pull is due and still needed.
    ///
    /// Protocol: `broadcast-pull`, `pull-pace`.
    pub(super) fn pull_broadcasts(&mut self, knowledge: &mut Knowledge, at: Moment) {
        let repair = &mut self.broadcast_repair;
        while repair.next_pull <= at.now
            && let Some((holder, sum)) = repair.holders.pop_front()
        {
            if let Some(id) = self.membership.table.id_of(holder)
                && !knowledge.messages.broadcasts.covers(at.now, sum)
            {
                knowledge.pacer.want(at.now, Dial::to(id, Purpose::PullBroadcasts(holder)));
                // An unreachable member may have become reachable, but is not worth waiting for.
                let time = if self.detector.is_unreachable(holder) { PULL_INTERVAL } else { PAGE_TIMEOUT };
                repair.wait(knowledge, at.now, time);
            }
        }
    }

    /// Asks for the page at `cursor`, unless the `page` that has just arrived is empty.
    pub(super) fn pull_next_page(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        page: &Message,
        cursor: u64,
    ) -> Step {
        if page.broadcasts.is_empty() {
            if let Some(search) = &mut self.broadcast_repair.search {
                search.too_late = search.since();
            }
            self.broadcast_repair.wait(knowledge, at.now, PULL_INTERVAL);
            return Step::END;
        }

        // Fewer broadcasts are missing now, so all of them may fit.
        self.broadcast_repair.search = None;
        self.broadcast_repair.wait(knowledge, at.now, PAGE_TIMEOUT);
        let request = self.broadcast_repair.request(knowledge, at, cursor);
        let versions = Versions { broadcasts: Some(request), ..Versions::NONE };
        Step { versions, ..Step::new(self.blank(knowledge, Kind::More), true) }
    }

    /// Fills `reply` with the page that `pull` asks for.
    pub(super) fn serve_broadcasts(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        pull: &BroadcastPull,
        mut reply: Message,
    ) -> Step {
        let is_trusted = self.replicator(knowledge, at).trusts(from);
        let budget =
            if is_trusted { MAX_PAGE_BYTES } else { self.replication.budget.for_keys(from.source).min(MAX_PAGE_BYTES) };
        let room = budget.min(knowledge.config.max_payload_size / 2);

        let (page, cursor) = knowledge.messages.broadcasts.page(at.now, pull, room);
        let reads_on = !page.is_empty();
        let ended = self.former_authors(knowledge, &page);
        reply.broadcasts = page;
        if !is_trusted {
            self.replication.budget.charge(from.source, reply.body_len() + ended.as_ref().map_or(0, Ended::body_len));
        }

        let broadcasts = Some(BroadcastPull { cursor, ..BroadcastPull::default() });
        Step { versions: Versions { broadcasts, ended, ..Versions::NONE }, ..Step::new(reply, reads_on) }
    }
}

fn uptime(knowledge: &Knowledge, at: Moment) -> Duration {
    at.now.saturating_duration_since(knowledge.started_at)
}

/// Returns the time to add to the ages of the broadcasts in `message`, or `None` if they are better pulled. Copies that
/// wait in the sockets of one starved node after another would otherwise outlive the memory of their ids.
///
/// Protocol: `busy-pull`.
fn time_unread(knowledge: &Knowledge, at: Moment, from: Sender<'_>, message: &Message) -> Option<Duration> {
    if knowledge.policy(at.now).inputs_may_wait_since().is_none() {
        return Some(Duration::ZERO);
    }
    // The bound for an opening message is seconds too high, and would cut the broadcast's life short.
    let can_pull = from.extras.broadcast_sum.is_some();
    if message.kind == Kind::Open && can_pull { None } else { Some(from.seen().silence(at.now)) }
}
