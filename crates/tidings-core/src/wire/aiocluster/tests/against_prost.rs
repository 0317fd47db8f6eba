//! Our reading and writing against prost's, with arbitrary packets.

use alloc::string::ToString;
use alloc::vec::Vec;

use proptest::prelude::*;
use prost::Message as _;

use super::{nested, wide};
use crate::basics::id::{Address, NodeId, Run, encoded};
use crate::config::limits::DecodeLimits;
use crate::config::settings::ReportedSettings;
use crate::reconcile::{Delta, NodeDelta};
use crate::state::{KeyValueUpdate, ValueStatus};
use crate::wire::DecodeError;
use crate::wire::aiocluster::*;
use crate::wire::aiocluster::{Digest, NodeDigest};
use crate::wire::generated::packet_pb::Msg;
use crate::wire::generated::*;

proptest! {
    #[test]
    fn prost_decodes_our_packets_and_sizes_are_exact(packet in arbitrary::packet()) {
        let bytes = encode(&packet);
        prop_assert_eq!(bytes.len(), packet.encoded_len());
        let pb = PacketPb::decode(bytes.clone()).unwrap();
        prop_assert_eq!(&pb, &packet_pb(&packet));
        prop_assert_eq!(pb.encoded_len(), bytes.len());
    }

    #[test]
    fn packets_encoded_by_prost_are_decoded(packet in arbitrary::packet()) {
        let bytes = packet_pb(&packet).encode_to_vec();
        prop_assert_eq!(decode(&bytes, &wide()), Ok(Decoded { packet, skipped_entries: 0 }));
    }

    #[test]
    fn packets_round_trip_through_the_codec(packet in arbitrary::packet()) {
        let bytes = encode(&packet);
        prop_assert_eq!(decode(&bytes, &wide()), Ok(Decoded { packet, skipped_entries: 0 }));
    }

    #[test]
    fn concatenated_packets_merge_as_in_prost(
        first in arbitrary::packet(),
        second in arbitrary::packet(),
    ) {
        let bytes = [encode(&first), encode(&second)].concat();
        let merged = packet_pb_without_repeated_nodes(PacketPb::decode(bytes.as_slice()).unwrap());
        let decoded = decode(&bytes, &wide()).unwrap();
        prop_assert_eq!(packet_pb(&decoded.packet), merged);
    }

    #[test]
    fn equivalent_id_encodings_decode_equal(
        (name, host) in ("[a-z\u{f6}]{1,30}", "[a-z]{1,30}"),
        tls_name in "[a-z]{0,9}",
        (generation_id, port) in (any::<u64>(), 1..=u16::MAX),
        order in Just([0, 1, 2, 3]).prop_shuffle(),
        port_first in any::<bool>(),
    ) {
        let int = |tag, value: u64| {
            let mut field = Vec::new();
            prost::encoding::uint64::encode(tag, &value, &mut field);
            field
        };
        let mut address = [nested(encoded::HOST, host.as_bytes()), int(encoded::PORT, port.into())];
        if port_first {
            address.reverse();
        }
        let fields = [
            nested(encoded::NAME, name.as_bytes()),
            int(encoded::GENERATION_ID, generation_id),
            nested(encoded::GOSSIP_ADVERTISE_ADDR, &address.concat()),
            nested(encoded::TLS_NAME, tls_name.as_bytes()),
        ];
        let id = order.map(|field| fields[field].clone()).concat();
        let digest = nested(tag::digest::NODE_DIGESTS, &nested(tag::node_digest::NODE_ID, &id));
        let bytes = nested(tag::packet::SYN, &nested(tag::message::DIGEST, &digest));
        let Message::Syn { digest } = decode(&bytes, &wide()).unwrap().packet.message else { panic!() };
        let made = NodeId::with_tls_name(name, generation_id, Address::new(host, port), Some(tls_name));
        prop_assert_eq!(digest.entries[0].node_id.encoded(), made.encoded());
    }

    #[test]
    fn arbitrary_bytes_never_panic_the_decoder(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = decode(&bytes, &DecodeLimits::default());
    }

    #[test]
    fn truncated_packet_decodes_as_in_prost(packet in arbitrary::packet(), cut in any::<prop::sample::Index>()) {
        let bytes = encode(&packet);
        let bytes = &bytes[..cut.index(bytes.len() + 1)];
        let not_protobuf = matches!(decode(bytes, &wide()), Err(DecodeError::NotProtobuf { message: _ }));
        prop_assert_eq!(not_protobuf, PacketPb::decode(bytes).is_err());
    }
}

/// Of a node that a digest has twice, the first entry counts.
fn packet_pb_without_repeated_nodes(mut pb: PacketPb) -> PacketPb {
    let digest = match &mut pb.msg {
        Some(Msg::Syn(SynPb { digest })) | Some(Msg::Synack(SynAckPb { digest, .. })) => digest,
        _ => return pb,
    };
    let mut seen = Vec::new();
    if let Some(digest) = digest {
        digest.node_digests.retain(|entry| {
            let is_new = !seen.contains(&entry.node_id);
            seen.push(entry.node_id.clone());
            is_new
        });
    }
    pb
}

fn packet_pb(packet: &Packet) -> PacketPb {
    let msg = match &packet.message {
        Message::Syn { digest } => Msg::Syn(SynPb { digest: Some(digest_pb(digest)) }),
        Message::SynAck { digest, delta } => {
            Msg::Synack(SynAckPb { digest: Some(digest_pb(digest)), delta: Some(delta_pb(delta)) })
        }
        Message::Ack { delta } => Msg::Ack(AckPb { delta: Some(delta_pb(delta)) }),
        Message::BadCluster => Msg::BadCluster(BadClusterPb {}),
    };
    let ReportedSettings { gossip_interval_ms, suspicion_ms, grace_ms } = packet.settings;
    PacketPb {
        cluster_id: packet.cluster_id.to_string(),
        protocol_revision: packet.protocol_revision,
        gossip_interval_ms,
        suspicion_ms,
        dead_node_grace_period_ms: grace_ms,
        dialect_changes: packet.dialect.map(|dialect| dialect.changes),
        aiocluster_heard_ms: packet.dialect.and_then(|dialect| dialect.aiocluster_heard_ms),
        msg: Some(msg),
    }
}

fn digest_pb(digest: &Digest) -> DigestPb {
    let entry_pb = |entry: &NodeDigest| NodeDigestPb {
        node_id: Some(node_id_pb(&entry.node_id)),
        heartbeat: entry.heartbeat,
        last_gc_version: entry.last_gc_version,
        max_version: entry.max_version,
        complete_version: entry.complete_version,
        run: entry.run.map_or(0, Run::number),
        released_version: entry.released_version,
        silence_ms: entry.silence_ms,
    };
    DigestPb { node_digests: digest.entries.iter().map(entry_pb).collect(), partial: digest.partial }
}

fn delta_pb(delta: &Delta) -> DeltaPb {
    let key_value_pb = |update: &KeyValueUpdate| KeyValueUpdatePb {
        key: update.key.to_string(),
        value: update.value.to_string(),
        version: update.version,
        status: match update.status {
            ValueStatus::Set => 0,
            ValueStatus::Deleted => 1,
            ValueStatus::DeleteAfterTtl => 2,
        },
    };
    let node_delta_pb = |node_delta: &NodeDelta| NodeDeltaPb {
        node_id: Some(node_id_pb(&node_delta.node_id)),
        from_version_excluded: node_delta.from_version_excluded,
        last_gc_version: node_delta.last_gc_version,
        key_values: node_delta.key_values.iter().map(key_value_pb).collect(),
        max_version: node_delta.max_version,
        sender_complete_version: node_delta.sender_complete_version,
        run: node_delta.run.map_or(0, Run::number),
    };
    DeltaPb { node_deltas: delta.node_deltas.iter().map(node_delta_pb).collect() }
}

fn node_id_pb(node_id: &NodeId) -> NodeIdPb {
    let address = node_id.gossip_advertise_addr();
    NodeIdPb {
        name: node_id.name().into(),
        generation_id: node_id.generation_id(),
        gossip_advertise_addr: Some(AddressPb { host: address.host().into(), port: address.port().into() }),
        tls_name: node_id.tls_name().unwrap_or_default().into(),
    }
}
