//! What is wrong with a packet or an entry, and every limit at it and past it.

use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use prost::Message as _;

use super::*;
use crate::basics::id::{Address, NodeId, encoded};
use crate::config::limits::{DecodeLimits, MAX_VERSION};
use crate::reconcile::NodeDelta;
use crate::state::ValueStatus;
use crate::wire::DecodeError;
use crate::wire::aiocluster::Subject;
use crate::wire::claim::DialectClaim;
use crate::wire::generated::packet_pb::Msg;
use crate::wire::generated::*;

mod against_prost;

#[test]
fn fields_are_encoded_in_tag_order() {
    let packet = Packet {
        cluster_id: Arc::from("c"),
        protocol_revision: 1,
        settings: ReportedSettings { gossip_interval_ms: 2, suspicion_ms: 3, grace_ms: 4 },
        dialect: Some(DialectClaim { changes: 5, aiocluster_heard_ms: Some(6) }),
        message: Message::Syn { digest: Digest { entries: vec![], partial: true } },
    };
    let bytes = encode(&packet);
    let of_sender = [0xa0, 0x06, 1, 0xa8, 0x06, 2, 0xb0, 0x06, 3, 0xb8, 0x06, 4, 0xc0, 0x06, 5, 0xc8, 0x06, 6];
    assert_eq!(&bytes[..10], [0x0a, 1, b'c', 0x12, 5, 0x12, 3, 0xa0, 0x06, 1]);
    assert_eq!(&bytes[10..], of_sender);
}

#[test]
fn invalid_packet_error_gives_the_reason() {
    let limits = DecodeLimits { max_name_bytes: 3, max_packet_bytes: 100, ..DecodeLimits::default() };
    let no_utf8 = PacketPb { cluster_id: "abc".into(), ..bad_cluster() };
    let mut no_utf8 = no_utf8.encode_to_vec();
    no_utf8[2] = 0xff;
    let cases: [(Vec<u8>, DecodeError); 9] = [
        (vec![0; 101], DecodeError::TooLong { len: 101, limit: 100 }),
        (vec![0xff; 100], DecodeError::NotProtobuf { message: "PacketPb" }),
        (vec![0x08], DecodeError::NotProtobuf { message: "PacketPb" }),
        (no_utf8, DecodeError::NotProtobuf { message: "PacketPb" }),
        (
            PacketPb { cluster_id: "abcd".into(), ..bad_cluster() }.encode_to_vec(),
            DecodeError::ClusterIdTooLong { len: 4, limit: 3 },
        ),
        (
            PacketPb { cluster_id: "a\nb".into(), ..bad_cluster() }.encode_to_vec(),
            DecodeError::ClusterIdRefused { character: '\n' },
        ),
        (vec![], DecodeError::NoMessage),
        (PacketPb { msg: None, ..bad_cluster() }.encode_to_vec(), DecodeError::NoMessage),
        (
            PacketPb { msg: Some(Msg::Syn(SynPb { digest: None })), ..bad_cluster() }.encode_to_vec(),
            DecodeError::NoSender,
        ),
    ];
    for (bytes, error) in cases {
        assert_eq!(decode(&bytes, &limits), Err(error.clone()));
        assert!(error.to_string().contains("ignored"), "{error}");
    }
    let at_the_limit = PacketPb { cluster_id: "abc".into(), ..bad_cluster() }.encode_to_vec();
    let limits = DecodeLimits { max_packet_bytes: at_the_limit.len(), ..limits };
    assert!(decode(&at_the_limit, &limits).is_ok());
}

#[test]
fn invalid_sender_entry_rejects_the_packet() {
    for wrong in wrong_entries() {
        let bytes = syn(vec![wrong.clone(), entry("b")]).encode_to_vec();
        assert_eq!(decode(&bytes, &DecodeLimits::default()), Err(DecodeError::NoSender), "{wrong:?}");
    }
}

#[test]
fn id_may_be_split_only_between_its_fields() {
    let whole = id("a").encode_to_vec();
    for cut in 0..=whole.len() {
        let (first, second) = whole.split_at(cut);
        let entry = [first, second].map(|piece| nested(tag::node_digest::NODE_ID, piece)).concat();
        let digest = nested(tag::message::DIGEST, &nested(tag::digest::NODE_DIGESTS, &entry));
        let bytes = nested(tag::packet::SYN, &digest);
        assert_eq!(decode(&bytes, &wide()).is_ok(), NodeIdPb::decode(first).is_ok(), "cut at {cut}");
    }
}

#[test]
fn invalid_digest_entry_is_skipped_and_counted() {
    for wrong in wrong_entries() {
        let bytes = syn(vec![entry("a"), wrong.clone(), entry("b")]).encode_to_vec();
        let (digest, skipped) = decode_digest(&bytes, &DecodeLimits::default());
        assert_eq!((names(&digest), skipped, digest.partial), (vec!["a", "b"], 1, false), "{wrong:?}");
    }
}

#[test]
fn first_of_duplicate_digest_entries_wins() {
    let again = NodeDigestPb { max_version: 9, ..entry("b") };
    let bytes = syn(vec![entry("a"), entry("b"), again, entry("a")]).encode_to_vec();
    let (digest, skipped) = decode_digest(&bytes, &DecodeLimits::default());
    assert_eq!((names(&digest), skipped), (vec!["a", "b"], 2));
    assert_eq!(digest.entries[1].max_version, 1);
}

#[test]
fn known_id_is_reused_regardless_of_its_encoding() {
    let nested_id = |fields: &[Vec<u8>]| nested(tag::node_digest::NODE_ID, &fields.concat());
    let name = nested(encoded::NAME, b"b");
    let address = nested(encoded::GOSSIP_ADVERTISE_ADDR, &id("b").gossip_advertise_addr.unwrap().encode_to_vec());
    let whole = nested_id(&[name.clone(), address.clone()]);
    let reversed = nested_id(&[address.clone(), name.clone()]);
    let in_pieces = [nested_id(&[address]), nested_id(&[name])].concat();

    let held = NodeId::new("b", 0, Address::new("host", 7_001));
    let known = |encoded: &[u8]| (encoded == held.encoded()).then(|| (held.clone(), Subject::Peer(7)));
    for id in [whole.clone(), reversed.clone(), in_pieces.clone()] {
        let entries = [entry("a").encode_to_vec(), id, whole.clone()];
        let digest = entries.map(|entry| nested(tag::digest::NODE_DIGESTS, &entry)).concat();
        let bytes = nested(tag::packet::SYN, &nested(tag::message::DIGEST, &digest));
        let (decoded, subjects) = decode_known(&bytes, &wide(), &known).unwrap();
        let Message::Syn { digest } = decoded.packet.message else { panic!() };
        assert_eq!((names(&digest), decoded.skipped_entries), (vec!["a", "b"], 1));
        assert_eq!((subjects.of_entry(0), subjects.of_entry(1)), (Subject::Stranger, Subject::Peer(7)));
        assert_eq!((subjects.has_peer(7), subjects.has_peer(6), subjects.has_peer(700)), (true, false, false));
        assert_eq!(subjects.entry_of_reader(&digest), None);
        assert!(core::ptr::eq(digest.entries[1].node_id.name(), held.name()));
    }
}

#[test]
fn oversized_digest_is_truncated_and_marked_partial() {
    let bytes = syn(vec![entry("a"), entry("b"), entry("c"), entry("d")]).encode_to_vec();
    let (digest, skipped) = decode_digest(&bytes, &DecodeLimits { max_digest_entries: 4, ..DecodeLimits::default() });
    assert_eq!((digest.entries.len(), skipped, digest.partial), (4, 0, false));
    let (digest, skipped) = decode_digest(&bytes, &DecodeLimits { max_digest_entries: 3, ..DecodeLimits::default() });
    assert_eq!((names(&digest), skipped, digest.partial), (vec!["a", "b", "c"], 1, true));
}

#[test]
fn synack_counts_skipped_entries_of_digest_and_delta() {
    let digest = DigestPb { node_digests: vec![entry("a"), entry("a")], partial: false };
    let delta = DeltaPb { node_deltas: vec![NodeDeltaPb::default(), node_delta(vec![key_value(0), key_value(2)])] };
    let synack = SynAckPb { digest: Some(digest), delta: Some(delta) };
    let bytes = PacketPb { msg: Some(Msg::Synack(synack)), ..bad_cluster() }.encode_to_vec();
    assert_eq!(decode(&bytes, &DecodeLimits::default()).map(|decoded| decoded.skipped_entries), Ok(1 + 1 + 2));
}

#[test]
fn names_and_hosts_of_maximum_length_are_accepted() {
    let limits = DecodeLimits { max_name_bytes: 9, ..DecodeLimits::default() };
    let with = |change: fn(&mut NodeIdPb, String), len| {
        let mut entry = entry("b");
        change(entry.node_id.as_mut().unwrap(), "x".repeat(len));
        decode_digest(&syn(vec![self::entry("a"), entry]).encode_to_vec(), &limits).1
    };
    let changes: [fn(&mut NodeIdPb, String); 3] = [
        |id, text| id.name = text,
        |id, text| id.gossip_advertise_addr.as_mut().unwrap().host = text,
        |id, text| id.tls_name = text,
    ];
    for change in changes {
        assert_eq!((with(change, 9), with(change, 10)), (0, 1));
    }
}

#[test]
fn maximum_version_and_heartbeat_are_accepted() {
    let highest = NodeDigestPb { heartbeat: MAX_VERSION, max_version: MAX_VERSION, ..entry("b") };
    let (digest, skipped) = decode_digest(&syn(vec![entry("a"), highest]).encode_to_vec(), &DecodeLimits::default());
    assert_eq!((digest.entries[1].max_version, digest.entries[1].heartbeat, skipped), (MAX_VERSION, MAX_VERSION, 0));
}

#[test]
fn node_delta_ends_before_an_invalid_key_value() {
    let limits = DecodeLimits { max_key_bytes: 4, max_value_bytes: 5, ..DecodeLimits::default() };
    let wrong = [
        KeyValueUpdatePb { status: 3, ..key_value(4) },
        KeyValueUpdatePb { status: -1, ..key_value(4) },
        KeyValueUpdatePb { version: MAX_VERSION + 1, ..key_value(4) },
        KeyValueUpdatePb { key: "12345".into(), ..key_value(4) },
        KeyValueUpdatePb { value: "123456".into(), ..key_value(4) },
        key_value(2),
        key_value(3),
    ];
    for wrong in wrong {
        let first = node_delta(vec![key_value(2), key_value(3), wrong.clone(), key_value(5)]);
        let second = node_delta(vec![KeyValueUpdatePb { key: "1234".into(), value: "12345".into(), ..key_value(2) }]);
        let (delta, skipped) = decode_delta(&ack(vec![first, second]).encode_to_vec(), &limits);
        let [first, second] = &delta.node_deltas[..] else { panic!("{delta:?}") };
        assert_eq!((versions(first), first.max_version, skipped), (vec![2, 3], None, 2), "{wrong:?}");
        assert_eq!((versions(second), second.max_version), (vec![2], Some(7)), "{wrong:?}");
    }
}

#[test]
fn key_value_not_above_start_version_is_rejected() {
    let (delta, skipped) = decode_delta(&ack(vec![node_delta(vec![key_value(1)])]).encode_to_vec(), &wide());
    assert_eq!((versions(&delta.node_deltas[0]), skipped), (vec![], 1));
}

#[test]
fn empty_keys_and_values_decode_and_tombstones_lose_values() {
    let empty = KeyValueUpdatePb { version: 2, ..KeyValueUpdatePb::default() };
    let tombstone = KeyValueUpdatePb { status: 1, value: "left over".into(), ..key_value(3) };
    let (delta, skipped) = decode_delta(&ack(vec![node_delta(vec![empty, tombstone])]).encode_to_vec(), &wide());
    let [empty, tombstone] = &delta.node_deltas[0].key_values[..] else { panic!("{delta:?}") };
    assert_eq!((&*empty.key, &*empty.value, empty.status), ("", "", ValueStatus::Set));
    assert_eq!((&*tombstone.value, tombstone.status, skipped), ("", ValueStatus::Deleted, 0));
}

#[test]
fn key_value_limit_spans_all_node_deltas() {
    let bytes = ack(vec![
        node_delta(vec![key_value(2), key_value(3)]),
        node_delta(vec![key_value(2), key_value(3)]),
        node_delta(vec![key_value(2)]),
    ])
    .encode_to_vec();
    let with = |max_key_values| {
        let (delta, skipped) = decode_delta(&bytes, &DecodeLimits { max_key_values, ..DecodeLimits::default() });
        let counts: Vec<_> =
            delta.node_deltas.iter().map(|node| (node.key_values.len(), node.max_version.is_some())).collect();
        (counts, skipped)
    };
    assert_eq!(with(5), (vec![(2, true), (2, true), (1, true)], 0));
    assert_eq!(with(3), (vec![(2, true), (1, false), (0, false)], 2));
}

#[test]
fn invalid_and_excess_node_deltas_are_skipped_and_counted() {
    let limits = DecodeLimits { max_node_deltas: 2, ..DecodeLimits::default() };
    let fine = || node_delta(vec![key_value(2)]);
    let wrong = [
        NodeDeltaPb { node_id: None, ..fine() },
        NodeDeltaPb { from_version_excluded: MAX_VERSION + 1, ..fine() },
        NodeDeltaPb { last_gc_version: MAX_VERSION + 1, ..fine() },
        NodeDeltaPb { max_version: Some(MAX_VERSION + 1), ..fine() },
        NodeDeltaPb { sender_complete_version: Some(MAX_VERSION + 1), ..fine() },
    ];
    for wrong in wrong {
        let (delta, skipped) = decode_delta(&ack(vec![wrong.clone(), fine(), fine()]).encode_to_vec(), &limits);
        assert_eq!((delta.node_deltas.len(), skipped), (2, 1), "{wrong:?}");
    }
    let (delta, skipped) = decode_delta(&ack(vec![fine(), fine(), fine()]).encode_to_vec(), &limits);
    assert_eq!((delta.node_deltas.len(), skipped), (2, 1));
}

#[test]
fn a_packet_of_empty_entries_costs_no_memory() {
    let limits = DecodeLimits::default();
    let empty_entries = |tag: u8| [tag, 0].repeat(60_000);
    // Left out one by one: of 60,000 generated node deltas there is never more than one.
    let delta = nested(tag::message::DELTA, &empty_entries(0x0a));
    let (delta, skipped) = decode_delta(&nested(tag::packet::ACK, &delta), &limits);
    assert_eq!((delta.node_deltas.capacity(), skipped), (0, 60_000));
    // The first key-value has version 0, which is not above 0; the rest of them is not even read.
    let node = NodeDeltaPb { from_version_excluded: 0, ..node_delta(vec![]) }.encode_to_vec();
    let node = nested(tag::delta::NODE_DELTAS, &[node, empty_entries(0x22)].concat());
    let (delta, skipped) = decode_delta(&nested(tag::packet::ACK, &nested(tag::message::DELTA, &node)), &limits);
    assert_eq!((delta.node_deltas[0].key_values.capacity(), skipped), (0, 60_000));
    // A digest of them has no sender.
    let digest = nested(tag::message::DIGEST, &empty_entries(0x0a));
    assert_eq!(decode(&nested(tag::packet::SYN, &digest), &limits), Err(DecodeError::NoSender));
}

#[test]
fn unmarked_peer_has_revision_zero_and_no_extensions() {
    let (digest, _) = decode_digest(&syn(vec![entry("a")]).encode_to_vec(), &DecodeLimits::default());
    let entry = &digest.entries[0];
    assert_eq!((entry.run, entry.complete_version, entry.released_version, entry.silence_ms), (None, None, None, None));
    assert_eq!(entry.complete_version(), 1);
}

#[test]
fn unknown_fields_are_ignored_at_every_level() {
    let unknown = [0x98, 0x7d, 1, 0xa2, 0x7d, 1, b'x'];
    let with_unknown = |tag, body: &[u8]| nested(tag, &[body, &unknown[..]].concat());
    let digest_entry = with_unknown(tag::digest::NODE_DIGESTS, &entry("a").encode_to_vec());
    let node_delta = node_delta(vec![key_value(2)]).encode_to_vec();
    let delta = with_unknown(tag::message::DELTA, &with_unknown(tag::delta::NODE_DELTAS, &node_delta));
    let digest = with_unknown(tag::message::DIGEST, &digest_entry);
    let bytes = [with_unknown(tag::packet::SYNACK, &[digest, delta].concat()), unknown.to_vec()].concat();
    let Decoded { packet, skipped_entries: 0 } = decode(&bytes, &DecodeLimits::default()).unwrap() else { panic!() };
    let Message::SynAck { digest, delta } = packet.message else { panic!() };
    assert_eq!((names(&digest), versions(&delta.node_deltas[0])), (vec!["a"], vec![2]));
}

/// A field of the schema whose value is of another type counts as unknown, as for protobuf's own decoders: the rest of the
/// message is read as if it were not there.
#[test]
fn field_with_wrong_wire_type_is_skipped() {
    let clean = synack_with(&|_| Vec::new());
    let expected = decode(&clean, &wide()).unwrap();
    assert!(matches!(&expected.packet.message, Message::SynAck { digest, delta }
        if digest.entries.len() == 1 && delta.node_deltas[0].key_values.len() == 1));
    for foreign in [Foreign::Varint, Foreign::Text, Foreign::Fixed32, Foreign::Fixed64, Foreign::Group] {
        let bytes = synack_with(&|fields| fields.iter().flat_map(|field| foreign.instead_of(*field)).collect());
        assert!(bytes.len() > clean.len(), "{foreign:?}");
        assert_eq!(decode(&bytes, &wide()).as_ref(), Ok(&expected), "{foreign:?}");
    }
}

#[test]
fn message_with_wrong_wire_type_counts_as_missing() {
    assert_eq!(decode(&[0x10, 1], &wide()), Err(DecodeError::NoMessage));
    assert_eq!(decode(&[0x13, 0x14], &wide()), Err(DecodeError::NoMessage));
    assert_eq!(decode(&nested(tag::packet::SYN, &[0x10, 1]), &wide()), Err(DecodeError::NoSender));
}

/// A number of the schema, and whether it is a varint there or else bytes.
type Field = (u32, bool);

/// What may stand where the schema has something else.
#[derive(Clone, Copy, Debug)]
enum Foreign {
    Varint,
    Text,
    Fixed32,
    Fixed64,
    Group,
}

impl Foreign {
    fn instead_of(self, (tag, is_varint): Field) -> Vec<u8> {
        let key = |wire_type: u32| {
            let mut key = Vec::new();
            prost::encoding::encode_varint(u64::from(tag << 3 | wire_type), &mut key);
            key
        };
        match self {
            Foreign::Varint if is_varint => vec![],
            Foreign::Varint => [key(0), vec![1]].concat(),
            Foreign::Text if is_varint => [key(2), vec![1, b'1']].concat(),
            Foreign::Text => vec![],
            Foreign::Fixed32 => [key(5), vec![0xff; 4]].concat(),
            Foreign::Fixed64 => [key(1), vec![0xff; 8]].concat(),
            Foreign::Group => [key(3), vec![0x08, 1], key(4)].concat(),
        }
    }
}

/// A SynAck of one digest entry and one key-value. Each message in it ends with what `more` makes of the message's fields.
fn synack_with(more: &dyn Fn(&[Field]) -> Vec<u8>) -> Vec<u8> {
    let with = |tag, body: &[u8], fields: &[Field]| nested(tag, &[body, &more(fields)].concat());
    let numbers = |tags: core::ops::RangeInclusive<u32>| tags.map(|tag| (tag, true));
    let address = nested(encoded::HOST, b"h");
    let address = with(encoded::GOSSIP_ADVERTISE_ADDR, &[address, vec![0x10, 7]].concat(), &[(1, false), (2, true)]);
    let id = [nested(encoded::NAME, b"a"), address].concat();
    let id = |tag| with(tag, &id, &[(1, false), (2, true), (3, false), (4, false)]);

    let entry_fields: Vec<Field> = [(1, false)].into_iter().chain(numbers(2..=4)).chain(numbers(100..=103)).collect();
    let entry = with(tag::digest::NODE_DIGESTS, &id(tag::node_digest::NODE_ID), &entry_fields);
    let digest =
        with(tag::message::DIGEST, &entry, &[(tag::digest::NODE_DIGESTS, false), (tag::digest::PARTIAL, true)]);

    let update = key_value(2).encode_to_vec();
    let update = with(tag::node_delta::KEY_VALUES, &update, &[(1, false), (2, false), (3, true), (4, true)]);
    let node_delta = [id(tag::node_delta::NODE_ID), update].concat();
    let fields = [(1, false), (2, true), (3, true), (4, false), (5, true), (100, true), (101, true)];
    let node_delta = with(tag::delta::NODE_DELTAS, &node_delta, &fields);
    let delta = with(tag::message::DELTA, &node_delta, &[(tag::delta::NODE_DELTAS, false)]);

    let message = with(tag::packet::SYNACK, &[digest, delta].concat(), &[(2, false), (3, false)]);
    let arms = (1..=5).map(|tag| (tag, false));
    [message, more(&arms.chain(numbers(100..=105)).collect::<Vec<_>>())].concat()
}

fn wide() -> DecodeLimits {
    DecodeLimits { max_packet_bytes: usize::MAX, ..DecodeLimits::default() }
}

fn bad_cluster() -> PacketPb {
    PacketPb { msg: Some(Msg::BadCluster(BadClusterPb {})), ..PacketPb::default() }
}

fn syn(node_digests: Vec<NodeDigestPb>) -> PacketPb {
    let digest = DigestPb { node_digests, partial: false };
    PacketPb { msg: Some(Msg::Syn(SynPb { digest: Some(digest) })), ..bad_cluster() }
}

fn ack(node_deltas: Vec<NodeDeltaPb>) -> PacketPb {
    PacketPb { msg: Some(Msg::Ack(AckPb { delta: Some(DeltaPb { node_deltas }) })), ..bad_cluster() }
}

fn id(name: &str) -> NodeIdPb {
    let address = AddressPb { host: "host".into(), port: 7_001 };
    NodeIdPb { name: name.into(), gossip_advertise_addr: Some(address), ..NodeIdPb::default() }
}

fn entry(name: &str) -> NodeDigestPb {
    NodeDigestPb { node_id: Some(id(name)), heartbeat: 1, max_version: 1, ..NodeDigestPb::default() }
}

/// From version 1 to 7.
fn node_delta(key_values: Vec<KeyValueUpdatePb>) -> NodeDeltaPb {
    NodeDeltaPb {
        node_id: Some(id("a")),
        from_version_excluded: 1,
        key_values,
        max_version: Some(7),
        ..NodeDeltaPb::default()
    }
}

fn key_value(version: u64) -> KeyValueUpdatePb {
    KeyValueUpdatePb { key: "k".into(), value: "v".into(), version, status: 0 }
}

/// One entry for each thing that can be wrong with one.
fn wrong_entries() -> Vec<NodeDigestPb> {
    let limit = DecodeLimits::default().max_name_bytes;
    let over = MAX_VERSION + 1;
    let with_address =
        |host: &str, port| NodeIdPb { gossip_advertise_addr: Some(AddressPb { host: host.into(), port }), ..id("x") };
    let ids = [
        None,
        Some(NodeIdPb { gossip_advertise_addr: None, ..id("x") }),
        Some(id("")),
        Some(id(&"x".repeat(limit + 1))),
        Some(NodeIdPb { tls_name: "x".repeat(limit + 1), ..id("x") }),
        Some(with_address("", 7_001)),
        Some(with_address(&"x".repeat(limit + 1), 7_001)),
        Some(with_address("host", 0)),
        Some(id("two\nlines")),
        Some(id("\u{202e}turned around")),
        Some(with_address("ho\u{200b}st", 7_001)),
        Some(NodeIdPb { tls_name: "separated\u{2028}".into(), ..id("x") }),
        Some(with_address("host", 65_536)),
    ];
    let mut entries: Vec<_> = ids.into_iter().map(|node_id| NodeDigestPb { node_id, ..entry("x") }).collect();
    entries.extend([
        NodeDigestPb { heartbeat: over, ..entry("x") },
        NodeDigestPb { last_gc_version: over, ..entry("x") },
        NodeDigestPb { max_version: over, ..entry("x") },
        NodeDigestPb { complete_version: Some(over), ..entry("x") },
        NodeDigestPb { released_version: Some(over), ..entry("x") },
    ]);
    entries
}

fn decode_digest(bytes: &[u8], limits: &DecodeLimits) -> (Digest, usize) {
    match decode(bytes, limits).unwrap() {
        Decoded { packet: Packet { message: Message::Syn { digest }, .. }, skipped_entries } => {
            (digest, skipped_entries)
        }
        other => panic!("{other:?}"),
    }
}

fn decode_delta(bytes: &[u8], limits: &DecodeLimits) -> (Delta, usize) {
    match decode(bytes, limits).unwrap() {
        Decoded { packet: Packet { message: Message::Ack { delta }, .. }, skipped_entries } => (delta, skipped_entries),
        other => panic!("{other:?}"),
    }
}

fn names(digest: &Digest) -> Vec<&str> {
    digest.entries.iter().map(|entry| entry.node_id.name()).collect()
}

fn versions(node_delta: &NodeDelta) -> Vec<u64> {
    node_delta.key_values.iter().map(|update| update.version).collect()
}

/// A length-delimited field.
fn nested(tag: u32, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::encode_key(tag, prost::encoding::WireType::LengthDelimited, &mut out);
    prost::encoding::encode_varint(body.len() as u64, &mut out);
    out.extend_from_slice(body);
    out
}
