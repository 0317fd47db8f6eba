//! How much heap a peer can make a decoder take. These tests have their own binary, because they replace the allocator.
//!
//! `--nocapture` shows the figures.
#![expect(clippy::print_stdout, reason = "the figures of README.md")]

#[rustfmt::skip]
#[allow(dead_code, clippy::all, unreachable_pub, unused_qualifications, reason = "written by prost-build")]
#[path = "../src/wire/generated.rs"]
mod generated;

use allocation_counter::measure;
use prost::Message as _;
use tidings_core::internal::shared_map::Replica;
use tidings_core::{Address, DecodeLimits, Instant, NodeId, wire};

use generated::{EntryPb, KindPb, TidingsPacketPb, TidingsPb};

#[test]
fn empty_entries_cost_our_reader_nothing_and_prost_megabytes() {
    let rumours = vec![EntryPb::default(); 65_000];
    let message =
        TidingsPb { kind: KindPb::Open.into(), revision: 2, sender: 1, run: 1, rumours, ..TidingsPb::default() };
    let packet = TidingsPacketPb { tidings: Some(message), ..TidingsPacketPb::default() }.encode_to_vec();

    let ours = measure(|| {
        let decoded = wire::tidings::decode(&packet, &DecodeLimits::default()).unwrap();
        assert_eq!(decoded.skipped_entries, 65_000);
    });
    let prosts = measure(|| drop(TidingsPacketPb::decode(&packet[..]).unwrap()));

    println!("a packet of {} bytes: our reader {}, prost {}", packet.len(), ours.bytes_max, prosts.bytes_max);
    assert!(ours.bytes_max < 100);
    assert!(prosts.bytes_max > 5_000_000);
}

#[test]
fn decoding_a_message_of_the_shared_map_takes_at_most_twice_its_length_and_200_kb() {
    const BUCKETS: u32 = 4;
    const AFTER: u32 = 5;
    const ENTRIES: u32 = 6;

    let entry = |value_len| field(ENTRIES, [text(1, 1), text(2, value_len)].concat());
    let len = DecodeLimits::default().max_packet_bytes;
    let messages = [
        ("empty entries", text(ENTRIES, 0).repeat(len / 2), false),
        ("too many valid entries", entry(0).repeat(len / 7), false),
        ("the most entries, short", entry(1).repeat(1_024), true),
        ("the most entries, long", entry(len / 1_024 - 8).repeat(1_024), true),
        ("the most entries, one too long", [entry(1).repeat(1_023), entry(len - 8_300)].concat(), false),
        ("long buckets", text(BUCKETS, len), false),
        ("buckets that grow", [text(BUCKETS, len / 2 - 1), text(BUCKETS, len / 2)].concat(), false),
        ("a long cursor", text(AFTER, len), true),
    ];

    let id = NodeId::new("a", 1, Address::new("host", 1));
    for (what, fields, is_valid) in messages {
        // A message without a kind is decoded and then ignored, so the table takes no heap.
        let body = [&b"\xfftidings.shared\x01"[..], &fields].concat();
        let mut replica = Replica::new(&id, &[]);
        let heap = measure(|| replica.handle_message(Instant::ZERO, &id, &body)).bytes_max;

        println!("{what}, in {} bytes: {heap}", body.len());
        assert!(heap <= 2 * body.len() as u64 + 200_000, "{what}");
        assert_eq!(replica.stats().messages_rejected == 0, is_valid, "{what}");
    }
}

fn field(number: u32, body: Vec<u8>) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &body, &mut out);
    out
}

fn text(number: u32, len: usize) -> Vec<u8> {
    field(number, vec![b'x'; len])
}
