//! The opening and the records of a stream between members.

use proptest::prelude::*;
use tidings_core::internal::streams::{MAX_RECORD_BYTES, Records, StreamAnswer, StreamPeer, StreamRequest};
use tidings_core::internal::{Keeping, Link};
use tidings_core::{Channels, LinkError, NodeId, Output, PeerIdentity, Rejected, TestNetwork};

use crate::common::{SECOND, add, address, certificate, config, formed, live, network, node_id, start};
use crate::link::{carry, connected, reply};

/// Returns the request of the member `from` for a stream to the member `to`, and what `from` knows of `to`.
fn request(net: &TestNetwork, from: usize, to: usize) -> (Vec<u8>, StreamPeer) {
    let peer = StreamPeer::to_dial(net[from].node(), net[to].node().id()).unwrap();
    (peer.request(net[from].node(), "store").to_vec(), peer)
}

/// An endpoint ignores the field, as an older node does.
#[test]
fn endpoint_answers_a_request_as_a_probe_and_nobody_suffers() {
    let mut net = formed(1, Channels::Streams, None);
    for _ in 0..100 {
        let (request, peer) = request(&net, 0, 1);
        let mut link = Link::dialled(1 << 16);
        link.open(&request).unwrap();

        let now = net.now();
        let connection = net[1].accept(now, address(0)).unwrap();
        net[1].handle_read(now, connection, &link.poll_write().unwrap());
        while let Some(output) = net[1].poll_output(now) {
            match output {
                Output::Write { connection: to, bytes } if to == connection => {
                    link.receive(&bytes);
                    net[1].handle_written(now, connection);
                }
                Output::Finish { connection: to } if to == connection => net[1].handle_read(now, connection, &[]),
                Output::Close { connection: closed } if closed == connection => {}
                other => panic!("the request has caused {other:?}"),
            }
        }

        let answer = link.poll_packet().unwrap().unwrap();
        assert_eq!(peer.read_answer(net[0].node(), &answer, &PeerIdentity::Plaintext), Ok(None));
        let (_, another) = self::request(&net, 0, 2);
        let read = another.read_answer(net[0].node(), &answer, &PeerIdentity::Plaintext);
        assert_eq!(read, Ok(Some(StreamAnswer::OtherProcess)));
        net.run_for(SECOND / 5);
    }
    assert_eq!(live(&net), [3, 3, 3]);
    assert!(net.running().all(|endpoint| endpoint.node().incarnation() == 0), "somebody was accused");
}

#[test]
fn request_reaches_only_the_process_that_it_names() {
    let mut net = formed(1, Channels::Streams, None);
    let (request, _) = request(&net, 0, 1);
    let admit = |net: &TestNetwork, at: usize| StreamRequest::admit(net[at].node(), &request, &PeerIdentity::Plaintext);

    let admitted = admit(&net, 1).unwrap().unwrap();
    assert_eq!((admitted.from.id, &*admitted.name), (node_id(0), "store"));
    assert_eq!(admit(&net, 2), Ok(None));

    net.crash(1);
    let same_id = start(&mut net, config(node_id(1), Channels::Streams, None));
    assert_eq!(admit(&net, same_id), Ok(None));
}

#[test]
fn certificate_must_prove_the_id_of_either_end() {
    let net = formed(1, Channels::SecuredStreams, None);
    let (request, peer) = request(&net, 0, 1);
    let admit = |name| StreamRequest::admit(net[1].node(), &request, &certificate(name));
    assert!(matches!(admit("n0"), Ok(Some(_))));
    assert!(matches!(admit("n2"), Err(Rejected::WrongName { .. })));

    let read = |name| peer.read_answer(net[0].node(), &StreamAnswer::Accepted.encode(), &certificate(name));
    assert_eq!(read("n1"), Ok(Some(StreamAnswer::Accepted)));
    assert!(matches!(read("n2"), Err(Rejected::WrongName { .. })));
}

#[test]
fn own_certificate_opens_no_stream_under_another_members_name() {
    let net = formed(1, Channels::SecuredStreams, None);
    for (name, is_taken) in [("n0", true), ("n1", true), ("unused", false)] {
        let mut elsewhere = network(2);
        add(&mut elsewhere, Channels::SecuredStreams, None);
        let id = NodeId::with_tls_name(name, 9, address(7).into(), Some("n7".into()));
        let impostor = start(&mut elsewhere, config(id, Channels::SecuredStreams, None));

        let request = request(&net, 0, 1).1.request(elsewhere[impostor].node(), "store");
        let admitted = StreamRequest::admit(net[1].node(), &request, &certificate("n7"));
        assert_eq!(matches!(admitted, Err(Rejected::NameTaken { .. })), is_taken, "{name}: {admitted:?}");
    }
}

/// Returns the dialler's and the acceptor's side of a stream.
fn opened(has_key: bool) -> (Records, Records) {
    let (mut dialler, mut acceptor) = connected(has_key, &[100]);
    dialler.open(b"request").unwrap();
    carry(&mut dialler, &mut acceptor, &[100]).unwrap();
    acceptor.reply(&reply(Some("answer".into())), Keeping::default()).unwrap();
    carry(&mut acceptor, &mut dialler, &[100]).unwrap();
    (dialler.into_records().unwrap(), acceptor.into_records().unwrap())
}

/// Returns the bytes on the wire for each write, and for the end.
fn written(records: &mut Records, writes: &[&[u8]]) -> Vec<Vec<u8>> {
    let record = |bytes: &&[u8]| {
        assert_eq!(records.write(bytes), Ok(bytes.len()));
        let record = records.unsent().to_vec();
        records.sent(record.len());
        record
    };
    writes.iter().chain([&&[][..]]).map(record).collect()
}

/// Returns what the program reads of `wire`, and whether that has ended. The sizes of all reads come from `cuts`.
fn read(records: &mut Records, mut wire: &[u8], cuts: &[usize]) -> Result<(Vec<u8>, bool), LinkError> {
    let mut content = Vec::new();
    for cut in cuts.iter().cycle() {
        let mut buffer = vec![0; *cut];
        match records.read(&mut buffer)? {
            Some(0) => return Ok((content, true)),
            Some(count) => content.extend(&buffer[..count]),
            None if wire.is_empty() => break,
            None => {
                let space = records.space();
                assert!(space.len() <= MAX_RECORD_BYTES + 1_042, "a buffer of {} bytes", space.len());
                let count = std::io::Read::read(&mut wire, space.chunks_mut(*cut).next().unwrap()).unwrap();
                records.advance(count);
            }
        }
    }
    Ok((content, false))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn any_cutting_of_the_records_gives_the_same_bytes(
        has_key: bool,
        lengths in prop::collection::vec(prop_oneof![1..2_100_usize, Just(MAX_RECORD_BYTES)], 0..4),
        cuts in prop::collection::vec(prop_oneof![1..60_usize, 1..70_000_usize], 1..8),
    ) {
        let (mut writer, mut reader) = opened(has_key);
        let content: Vec<u8> = (0..=250).cycle().take(MAX_RECORD_BYTES).collect();
        let writes: Vec<&[u8]> = lengths.iter().map(|length| &content[..*length]).collect();
        let wire = written(&mut writer, &writes).concat();
        prop_assert!(read(&mut reader, &wire, &cuts)? == (writes.concat(), true));
    }
}

#[test]
fn stream_that_is_altered_or_cut_never_ends_well() {
    let wire = || written(&mut opened(true).0, &[b"first", b"second"]);
    let read = |wire: &[u8]| read(&mut opened(true).1, wire, &[100]);
    let [first, second, end] = &wire()[..] else { panic!("three records") };
    let whole = wire().concat();
    assert_eq!(read(&whole), Ok((b"firstsecond".to_vec(), true)));

    for place in 0..whole.len() {
        assert!(matches!(read(&whole[..place]), Ok((_, false))), "cut at {place}");
        let mut altered = whole.clone();
        altered[place] ^= 1;
        assert!(!matches!(read(&altered), Ok((_, true))), "altered at {place}");
    }
    for records in [[first, end], [first, first], [second, first], [first, &vec![0, 0]]] {
        assert_eq!(read(&records.map(Vec::as_slice).concat()), Err(LinkError::Corrupt));
    }
}

#[test]
fn record_over_the_limit_is_refused_by_its_header() {
    for (length, expected) in [(0x8000_u16, Ok((vec![], false))), (0x8001, Err(LinkError::Corrupt))] {
        assert_eq!(read(&mut opened(false).1, &length.to_be_bytes(), &[100]), expected);
    }
}
