//! Differential fuzzing of the handwritten decoder against the one that prost derives from the schema.

use std::fmt::Debug;
use std::sync::Arc;

use prost::Message;
use tidings_core::wire::{DecodeError, aiocluster, tidings};
use tidings_core::{Address, DecodeLimits, NodeId, ReportedSettings, Run};

use super::generated::packet_pb::Msg;
use super::generated::{
    AckPb, DeltaPb, DigestPb, EntryPb, PacketPb, RefusalPb, StatusPb, SynAckPb, SynPb, TidingsPacketPb,
    VersionStatusEnumPb,
};
use super::soup::soup;

const WIDE: fn() -> DecodeLimits = || crate::of_any_length(DecodeLimits::default());

/// Checks that our decoder and prost read the same packet from `data`, and that prost rejects whatever we reject as
/// invalid protobuf. Repeats the check on a valid message followed by fields generated from `data`.
///
/// # Panics
///
/// Panics if the decoders disagree.
pub fn against_prost(data: &[u8]) {
    for data in [data, &[valid(), soup(data)].concat()] {
        let ours = aiocluster::decode(data, &WIDE());
        let ours = ours.map(|decoded| (aiocluster::encode(&decoded.packet), decoded.skipped_entries));
        compare(data, ours.as_ref().map(|(bytes, skipped)| (&**bytes, *skipped)), plain_packet);
        let ours = tidings::decode(data, &WIDE());
        let ours = ours.map(|decoded| (tidings::encode(&decoded.packet), decoded.skipped_entries));
        compare(data, ours.as_ref().map(|(bytes, skipped)| (&**bytes, *skipped)), plain_tidings);
    }
}

/// Encodes a packet that is valid in both dialects. Protobuf merges any appended fields into it.
fn valid() -> Vec<u8> {
    let run = Run::new(7).expect("a run");
    let node_id = NodeId::new("a", 1, Address::new("h", 1));
    let entry = aiocluster::NodeDigest {
        node_id,
        heartbeat: 1,
        last_gc_version: 0,
        max_version: 0,
        complete_version: None,
        run: None,
        released_version: None,
        silence_ms: None,
    };
    let digest = aiocluster::Digest { entries: vec![entry], partial: false };
    let packet = aiocluster::Packet {
        cluster_id: Arc::default(),
        protocol_revision: 1,
        settings: ReportedSettings::default(),
        dialect: None,
        message: aiocluster::Message::Syn { digest },
    };
    let message = tidings::Message::new(tidings::Kind::Open, tidings::NodeHash(1), run, 1);
    let message = tidings::Packet { cluster_id: Arc::default(), message };
    [aiocluster::encode(&packet), tidings::encode(&message)].concat()
}

/// Compares our decoding of `data` with prost's. `ours` is our result, re-encoded, with the number of skipped entries.
/// `plain` normalises prost's result to the form that we would write.
fn compare<T: Message + Default + PartialEq + Debug>(
    data: &[u8],
    ours: Result<(&[u8], usize), &DecodeError>,
    plain: impl FnOnce(&mut T),
) {
    let prosts = T::decode(data);
    match ours {
        Ok((bytes, skipped)) => {
            let ours = T::decode(bytes).expect("prost reads what we write");
            match prosts {
                // Nothing to compare: prost also reads the entries that we skipped.
                _ if skipped > 0 => {}
                Ok(mut prosts) => {
                    plain(&mut prosts);
                    assert_eq!(ours, prosts);
                }
                Err(error) => assert!(is_stricter(&error.to_string()), "{error}"),
            }
        }
        Err(DecodeError::NotProtobuf { message }) => assert!(prosts.is_err(), "{message}: prost reads {prosts:?}"),
        Err(_) => {}
    }
}

/// Returns whether prost's error is one of those in which it is known to refuse more than our reader.
fn is_stricter(error: &str) -> bool {
    // Protobuf's own decoders skip a field of another type, as we do.
    error.contains("invalid wire type")
        // Prost checks text that a later field replaces.
        || error.contains("not UTF-8")
        // Prost counts the enclosing messages toward the depth of groups.
        || error.contains("recursion limit")
        // We do not count the key-values that we skipped in an arm of the oneof that a later arm replaces.
        || (error.contains("NodeDeltaPb.key_values") && error.contains(" PacketPb.msg"))
}

fn plain_packet(packet: &mut PacketPb) {
    // `aiocluster_heard_ms` is kept only if the sender speaks both dialects.
    packet.aiocluster_heard_ms = packet.aiocluster_heard_ms.filter(|_| packet.dialect_changes.is_some());
    let (digest, delta) = match &mut packet.msg {
        Some(Msg::Syn(SynPb { digest })) => (digest.as_mut(), None),
        Some(Msg::Synack(SynAckPb { digest, delta })) => (digest.as_mut(), Some(delta)),
        Some(Msg::Ack(AckPb { delta })) => (None, Some(delta)),
        _ => (None, None),
    };
    if let Some(DigestPb { node_digests, .. }) = digest {
        node_digests.iter_mut().for_each(|entry| plain_run(&mut entry.run));
    }
    if let Some(delta) = delta {
        // We write a delta that was left out as an empty one.
        plain_delta(delta.get_or_insert_default());
    }
}

fn plain_tidings(packet: &mut TidingsPacketPb) {
    // A node reads this field straight from the bytes, and any value is valid.
    packet.refusing.clear();
    let Some(message) = &mut packet.tidings else { return };
    let ranges = message.ranges.iter_mut().flat_map(|range| &mut range.entries);
    message.own.iter_mut().chain(&mut message.rumours).chain(ranges).for_each(plain_entry);
    // In this dialect we omit an empty delta.
    message.delta.iter_mut().for_each(plain_delta);
    message.delta.take_if(|delta| delta.node_deltas.is_empty());
    if let Some(receipt) = &mut message.receipt
        && RefusalPb::try_from(receipt.refusal).is_err()
    {
        receipt.refusal = RefusalPb::Full.into();
    }
}

fn plain_entry(entry: &mut EntryPb) {
    entry.node_id.take_if(|id| *id == Default::default());
    if entry.node_id.is_some() {
        // The hash is derived from the id, so we do not write it.
        entry.hash = 0;
    }
    if !matches!(entry.status(), StatusPb::Suspect | StatusPb::Dead) {
        entry.failed_ms = 0;
    }
}

fn plain_delta(delta: &mut DeltaPb) {
    for node_delta in &mut delta.node_deltas {
        plain_run(&mut node_delta.run);
        for update in &mut node_delta.key_values {
            if update.status() == VersionStatusEnumPb::Deleted {
                update.value.clear();
            }
        }
    }
}

/// Normalises an invalid run number to 0, which means absent.
fn plain_run(run: &mut u32) {
    *run = Run::new(*run).map_or(0, Run::number);
}
