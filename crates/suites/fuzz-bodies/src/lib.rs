//! The bodies of the fuzz targets. `fuzz/` only calls them, and this crate's tests replay the corpus.
//!
//! Every function takes bytes that a peer could send or a file could hold, and panics if a guarantee is broken.
//!
//! The corpus runs all handwritten lines of the core's `wire` and `protobuf` modules. In the generated code, it misses
//! only `as_str_name` and `from_str_name`, which prost writes for every enum and which nothing calls.

use bytes::Bytes;
use tidings_core::DecodeLimits;
use tidings_core::internal::MAX_VERSION;
use tidings_core::wire::aiocluster::{Decoded, Message, Packet, decode, encode};
use tidings_core::wire::frame::{self, FrameDecoder, FrameError};

pub mod corpus;
#[cfg(feature = "full")]
mod full;
pub mod seeds;
#[cfg(all(feature = "full", not(test)))]
#[allow(dead_code, unused_imports, reason = "the agent needs it")]
#[path = "../../../tidings/src/words.rs"]
mod words;

#[cfg(feature = "full")]
pub use full::*;

/// Decodes `data` as a packet of each dialect.
///
/// # Panics
///
/// Panics if a decoded packet exceeds the limits, changes in a round trip, or differs from its predicted length.
pub fn packet_decode(data: &[u8]) {
    message_decode(data);
    aiocluster_decode(data);
}

/// Lifts the limit on a packet's length.
fn of_any_length(mut limits: DecodeLimits) -> DecodeLimits {
    limits.max_packet_bytes = usize::MAX;
    limits
}

fn aiocluster_decode(data: &[u8]) {
    let mut small = DecodeLimits::default();
    small.max_packet_bytes = data.len();
    small.max_name_bytes = 8;
    small.max_key_bytes = 4;
    small.max_value_bytes = 6;
    small.max_digest_entries = 3;
    small.max_node_deltas = 2;
    small.max_key_values = 3;
    for limits in [of_any_length(DecodeLimits::default()), small] {
        let Ok(Decoded { packet, .. }) = decode(data, &limits) else { continue };
        check_limits(&packet, &limits);
        let bytes = encode(&packet);
        assert_eq!(bytes.len(), packet.encoded_len());
        // Lift the size limit: re-encoding may add empty parts that the input omitted.
        let limits = of_any_length(limits);
        assert_eq!(decode(&bytes, &limits), Ok(Decoded { packet, skipped_entries: 0 }));
    }
}

/// Decodes `data` as a message of the tidings dialect, and as a list of versions.
///
/// # Panics
///
/// Panics if a decoded message exceeds the limits or changes in a round trip.
pub fn message_decode(data: &[u8]) {
    use tidings_core::wire::tidings::{BUCKETS, Decoded, decode, encode};
    let mut small = DecodeLimits::default();
    small.max_packet_bytes = data.len();
    small.max_name_bytes = 8;
    small.max_digest_entries = 3;
    small.max_value_bytes = 6;
    small.max_key_values = 3;
    for limits in [of_any_length(DecodeLimits::default()), small] {
        assert_eq!(tidings_core::invariants::versions_decoding(data, &limits), Ok(()));
        let Ok(Decoded { packet, .. }) = decode(data, &limits) else { continue };
        let message = &packet.message;
        let ranges = message.ranges.iter().flat_map(|range| &range.entries);
        let entries: Vec<_> = message.own.iter().chain(&message.rumours).chain(ranges).collect();
        assert!(entries.len() <= limits.max_digest_entries && message.ranges.len() <= BUCKETS);
        assert!(entries.iter().all(|entry| entry.incarnation <= MAX_VERSION && entry.max_version <= MAX_VERSION));
        assert!(message.sums.is_empty() || message.sums.len() == BUCKETS);
        let limits = of_any_length(limits);
        assert_eq!(decode(&encode(&packet), &limits), Ok(Decoded { packet, skipped_entries: 0 }));
    }
}

fn check_limits(packet: &Packet, limits: &DecodeLimits) {
    let (digest, delta) = match &packet.message {
        Message::Syn { digest } => (Some(digest), None),
        Message::SynAck { digest, delta } => (Some(digest), Some(delta)),
        Message::Ack { delta } => (None, Some(delta)),
        Message::BadCluster => (None, None),
    };
    assert!(packet.cluster_id.len() <= limits.max_name_bytes);
    if let Some(digest) = digest {
        assert!((1..=limits.max_digest_entries).contains(&digest.entries.len()));
        assert!(digest.entries.iter().all(|entry| entry.heartbeat <= MAX_VERSION && entry.max_version <= MAX_VERSION));
    }
    let node_deltas = delta.map_or(&[][..], |delta| &delta.node_deltas);
    assert!(node_deltas.len() <= limits.max_node_deltas);
    assert!(node_deltas.iter().map(|node| node.key_values.len()).sum::<usize>() <= limits.max_key_values);
    for node in node_deltas {
        let mut above = node.from_version_excluded;
        for update in &node.key_values {
            assert!(update.version > above && update.version <= MAX_VERSION);
            assert!(update.key.len() <= limits.max_key_bytes && update.value.len() <= limits.max_value_bytes);
            above = update.version;
        }
    }
    let node_ids = digest.into_iter().flat_map(|digest| digest.entries.iter().map(|entry| &entry.node_id));
    for node_id in node_ids.chain(node_deltas.iter().map(|node| &node.node_id)) {
        let address = node_id.gossip_advertise_addr();
        assert!(!node_id.name().is_empty() && !address.host().is_empty() && address.port() != 0);
        let names = [node_id.name(), address.host(), node_id.tls_name().unwrap_or_default()];
        assert!(names.iter().all(|name| name.len() <= limits.max_name_bytes));
    }
}

/// Checks that a stream yields its own packets, and the same error, however it is split.
///
/// The first two bytes are the packet size limit, the third is the chunk length, and the rest is the stream.
///
/// # Panics
///
/// Panics if the splits give different results, or the packets differ from those in the stream.
pub fn frame_decode(data: &[u8]) {
    let [high, low, piece, stream @ ..] = data else { return };
    let max_len = usize::from(u16::from_be_bytes([*high, *low]));
    let whole = read_frames(stream, max_len, usize::MAX);
    assert_eq!(read_frames(stream, max_len, 1), whole);
    assert_eq!(read_frames(stream, max_len, usize::from(*piece).max(1)), whole);

    let written: Vec<u8> =
        whole.0.iter().flat_map(|packet| frame::encode(packet).expect("a packet that was read is in range")).collect();
    assert!(stream.starts_with(&written));
    assert!(whole.0.iter().all(|packet| packet.len() <= max_len));
    assert_eq!(whole.2, whole.1.is_none() && written.len() == stream.len());
    assert_eq!(frame::encode(stream).err(), stream.is_empty().then_some(FrameError::Empty));
}

/// Decodes `stream` in chunks of `piece` bytes. Returns the packets, any error, and whether the stream ends between two
/// packets.
fn read_frames(mut stream: &[u8], max_len: usize, piece: usize) -> (Vec<Bytes>, Option<FrameError>, bool) {
    let mut decoder = FrameDecoder::new(max_len);
    let mut packets = Vec::new();
    while !stream.is_empty() {
        let space = decoder.space();
        let count = space.len().min(stream.len()).min(piece);
        let (now, later) = stream.split_at(count);
        space[..count].copy_from_slice(now);
        stream = later;
        match decoder.advance(count) {
            Ok(packet) => packets.extend(packet),
            Err(error) => {
                assert!(decoder.space().is_empty());
                assert_eq!(decoder.advance(count), Err(error), "a failed decoder stays failed");
                assert!(error.to_string().contains("close the connection"), "{error}");
                return (packets, Some(error), decoder.is_between_packets());
            }
        }
    }
    (packets, None, decoder.is_between_packets())
}
