//! The trace of a run, as a hash and as readable lines.

use std::fmt::{self, Write as _};
use std::io::Write;

use tidings_core::Instant;
use tidings_core::internal::Delta;
use tidings_core::wire::tidings::{Entry, Message, Named, NodeHash, Status};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// One entry of the trace: a step at one node.
#[derive(Clone, Copy)]
pub(crate) enum Note<'a> {
    Started { generation: u64 },
    Crashed,
    Paused,
    Resumed,
    Timer,
    Accepted { from: usize },
    Sent { to: usize, packet: &'a [u8], lost: bool },
    Received { from: usize, packet: &'a [u8], is_copy: bool },
    Posted { to: usize, payload: &'a [u8], lost: bool },
    Delivered { from: usize, payload: &'a [u8], is_copy: bool },
    Rejected { reason: &'a dyn fmt::Display },
    Closed { peer: usize, outcome: tidings_core::Outcome },
    Told { event: &'a tidings_core::EventKind },
    Responded { response: &'a tidings_core::Response },
    Shows { what: &'a dyn fmt::Debug },
    Command { what: &'a dyn fmt::Display },
    Shakes { peer: usize },
    Repeated { to: usize },
    Overflowed,
}

/// The history of one run. The hash covers every step, including the bytes of all packets.
pub(crate) struct Trace {
    hash: Xxh3,
    /// A buffer for hashing the text of notes, reused to avoid allocations.
    text: String,
    sink: Option<Box<dyn Write + Send>>,
}

impl fmt::Debug for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Trace({:016x})", self.hash())
    }
}

impl Trace {
    pub(crate) fn new() -> Trace {
        Trace { hash: Xxh3::new(), text: String::new(), sink: None }
    }

    pub(crate) fn write_to(&mut self, sink: Box<dyn Write + Send>) {
        self.sink = Some(sink);
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash.digest()
    }

    pub(crate) fn note(&mut self, now: Instant, node: usize, note: Note<'_>) {
        let (kind, a, b) = note.numbers(&mut self.text);
        self.hash.update([now.as_nanos(), node as u64, kind, a, b].map(u64::to_le_bytes).as_flattened());
        // Hash views but do not print them: they would drown out the steps.
        if let Some(sink) = self.sink.as_mut().filter(|_| !matches!(note, Note::Shows { .. })) {
            // A trace that cannot be written must not change the run.
            let _ = writeln!(sink, "{now:?} {node:>4} {note}");
        }
    }
}

impl Note<'_> {
    /// Returns the three numbers that represent the note in the hash. `buffer` is scratch space for hashing its text.
    fn numbers(&self, buffer: &mut String) -> (u64, u64, u64) {
        let mut text = |what: &dyn fmt::Display| {
            buffer.clear();
            // Writing to a String does not fail.
            let _ = write!(buffer, "{what}");
            xxh3_64(buffer.as_bytes())
        };
        match *self {
            Note::Started { generation } => (1, generation, 0),
            Note::Crashed => (2, 0, 0),
            Note::Paused => (3, 0, 0),
            Note::Resumed => (4, 0, 0),
            Note::Timer => (5, 0, 0),
            Note::Accepted { from } => (6, from as u64, 0),
            Note::Sent { to, packet, lost } => (8 + u64::from(lost), to as u64, xxh3_64(packet)),
            Note::Received { from, packet, is_copy } => (10 + u64::from(is_copy), from as u64, xxh3_64(packet)),
            Note::Posted { to, payload, lost } => (18 + u64::from(lost), to as u64, xxh3_64(payload)),
            Note::Delivered { from, payload, is_copy } => (20 + u64::from(is_copy), from as u64, xxh3_64(payload)),
            Note::Shakes { peer } => (22, peer as u64, 0),
            Note::Repeated { to } => (23, to as u64, 0),
            Note::Overflowed => (24, 0, 0),
            Note::Rejected { reason } => (12, text(reason), 0),
            Note::Closed { peer, outcome } => (13, peer as u64, outcome as u64),
            Note::Told { event } => (14, text(event), 0),
            Note::Command { what } => (15, text(what), 0),
            Note::Responded { response } => (16, text(&format_args!("{response:?}")), 0),
            Note::Shows { what } => (17, text(&format_args!("{what:?}")), 0),
        }
    }
}

impl fmt::Display for Note<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Note::Started { generation } => write!(f, "starts, generation {generation}"),
            Note::Crashed => f.write_str("crashes"),
            Note::Paused => f.write_str("is paused"),
            Note::Resumed => f.write_str("goes on"),
            Note::Timer => f.write_str("wakes"),
            Note::Accepted { from } => write!(f, "accepts node {from}"),
            Note::Sent { to, packet, lost } => {
                write!(f, "sends {} to node {to}{}", PacketText(packet), if *lost { ", lost" } else { "" })
            }
            Note::Received { from, packet, is_copy } => {
                write!(
                    f,
                    "receives {} from node {from}{}",
                    PacketText(packet),
                    if *is_copy { ", once more" } else { "" }
                )
            }
            Note::Posted { to, payload, lost } => {
                write!(f, "posts {} to node {to}{}", DatagramText(payload), if *lost { ", lost" } else { "" })
            }
            Note::Delivered { from, payload, is_copy } => {
                let again = if *is_copy { ", once more" } else { "" };
                write!(f, "gets {} from node {from}{again}", DatagramText(payload))
            }
            Note::Shakes { peer } => write!(f, "sends its handshake to node {peer}"),
            Note::Repeated { to } => write!(f, "repeats a segment to node {to}"),
            Note::Overflowed => f.write_str("has no room for a datagram"),
            Note::Rejected { reason } => write!(f, "rejects it: {reason}"),
            Note::Closed { peer, outcome } => write!(f, "closes with node {peer}: {outcome:?}"),
            Note::Told { event } => write!(f, "tells: {event}"),
            Note::Responded { response } => write!(f, "responds: {response:?}"),
            Note::Shows { what } => write!(f, "shows {what:?}"),
            Note::Command { what } => write!(f, "is told: {what}"),
        }
    }
}

/// The first byte of a continuation datagram of a reply, which contains no packet.
pub(crate) const PART: u8 = 0x47;

/// Returns the length of a datagram's header: its kind and number, and the recipient's hash or a token.
pub(crate) fn header_len(datagram: &[u8]) -> usize {
    match datagram.first() {
        Some(0x07) => 7,
        Some(0x0f | 0x27) => 13,
        _ => 5,
    }
}

/// Formats a datagram as one readable line.
struct DatagramText<'a>(&'a [u8]);

impl fmt::Display for DatagramText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let packet = PacketText(self.0.get(header_len(self.0)..).unwrap_or_default());
        match self.0.first() {
            Some(0x07 | 0x17 | 0x1f) => write!(f, "in a datagram {packet}"),
            Some(0x0f) => write!(f, "in a datagram with proof {packet}"),
            Some(0x27) => f.write_str("a demand to prove its address"),
            Some(&PART) => write!(f, "further key-values in a datagram of {} bytes", self.0.len()),
            Some(0x2f) => f.write_str("a demand for a connection"),
            _ => write!(f, "{} bytes", self.0.len()),
        }
    }
}

/// Formats a packet as one readable line.
#[derive(Clone, Copy, Debug)]
pub struct PacketText<'a>(pub &'a [u8]);

impl fmt::Display for PacketText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use tidings_core::wire::aiocluster::{self, Message};
        use tidings_core::wire::tidings;
        let limits = tidings_core::DecodeLimits::default();
        let decoded = match aiocluster::decode(self.0, &limits) {
            Ok(decoded) => decoded.packet.message,
            Err(error) => match tidings::decode(self.0, &limits) {
                Ok(decoded) => return write_message(f, self.0.len(), &decoded.packet.message),
                Err(_) => return write!(f, "{} bytes, {error}", self.0.len()),
            },
        };
        let (digest, delta) = match &decoded {
            Message::Syn { digest } => (Some(digest), None),
            Message::SynAck { digest, delta } => (Some(digest), Some(delta)),
            Message::Ack { delta } => (None, Some(delta)),
            Message::BadCluster => (None, None),
        };
        let name = match &decoded {
            Message::Syn { .. } => "Syn",
            Message::SynAck { .. } => "SynAck",
            Message::Ack { .. } => "Ack",
            Message::BadCluster => "BadCluster",
        };
        write!(f, "{name} of {} bytes", self.0.len())?;
        for entry in digest.iter().flat_map(|digest| &digest.entries) {
            let (gc, version) = (entry.last_gc_version, entry.complete_version());
            write!(f, " [{} beat {} at {gc}..{version}]", entry.node_id.name(), entry.heartbeat)?;
        }
        delta.map_or(Ok(()), |delta| write_delta(f, delta))
    }
}

fn write_delta(f: &mut fmt::Formatter<'_>, delta: &Delta) -> fmt::Result {
    for news in &delta.node_deltas {
        let (from, gc) = (news.from_version_excluded, news.last_gc_version);
        write!(f, " {{{} from {from} gc {gc} to {:?}:", news.node_id.name(), news.max_version)?;
        for update in &news.key_values {
            write!(f, " {}@{}", update.key, update.version)?;
        }
        f.write_str("}")?;
    }
    Ok(())
}

/// Formats a message in the dialect of tidings nodes. A node appears as the first half of its hash, or as its id if the
/// entry contains that.
fn write_message(f: &mut fmt::Formatter<'_>, len: usize, message: &Message) -> fmt::Result {
    let named = |node: &Named| match node {
        Named::Id(id) => id.to_string(),
        Named::Hash(hash) => short(*hash),
    };
    let entry = |entry: &Entry| {
        let status = match entry.status {
            Status::Live { seen_ms } => format!("live {seen_ms} ms ago"),
            Status::Suspect { silent_ms, failed_ms } => format!("suspect {silent_ms}/{failed_ms} ms"),
            Status::Dead { silent_ms, failed_ms } => format!("dead {silent_ms}/{failed_ms} ms"),
            Status::Replaced { silent_ms } => format!("replaced {silent_ms} ms ago"),
            Status::Left { seen_ms } => format!("left {seen_ms} ms ago"),
        };
        let Entry { incarnation, max_version, last_gc_version, .. } = entry;
        format!(" [{} incarnation {incarnation} {status} at {last_gc_version}..{max_version}]", named(&entry.node))
    };
    let sums = if message.sums.is_empty() { "" } else { " sums" };
    write!(f, "{:?} of {len} bytes by {} #{}", message.kind, short(message.sender), message.counter)?;
    write!(f, " knows {} print {:08x}{sums}", message.known, message.fingerprint >> 32)?;
    if message.who {
        f.write_str(" who?")?;
    }
    if let Some(own) = &message.own {
        write!(f, " own{}", entry(own))?;
    }
    for rumour in &message.rumours {
        f.write_str(&entry(rumour))?;
    }
    for range in &message.ranges {
        write!(f, " from {} to {}:", short(range.from), short(range.to))?;
        range.entries.iter().try_for_each(|of| f.write_str(&entry(of)))?;
    }
    for (what, hashes) in [
        ("wants", &message.wants[..]),
        ("asks", message.ask.as_slice()),
        ("cursor", message.cursor.as_slice()),
        ("next", message.next.as_slice()),
    ] {
        hashes.iter().try_for_each(|hash| write!(f, " {what} {}", short(*hash)))?;
    }
    if let Some(report) = &message.report {
        write!(f, " reports {} {:?}", short(report.target), report.outcome)?;
    }
    write_delta(f, &message.delta)
}

fn short(hash: NodeHash) -> String {
    format!("{:08x}", hash.0 >> 32)
}
