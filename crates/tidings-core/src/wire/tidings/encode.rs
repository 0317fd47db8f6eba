//! Encodes messages.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::basics::protobuf::{Fields, Sink};
use crate::wire::tidings::{
    Broadcast, Entry, Extras, Kind, Message, Named, OutgoingExtras, Packet, ProbeOutcome, Range, Receipt, Refusal,
    Report, Status, UserMessage, Versions, tag,
};

/// Encodes a packet, without the length prefix used on streams.
#[must_use]
pub fn encode(packet: &Packet) -> Bytes {
    encode_with(packet, &Versions::NONE, &OutgoingExtras::default(), 0)
}

/// Encodes a packet like [`encode`], and appends its [`Versions`] and [`Extras`]. `room` limits only the busy and the refusing members:
/// they are added while the packet stays within that many bytes.
pub(crate) fn encode_with(
    Packet { cluster_id, message }: &Packet,
    versions: &Versions,
    extras: &OutgoingExtras,
    room: usize,
) -> Bytes {
    let len = message.body_len();
    let mut out =
        Vec::with_capacity(len + cluster_id.len() + 16 + 8 * extras.refusing.len() + 16 * extras.busy_members.len());
    out.bytes(tag::CLUSTER_ID, cluster_id.as_bytes());
    out.head(tag::TIDINGS, len);
    message.write(&mut out);
    versions.put(&mut out);
    Extras::put(&mut out, extras, room);
    Bytes::from(out)
}

/// Returns an upper bound for the bytes that an entry adds to a list of entries.
pub(crate) fn entry_len(entry: &Entry) -> usize {
    // One byte for the field key, and up to two for the length.
    entry.body_len() + 3
}

impl Fields for Message {
    fn write(&self, out: &mut impl Sink) {
        let kind: u64 = match self.kind {
            Kind::Open => 1,
            Kind::Probe => 2,
            Kind::Answer => 3,
            Kind::More => 4,
        };

        out.uint(tag::message::KIND, kind);
        out.uint(tag::message::REVISION, self.revision);
        out.uint(tag::message::LOWEST_REVISION, self.lowest_revision);
        out.fixed64(tag::message::SENDER, self.sender.0);
        out.uint(tag::message::RUN, self.run.number());
        out.uint(tag::message::COUNTER, self.counter);
        out.fixed64(tag::message::FINGERPRINT, self.fingerprint);
        out.uint(tag::message::VOID_AFTER_MS, self.void_after_ms);
        out.uint(tag::message::KNOWN, self.known);

        if let Some(own) = &self.own {
            out.nested(tag::message::OWN, own);
        }
        for rumour in &self.rumours {
            out.nested(tag::message::RUMOURS, rumour);
        }
        out.packed(tag::message::SUMS, self.sums.iter().map(|sum| sum.to_le_bytes()));
        for range in &self.ranges {
            out.nested(tag::message::RANGES, range);
        }
        out.packed(tag::message::WANTS, self.wants.iter().map(|hash| hash.0.to_le_bytes()));
        if !self.delta.node_deltas.is_empty() {
            out.nested(tag::message::DELTA, &self.delta);
        }
        out.fixed64(tag::message::ASK, self.ask.map(|hash| hash.0));
        if let Some(report) = &self.report {
            out.nested(tag::message::REPORT, report);
        }
        out.fixed64(tag::message::CURSOR, self.cursor.map(|hash| hash.0));
        out.uint(tag::message::WHO, self.who);
        out.fixed64(tag::message::NEXT, self.next.map(|hash| hash.0));
        out.uint(tag::message::MORE, self.more);

        out.uint(tag::message::GOSSIP_INTERVAL_MS, self.settings.gossip_interval_ms);
        out.uint(tag::message::SUSPICION_MS, self.settings.suspicion_ms);
        out.uint(tag::message::DEAD_NODE_GRACE_PERIOD_MS, self.settings.grace_ms);
        out.uint(tag::message::DIALECT_CHANGES, self.dialect_changes);

        for message in &self.messages {
            out.nested(tag::message::MESSAGES, message);
        }
        if let Some(receipt) = &self.receipt {
            out.nested(tag::message::RECEIPT, receipt);
        }
        for broadcast in &self.broadcasts {
            out.nested(tag::message::BROADCASTS, broadcast);
        }
    }
}

impl Fields for UserMessage {
    fn write(&self, out: &mut impl Sink) {
        out.fixed64(tag::user_message::ID, self.id);
        out.bytes(tag::user_message::BODY, &self.body);
        out.fixed64(tag::user_message::ANSWERS, self.answers);
    }
}

impl Fields for Receipt {
    fn write(&self, out: &mut impl Sink) {
        let refusal: u64 = match self.refusal {
            None => 0,
            Some(Refusal::Full) => 1,
            Some(Refusal::Unproven) => 2,
        };
        out.packed(tag::receipt::TAKEN, self.taken.iter().map(|id| id.to_le_bytes()));
        out.uint(tag::receipt::REFUSAL, refusal);
    }
}

impl Fields for Broadcast {
    fn write(&self, out: &mut impl Sink) {
        out.fixed64(tag::broadcast::AUTHOR, self.author.0);
        out.fixed64(tag::broadcast::ID, self.id);
        out.uint(tag::broadcast::AGE_MS, self.age_ms);
        out.optional(tag::broadcast::WAIT_MS, self.wait_ms.map(u64::from));
        out.bytes(tag::broadcast::BODY, &self.body);
    }
}

impl Fields for Entry {
    fn write(&self, out: &mut impl Sink) {
        match &self.node {
            Named::Id(id) => out.raw(id.encoded_field()),
            Named::Hash(hash) => out.fixed64(tag::entry::HASH, hash.0),
        }

        let (status, seen_ms, failed_ms): (u64, _, _) = match self.status {
            Status::Live { seen_ms } => (0, seen_ms, 0),
            Status::Suspect { silent_ms, failed_ms } => (1, silent_ms, failed_ms),
            Status::Dead { silent_ms, failed_ms } => (2, silent_ms, failed_ms),
            Status::Left { seen_ms } => (3, seen_ms, 0),
            Status::Replaced { silent_ms } => (4, silent_ms, 0),
        };

        out.uint(tag::entry::RUN, self.run.number());
        out.uint(tag::entry::INCARNATION, self.incarnation);
        out.uint(tag::entry::STATUS, status);
        out.uint(tag::entry::SEEN_MS, seen_ms);
        out.uint(tag::entry::FAILED_MS, failed_ms);
        out.uint(tag::entry::MAX_VERSION, self.max_version);
        out.uint(tag::entry::LAST_GC_VERSION, self.last_gc_version);
    }
}

impl Fields for Range {
    fn write(&self, out: &mut impl Sink) {
        out.fixed64(tag::range::FROM, self.from.0);
        out.fixed64(tag::range::TO, self.to.0);
        for entry in &self.entries {
            out.nested(tag::range::ENTRIES, entry);
        }
    }
}

impl Fields for Report {
    fn write(&self, out: &mut impl Sink) {
        out.fixed64(tag::report::TARGET, self.target.0);
        match self.outcome {
            ProbeOutcome::Alive { age_ms } => out.optional(tag::report::ALIVE_MS, Some(age_ms)),
            ProbeOutcome::Failed { age_ms } => out.optional(tag::report::FAILED_MS, Some(age_ms)),
        }
    }
}
