//! Tests that a stored recording of format 2 stays readable, however a node's state changes. It contains every kind of
//! input and output of that format.

use alloc::borrow::Cow;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::net::Ipv4Addr;
use core::time::Duration;

use super::internal::*;
use super::*;
use crate::basics::id::{Address, NodeId};
use crate::basics::identity::CertificateNames;
use crate::basics::identity::PeerIdentity;
use crate::config::Dialect;
use crate::exchange::{Abort, ExchangeId, Outcome, Via};
use crate::exchange::{Deadline, Next};
use crate::messages::MessageKind;
use crate::messages::{Message, MessageError, MessageId, Response};
use crate::state::{Batch, Lifetime};
use crate::state::{ValueStatus, VersionedValue};
use crate::status::event::Event;
use crate::status::event::EventKind::{self, *};
use crate::suspicion::evidence::Evidence;
use crate::testing::secs;

const SAMPLE: &[u8] = include_bytes!("../../tests/released/every-kind.tidings");

fn id(name: &str) -> NodeId {
    NodeId::with_tls_name(name, 7, Address::new("10.0.0.1", 7_000), Some(name.to_string()))
}

fn exchange(number: u8) -> ExchangeId {
    postcard::from_bytes(&[number]).unwrap()
}

fn message(kind: MessageKind) -> Message {
    Message { from: id("b"), body: bytes::Bytes::from_static(b"body"), kind }
}

fn inputs() -> Vec<Input<'static>> {
    let address = || Cow::Owned(Address::new("host.example", 7_001));
    let names = CertificateNames::new(vec!["b.example".into()], vec![Ipv4Addr::LOCALHOST.into()]);
    let names = Arc::new(names);
    let peers = [
        PeerIdentity::Plaintext,
        PeerIdentity::Anonymous,
        PeerIdentity::OptionalCertificate(names.clone()),
        PeerIdentity::RequiredCertificate(names),
    ];
    let vias = [Via::Dialled(exchange(1)), Via::Accepted(exchange(2))];
    let packets = peers.into_iter().zip(vias.into_iter().cycle());
    let outcomes = [
        Outcome::Done,
        Outcome::Refused,
        Outcome::TimedOut,
        Outcome::Failed,
        Outcome::Unresolved,
        Outcome::Unreachable,
        Outcome::TlsRefused,
        Outcome::Rejected,
        Outcome::Skipped,
        Outcome::Cancelled,
        Outcome::NotOpened,
    ];
    let lifetimes = [Lifetime::Forever, Lifetime::GracePeriod, Lifetime::For(Duration::from_millis(1_500))];
    let query = MessageKind::Query { query: MessageId(3), until: secs(9) };
    let batch = Batch::new().if_version("a", 4).if_version("b", None).set("a", "1").delete("b");
    let packet = |(peer, via)| Input::Packet { via, packet: b"packet", peer: Cow::Owned(peer) };
    let closed = |outcome| Input::Closed { exchange: exchange(3), outcome };
    let set = |lifetime| Input::Set { key: "key", value: "value", lifetime };
    let others = [
        Input::Accept { from: Ipv4Addr::LOCALHOST.into() },
        Input::Connected { exchange: exchange(4) },
        Input::Timeout,
        Input::Delete { key: "key" },
        Input::DeleteAfterTtl { key: "key" },
        Input::Republish,
        Input::Leave,
        Input::SetAdvertiseAddr { address: address() },
        Input::Forget { node: Cow::Owned(id("c")) },
        Input::SetSeeds { seeds: vec![Address::new("seed", 1)].into() },
        Input::Write { batch: Cow::Owned(batch) },
        Input::Dial { address: address() },
        Input::Send { to: Cow::Owned(id("b")), body: b"sent" },
        Input::Broadcast { body: b"to all" },
        Input::Query { body: b"asked", timeout: Duration::from_secs(2) },
        Input::Answer { query: Cow::Owned(message(query)), body: b"answered" },
        Input::Receive,
        Input::EndQuery { query: MessageId(5) },
    ];
    packets.map(packet).chain(outcomes.map(closed)).chain(lifetimes.map(set)).chain(others).collect()
}

fn answers() -> Vec<Answer> {
    let (ok, error) = (Ok(()), Err("refused".to_string()));
    let packet = Some(Fingerprint { len: 300, hash: u64::MAX });
    let kinds =
        [MessageKind::Direct, MessageKind::Broadcast, MessageKind::Query { query: MessageId(3), until: secs(9) }];
    let received = kinds.map(|kind| Answer::Received(Some(message(kind))));
    let others = [
        Answer::Nothing,
        Answer::Accepted(Some(exchange(5))),
        Answer::Accepted(None),
        Answer::Connected(true),
        Answer::Reply { packet, next: Next::Read, rejected: None },
        Answer::Reply { packet: None, next: Next::Close, rejected: Some("another cluster".to_string()) },
        Answer::Version(Ok(Some(8))),
        Answer::Version(Ok(None)),
        Answer::Version(Err("too long".to_string())),
        Answer::Forgotten(error.clone()),
        Answer::Changed(ok),
        Answer::Changed(error),
        Answer::Count(3),
        Answer::Dialled(Ok(exchange(6))),
        Answer::Dialled(Err("stopped".to_string())),
        Answer::Sent(Ok(Some(MessageId(7)))),
        Answer::Sent(Ok(None)),
        Answer::Sent(Err("not live".to_string())),
        Answer::Received(None),
    ];
    received.into_iter().chain(others).collect()
}

fn events() -> Vec<EventKind> {
    let (a, b) = (|| id("a"), || id("b"));
    let value = |status, version| VersionedValue { value: "v".into(), version, status, changed_at: secs(3) };
    let evidence = |strength| Evidence::new(Duration::from_millis(8_200), id("c"), strength);
    vec![
        NodeJoined { node: a() },
        NodeLeft { node: a() },
        NodeDied { node: a(), evidence: evidence(Some(6.5)) },
        NodeSuspected { node: a(), evidence: evidence(None) },
        NodeRecovered { node: a() },
        Isolated { reachable: 1, known: 4 },
        Reconnected { reachable: 3, known: 5 },
        NodeForgotten { node: a() },
        NodeRestarted { old: a(), new: b() },
        NodeMoved { old: a(), new: b() },
        NameRefused { node: a(), other: b() },
        NodeConflict { node: a(), other: b() },
        OtherCluster { cluster_id: "other".into(), from: Some(a()) },
        OtherCluster { cluster_id: "other".into(), from: None },
        KeyChanged { node: a(), key: "k".into(), old: None, new: value(ValueStatus::Set, 4) },
        KeyChanged {
            node: a(),
            key: "k".into(),
            old: Some(value(ValueStatus::DeleteAfterTtl, 5)),
            new: value(ValueStatus::Deleted, 6),
        },
        VersionRefused { own: 6, claimed: 60 },
        DigestTruncated { left_out: 9, max_payload_size: 4_096 },
        DialectChanged { dialect: Dialect::Tidings },
        DialectChanged { dialect: Dialect::Aiocluster },
        LeaveFinished { notified: 3, missing: 1 },
    ]
}

fn responses() -> Vec<Response> {
    let errors = [
        MessageError::OtherDialect,
        MessageError::TooLong { len: 9, limit: 8 },
        MessageError::NotLive { node: id("b") },
        MessageError::Gone,
        MessageError::TooMany,
        MessageError::InboxFull,
        MessageError::NoAnswer,
        MessageError::NotAsked,
        MessageError::Stopped,
    ];
    let results = errors.into_iter().map(Err).chain([Ok(())]);
    let others = [
        Response::Answer { query: MessageId(2), from: id("b"), body: bytes::Bytes::from_static(b"answer") },
        Response::QueryEnded { query: MessageId(2) },
    ];
    results.map(|result| Response::Sent { message: MessageId(1), result }).chain(others).collect()
}

/// Returns the expected outputs of a step. Each step has one answer, and the first also has all other kinds of output.
fn output(number: usize, answer: Answer) -> Output {
    let mut output = Output {
        answer,
        transmits: vec![],
        aborts: vec![],
        events: vec![],
        responses: vec![],
        timeout: None,
        datagrams: vec![],
    };
    if number == 0 {
        let packet = Fingerprint { len: 24, hash: 1 };
        let sent = |tls_name| Sent {
            exchange: exchange(8),
            to: Address::new("::1", 7_002),
            tls_name,
            packet,
            connect_timeout: Duration::from_secs(3),
        };
        let abort = |(deadline, peer)| Abort { exchange: exchange(9), deadline, after: Duration::from_secs(3), peer };
        let deadlines = [(Deadline::Connect, None), (Deadline::Packet, Some(id("b"))), (Deadline::Total, None)];
        output.transmits = vec![sent(None), sent(Some("b.example".to_string()))];
        output.aborts = deadlines.map(abort).to_vec();
        output.events = (1..).zip(events()).map(|(sequence, kind)| Event { sequence, kind }).collect();
        output.responses = responses();
        output.timeout = Some(secs(4));
    }
    output
}

#[test]
fn released_recording_inputs_and_outputs_decode_unchanged() {
    let mut read = Steps::new(SAMPLE).unwrap();
    assert_eq!(read.first_written_by(), Some("3cc0002"));
    let inputs = inputs();
    for (number, answer) in answers().into_iter().enumerate() {
        let step = read.next_step().unwrap().unwrap();
        assert_eq!(step.at, secs(number as u64));
        assert_eq!(step.input, inputs[number]);
        assert_eq!(step.output, Some(output(number, answer)), "of {:?}", step.input);
    }
    for input in &inputs[answers().len()..] {
        assert_eq!(read.next_step().unwrap().unwrap().input, *input);
    }
    assert_eq!((read.next_step(), read.end()), (Ok(None), End::Complete));
}
