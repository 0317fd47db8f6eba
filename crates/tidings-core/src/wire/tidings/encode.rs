//! Encodes messages.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::id::encoded::{put_nested, put_optional, put_string, put_uint, put_varint};
use crate::wire::aiocluster::encode::Writer;
use crate::wire::aiocluster::size::delta_len_of;
use crate::wire::tidings::{
    Broadcast, Entry, Kind, Message, Named, NodeHash, Packet, ProbeOutcome, Range, Receipt, Refusal, Refusing, Report,
    Status, UserMessage, tag,
};

/// Encodes a packet, without the length prefix used on streams.
#[must_use]
pub fn encode(packet: &Packet) -> Bytes {
    encode_with(packet, &[])
}

/// Encodes a packet like [`encode`], and appends the list of nodes whose ports refuse connections.
pub(crate) fn encode_with(packet: &Packet, refusing: &[NodeHash]) -> Bytes {
    let body = message(&packet.message);
    let mut out = Vec::with_capacity(body.len() + packet.cluster_id.len() + 16 + 8 * refusing.len());
    put_string(&mut out, tag::CLUSTER_ID, packet.cluster_id.as_bytes());
    nested(&mut out, tag::TIDINGS, &body);
    Refusing::put(&mut out, refusing);
    Bytes::from(out)
}

/// Returns an upper bound for the bytes that an entry adds to a list of entries.
pub(crate) fn entry_len(entry: &Entry) -> usize {
    // One byte for the field key, and up to two for the length.
    entry_body(entry).len() + 3
}

fn message(message: &Message) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    put_uint(&mut out, tag::message::KIND, kind_number(message.kind));
    put_uint(&mut out, tag::message::REVISION, message.revision.into());
    put_uint(&mut out, tag::message::LOWEST_REVISION, message.lowest_revision.into());
    put_fixed64(&mut out, tag::message::SENDER, message.sender);
    put_uint(&mut out, tag::message::RUN, message.run.number().into());
    put_uint(&mut out, tag::message::COUNTER, message.counter);
    put_fixed64(&mut out, tag::message::FINGERPRINT, NodeHash(message.fingerprint));
    put_uint(&mut out, tag::message::VOID_AFTER_MS, message.void_after_ms.into());
    put_uint(&mut out, tag::message::KNOWN, message.known.into());
    if let Some(own) = &message.own {
        nested(&mut out, tag::message::OWN, &entry_body(own));
    }
    for rumour in &message.rumours {
        nested(&mut out, tag::message::RUMOURS, &entry_body(rumour));
    }
    if !message.sums.is_empty() {
        put_nested(&mut out, tag::message::SUMS, 4 * message.sums.len());
        message.sums.iter().for_each(|sum| out.extend_from_slice(&sum.to_le_bytes()));
    }
    for range in &message.ranges {
        nested(&mut out, tag::message::RANGES, &range_body(range));
    }
    if !message.wants.is_empty() {
        put_nested(&mut out, tag::message::WANTS, 8 * message.wants.len());
        message.wants.iter().for_each(|hash| out.extend_from_slice(&hash.0.to_le_bytes()));
    }
    if !message.delta.node_deltas.is_empty() {
        let len = delta_len_of(&message.delta);
        put_nested(&mut out, tag::message::DELTA, len);
        // Reserve room for the short fields that follow too, so that no reallocation copies a long delta.
        out.reserve(len + 64);
        let mut writer = Writer(out);
        writer.delta_body(&message.delta);
        out = writer.0;
    }
    if let Some(ask) = message.ask {
        put_fixed64(&mut out, tag::message::ASK, ask);
    }
    if let Some(report) = &message.report {
        nested(&mut out, tag::message::REPORT, &report_body(report));
    }
    if let Some(cursor) = message.cursor {
        put_fixed64(&mut out, tag::message::CURSOR, cursor);
    }
    put_uint(&mut out, tag::message::WHO, message.who.into());
    if let Some(next) = message.next {
        put_fixed64(&mut out, tag::message::NEXT, next);
    }
    put_uint(&mut out, tag::message::MORE, message.more.into());
    put_uint(&mut out, tag::message::GOSSIP_INTERVAL_MS, message.settings.gossip_interval_ms.into());
    put_uint(&mut out, tag::message::SUSPICION_MS, message.settings.suspicion_ms.into());
    put_uint(&mut out, tag::message::DEAD_NODE_GRACE_PERIOD_MS, message.settings.grace_ms);
    put_uint(&mut out, tag::message::DIALECT_CHANGES, message.dialect_changes.into());
    for user_message in &message.messages {
        nested(&mut out, tag::message::MESSAGES, &user_message_body(user_message));
    }
    if let Some(receipt) = &message.receipt {
        nested(&mut out, tag::message::RECEIPT, &receipt_body(receipt));
    }
    for broadcast in &message.broadcasts {
        nested(&mut out, tag::message::BROADCASTS, &broadcast_body(broadcast));
    }
    out
}

fn user_message_body(message: &UserMessage) -> Vec<u8> {
    let mut out = Vec::with_capacity(message.body.len() + 32);
    put_fixed64(&mut out, tag::user_message::ID, NodeHash(message.id));
    put_bytes(&mut out, tag::user_message::BODY, &message.body);
    if let Some(query) = message.answers {
        put_fixed64(&mut out, tag::user_message::ANSWERS, NodeHash(query));
    }
    out
}

fn receipt_body(receipt: &Receipt) -> Vec<u8> {
    let taken: Vec<u8> = receipt.taken.iter().flat_map(|id| id.to_le_bytes()).collect();
    let mut out = Vec::with_capacity(taken.len() + 8);
    put_bytes(&mut out, tag::receipt::TAKEN, &taken);
    let refusal = match receipt.refusal {
        None => 0,
        Some(Refusal::Full) => 1,
        Some(Refusal::Unproven) => 2,
    };
    put_uint(&mut out, tag::receipt::REFUSAL, refusal);
    out
}

fn broadcast_body(broadcast: &Broadcast) -> Vec<u8> {
    let mut out = Vec::with_capacity(broadcast.body.len() + 40);
    put_fixed64(&mut out, tag::broadcast::AUTHOR, broadcast.author);
    put_fixed64(&mut out, tag::broadcast::ID, NodeHash(broadcast.id));
    put_uint(&mut out, tag::broadcast::AGE_MS, broadcast.age_ms.into());
    put_optional(&mut out, tag::broadcast::WAIT_MS, broadcast.wait_ms.map(u64::from));
    put_bytes(&mut out, tag::broadcast::BODY, &broadcast.body);
    out
}

fn entry_body(entry: &Entry) -> Vec<u8> {
    let mut out = Vec::with_capacity(96);
    match &entry.node {
        Named::Id(id) => out.extend_from_slice(id.encoded_field()),
        Named::Hash(hash) => put_fixed64(&mut out, tag::entry::HASH, *hash),
    }
    put_uint(&mut out, tag::entry::RUN, entry.run.number().into());
    put_uint(&mut out, tag::entry::INCARNATION, entry.incarnation);
    let (status, seen_ms, failed_ms) = match entry.status {
        Status::Live { seen_ms } => (0, seen_ms, 0),
        Status::Suspect { silent_ms, failed_ms } => (1, silent_ms, failed_ms),
        Status::Dead { silent_ms, failed_ms } => (2, silent_ms, failed_ms),
        Status::Left { seen_ms } => (3, seen_ms, 0),
        Status::Replaced { silent_ms } => (4, silent_ms, 0),
    };
    put_uint(&mut out, tag::entry::STATUS, status);
    put_uint(&mut out, tag::entry::SEEN_MS, seen_ms);
    put_uint(&mut out, tag::entry::FAILED_MS, failed_ms);
    put_uint(&mut out, tag::entry::MAX_VERSION, entry.max_version);
    put_uint(&mut out, tag::entry::LAST_GC_VERSION, entry.last_gc_version);
    out
}

fn range_body(range: &Range) -> Vec<u8> {
    let mut out = Vec::new();
    put_fixed64(&mut out, tag::range::FROM, range.from);
    put_fixed64(&mut out, tag::range::TO, range.to);
    for entry in &range.entries {
        nested(&mut out, tag::range::ENTRIES, &entry_body(entry));
    }
    out
}

fn report_body(report: &Report) -> Vec<u8> {
    let mut out = Vec::new();
    put_fixed64(&mut out, tag::report::TARGET, report.target);
    match report.outcome {
        ProbeOutcome::Alive { age_ms } => put_optional(&mut out, tag::report::ALIVE_MS, Some(age_ms)),
        ProbeOutcome::Failed { age_ms } => put_optional(&mut out, tag::report::FAILED_MS, Some(age_ms)),
    }
    out
}

fn kind_number(kind: Kind) -> u64 {
    match kind {
        Kind::Open => 1,
        Kind::Probe => 2,
        Kind::Answer => 3,
        Kind::More => 4,
    }
}

fn nested(out: &mut Vec<u8>, tag: u32, body: &[u8]) {
    put_nested(out, tag, body.len());
    out.extend_from_slice(body);
}

/// Writes a bytes field, unless it is empty.
fn put_bytes(out: &mut Vec<u8>, tag: u32, bytes: &[u8]) {
    if !bytes.is_empty() {
        nested(out, tag, bytes);
    }
}

/// Writes a fixed64 field: eight bytes, little-endian.
fn put_fixed64(out: &mut Vec<u8>, tag: u32, hash: NodeHash) {
    const FIXED64: u64 = 1;
    put_varint(out, u64::from(tag) << 3 | FIXED64);
    out.extend_from_slice(&hash.0.to_le_bytes());
}
