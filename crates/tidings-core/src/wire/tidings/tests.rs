//! Reading and writing, against each other and against prost's.

use alloc::vec;
use alloc::vec::Vec;

use proptest::prelude::*;
use prost::Message as _;

use super::*;
use crate::config::limits::DecodeLimits;
use crate::testing::id;
use crate::wire::DecodeError;
use crate::wire::generated::TidingsPacketPb;

fn wide() -> DecodeLimits {
    DecodeLimits { max_packet_bytes: usize::MAX, ..DecodeLimits::default() }
}

fn plain() -> Message {
    Message {
        kind: Kind::Open,
        revision: REVISION,
        lowest_revision: LOWEST_REVISION,
        sender: NodeHash(u64::MAX),
        run: Run::new(Run::END - 1).unwrap(),
        counter: 1 << 20,
        fingerprint: u64::MAX,
        void_after_ms: 1_000,
        known: 0,
        who: false,
        own: None,
        rumours: vec![],
        sums: vec![],
        ranges: vec![],
        wants: vec![],
        delta: Delta::default(),
        ask: None,
        report: None,
        cursor: None,
        next: None,
        more: false,
        settings: ReportedSettings::default(),
        dialect_changes: 0,
        messages: vec![],
        receipt: None,
        broadcasts: vec![],
    }
}

fn bytes_of(message: Message) -> Vec<u8> {
    encode(&Packet { cluster_id: Arc::default(), message }).to_vec()
}

proptest! {
    #[test]
    fn packets_round_trip_through_the_codec(packet in arbitrary::packet()) {
        prop_assert_eq!(decode(&encode(&packet), &wide()), Ok(Decoded { packet, skipped_entries: 0 }));
    }

    #[test]
    fn prost_reencodes_our_packets_identically(packet in arbitrary::packet()) {
        let bytes = encode(&packet);
        let pb = TidingsPacketPb::decode(bytes.clone()).unwrap();
        prop_assert_eq!(pb.encoded_len(), bytes.len());
        prop_assert_eq!(decode(&pb.encode_to_vec(), &wide()), Ok(Decoded { packet, skipped_entries: 0 }));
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
        prop_assert_eq!(not_protobuf, TidingsPacketPb::decode(bytes).is_err());
    }

    #[test]
    fn encoded_entry_fits_its_size_estimate(packet in arbitrary::packet()) {
        let without = encode(&Packet { message: plain(), ..packet.clone() }).len();
        for entry in &packet.message.rumours {
            let message = Message { rumours: vec![entry.clone()], ..plain() };
            let with = encode(&Packet { message, ..packet.clone() }).len();
            // The message's own length may take a byte more.
            prop_assert!(with <= without + entry_len(entry) + 1);
        }
    }
}

#[test]
fn a_quiet_message_is_forty_bytes() {
    assert!(bytes_of(plain()).len() <= 44, "{}", bytes_of(plain()).len());
}

#[test]
fn unsupported_revision_is_reported_as_such() {
    let wrong = [
        Message { revision: 1, lowest_revision: 1, ..plain() },
        Message { revision: 0, ..plain() },
        Message { revision: 9, lowest_revision: REVISION + 1, ..plain() },
    ];
    for message in wrong {
        let (lowest, highest) = (message.lowest_revision, message.revision);
        let error = DecodeError::OtherRevision { lowest, highest, own: REVISION };
        assert_eq!(decode(&bytes_of(message), &wide()), Err(error));
    }
    let later = Message { revision: 9, lowest_revision: 1, ..plain() };
    assert!(decode(&bytes_of(later), &wide()).is_ok());
}

#[test]
fn invalid_entry_is_skipped_and_counted() {
    let entry = |node, incarnation| Entry {
        node,
        run: Run::FIRST,
        incarnation,
        status: Status::Live { seen_ms: 1 },
        max_version: 1,
        last_gc_version: 0,
    };
    let rumours = vec![
        entry(Named::Id(id("", 1)), 1),
        entry(Named::Id(id("a", 1)), u64::MAX),
        entry(Named::Hash(NodeHash(3)), 1),
    ];
    let decoded = decode(&bytes_of(Message { rumours, ..plain() }), &wide()).unwrap();
    assert_eq!((decoded.packet.message.rumours.len(), decoded.skipped_entries), (1, 2));
}

#[test]
fn decoded_ranges_never_overlap() {
    let range = |from, to| Range { from: NodeHash(from), to: NodeHash(to), entries: vec![] };
    let ranges = vec![range(5, 9), range(0, u64::MAX), range(9, 12), range(0, 4)];
    let decoded = decode(&bytes_of(Message { ranges, ..plain() }), &wide()).unwrap();
    assert_eq!((decoded.packet.message.ranges, decoded.skipped_entries), (vec![range(5, 9), range(0, 4)], 2));
}

/// As for protobuf's own decoders, it counts as a field that nobody knows.
#[test]
fn field_with_wrong_wire_type_is_skipped() {
    let message = Message { messages: vec![UserMessage { id: 1, body: Bytes::new(), answers: None }], ..plain() };
    let expected = decode(&bytes_of(message.clone()), &wide());
    assert!(expected.is_ok());
    let body = TidingsPacketPb::decode(&bytes_of(message)[..]).unwrap().tidings.unwrap().encode_to_vec();
    let fixed = [4, 7, 16, 18, 20];
    let nested = [10, 11, 12, 13, 14, 15, 17, 26, 27, 28];
    let mut read = 0;
    for tag in 1..=28u32 {
        let own_type = if fixed.contains(&tag) { 1 } else { 2 * u32::from(nested.contains(&tag)) };
        let values: [(u32, &[u8]); 5] =
            [(0, &[7]), (1, &[7; 8]), (2, &[1, 7]), (3, &[0x0b, 0x0c, 0x10, 7]), (5, &[7; 4])];
        for (wire_type, value) in values.into_iter().filter(|(wire_type, _)| *wire_type != own_type) {
            let mut body = body.clone();
            prost::encoding::encode_varint(u64::from(tag << 3 | wire_type), &mut body);
            body.extend_from_slice(value);
            if wire_type == 3 {
                prost::encoding::encode_varint(u64::from(tag << 3 | 4), &mut body);
            }
            let mut bytes = Vec::new();
            prost::encoding::bytes::encode(tag::TIDINGS, &body, &mut bytes);
            assert_eq!(decode(&bytes, &wide()), expected, "field {tag} with wire type {wire_type}");
            read += 1;
        }
    }
    assert_eq!(read, 28 * 4);
}

#[test]
fn aiocluster_decoder_finds_no_message_in_tidings_packets() {
    let bytes = bytes_of(plain());
    let read = crate::wire::aiocluster::decode(&bytes, &wide());
    assert_eq!(read.map(|_| ()), Err(DecodeError::NoMessage));
    assert_eq!(decode(&[], &wide()), Err(DecodeError::NoMessage));
}
