//! The test vectors of a join in the tidings dialect: two endpoints send exactly the bytes of `proto/vectors/join.txt`, and
//! prost reads in them exactly the fields that the file shows. `VECTORS=write` rewrites the file.

#[rustfmt::skip]
#[allow(dead_code, clippy::all, unreachable_pub, unused_qualifications, reason = "written by prost-build")]
#[path = "../../src/wire/generated.rs"]
mod generated;
mod text_format;

use std::time::Duration;
use std::{env, fs};

use prost::Message as _;
use tidings_core::internal::{Flight, Input};
use tidings_core::wire::tidings::{decode, hash_of};
use tidings_core::{
    Address, Config, DecodeLimits, Dialect, Endpoint, EndpointConfig, Instant, Lifetime, NodeId, TestNetwork,
};

use generated::{AddressPb, NodeIdPb, TidingsPacketPb};
use text_format::Fields;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../proto/vectors/join.txt");
const CLUSTER_ID: &str = "demo";

/// The names of the hosts 0 and 1. The first is the seed.
const NAMES: [&str; 2] = ["ann", "bob"];

// The types of datagrams, as docs/protocol.md lists them.
const QUESTION: u8 = 0x07;
const PROVED_QUESTION: u8 = 0x0f;
const ANSWER: u8 = 0x17;
const MORE: u8 = 0x1f;
const PROVE: u8 = 0x27;

#[test]
fn endpoints_join_as_the_test_vectors_say() {
    let mut sections = vec![describe_id(0), describe_id(1)];
    for Flight { to, input, .. } in join() {
        match input {
            Input::Read(_, bytes) if !bytes.is_empty() => sections.push(describe_frame(to, &bytes)),
            Input::Datagram(bytes) => sections.push(describe_datagram(to, &bytes)),
            _ => {}
        }
    }
    let played = sections.join("\n");

    if env::var("VECTORS").is_ok_and(|mode| mode == "write") {
        fs::write(PATH, &played).unwrap();
    }
    let stored = fs::read_to_string(PATH).unwrap();
    let line = 1 + stored.lines().zip(played.lines()).take_while(|(stored, played)| stored == played).count();
    assert!(stored == played, "join.txt differs in line {line}; run this test with VECTORS=write, and review the diff");
}

fn id(host: usize) -> NodeId {
    NodeId::new(NAMES[host], 1, Address::new(format!("192.0.2.{}", host + 1), 7000))
}

/// Returns what the nodes send until each has the other's key, and a datagram has been answered.
fn join() -> Vec<Flight> {
    let mut network = TestNetwork::new(1);
    network.set_latency(Duration::ZERO..=Duration::ZERO);
    for (host, role) in ["api", "web"].into_iter().enumerate() {
        let mut config = Config::new(id(host));
        config.cluster_id = CLUSTER_ID.into();
        config.dialect = Some(Dialect::Tidings);
        config.seeds = vec![id(0).gossip_advertise_addr().clone()];
        let mut endpoint =
            Endpoint::new(EndpointConfig::new(config), Instant::ZERO, network.random()).expect("valid settings");
        endpoint.node_mut().set(Instant::ZERO, "role", role, Lifetime::Forever).expect("a valid key");
        network.add(endpoint);
    }

    let limit = Instant::from_secs(10);
    let mut flights = Vec::new();
    let mut has_answer = false;
    while !(has_answer && knows_peer(&network, 0) && knows_peer(&network, 1)) {
        assert!(network.now() < limit, "the nodes have not joined");
        network.tick(limit);
        while let Some(flight) = network.flights().pop_front() {
            has_answer |= matches!(&flight.input, Input::Datagram(bytes) if bytes[0] == ANSWER);
            flights.push(flight.clone());
            network.deliver(flight);
        }
    }
    flights
}

fn knows_peer(network: &TestNetwork, host: usize) -> bool {
    let peer = network[host].node().member(network.now(), NAMES[1 - host]);
    peer.is_some_and(|peer| peer.is_live() && peer.get("role").is_some())
}

/// Shows an id as prost encodes it, and checks that the node's hash covers those bytes.
fn describe_id(host: usize) -> String {
    let id = id(host);
    let address = id.gossip_advertise_addr();
    let message = NodeIdPb {
        name: id.name().into(),
        generation_id: id.generation_id(),
        gossip_advertise_addr: Some(AddressPb { host: address.host().into(), port: address.port().into() }),
        tls_name: String::new(),
    };
    let bytes = message.encode_to_vec();
    let hash = mix([CLUSTER_ID.as_bytes(), &bytes]);
    assert_eq!(hash, hash_of(CLUSTER_ID, &id).0);

    format!("# The id of {}, whose hash is {hash:#018x}\n{}{}", id.name(), hex("NodeIdPb", &bytes), message.fields())
}

fn describe_frame(to: usize, bytes: &[u8]) -> String {
    let (length, packet) = bytes.split_first_chunk().expect("a length prefix");
    assert_eq!(u32::from_be_bytes(*length) as usize, packet.len());
    format!("# {} to {}, over TCP\n{}{}", NAMES[1 - to], NAMES[to], hex("length", length), describe_packet(packet))
}

fn describe_datagram(to: usize, bytes: &[u8]) -> String {
    let (header, rest) = bytes.split_at(5);
    let content = match header[0] {
        QUESTION => {
            assert_eq!(rest[..2], hash_of(CLUSTER_ID, &id(to)).0.to_le_bytes()[..2]);
            hex("hash", &rest[..2]) + &describe_packet(&rest[2..])
        }
        PROVED_QUESTION => hex("token", &rest[..8]) + &describe_packet(&rest[8..]),
        ANSWER | MORE => describe_packet(rest),
        PROVE => hex("token", rest),
        other => panic!("a datagram of type {other:02x}"),
    };
    let header = hex("type", &header[..1]) + &hex("exchange", &header[1..]);
    format!("# {} to {}, over UDP\n{header}{content}", NAMES[1 - to], NAMES[to])
}

/// Shows a packet as prost reads it, and checks that our reader finds the same message in what prost writes.
fn describe_packet(bytes: &[u8]) -> String {
    let packet = TidingsPacketPb::decode(bytes).expect("prost reads the packet");
    assert_eq!(packet.encoded_len(), bytes.len(), "the schema lacks a field of {packet:?}");

    let ours = decode(bytes, &DecodeLimits::default()).expect("our reader reads the packet");
    assert_eq!(ours.skipped_entries, 0);
    assert_eq!(decode(&packet.encode_to_vec(), &DecodeLimits::default()), Ok(ours));

    hex("packet", bytes) + &packet.fields()
}

fn hex(label: &str, bytes: &[u8]) -> String {
    let mut text = String::new();
    for line in bytes.chunks(32) {
        let digits: Vec<_> = line.iter().map(|byte| format!("{byte:02x}")).collect();
        text += &format!("> {label:<8} {}\n", digits.join(" "));
    }
    text
}

/// The function `mix`, as docs/protocol.md specifies it.
#[allow(clippy::cast_possible_truncation, reason = "both halves of the product are used")]
fn mix(strings: [&[u8]; 2]) -> u64 {
    let mut state = 0x243f_6a88_85a3_08d3_u64;
    let mut absorb = |number: u64| {
        let product = u128::from(state ^ number) * 0x9e37_79b9_7f4a_7c15;
        state = ((product >> 64) as u64 ^ product as u64 ^ state.rotate_left(29)).wrapping_add(0x1319_8a2e_0370_7344);
    };

    for string in strings {
        absorb(string.len() as u64);
        for chunk in string.chunks(8) {
            let mut padded = [0; 8];
            padded[..chunk.len()].copy_from_slice(chunk);
            absorb(u64::from_le_bytes(padded));
        }
    }
    absorb(0xa409_3822_299f_31d0);

    state = (state ^ (state >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    state ^ (state >> 29)
}
