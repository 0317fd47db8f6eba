//! What a message of another writer loses when it is read is counted. The fields are written by hand, as none of our own
//! writers writes them.

use tidings_core::wire::tidings::{Decoded, Kind, Message, NodeHash, Packet, Refusal, decode, encode};
use tidings_core::{DecodeLimits, Run};

const OWN: u8 = 10;
const WANTS: u8 = 14;
const REPORT: u8 = 17;
const RECEIPT: u8 = 27;

/// A valid message that goes on with these fields.
fn read(fields: &[(u8, &[u8])]) -> Decoded {
    let mut body = Vec::new();
    for (tag, value) in fields {
        body.extend(varint(usize::from(*tag) << 3 | 2));
        body.extend(varint(value.len()));
        body.extend(*value);
    }
    let message = Message::new(Kind::Open, NodeHash(1), Run::new(7).expect("a run"), 1);
    let mut bytes = encode(&Packet { cluster_id: "".into(), message }).to_vec();
    bytes.extend(varint(110 << 3 | 2));
    bytes.extend(varint(body.len()));
    bytes.extend(body);
    decode(&bytes, &DecodeLimits::default()).expect("a valid message")
}

fn varint(number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(number as u64, &mut bytes);
    bytes
}

#[test]
fn probe_report_needs_a_target_and_exactly_one_outcome() {
    let (target, alive, failed) = ([9, 1, 0, 0, 0, 0, 0, 0, 0], [0x10, 20], [0x18, 30]);
    let whole = [&target[..], &alive].concat();
    assert_eq!(read(&[(REPORT, &whole)]).skipped_entries, 0);
    for wrong in [target.to_vec(), alive.to_vec(), [&whole[..], &failed].concat()] {
        let read = read(&[(REPORT, &wrong)]);
        assert_eq!((read.packet.message.report, read.skipped_entries), (None, 1), "{wrong:?}");
    }
    assert_eq!(read(&[(REPORT, &whole), (REPORT, &whole)]).skipped_entries, 1, "there is one report");
}

#[test]
fn introduction_with_only_a_hash_is_skipped() {
    let read = read(&[(OWN, &[0x11, 1, 0, 0, 0, 0, 0, 0, 0, 0x18, 7])]);
    assert_eq!((read.packet.message.own, read.skipped_entries), (None, 1));
}

#[test]
fn partial_and_excess_list_entries_count_as_skipped() {
    let read_wants = |len| {
        let read = read(&[(WANTS, &vec![1; len])]);
        (read.packet.message.wants.len(), read.skipped_entries)
    };
    assert_eq!([0, 16, 23].map(read_wants), [(0, 0), (2, 0), (2, 1)]);
    assert_eq!(read_wants(8 * 4_096 + 17), (4_096, 3), "nobody wants more at once");

    let taken = [&[0x0a, 9][..], &[1; 9]].concat();
    let read = read(&[(RECEIPT, &taken)]);
    assert_eq!((read.packet.message.receipt.unwrap().taken.len(), read.skipped_entries), (1, 1));
}

#[test]
fn unknown_refusal_reason_is_retried_like_a_full_inbox() {
    let read = read(&[(RECEIPT, &[0x10, 38])]);
    assert_eq!((read.packet.message.receipt.unwrap().refusal, read.skipped_entries), (Some(Refusal::Full), 0));
}
