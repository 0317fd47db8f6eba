//! Seed recordings, and an independent implementation of the recording file's framing.
//!
//! A fuzzer makes no headway in compressed data. So its inputs are [`unpacked`] recordings, which the target packs.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use lz4_flex::block::{compress_prepend_size, decompress_size_prepended, decompress_size_prepended_with_dict};
use tidings_core::internal::record::{FORMAT, Recorder};
use tidings_core::internal::{Carriers, Delta, KeyValueUpdate, NodeDelta, NodeIo, Via};
use tidings_core::wire::aiocluster::{Digest, Message, NodeDigest, Packet, encode};
use tidings_core::{
    Address, CertificateNames, Config, Dialect, Instant, Lifetime, Node, NodeId, Outcome, PeerIdentity,
    ReportedSettings, ValueStatus,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::conversation;

const MAGIC: &[u8] = b"TIDINGS\n";
const HEADER_LEN: usize = 16;

/// Returns the recording with its summary, checkpoint and outputs decompressed.
///
/// # Panics
///
/// Panics if the recording is damaged.
#[must_use]
pub fn unpacked(recording: &[u8]) -> Vec<u8> {
    let mut outputs = Vec::new();
    map_blocks(recording, |number, block| {
        if number < 2 {
            return decompress_size_prepended(block).expect("a summary or a checkpoint");
        }
        let cbor = decompress_size_prepended_with_dict(block, &outputs).expect("outputs");
        outputs.extend(&cbor);
        cbor
    })
}

/// The reverse of [`unpacked`]. Whatever `data` is, the result has a correct file header, lengths and checksums.
#[must_use]
pub fn packed(data: &[u8]) -> Vec<u8> {
    map_blocks(data, |_, cbor| compress_prepend_size(cbor))
}

/// Replaces the compressed part of each record that has one. `replace` also gets the record's number.
fn map_blocks(data: &[u8], mut replace: impl FnMut(usize, &[u8]) -> Vec<u8>) -> Vec<u8> {
    let payloads = payloads(data).enumerate().map(|(number, payload)| match (number, payload) {
        (0 | 1, block) => replace(number, block),
        (2.., [1, outputs @ ..]) => [vec![1], replace(number, outputs)].concat(),
        _ => payload.to_vec(),
    });
    framed(FORMAT, payloads.collect::<Vec<_>>().iter().map(Vec::as_slice))
}

/// Returns the records in `data` as they are, with the file header of `format`, and correct lengths and checksums.
#[must_use]
pub fn as_format(format: u32, data: &[u8]) -> Vec<u8> {
    framed(format, payloads(data))
}

/// Returns the node's state, which follows the summary of a recording.
#[must_use]
pub fn state(data: &[u8]) -> &[u8] {
    payloads(data).nth(1).unwrap_or_default()
}

/// Returns the recording with its initial state replaced by `state`.
#[must_use]
pub fn with_state(data: &[u8], state: &[u8]) -> Vec<u8> {
    framed(FORMAT, payloads(data).take(1).chain([state]).chain(payloads(data).skip(2)))
}

fn payloads(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    records(data).map(|record| &record[HEADER_LEN..])
}

fn framed<'a>(format: u32, payloads: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut bytes = [MAGIC, &format.to_le_bytes()].concat();
    for (number, payload) in (0..).zip(payloads) {
        let len = u32::try_from(payload.len()).expect("inputs are short");
        bytes.extend([len, !len].iter().flat_map(|len| len.to_le_bytes()));
        bytes.extend(xxh3_64_with_seed(payload, number).to_le_bytes());
        bytes.extend(payload);
    }
    bytes
}

/// The records that hold inputs, each with its header.
pub fn inputs(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    records(data).skip(2).filter(|record| record.get(HEADER_LEN) == Some(&0))
}

/// All records, each with its header. The last one ends with `data`, whatever length it states.
fn records(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = data.get(MAGIC.len() + size_of_val(&FORMAT)..).unwrap_or_default();
    std::iter::from_fn(move || {
        let (&[a, b, c, d, ..], behind) = rest.split_first_chunk::<HEADER_LEN>()?;
        let len = usize::try_from(u32::from_le_bytes([a, b, c, d])).unwrap_or(usize::MAX).min(behind.len());
        rest.split_off(..HEADER_LEN + len)
    })
}

/// Returns the named seed recordings.
pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let mut recorder = node();
    let mut begun = begin(&mut recorder);
    live(&mut recorder);
    begun.extend(recorder.take().bytes);
    let mut late = begin(&mut recorder);
    let end = live(&mut recorder);
    recorder.leave(end);
    recorder.set(end, "key", "too late", Lifetime::Forever).expect_err("the node has left");
    late.extend(recorder.take().bytes);
    let (begun, fresh) = (unpacked(&begun), begin(&mut node()));
    vec![
        ("cut_off", begun[..begun.len() * 3 / 4].to_vec()),
        ("from_its_start", begun),
        ("from_later_on", unpacked(&late)),
        ("messages", unpacked(&conversation::recording())),
        ("refusals", unpacked(&conversation::refusals())),
        ("no_step", unpacked(&fresh)),
        (
            "format_12",
            include_bytes!("../../../released/tests/recordings/12/starts/condemned_and_challenged.tidings").to_vec(),
        ),
        ("format_13", include_bytes!("../../../released/tests/recordings/13/every_kind.tidings").to_vec()),
        ("other_format", [MAGIC, &u32::MAX.to_le_bytes()].concat()),
        ("empty", vec![]),
    ]
}

fn begin(recorder: &mut Recorder) -> Vec<u8> {
    recorder.begin(usize::MAX).encode().expect("a small state")
}

fn node() -> Recorder {
    let mut config = Config::new(id("a"));
    config.dialect = Some(Dialect::Aiocluster);
    config.seeds = vec![Address::new("seed", 1), Address::new("10.0.0.1", 2)];
    config.marked_for_deletion_grace_period = Duration::from_secs(1);
    config.failure_detector.dead_node_grace_period = Duration::from_secs(9);
    let node = Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [1; 32]).expect("a valid config");
    Recorder::new(node)
}

fn id(name: &str) -> NodeId {
    NodeId::new(name, 1, Address::new(name, 7_000))
}

/// Feeds the recorded node every kind of input: peers that answer or fall silent, connections that time out, and user
/// commands. Returns the time at which it is done.
fn live(recorder: &mut Recorder) -> Instant {
    const SECONDS: u64 = 12;
    let from = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let names = CertificateNames::new(vec!["b.example".into()], vec![from]);
    let peers = [PeerIdentity::Plaintext, PeerIdentity::Anonymous, PeerIdentity::OptionalCertificate(Arc::new(names))];
    let start = recorder.poll_timeout().expect("a next round");
    for (second, peer) in (0..SECONDS).zip(peers.iter().cycle()) {
        let now = start + Duration::from_secs(second);
        recorder.handle_timeout(now);
        let dialled: Vec<_> = std::iter::from_fn(|| recorder.poll_transmit()).collect();
        while recorder.poll_abort().is_some() || recorder.poll_event().is_some() {}
        for (transmit, heard) in dialled.iter().zip([None, Some("b"), Some("c")]) {
            if let Some(name) = heard.filter(|_| second < 4) {
                assert!(recorder.handle_connected(now, transmit.exchange));
                let via = Via::Dialled(transmit.exchange);
                let answer = Message::SynAck { digest: digest(name, second + 1), delta: delta(name, second + 1) };
                recorder.handle_packet(now, via, &packet(answer), peer);
            }
            let outcome = if heard.is_some() { Outcome::Done } else { Outcome::Refused };
            recorder.handle_closed(now, transmit.exchange, outcome);
        }
        if let Some(exchange) = recorder.accept(now, from) {
            let via = Via::Accepted(exchange);
            recorder.handle_packet(now, via, &packet(Message::Syn { digest: digest("b", second + 1) }), peer);
            recorder.handle_packet(now, via, &packet(Message::Ack { delta: delta("b", second + 2) }), peer);
            recorder.handle_closed(now, exchange, Outcome::Done);
        }
        // Another peer connects and sends nothing until it times out.
        recorder.accept(now, from);
        command(recorder, second, now);
    }
    start + Duration::from_secs(SECONDS)
}

fn command(recorder: &mut Recorder, second: u64, now: Instant) {
    match second {
        5 => {
            recorder.republish(now);
        }
        8 => {
            recorder.set_advertise_addr(now, Address::new("moved", 4)).expect("a valid address");
        }
        6 => recorder.set_seeds(vec![Address::new("seed", 3)]).expect("a valid address"),
        _ => {}
    }
    let done = match second {
        0 => recorder.set(now, "key", "value", Lifetime::Forever).map(Some),
        1 => recorder.set(now, "short", "lived", Lifetime::For(Duration::from_secs(2))).map(Some),
        2 => recorder.set(now, "fading", "away", Lifetime::GracePeriod).map(Some),
        3 => recorder.delete(now, "key"),
        4 => recorder.delete_after_ttl(now, "short"),
        _ => Ok(None),
    };
    done.expect("short keys");
}

fn packet(message: Message) -> Vec<u8> {
    encode(&Packet {
        cluster_id: Arc::from("default-cluster"),
        protocol_revision: 1,
        settings: ReportedSettings::default(),
        dialect: None,
        message,
    })
    .to_vec()
}

fn digest(sender: &str, heartbeat: u64) -> Digest {
    let entry = |name| NodeDigest {
        node_id: id(name),
        heartbeat,
        last_gc_version: 0,
        max_version: 2,
        complete_version: None,
        run: tidings_core::Run::new(7),
        released_version: None,
        silence_ms: None,
    };
    let third = if sender == "b" { "c" } else { "b" };
    Digest { entries: [sender, third, "d"].map(entry).to_vec(), partial: false }
}

fn delta(owner: &str, version: u64) -> Delta {
    let key_value = KeyValueUpdate {
        key: Arc::from("colour"),
        value: Arc::from("green"),
        version,
        status: if version.is_multiple_of(3) { ValueStatus::DeleteAfterTtl } else { ValueStatus::Set },
    };
    let node_delta = NodeDelta {
        node_id: id(owner),
        from_version_excluded: version - 1,
        last_gc_version: 0,
        key_values: vec![key_value],
        max_version: Some(version),
        sender_complete_version: Some(version),
        run: tidings_core::Run::new(7),
    };
    Delta { node_deltas: vec![node_delta] }
}
