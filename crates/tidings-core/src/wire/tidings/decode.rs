//! Decodes and validates messages.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::basics::id::{NodeId, Run};
use crate::config::limits::{DecodeLimits, MAX_BROADCAST_BYTES};
use crate::wire::DecodeError;
use crate::wire::aiocluster::KnownIds;
use crate::wire::aiocluster::entry::{DeltaReader, add_piece, find_node_id, in_range};
use crate::wire::reader::{Value, read_fields, read_packet, uint32};
use crate::wire::tidings::{
    BUCKETS, Broadcast, Entry, Kind, LOWEST_REVISION, Message, Named, NodeHash, Packet, ProbeOutcome, REVISION, Range,
    Receipt, Refusal, Report, Status, UserMessage, tag,
};

/// The maximum number of hashes in `wants`. No node asks for more at once.
const MAX_WANTS: usize = 4_096;

/// The maximum number of application messages, of broadcasts, and of receipt ids in one packet. No node sends more.
const MAX_MESSAGES: usize = 256;

/// A decoded packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// The packet, without invalid entries.
    #[doc(hidden)]
    pub packet: Packet,
    /// The number of skipped entries, node deltas, key-values and other parts, which were invalid, exceeded a limit, or
    /// occurred twice where only one is expected.
    pub skipped_entries: usize,
}

/// Decodes a packet without its length prefix.
///
/// # Errors
///
/// Returns an error if the packet as a whole is invalid; ignore it then. Invalid entries are not errors, but are
/// skipped and counted. An entry is invalid if it has no run, an invalid id, or a version or incarnation above
/// `i64::MAX`.
pub fn decode(bytes: &[u8], limits: &DecodeLimits) -> Result<Decoded, DecodeError> {
    decode_known(bytes, limits, &|_| None)
}

/// Decodes a packet like [`decode`]. `known` looks up the ids that this node already knows by their encoded form.
pub(crate) fn decode_known(bytes: &[u8], limits: &DecodeLimits, known: KnownIds<'_>) -> Result<Decoded, DecodeError> {
    let mut reader = MessageReader {
        limits,
        known,
        message: Message { revision: 0, lowest_revision: 0, ..Message::new(Kind::Open, NodeHash(0), Run::FIRST, 0) },
        kind: 0,
        sender: None,
        run: None,
        delta: DeltaReader::default(),
        entries: 0,
        skipped: 0,
    };

    let cluster_id = read_packet(PACKET, bytes, limits, |tag, value| match (tag, value) {
        (tag::TIDINGS, Value::Bytes(body)) => read_fields(MESSAGE, body, |tag, value| reader.field(tag, value)),
        _ => Ok(()),
    })?;
    let (message, skipped_entries) = reader.finish()?;
    Ok(Decoded { packet: Packet { cluster_id, message }, skipped_entries })
}

/// Returns whether a packet contains a message of this dialect, even if the rest of the packet is invalid.
pub(crate) fn holds_message(bytes: &[u8]) -> bool {
    let mut is_found = false;
    let _ = read_fields(PACKET, bytes, |tag, value| {
        is_found |= matches!((tag, value), (tag::TIDINGS, Value::Bytes(_)));
        Ok(())
    });
    is_found
}

const PACKET: &str = "TidingsPacketPb";
const MESSAGE: &str = "TidingsPb";

/// The part of a message that has been read so far.
struct MessageReader<'a> {
    limits: &'a DecodeLimits,
    known: KnownIds<'a>,
    /// Its `kind`, `sender`, `run` and `delta` are placeholders until `finish` has checked the next four fields.
    message: Message,
    kind: u32,
    sender: Option<NodeHash>,
    run: Option<Run>,
    delta: DeltaReader,
    entries: usize,
    skipped: usize,
}

impl MessageReader<'_> {
    fn field(&mut self, tag: u32, value: Value<'_>) -> Result<(), DecodeError> {
        match (tag, value) {
            (tag::message::OWN, Value::Bytes(body)) => {
                if let Some(own) = self.entry(body)? {
                    let own = if matches!(own.node, Named::Id(_)) { Some(own) } else { None };
                    self.skipped += put(&mut self.message.own, own);
                }
            }
            (tag::message::RUMOURS, Value::Bytes(body)) => {
                let entry = self.entry(body)?;
                self.message.rumours.extend(entry);
            }
            (tag::message::RANGES, Value::Bytes(body)) => self.range(body)?,
            (tag::message::DELTA, Value::Bytes(body)) => self.delta.read(body, self.limits, self.known)?,
            (tag::message::REPORT, Value::Bytes(body)) => {
                let report = report(body)?;
                self.skipped += put(&mut self.message.report, report);
            }
            (tag::message::MESSAGES, Value::Bytes(body)) => {
                let message = user_message(body)?;
                self.skipped += add(&mut self.message.messages, Some(message));
            }
            (tag::message::RECEIPT, Value::Bytes(body)) => {
                let (receipt, skipped) = receipt(body)?;
                self.skipped += put(&mut self.message.receipt, Some(receipt)) + skipped;
            }
            (tag::message::BROADCASTS, Value::Bytes(body)) => {
                let broadcast = broadcast(body)?;
                self.skipped += add(&mut self.message.broadcasts, broadcast);
            }
            _ => self.plain(tag, value),
        }
        Ok(())
    }

    /// Adds a range to the message, or skips it if it is reversed, overlaps an earlier one, or is one too many.
    fn range(&mut self, body: &[u8]) -> Result<(), DecodeError> {
        let mut from = NodeHash(0);
        let mut to = NodeHash(0);
        let mut entries = Vec::new();
        read_fields("RangePb", body, |tag, value| {
            match (tag, value) {
                (tag::range::FROM, Value::Fixed64(hash)) => from = NodeHash(hash),
                (tag::range::TO, Value::Fixed64(hash)) => to = NodeHash(hash),
                (tag::range::ENTRIES, Value::Bytes(body)) => entries.extend(self.entry(body)?),
                _ => {}
            }
            Ok(())
        })?;

        // Comparing a range costs work for each node in it, so ranges must not overlap.
        let overlaps = |range: &Range| from <= range.to && range.from <= to;
        if self.message.ranges.len() >= BUCKETS || from > to || self.message.ranges.iter().any(overlaps) {
            self.skipped += 1;
        } else {
            self.message.ranges.push(Range { from, to, entries });
        }
        Ok(())
    }

    /// Decodes an entry. Returns `None` and counts it as skipped if it is invalid or exceeds `max_digest_entries`.
    fn entry(&mut self, body: &[u8]) -> Result<Option<Entry>, DecodeError> {
        let entry =
            if self.entries < self.limits.max_digest_entries { entry(body, self.limits, self.known)? } else { None };
        self.entries += usize::from(entry.is_some());
        self.skipped += usize::from(entry.is_none());
        Ok(entry)
    }

    /// Checks the kind, revisions, sender, run and counter. Returns the message and the number of skipped parts.
    fn finish(self) -> Result<(Message, usize), DecodeError> {
        let MessageReader { message, kind, sender, run, .. } = self;
        let kind = match kind {
            1 => Kind::Open,
            2 => Kind::Probe,
            3 => Kind::Answer,
            4 => Kind::More,
            _ => return Err(DecodeError::NoMessage),
        };

        let lowest = message.lowest_revision;
        let highest = message.revision;
        if highest < LOWEST_REVISION || lowest > REVISION {
            return Err(DecodeError::OtherRevision { lowest, highest, own: REVISION });
        }

        let sender = sender.ok_or(DecodeError::NoSender)?;
        let run = run.ok_or(DecodeError::NoSender)?;
        if !in_range(message.counter) {
            return Err(DecodeError::NoSender);
        }

        let (delta, skipped) = self.delta.finish();
        Ok((Message { kind, sender, run, delta, ..message }, self.skipped + skipped))
    }

    /// Reads a field that is a number or a list of numbers.
    fn plain(&mut self, tag: u32, value: Value<'_>) {
        let message = &mut self.message;
        match (tag, value) {
            (tag::message::KIND, Value::Varint(kind)) => self.kind = uint32(kind),
            (tag::message::REVISION, Value::Varint(revision)) => message.revision = uint32(revision),
            (tag::message::LOWEST_REVISION, Value::Varint(revision)) => message.lowest_revision = uint32(revision),
            (tag::message::SENDER, Value::Fixed64(hash)) => self.sender = Some(NodeHash(hash)),
            (tag::message::RUN, Value::Varint(run)) => self.run = Run::new(uint32(run)),
            (tag::message::COUNTER, Value::Varint(counter)) => message.counter = counter,
            (tag::message::FINGERPRINT, Value::Fixed64(fingerprint)) => message.fingerprint = fingerprint,
            (tag::message::VOID_AFTER_MS, Value::Varint(millis)) => message.void_after_ms = uint32(millis),
            (tag::message::KNOWN, Value::Varint(known)) => message.known = uint32(known),
            (tag::message::SUMS, Value::Bytes(bytes)) if bytes.len() == 4 * BUCKETS => {
                message.sums = bytes.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
            }
            (tag::message::SUMS, Value::Bytes(_)) => self.skipped += 1,
            (tag::message::WANTS, Value::Bytes(bytes)) => {
                let (hashes, skipped) = numbers(bytes, MAX_WANTS);
                message.wants = hashes.map(NodeHash).collect();
                self.skipped += skipped;
            }
            (tag::message::ASK, Value::Fixed64(hash)) => message.ask = Some(NodeHash(hash)),
            (tag::message::CURSOR, Value::Fixed64(hash)) => message.cursor = Some(NodeHash(hash)),
            (tag::message::WHO, Value::Varint(who)) => message.who = who != 0,
            (tag::message::NEXT, Value::Fixed64(hash)) => message.next = Some(NodeHash(hash)),
            (tag::message::MORE, Value::Varint(more)) => message.more = more != 0,
            (tag::message::GOSSIP_INTERVAL_MS, Value::Varint(millis)) => {
                message.settings.gossip_interval_ms = uint32(millis);
            }
            (tag::message::SUSPICION_MS, Value::Varint(millis)) => message.settings.suspicion_ms = uint32(millis),
            (tag::message::DEAD_NODE_GRACE_PERIOD_MS, Value::Varint(millis)) => message.settings.grace_ms = millis,
            (tag::message::DIALECT_CHANGES, Value::Varint(changes)) => message.dialect_changes = uint32(changes),
            _ => {}
        }
    }
}

/// Returns up to `max_count` eight-byte numbers, and how many were skipped as surplus or truncated.
fn numbers(bytes: &[u8], max_count: usize) -> (impl Iterator<Item = u64>, usize) {
    let (whole, rest) = bytes.as_chunks();
    let taken = &whole[..whole.len().min(max_count)];
    (taken.iter().copied().map(u64::from_le_bytes), whole.len() - taken.len() + usize::from(!rest.is_empty()))
}

/// Decodes an entry, which names its node by id or, without one, by hash. Returns `None` if it has no run, an invalid
/// id, an unknown status or a number out of range.
pub(super) fn entry(body: &[u8], limits: &DecodeLimits, known: KnownIds<'_>) -> Result<Option<Entry>, DecodeError> {
    let mut id = Cow::Borrowed(&[][..]);
    let mut hash = NodeHash(0);
    let mut run = None;
    let mut incarnation = 0;
    let mut status = 0;
    let mut seen_ms = 0;
    let mut failed_ms = 0;
    let mut max_version = 0;
    let mut last_gc_version = 0;

    read_fields("EntryPb", body, |tag, value| {
        match (tag, value) {
            (tag::entry::NODE_ID, Value::Bytes(bytes)) => add_piece(&mut id, bytes)?,
            (tag::entry::HASH, Value::Fixed64(value)) => hash = NodeHash(value),
            (tag::entry::RUN, Value::Varint(value)) => run = Run::new(uint32(value)),
            (tag::entry::INCARNATION, Value::Varint(value)) => incarnation = value,
            (tag::entry::STATUS, Value::Varint(value)) => status = uint32(value),
            (tag::entry::SEEN_MS, Value::Varint(value)) => seen_ms = value,
            (tag::entry::FAILED_MS, Value::Varint(value)) => failed_ms = value,
            (tag::entry::MAX_VERSION, Value::Varint(value)) => max_version = value,
            (tag::entry::LAST_GC_VERSION, Value::Varint(value)) => last_gc_version = value,
            _ => {}
        }
        Ok(())
    })?;

    let node = if id.is_empty() {
        Some(Named::Hash(hash))
    } else {
        find_node_id(&id, limits, known)?.map(|(id, _): (NodeId, _)| Named::Id(id))
    };
    let status = match status {
        0 => Status::Live { seen_ms },
        1 => Status::Suspect { silent_ms: seen_ms, failed_ms },
        2 => Status::Dead { silent_ms: seen_ms, failed_ms },
        3 => Status::Left { seen_ms },
        4 => Status::Replaced { silent_ms: seen_ms },
        _ => return Ok(None),
    };

    let is_in_range = [incarnation, max_version, last_gc_version].iter().all(|number| in_range(*number));
    if is_in_range
        && let Some(node) = node
        && let Some(run) = run
    {
        return Ok(Some(Entry { node, run, incarnation, status, max_version, last_gc_version }));
    }
    Ok(None)
}

/// Decodes a probe report. Returns `None` unless it has a target and exactly one outcome.
fn report(body: &[u8]) -> Result<Option<Report>, DecodeError> {
    let mut target = None;
    let mut alive = None;
    let mut failed = None;
    read_fields("ReportPb", body, |tag, value| {
        match (tag, value) {
            (tag::report::TARGET, Value::Fixed64(hash)) => target = Some(NodeHash(hash)),
            (tag::report::ALIVE_MS, Value::Varint(age_ms)) => alive = Some(ProbeOutcome::Alive { age_ms }),
            (tag::report::FAILED_MS, Value::Varint(age_ms)) => failed = Some(ProbeOutcome::Failed { age_ms }),
            _ => {}
        }
        Ok(())
    })?;
    Ok(target.zip(alive.xor(failed)).map(|(target, outcome)| Report { target, outcome }))
}

/// Appends `item` if it is valid (`Some`) and the list is not full. Returns the number of skipped items, 0 or 1.
fn add<T>(list: &mut Vec<T>, item: Option<T>) -> usize {
    match item {
        Some(item) if list.len() < MAX_MESSAGES => {
            list.push(item);
            0
        }
        _ => 1,
    }
}

/// Stores a part that may occur only once, if it is valid (`Some`) and the first. Returns the number of skipped parts,
/// 0 or 1.
fn put<T>(place: &mut Option<T>, part: Option<T>) -> usize {
    match part {
        Some(part) if place.is_none() => {
            *place = Some(part);
            0
        }
        _ => 1,
    }
}

fn user_message(bytes: &[u8]) -> Result<UserMessage, DecodeError> {
    let mut message = UserMessage { id: 0, body: Bytes::new(), answers: None };
    read_fields("UserMessagePb", bytes, |tag, value| {
        match (tag, value) {
            (tag::user_message::ID, Value::Fixed64(id)) => message.id = id,
            (tag::user_message::BODY, Value::Bytes(body)) => message.body = Bytes::copy_from_slice(body),
            (tag::user_message::ANSWERS, Value::Fixed64(query)) => message.answers = Some(query),
            _ => {}
        }
        Ok(())
    })?;
    Ok(message)
}

/// Decodes a receipt. Also returns the number of skipped ids.
fn receipt(bytes: &[u8]) -> Result<(Receipt, usize), DecodeError> {
    let mut receipt = Receipt { taken: Vec::new(), refusal: None };
    let mut skipped = 0;
    read_fields("ReceiptPb", bytes, |tag, value| {
        match (tag, value) {
            (tag::receipt::TAKEN, Value::Bytes(ids)) => {
                let (taken, left_out) = numbers(ids, MAX_MESSAGES);
                receipt.taken = taken.collect();
                skipped += left_out;
            }
            (tag::receipt::REFUSAL, Value::Varint(refusal)) => {
                receipt.refusal = match uint32(refusal) {
                    0 => None,
                    2 => Some(Refusal::Unproven),
                    // An unknown reason is from a later revision. Treat it as `Full`: all that is certain is that a
                    // retry may help.
                    _ => Some(Refusal::Full),
                };
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok((receipt, skipped))
}

/// Decodes a broadcast. Returns `None` if its body is longer than any node may send.
fn broadcast(bytes: &[u8]) -> Result<Option<Broadcast>, DecodeError> {
    let mut broadcast = Broadcast { author: NodeHash(0), id: 0, age_ms: 0, wait_ms: None, body: Bytes::new() };
    let mut is_too_long = false;
    read_fields("BroadcastPb", bytes, |tag, value| {
        match (tag, value) {
            (tag::broadcast::AUTHOR, Value::Fixed64(author)) => broadcast.author = NodeHash(author),
            (tag::broadcast::ID, Value::Fixed64(id)) => broadcast.id = id,
            (tag::broadcast::AGE_MS, Value::Varint(age_ms)) => broadcast.age_ms = uint32(age_ms),
            (tag::broadcast::WAIT_MS, Value::Varint(wait_ms)) => broadcast.wait_ms = Some(uint32(wait_ms)),
            (tag::broadcast::BODY, Value::Bytes(body)) if body.len() > MAX_BROADCAST_BYTES => is_too_long = true,
            (tag::broadcast::BODY, Value::Bytes(body)) => broadcast.body = Bytes::copy_from_slice(body),
            _ => {}
        }
        Ok(())
    })?;
    if is_too_long { Ok(None) } else { Ok(Some(broadcast)) }
}
