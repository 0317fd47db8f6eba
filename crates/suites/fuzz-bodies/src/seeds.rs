//! The seed inputs that fuzzing starts from. They are generated on each run and are in no archive.

use std::sync::Arc;

use bytes::Bytes;
use tidings_core::internal::{Delta, KeyValueUpdate, MAX_VERSION, NodeDelta};
use tidings_core::wire::aiocluster::{Digest, Message, NodeDigest, Packet, encode};
use tidings_core::wire::frame;
use tidings_core::{Address, NodeId, ReportedSettings, ValueStatus};

use crate::corpus::Inputs;

/// The seeds of a target.
#[must_use]
pub fn of(target: &str) -> Inputs {
    let seeds = match target {
        "against_prost" | "packet_decode" => packets_of_both(),
        "frame_decode" => frames(),
        "message_decode" => messages(),
        #[cfg(feature = "full")]
        _ if !target.starts_with("agent_") => crate::full::seeds_of(target),
        _ => {
            texts().into_iter().filter(|text| text.0 == target).map(|(_, name, input)| (name, input.to_vec())).collect()
        }
    };
    seeds.into_iter().map(|(name, input)| (name.to_owned(), input)).collect()
}

/// Packets of both dialects.
pub(crate) fn packets_of_both() -> Vec<(&'static str, Vec<u8>)> {
    let named = |(name, input): (&'static str, _)| (if name == "empty" { "nothing" } else { name }, input);
    packets().into_iter().chain(messages().into_iter().map(named)).collect()
}

/// Returns the text seeds for the agent's targets: settings files, HTTP requests and event streams.
fn texts() -> Vec<(&'static str, &'static str, &'static [u8])> {
    vec![
        (
            "agent_settings",
            "some",
            b"name = \"a\"\nlisten = \"[::1]:7000\"\nseeds = [\"b:1\", \"10.0.0.1:2\"]\ngossip_interval = \"500ms\"\n\
              [key_values]\nrole = \"web\"\n[http]\nlisten = \"127.0.0.1:8000\"\nmax_streams = 3\n",
        ),
        ("agent_settings", "unknown", b"nmae = \"a\"\n[http]\nlisten = 5\n"),
        ("agent_http", "members", b"GET /v1/members?show=role&search=web HTTP/1.1\r\nhost: localhost\r\n\r\n"),
        (
            "agent_http",
            "set",
            b"PUT /v1/keys/a%2Fb?ttl_s=5.5 HTTP/1.1\r\nhost: localhost\r\ncontent-length: 3\r\n\r\none\
              GET /v1/nodes/fuzz/keys/a%2Fb HTTP/1.1\r\nhost: localhost\r\n\r\n\
              DELETE /v1/keys/a%2Fb HTTP/1.1\r\nhost: localhost\r\n\r\n",
        ),
        (
            "agent_http",
            "events",
            b"GET /v1/events?member=fuzz&key_prefix=a HTTP/1.1\r\nhost: [::1]:80\r\nlast-event-id: 1-0\r\n\r\n",
        ),
        (
            "agent_http",
            "several",
            b"GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\nGET /v1/state HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /v1/stats HTTP/1.1\r\nhost: localhost\r\n\r\nGET /v1/views HTTP/1.1\r\nhost: localhost\r\n\r\n\
              POST /v1/nodes/a/forget HTTP/1.1\r\nhost: localhost\r\norigin: http://localhost\r\n\r\n",
        ),
        (
            "agent_http",
            "chunked",
            b"PUT /v1/keys/a HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue\r\ntransfer-encoding: chunked\r\n\r\n\
              3;x=y\r\none\r\n0\r\ntrailer: z\r\n\r\n\
              GET /v1/keys/a HTTP/1.1\r\nhost: localhost\r\n\r\nGET /v1/keys HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /v1/nodes/fuzz/keys HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /v1/members?show=a HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n",
        ),
        (
            "agent_http",
            "probes",
            b"GET /healthz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\nHEAD /readyz HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n\
              GET /v1/liveness HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /v1/exchanges?after=1 HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /metrics HTTP/1.1\r\nhost: localhost\r\naccept: application/openmetrics-text;q=0.5,*/*\r\n\r\n",
        ),
        (
            "agent_http",
            "commands",
            b"POST /v1/reload HTTP/1.1\r\nhost: localhost\r\n\r\nPOST /v1/leave HTTP/1.1\r\nhost: localhost\r\n\r\n\
              POST /v1/nodes/fuzz/forget HTTP/1.1\r\nhost: localhost\r\n\r\n\
              PATCH /v1/openapi.json HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /v1/events?after=1-0 HTTP/1.1\r\nhost: localhost\r\n\r\n",
        ),
        (
            "agent_dns",
            "srv",
            b"id\x01\0\0\x01\0\0\0\0\0\x01\x14_orders-0123-of-shop\x04_tcp\x07service\x01t\0\0\x21\0\x01\
              \0\0\x29\x02\x20\0\0\0\0\0\x0c\0\x0a\0\x08a cookie",
        ),
        ("agent_dns", "unsure", b"id\0\0\0\x01\0\0\0\0\0\0\x06unsure\x07service\x01t\0\0\x01\0\x01"),
        ("agent_dns", "node", b"id\0\0\0\x01\0\0\0\0\0\0\x03web\x04NODE\x01t\0\0\x1c\0\x01"),
        ("agent_dns", "addr", b"id\0\0\0\x01\0\0\0\0\0\0\x080a000001\x04addr\x01t\0\0\xff\0\x01"),
        (
            "agent_http",
            "shared",
            b"PUT /v1/shared/a/b?stamp=7 HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1\r\n\r\nx\
              GET /v1/shared/a/b HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /v1/shared?prefix=a HTTP/1.1\r\nhost: localhost\r\n\r\n\
              GET /v1/shared-events HTTP/1.1\r\nhost: localhost\r\n\r\n\
              DELETE /v1/shared/a/b HTTP/1.1\r\nhost: localhost\r\n\r\n",
        ),
        ("agent_http", "foreign", b"GET /%ff HTTP/1.0\r\nhost: evil.example\r\norigin: null\r\n\r\n"),
        (
            "agent_events",
            "some",
            b"\x07: hello\n\nid: 7-1\nevent: member-live\ndata: {\"a\":1}\n\nid:7-2\r\ndata: one\r\ndata:  two\r\n\r\n\
              data: \xc3\xbc\r\rid: 7-9\n\nretry: 5\ndata: cut o",
        ),
        ("agent_events", "no_text", b"\x02data: \xff\n\n"),
    ]
}

fn packets() -> Vec<(&'static str, Vec<u8>)> {
    let packet = |message| {
        encode(&Packet {
            cluster_id: Arc::from("fuzz"),
            protocol_revision: 1,
            settings: ReportedSettings::default(),
            dialect: None,
            message,
        })
        .to_vec()
    };
    let syn = |entries| packet(Message::Syn { digest: Digest { entries, partial: false } });
    let ack = |node_deltas| packet(Message::Ack { delta: Delta { node_deltas } });
    let entry_of = |node_id| NodeDigest { node_id, ..unmarked_entry("x") };
    let at = |host, port| NodeId::new("x", 1, Address::new(host, port));
    let digest = Digest { entries: vec![unmarked_entry("a"), marked_entry("b")], partial: true };
    let delta = Delta { node_deltas: vec![node_delta("a", &[2, 3, 4]), node_delta("b", &[])] };
    let mut unmarked = Packet {
        cluster_id: Arc::default(),
        protocol_revision: 0,
        settings: ReportedSettings::default(),
        dialect: None,
        message: Message::BadCluster,
    };
    let bad_cluster = encode(&unmarked).to_vec();
    unmarked.message = Message::Syn { digest: Digest { entries: vec![unmarked_entry("a")], partial: false } };
    vec![
        ("syn", packet(Message::Syn { digest: digest.clone() })),
        ("syn_unmarked", encode(&unmarked).to_vec()),
        ("synack", packet(Message::SynAck { digest, delta: delta.clone() })),
        ("ack", packet(Message::Ack { delta })),
        ("ack_empty", ack(vec![])),
        ("bad_cluster", bad_cluster.clone()),
        ("no_sender", syn(vec![])),
        ("same_node_twice", syn(vec![unmarked_entry("a"), marked_entry("b"), unmarked_entry("b")])),
        (
            "wrong_entries",
            syn(vec![
                unmarked_entry("a"),
                unmarked_entry(""),
                entry_of(at("", 1)),
                entry_of(at("h", 0)),
                NodeDigest { heartbeat: MAX_VERSION + 1, ..unmarked_entry("x") },
                unmarked_entry("b"),
            ]),
        ),
        ("versions_out_of_order", ack(vec![node_delta("a", &[2, 4, 3, 5]), node_delta("b", &[1])])),
        ("version_too_high", ack(vec![node_delta("a", &[2, MAX_VERSION, MAX_VERSION + 1])])),
        ("unknown_fields", [&bad_cluster[..], &[0x98, 0x7d, 1, 0xa1, 0x7d, 1, 2, 3, 4, 5, 6, 7, 8]].concat()),
        ("arm_twice", [syn(vec![unmarked_entry("a")]), syn(vec![unmarked_entry("b")])].concat()),
        ("two_arms", [syn(vec![unmarked_entry("a")]), ack(vec![node_delta("b", &[2])])].concat()),
        ("empty_entries", [&[0x22, 42, 0x1a, 40][..], &[0x0a, 0].repeat(20)].concat()),
        ("cut_off", vec![0x12, 0xff, 0xff, 0xff, 0xff, 0x0f, 0x12]),
        ("empty", vec![]),
    ]
}

fn messages() -> Vec<(&'static str, Vec<u8>)> {
    use tidings_core::wire::tidings::{
        BUCKETS, Broadcast, Entry, Kind, Message, Named, NodeHash, Packet, ProbeOutcome, Range, Receipt, Refusal,
        Report, Status, UserMessage, encode,
    };
    let run = || tidings_core::Run::new(7).expect("a run");
    let entry = |node, status| Entry { node, run: run(), incarnation: 3, status, max_version: 12, last_gc_version: 2 };
    let by_id = |name| entry(Named::Id(node_id(name)), Status::Live { seen_ms: 300 });
    let by_hash = |hash, status| entry(Named::Hash(NodeHash(hash)), status);
    let dead = Status::Dead { silent_ms: 4_000, failed_ms: 500 };
    let plain =
        || Message { fingerprint: 7, void_after_ms: 1_000, ..Message::new(Kind::Open, NodeHash(u64::MAX), run(), 300) };
    let packet = |message| encode(&Packet { cluster_id: Arc::default(), message }).to_vec();
    let introduction = Message { own: Some(by_id("a")), known: 1, who: true, ..plain() };
    let introduction = encode(&Packet { cluster_id: Arc::from("fuzz"), message: introduction }).to_vec();
    let rumours = vec![by_id("b"), by_hash(9, Status::Suspect { silent_ms: 2_000, failed_ms: 500 }), by_hash(10, dead)];
    let range = Range {
        from: NodeHash(5),
        to: NodeHash(99),
        entries: vec![by_hash(7, Status::Left { seen_ms: 1 }), by_id("c")],
    };
    let delta = Delta { node_deltas: vec![node_delta("a", &[2, 3, 4])] };
    let body = || Bytes::from_static(b"body");
    let messages = [None, Some(4)].map(|answers| UserMessage { id: 5, body: body(), answers }).to_vec();
    let receipt = Receipt { taken: vec![5, 6], refusal: Some(Refusal::Full) };
    let broadcast = |wait_ms| Broadcast { author: NodeHash(9), id: 7, age_ms: 30, wait_ms, body: body() };
    let broadcasts = [None, Some(500)].map(broadcast).to_vec();
    let report = |outcome| Some(Report { target: NodeHash(9), outcome });
    vec![
        ("quiet", packet(plain())),
        // A `VersionsPb`: an offer, asks, an update with two key-values and a tail, and a long owner.
        (
            "lists",
            b"\x18\x01\x21sum-of-8\x2a\x03\x05\x90\x01\x3a\x02\x01\x07\
              \x42\x0f\x02\x09\x05\x01\x04k\x01v\x02\x05d\x00\x01\x02\x03\x4a\x03\x00\x81\x01"
                .to_vec(),
        ),
        // A `VersionsPb` with an update by tag, for a quarter of the ring.
        ("parcel", b"\x18\x01\x42\x0ftag-of-8\x00\x02\x01\x04k\x01v\x78\x02".to_vec()),
        ("pull", b"\x0d1234\x10\x09\x50\x80\x01\x58\x05\x62\x08referral".to_vec()),
        ("introduction", introduction),
        ("rumours", packet(Message { kind: Kind::Answer, rumours, sums: vec![8; BUCKETS], ..plain() })),
        (
            "ranges",
            packet(Message {
                kind: Kind::More,
                ranges: vec![range],
                wants: vec![NodeHash(1), NodeHash(2)],
                next: Some(NodeHash(99)),
                delta,
                ..plain()
            }),
        ),
        ("probe", packet(Message { kind: Kind::Probe, ask: Some(NodeHash(9)), ..plain() })),
        ("alive", packet(Message { report: report(ProbeOutcome::Alive { age_ms: 20 }), ..plain() })),
        ("failed", packet(Message { report: report(ProbeOutcome::Failed { age_ms: 600 }), ..plain() })),
        ("joining", packet(Message { cursor: Some(NodeHash(0)), ..plain() })),
        ("messages", packet(Message { messages, ..plain() })),
        ("receipt", packet(Message { kind: Kind::Answer, receipt: Some(receipt), broadcasts, ..plain() })),
        // Protobuf merges the appended bytes into the packet: a receipt with the unknown refusal code 38.
        ("unknown_refusal", [packet(plain()), vec![0xf2, 0x06, 5, 0xda, 0x01, 2, 0x10, 38]].concat()),
        ("later_revision", packet(Message { revision: 9, lowest_revision: 8, ..plain() })),
        ("empty", vec![]),
    ]
}

fn frames() -> Vec<(&'static str, Vec<u8>)> {
    let frame = |packet: &[u8]| frame::encode(packet).map(|frame| frame.to_vec()).unwrap_or_default();
    let input = |max_len: u16, piece: u8, stream: &[u8]| [&max_len.to_be_bytes()[..], &[piece], stream].concat();
    vec![
        ("one", input(100, 7, &frame(b"a packet"))),
        ("two", input(100, 3, &[frame(b"a packet"), frame(b"and another")].concat())),
        ("longer_than_a_chunk", input(u16::MAX, 200, &frame(&[7; 9_000]))),
        ("at_the_limit_and_past_it", input(8, 5, &[frame(b"a packet"), frame(b"and another")].concat())),
        ("four_gib", input(u16::MAX, 1, &[0xff, 0xff, 0xff, 0xff, 1])),
        ("zero_length", input(100, 1, &[frame(b"a"), vec![0; 4]].concat())),
        ("never_ends", input(u16::MAX, 2, &[0, 0, 0xff, 0xff, 1, 2, 3])),
        ("half_a_length", input(100, 1, &[0, 0])),
    ]
}

fn node_id(name: &str) -> NodeId {
    NodeId::new(name, 1, Address::new("h", 7_001))
}

fn unmarked_entry(name: &str) -> NodeDigest {
    NodeDigest {
        node_id: node_id(name),
        heartbeat: 300,
        last_gc_version: 0,
        max_version: 7,
        complete_version: None,
        run: None,
        released_version: None,
        silence_ms: None,
    }
}

fn marked_entry(name: &str) -> NodeDigest {
    NodeDigest {
        node_id: NodeId::with_tls_name(name, u64::MAX, Address::new("::1", u16::MAX), Some("tls".into())),
        heartbeat: MAX_VERSION,
        last_gc_version: 2,
        max_version: 9,
        complete_version: Some(8),
        run: tidings_core::Run::new(7),
        released_version: Some(0),
        silence_ms: None,
    }
}

/// Builds a delta with one key-value per version, cycling through the value statuses.
fn node_delta(name: &str, versions: &[u64]) -> NodeDelta {
    let statuses = [ValueStatus::Set, ValueStatus::Deleted, ValueStatus::DeleteAfterTtl];
    let key_value = |(version, status): (&u64, &ValueStatus)| KeyValueUpdate {
        key: Arc::from("key"),
        value: if *status == ValueStatus::Deleted { Arc::default() } else { Arc::from("välue") },
        version: *version,
        status: *status,
    };
    NodeDelta {
        node_id: node_id(name),
        from_version_excluded: 1,
        last_gc_version: 1,
        key_values: versions.iter().zip(statuses.iter().cycle()).map(key_value).collect(),
        max_version: Some(0),
        sender_complete_version: Some(9),
        run: tidings_core::Run::new(7),
    }
}
