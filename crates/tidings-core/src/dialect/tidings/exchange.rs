//! Creates and processes the messages of an exchange.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::exchange::Purpose;
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::messages::WIRE_OVERHEAD;
use crate::protobuf::Fields;
use crate::reconcile::{Budget, Delta, Known, news_of, pack, pack_whole};
use crate::settings::Settings;
use crate::state::LEFT_KEY;
use crate::time::Moment;
use crate::wire::aiocluster::size::Sizes;
use crate::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Packet, encode_with, entry_len};

use super::hear::{Asked, Heard};
use super::messages::longest_message;
use super::reconcile::range_len;
use super::{Sender, Tidings, rumours};

/// The size limit of a normal message. Key-values and table pieces may exceed it.
pub(super) const USUAL: usize = 1_200;

/// The most bytes that a message needs apart from its lists.
pub(super) const ENVELOPE: usize = 100;

/// The size limit of a message that requests a relayed probe or reports its result. There are many of these when many
/// members vanish at once.
const BRIEF: usize = 240;

/// The most bytes of a message that key-values may take when they are passed on as news.
const NEWS_KEYS: usize = 480;

/// One in this many messages carries this node's settings, as does every message that introduces it.
const TELLS_SETTINGS: u64 = 16;

/// A write that no peer has confirmed within a round plus this time may be too long for the path.
const UNCONFIRMED: Duration = Duration::from_secs(2);

/// The next step of an exchange: the message to send, if any, and whether to wait for another.
pub(crate) struct Step {
    pub(crate) message: Option<Message>,
    pub(crate) reads_on: bool,
}

impl Tidings {
    fn blank(&self, knowledge: &mut Knowledge, kind: Kind) -> Message {
        knowledge.own.heartbeat += 1;
        Message {
            fingerprint: self.table.fingerprint(),
            dialect_changes: knowledge.agreement.changes(),
            ..Message::new(kind, self.own, knowledge.run, knowledge.own.heartbeat)
        }
    }

    /// Encodes a message. A message that introduces this node also carries the cluster id.
    pub(crate) fn packet(&self, knowledge: &mut Knowledge, message: Message) -> Bytes {
        let is_introduced = message.own.is_some();
        let cluster_id = if is_introduced { knowledge.config.cluster_id.as_str().into() } else { Arc::default() };
        let tells_settings = is_introduced || message.counter.is_multiple_of(TELLS_SETTINGS);
        let settings = if tells_settings { knowledge.settings() } else { Settings::default() };
        let mut packet = Packet { cluster_id, message: Message { settings, ..message } };
        let refusing = self.refusing(knowledge, &packet.message);
        let mut bytes = encode_with(&packet, &refusing);
        // Each list is sized on its own, so a large value may leave no room for the others.
        while bytes.len() > knowledge.config.max_payload_size && shorten(&mut packet.message) {
            bytes = encode_with(&packet, &refusing);
        }
        let stats = &mut knowledge.stats;
        stats.bytes_sent += bytes.len() as u64;
        stats.max_packet_bytes_sent = stats.max_packet_bytes_sent.max(bytes.len() as u64);
        bytes
    }

    /// Builds the packet that opens an exchange. `is_known` means that the peer probably knows this node by its hash.
    pub(crate) fn open(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        purpose: Purpose,
        is_known: bool,
        void_after: Duration,
    ) -> Bytes {
        let kind = match purpose {
            Purpose::Probe(_) | Purpose::Relay { .. } | Purpose::Keep(_) => Kind::Probe,
            _ => Kind::Open,
        };
        if matches!(purpose, Purpose::Probe(_) | Purpose::Relay { .. } | Purpose::Ask { .. }) {
            knowledge.stats.probes += 1;
        }
        self.follow(knowledge, at, true);
        let mut message = self.blank(knowledge, kind);
        message.void_after_ms = u32::try_from(void_after.as_millis()).unwrap_or(u32::MAX);
        if !is_known {
            message.own = Some(self.own_entry(knowledge, true));
        }
        match purpose {
            Purpose::Ask { target, .. } => message.ask = Some(target),
            Purpose::Report { target, is_alive, at: then, .. } => {
                message.report = Some(Tidings::report_of(target, is_alive, then, at.now));
            }
            Purpose::Keep(_) => message.more = true,
            Purpose::Fetch(owner) => self.ask_for_short(knowledge, at, owner, &mut message),
            // The farewell is this node's last key-value. Earlier ones would leave no room for it.
            Purpose::Farewell { version } => self.rumours.add_keys(self.own, version.saturating_sub(1)),
            _ => {}
        }
        if purpose.reconciles() {
            message.known = u32::try_from(self.table.live()).unwrap_or(u32::MAX);
            message.cursor = self.cursor;
        }
        if purpose.asks_for_lacking() && self.has_joined() {
            self.ask_for_lacking(knowledge, at, &mut message);
        }
        if let Purpose::Deliver(to) = purpose {
            let room = longest_message(knowledge) + WIRE_OVERHEAD;
            message.messages = knowledge.messages.outbox.batch(to, at.now, room);
        } else if kind == Kind::Open && !matches!(purpose, Purpose::Fetch(_)) {
            message.more = self.has_more(purpose);
            let most = room_for_news(message.ask.is_some() || message.report.is_some());
            self.tell_news(knowledge, at, &mut message, &[], (false, most), |_| false);
        }
        self.packet(knowledge, message)
    }

    /// Adds news to `message`: first the queued rumours, least told first; then recent rumours that the reader may have
    /// missed; then, with `is_aged`, every suspect without a verdict. Entries that the reader itself sent (`heard`) are
    /// not repeated.
    fn tell_news(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        message: &mut Message,
        heard: &[Entry],
        (is_aged, most_bytes): (bool, usize),
        may_have_missed: impl Fn(NodeHash) -> bool,
    ) {
        let most = rumours::times(self.table.live());
        let own_len = message.own.as_ref().map_or(0, entry_len);
        let ranges_len = message.ranges.iter().map(range_len).sum::<usize>();
        let entries_len = message.rumours.iter().map(entry_len).sum::<usize>();
        // If key-values make the message long anyway, they do not count against the room for news.
        let keys_len = Some(message.delta.body_len()).filter(|len| *len < USUAL).unwrap_or(0);
        let taken = own_len + 4 * message.sums.len() + 8 * message.wants.len() + ranges_len + entries_len + keys_len;
        let all = most_bytes.saturating_sub(ENVELOPE + knowledge.config.cluster_id.len() + taken);
        let mut room = all;
        let mut keys_room = NEWS_KEYS.min(room);
        let mut told = Vec::new();
        // The nodes whose entries were told. For the others in `told`, only key-values were.
        let mut named = Vec::new();
        let heard = by_hash(heard);
        let is_heard = |hash, entry: &Entry| heard.get(&hash).is_some_and(|theirs| says_the_same(theirs, entry));
        let missed = self.rumours.recent(at.now).filter(|(hash, _)| may_have_missed(*hash));
        for (hash, rumour) in self.rumours.iter().take(256).chain(missed) {
            if room < 40 {
                break;
            }
            // A recent rumour may be in the queue again, and so come up twice.
            if told.contains(&hash) {
                continue;
            }
            let mut is_told = false;
            if rumour.is_entry && (is_aged || !rumour.is_aged) {
                let entry = self.entry(knowledge, at, hash, rumour.is_in_full).filter(|entry| !is_heard(hash, entry));
                let successor = entry.as_ref().and_then(|_| self.successor_of(knowledge, at, hash));
                let len = entry.iter().chain(&successor).map(entry_len).sum::<usize>();
                if len <= room {
                    room -= len;
                    message.rumours.extend(entry.into_iter().chain(successor));
                    named.push(hash);
                    is_told = true;
                }
            }
            let keys_from = rumour.keys_from;
            if let Some((delta, len)) =
                keys_from.and_then(|from| self.keys_above(knowledge, hash, from, keys_room.min(room)))
            {
                is_told |= !delta.node_deltas.is_empty() || !rumour.is_entry;
                message.delta.node_deltas.extend(delta.node_deltas);
                room = room.saturating_sub(len);
                keys_room = keys_room.saturating_sub(len);
            }
            if is_told {
                told.push(hash);
            }
        }
        if is_aged {
            let suspects: Vec<NodeHash> = self.cases.suspects().collect();
            for hash in suspects.into_iter().filter(|hash| !named.contains(hash)) {
                let entry = self.entry(knowledge, at, hash, false).filter(|entry| !is_heard(hash, entry));
                let successor = self.successor_of(knowledge, at, hash);
                let len = entry.iter().chain(&successor).map(entry_len).sum::<usize>();
                if len > room {
                    break;
                }
                room -= len;
                message.rumours.extend(entry.into_iter().chain(successor));
            }
        }
        self.throttle.spend(at.now, all - room);
        self.service.tell(all - room);
        told.into_iter().for_each(|hash| self.rumours.count(at.now, hash, 1, most));
        if most_bytes >= USUAL {
            message.broadcasts = knowledge.messages.broadcasts.tell(at.now, most);
        }
    }

    /// Returns a small delta of a node's key-values above `from`, and its length. Returns `None` if the delta would fit
    /// whole in a message with less other news, but not in `room`: key-values written in one step must arrive in one
    /// step.
    pub(super) fn keys_above(
        &self,
        knowledge: &mut Knowledge,
        hash: NodeHash,
        from: u64,
        room: usize,
    ) -> Option<(Delta, usize)> {
        let Knowledge { config, run, own, members, random, .. } = knowledge;
        let (id, run, state) = if hash == self.own {
            (&config.node_id, Some(*run), &**own.state())
        } else {
            let Some((id, peer)) = self.table.id_of(hash).and_then(|id| Some((id, members.get(id)?))) else {
                return Some((Delta::default(), 0));
            };
            (id, peer.run(), &*peer.state)
        };
        let known = Known { complete_version: from, last_gc_version: state.last_gc_version() };
        let Some(news) = news_of(id, run, state, Some(known)) else { return Some((Delta::default(), 0)) };
        if let Some((whole, len)) = pack_whole(&news, NEWS_KEYS, &Sizes) {
            return (len <= room).then(|| (Delta { node_deltas: vec![whole] }, len));
        }
        let packed = pack(&[news], Budget::of(room), &Sizes, random);
        Some((packed.delta, packed.len))
    }

    /// Resets the count of quiet rounds if the sender's fingerprint differs.
    fn note_agreement(&mut self, message: &Message) {
        if message.fingerprint != self.table.fingerprint() {
            self.agreed = 0;
        }
    }

    /// Handles a message that opens an exchange, and builds the answer.
    pub(crate) fn answer(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
    ) -> Step {
        let heard = self.take(knowledge, at, from, message, &Asked::Nothing);
        self.note_agreement(message);
        if knowledge.members.is_live(from.id) {
            self.one_way.called(at.now, from.hash, knowledge.config.gossip_interval);
            self.refusals.called(at.now, from.hash);
            self.is_isolated = false;
        }
        if message.kind == Kind::Open {
            self.doubt_farewell(knowledge, at, from);
        }
        let mut answer = self.blank(knowledge, Kind::Answer);
        answer.receipt = heard.receipt;
        if message.own.is_some() {
            answer.own = Some(self.own_entry(knowledge, true));
        }
        if message.kind == Kind::Probe {
            // The prober may have heard that this node is leaving, and be checking whether that is true.
            let state = knowledge.own.state();
            if let Some(farewell) = state.get_versioned(LEFT_KEY) {
                // Start the delta at the farewell: a node that has left must never answer a probe without it.
                let (above, room) = (farewell.version.saturating_sub(1), knowledge.config.max_payload_size / 2);
                answer.delta = self.keys_above(knowledge, self.own, above, room).unwrap_or_default().0;
            }
            return Step { message: Some(answer), reads_on: false };
        }
        if message.known == 0 && *message.wants == [self.own] {
            answer.delta = self.short_own(knowledge, message);
            return Step { message: Some(answer), reads_on: false };
        }
        // A peer that asks about a member gets this node's entry at once: whether the member is dead, or when it was
        // seen.
        let asked_about = message.ask.and_then(|target| self.entry(knowledge, at, target, false));
        answer.rumours.extend(asked_about);
        answer.rumours.extend(self.namesake_of(knowledge, at, from.id));
        answer.report = heard.report.or_else(|| self.undelivered(from.hash, at.now));
        let is_regular = message.known > 0;
        if is_regular && let Some(cursor) = message.cursor {
            self.serve(knowledge, at, cursor, &mut answer);
        } else if is_regular && message.fingerprint != answer.fingerprint {
            answer.sums = self.table.sums();
            // Messages with this node's writes may be too long to arrive. This one shows that they exist.
            if knowledge.confirmation.waits_for(at.now) > Some(knowledge.config.gossip_interval + UNCONFIRMED) {
                answer.rumours.push(self.own_entry(knowledge, false));
            }
        }
        if self.service.for_keys(knowledge.source) > 0 {
            answer.delta = self.wanted(knowledge, message);
        } else if !message.wants.is_empty() {
            self.service.serve(knowledge.source, 0);
        }
        if answer.next.is_none() {
            // While many nodes join through this one, it leaves spreading news to the other members.
            let is_busy = self.service.is_crowded();
            let is_brief = message.ask.is_some() || message.report.is_some();
            let most = if is_busy { 0 } else { room_for_news(is_brief) };
            let differs = message.fingerprint != answer.fingerprint;
            self.tell_news(knowledge, at, &mut answer, &message.rumours, (true, most), |_| differs);
        }
        // An opening message may be a second old. If the sender is unreachable, only a reply shows that it is alive
        // now.
        let is_unreached = knowledge.members.get(from.id).is_some_and(|peer| peer.has_failed());
        answer.more = knowledge.detects_refusals && (is_unreached || self.cases.is_about(from.hash));
        let reads_on = message.more || answer.more || !answer.sums.is_empty() || answer.next.is_some();
        Step { message: Some(answer), reads_on }
    }

    /// Builds the message that asks an unknown sender to introduce itself.
    pub(crate) fn who_are_you(&mut self, knowledge: &mut Knowledge, kind: Kind) -> Message {
        let own = self.own_entry(knowledge, true);
        Message { who: true, own: Some(own), ..self.blank(knowledge, kind) }
    }

    /// Handles a message in an exchange that this node opened. `answered` is the exchange's purpose if this is the
    /// first answer.
    pub(crate) fn continue_dialled(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        (answered, was_announced): (Option<Purpose>, bool),
    ) -> Step {
        if let Some(Purpose::Deliver(to)) = answered {
            knowledge.messages.outbox.exchange_over(at.now, to);
        }
        let asked = match answered {
            _ if message.kind != Kind::Answer => Asked::All,
            Some(Purpose::Fetch(_)) => Asked::ShortKeys,
            Some(purpose) if purpose.asks_for_lacking() => Asked::KeysOf(self.lacking.keys().copied().collect()),
            _ => Asked::Nothing,
        };
        self.take(knowledge, at, from, message, &asked);
        self.note_agreement(message);
        if let Some(Purpose::Probe(hash)) = answered {
            self.hear_no_farewell(knowledge, at, hash, from, message);
        }
        let mut more = self.blank(knowledge, Kind::More);
        if message.who {
            more.own = Some(self.own_entry(knowledge, true));
            more.known = u32::try_from(self.table.live()).unwrap_or(u32::MAX);
            more.cursor = self.cursor;
            self.tell_news(knowledge, at, &mut more, &message.rumours, (true, USUAL), |_| false);
            return Step { message: Some(more), reads_on: true };
        }
        if !message.sums.is_empty() {
            self.show_differing(knowledge, at, from.hash, &message.sums, &mut more);
            let differing = self.table.differing(&message.sums);
            if !differing.contains(&self.own.bucket()) {
                knowledge.own_is_confirmed(at, knowledge.own.state().max_version());
            }
            let may_have_missed = |hash: NodeHash| differing.contains(&hash.bucket());
            self.tell_news(knowledge, at, &mut more, &message.rumours, (true, USUAL), may_have_missed);
            // If the tables have converged since the opening message, the peer has nothing to reply.
            let reads_on = !more.ranges.is_empty();
            return Step { message: Some(more), reads_on };
        }
        let was_asked_for = message.kind == Kind::More || answered.is_some_and(Purpose::reconciles);
        if self.cursor.is_some() && was_asked_for {
            let is_progress = message.next > self.cursor;
            self.cursor = message.next.max(self.cursor.filter(|_| message.next.is_some()));
            if is_progress {
                more.cursor = self.cursor;
                return Step { message: Some(more), reads_on: true };
            }
        }
        if !message.wants.is_empty() {
            self.give(knowledge, at, message, &mut more);
            return Step { message: Some(more), reads_on: false };
        }
        let is_wanted = message.more && !matches!(answered, Some(Purpose::Keep(_)));
        if (was_announced || is_wanted) && message.kind == Kind::Answer {
            let is_brief = matches!(answered, Some(Purpose::Ask { .. } | Purpose::Report { .. }));
            let most = room_for_news(is_brief);
            self.tell_news(knowledge, at, &mut more, &message.rumours, (true, most), |_| false);
            return Step { message: Some(more), reads_on: false };
        }
        Step { message: None, reads_on: false }
    }

    /// Handles a follow-up message in an exchange that the peer opened.
    pub(crate) fn continue_accepted(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
    ) -> Step {
        self.take(knowledge, at, from, message, &Asked::All);
        let mut more = self.blank(knowledge, Kind::More);
        if message.who {
            more.own = Some(self.own_entry(knowledge, true));
            return Step { message: Some(more), reads_on: false };
        }
        if let Some(cursor) = message.cursor {
            self.serve(knowledge, at, cursor, &mut more);
            let reads_on = more.next.is_some();
            return Step { message: Some(more), reads_on };
        }
        if !message.ranges.is_empty() {
            self.compare(knowledge, at, from, message, &mut more);
            let reads_on = !more.wants.is_empty();
            return Step { message: Some(more), reads_on };
        }
        Step { message: None, reads_on: false }
    }

    /// Processes the parts that any message may hold.
    fn take(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        asked: &Asked,
    ) -> Heard {
        let mut heard = Heard::default();
        self.hear_sender(knowledge, at, from, message);
        self.follow(knowledge, at, true);
        if message.fingerprint == self.table.fingerprint() {
            // Hearsay about newer versions may have been a lie. If it is true, some peer's table will differ.
            self.lacking.retain(|_, lacking| lacking.is_sure);
            // An early verdict has to reach the nodes that wait for it, however many know it already.
            let is_dead = |hash: NodeHash| self.cases.is_dead(hash) && !self.refusals.is_urgent();
            self.rumours.known_elsewhere(at.now, rumours::times(self.table.live()), is_dead);
            knowledge.own_is_confirmed(at, knowledge.own.state().max_version());
        }
        let asked = if message.next.is_some() { &Asked::All } else { asked };
        for entry in &message.rumours {
            self.hear_entry(knowledge, at, from, entry, *asked != Asked::All, &mut heard);
        }
        self.doubt(knowledge, at, heard.other_runs.drain(..));
        self.hear_delta(knowledge, at, from, &message.delta, asked);
        if let Some(target) = message.ask {
            heard.report = self.relay(knowledge, at, target, from.hash);
        }
        if let Some(report) = message.report {
            self.hear_report_of_probe(knowledge, at, from, report, message.kind == Kind::Open);
        }
        heard.receipt = self.hear_messages(knowledge, at, from, message);
        self.follow(knowledge, at, true);
        heard
    }
}

/// Returns the size limit of a message with news.
fn room_for_news(is_brief: bool) -> usize {
    if is_brief { BRIEF } else { USUAL }
}

/// Drops content that can be sent another time, other lists before key-values. Returns whether anything was left to
/// drop.
fn shorten(message: &mut Message) -> bool {
    let half = |len: usize| len / 2;
    match message {
        // Keep the entries of a table piece, because they are never sent again.
        Message { rumours, next: None, .. } if !rumours.is_empty() => rumours.truncate(half(rumours.len())),
        Message { wants, .. } if !wants.is_empty() => wants.truncate(half(wants.len())),
        Message { ranges, .. } if !ranges.is_empty() => ranges.truncate(half(ranges.len())),
        Message { sums, .. } if !sums.is_empty() => sums.clear(),
        Message { delta, .. } if !delta.node_deltas.is_empty() => {
            delta.node_deltas.truncate(half(delta.node_deltas.len()));
        }
        Message { broadcasts, .. } if !broadcasts.is_empty() => broadcasts.clear(),
        _ => return false,
    }
    true
}

/// Indexes the entries that name their node by hash.
pub(super) fn by_hash(entries: &[Entry]) -> BTreeMap<NodeHash, &Entry> {
    let hashed = entries.iter().filter_map(|entry| match &entry.node {
        Named::Hash(hash) => Some((*hash, entry)),
        Named::Id(_) => None,
    });
    hashed.collect()
}

/// Returns whether two entries say the same about a node, ignoring ages.
pub(super) fn says_the_same(a: &Entry, b: &Entry) -> bool {
    use core::mem::discriminant;
    let versions = |entry: &Entry| (entry.run, entry.incarnation, entry.max_version, entry.last_gc_version);
    versions(a) == versions(b) && discriminant(&a.status) == discriminant(&b.status)
}

/// A node's hash and id.
pub(super) type Drawn = (NodeHash, NodeId);
