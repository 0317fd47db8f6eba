//! Creates and processes the messages of an exchange.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::exchange::Purpose;
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::messages::WIRE_OVERHEAD;
use crate::reconcile::{Budget, Delta, Known, news_of, pack, pack_whole};
use crate::settings::Settings;
use crate::state::LEFT_KEY;
use crate::time::Moment;
use crate::wire::aiocluster::size::{Sizes, delta_len_of};
use crate::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Packet, encode_with, entry_len};

use super::hear::Heard;
use super::messages::longest_message;
use super::reconcile::range_len;
use super::{Sender, Tidings, rumours};

/// The longest message, but for key-values and those who join.
pub(super) const USUAL: usize = 1_200;

/// What a message holds beside its lists, at most.
pub(super) const ENVELOPE: usize = 100;

/// The longest of the same where a node asks another to probe a third one, and where that reports. When many vanish at once
/// there are many of these.
const BRIEF: usize = 240;

/// Key-values that are told on as news take no more of a message than this.
const NEWS_KEYS: usize = 480;

/// Beside those that introduce a node, one of so many messages tells of its settings.
const TELLS_SETTINGS: u64 = 16;

/// A write that nobody has confirmed for a round and so much longer may be too long for the path.
const UNCONFIRMED: Duration = Duration::from_secs(2);

/// What is to be done with an exchange after a message.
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

    /// The bytes of a message. Who introduces itself says of which cluster it is.
    pub(crate) fn packet(&self, knowledge: &mut Knowledge, message: Message) -> Bytes {
        let is_introduced = message.own.is_some();
        let cluster_id = if is_introduced { knowledge.cluster_id.clone() } else { Arc::default() };
        let tells_settings = is_introduced || message.counter.is_multiple_of(TELLS_SETTINGS);
        let settings = if tells_settings { knowledge.settings } else { Settings::default() };
        let mut packet = Packet { cluster_id, message: Message { settings, ..message } };
        let refusing = self.refusing(knowledge, &packet.message);
        let mut bytes = encode_with(&packet, &refusing);
        // Lists are made to fit, each by itself; a large value may leave no room for the others.
        while bytes.len() > knowledge.config.max_payload_size && shorten(&mut packet.message) {
            bytes = encode_with(&packet, &refusing);
        }
        let stats = &mut knowledge.stats;
        stats.bytes_sent += bytes.len() as u64;
        stats.max_packet_bytes_sent = stats.max_packet_bytes_sent.max(bytes.len() as u64);
        bytes
    }

    /// What opens an exchange. `is_known`: who is dialled knows this node by its hash, as far as can be told.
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
            // The goodbye is the last of the own key-values. The others would leave no room for it.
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

    /// Tells news, the least told first; what was news a moment ago, of nodes whose news the reader may have missed; and of
    /// suspects, each time until there is a verdict. What the reader has said itself, in `heard`, is not said again.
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
        // Where key-values make the message long anyway, news takes no part of it.
        let keys_len = Some(delta_len_of(&message.delta)).filter(|len| *len < USUAL).unwrap_or(0);
        let taken = own_len + 4 * message.sums.len() + 8 * message.wants.len() + ranges_len + entries_len + keys_len;
        let all = most_bytes.saturating_sub(ENVELOPE + knowledge.cluster_id.len() + taken);
        let mut room = all;
        let mut keys_room = NEWS_KEYS.min(room);
        let mut told = Vec::new();
        // Of a node that is not among these, its keys alone were told.
        let mut named = Vec::new();
        let heard = by_hash(heard);
        let is_heard = |hash, entry: &Entry| heard.get(&hash).is_some_and(|theirs| says_the_same(theirs, entry));
        let missed = self.rumours.recent(at.now).filter(|(hash, _)| may_have_missed(*hash));
        for (hash, rumour) in self.rumours.iter().take(256).chain(missed) {
            if room < 40 {
                break;
            }
            // It may have been news again since.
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
            let suspects: Vec<NodeHash> = self.cases.suspects().map(NodeHash).collect();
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

    /// The small news of a node's key-values, and its length. `None`: there is room for a part alone, and a message with less
    /// other news in it will hold all. What was written in one step is to arrive in one step.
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

    /// Notes whether somebody knows the same as this node.
    fn note_agreement(&mut self, message: &Message) {
        if message.fingerprint != self.table.fingerprint() {
            self.agreed = 0;
        }
    }

    /// Takes in a message that opens an exchange, and answers it.
    pub(crate) fn answer(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
    ) -> Step {
        let heard = self.take(knowledge, at, from, message, (true, &BTreeSet::new(), false));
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
            // Who asks may have heard that this node leaves, and not know whether that is true.
            let state = knowledge.own.state();
            if let Some(farewell) = state.get_versioned(LEFT_KEY) {
                // It is the first above that version, and no answer without it may come from one who has left.
                let (above, room) = (farewell.version - 1, knowledge.config.max_payload_size / 2);
                answer.delta = self.keys_above(knowledge, self.own, above, room).unwrap_or_default().0;
            }
            return Step { message: Some(answer), reads_on: false };
        }
        if message.known == 0 && *message.wants == [self.own] {
            answer.delta = self.short_own(knowledge, message);
            return Step { message: Some(answer), reads_on: false };
        }
        // Who asks about a node hears at once what is known of it here: whether it is dead, or was seen.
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
            // While many join, whoever is asked by all of them leaves the news to the others.
            let is_busy = self.service.is_crowded();
            let is_brief = message.ask.is_some() || message.report.is_some();
            let most = if is_busy { 0 } else { room_for_news(is_brief) };
            let differs = message.fingerprint != answer.fingerprint;
            self.tell_news(knowledge, at, &mut answer, &message.rumours, (true, most), |_| differs);
        }
        // An opening message may be a second old. If its sender cannot be dialled, only a reply shows that it lives now.
        let is_unreached = knowledge.members.get(from.id).is_some_and(|peer| peer.has_failed());
        answer.more = knowledge.detects_refusals && (is_unreached || self.cases.is_about(from.hash.0));
        let reads_on = message.more || answer.more || !answer.sums.is_empty() || answer.next.is_some();
        Step { message: Some(answer), reads_on }
    }

    /// What is said to one who is not known: it is to say who it is.
    pub(crate) fn who_are_you(&mut self, knowledge: &mut Knowledge, kind: Kind) -> Message {
        let own = self.own_entry(knowledge, true);
        Message { who: true, own: Some(own), ..self.blank(knowledge, kind) }
    }

    /// Goes on with an exchange that this node opened. `answered`: what for, if this is the first answer.
    pub(crate) fn go_on(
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
        let has_asked = answered.is_some_and(Purpose::asks_for_lacking);
        let asked_for = if has_asked { self.lacking.keys().copied().collect() } else { BTreeSet::new() };
        let may_skip = matches!(answered, Some(Purpose::Fetch(_)));
        self.take(knowledge, at, from, message, (message.kind == Kind::Answer, &asked_for, may_skip));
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
            // If the difference has gone since the question, the other side has nothing to reply.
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

    /// Goes on with an exchange that the other side opened.
    pub(crate) fn reply(&mut self, knowledge: &mut Knowledge, at: Moment, from: Sender<'_>, message: &Message) -> Step {
        self.take(knowledge, at, from, message, (false, &BTreeSet::new(), false));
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

    /// What every message may hold. What is new is passed on if `is_news`, but for the key-values of those in `asked_for`.
    /// `may_skip`: as in `hear_delta`.
    fn take(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        (is_news, asked_for, may_skip): (bool, &BTreeSet<NodeHash>, bool),
    ) -> Heard {
        let mut heard = Heard::default();
        self.hear_sender(knowledge, at, from, message);
        self.follow(knowledge, at, true);
        if message.fingerprint == self.table.fingerprint() {
            // Whoever said that there is more may have lied. Where it is true, somebody's table differs.
            self.lacking.retain(|_, lacking| lacking.is_sure);
            // An early verdict has to reach those who wait for it, however many know it already.
            let is_dead = |hash: NodeHash| self.cases.is_dead(hash.0) && !self.refusals.is_urgent();
            // Until this node has passed its news on, the next member may lack it, whatever others know.
            if self.throttle.due().is_none() {
                self.rumours.known_elsewhere(at.now, rumours::times(self.table.live()), is_dead);
            }
            knowledge.own_is_confirmed(at, knowledge.own.state().max_version());
        }
        // A table in pieces, and what is told behind the answer, was asked for: others ask for themselves.
        let is_news = is_news && message.next.is_none();
        for entry in &message.rumours {
            self.hear_entry(knowledge, at, from, entry, is_news, &mut heard);
        }
        self.hear_delta(knowledge, at, from, &message.delta, (is_news, asked_for, may_skip));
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

/// How long a message with news is at most.
fn room_for_news(is_brief: bool) -> usize {
    if is_brief { BRIEF } else { USUAL }
}

/// Leaves out what can be said another time: all else before key-values. False: there is nothing left to leave out.
fn shorten(message: &mut Message) -> bool {
    let half = |len: usize| len / 2;
    match message {
        // The entries of a table in pieces are never said again.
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

/// The entries that name their node by its hash.
pub(super) fn by_hash(entries: &[Entry]) -> BTreeMap<NodeHash, &Entry> {
    let hashed = entries.iter().filter_map(|entry| match &entry.node {
        Named::Hash(hash) => Some((*hash, entry)),
        Named::Id(_) => None,
    });
    hashed.collect()
}

/// Whether two entries say the same of a node, ages left out.
pub(super) fn says_the_same(a: &Entry, b: &Entry) -> bool {
    use core::mem::discriminant;
    let versions = |entry: &Entry| (entry.run, entry.incarnation, entry.max_version, entry.last_gc_version);
    versions(a) == versions(b) && discriminant(&a.status) == discriminant(&b.status)
}

/// A node by its id, and by its hash.
pub(super) type Drawn = (NodeHash, NodeId);
