//! Feeds each end of a stream the damaged bytes of the other: the request, the answer, and the first records.

use prost::Message as _;
use tidings_core::internal::streams::{
    MAX_RECORD_BYTES, Records, StreamAnswer, StreamPeer, StreamRequest, concerns_stream,
};
use tidings_core::internal::{Keeping, Link, Next, Reply};
use tidings_core::{Bytes, Channels, LinkError, Node, PeerIdentity, TestNetwork};

use super::common::{certificate, formed, keys, random};
use super::generated::TidingsPacketPb;

const LIMIT: usize = 70_000;
const HAS_KEY: u8 = 1;
/// The fuzzer's bytes replace the honest ones, instead of flipping their bits.
const REPLACES: u8 = 2;
/// The next two bits choose the certificate that the peer has shown, and the two after them what is damaged.
const CERTIFICATE: u8 = 4;
const ANSWER: u8 = 16;
const RECORDS: u8 = 32;

thread_local! {
    /// An opening only reads its nodes, so all inputs can share them.
    static CLUSTER: TestNetwork = formed(1, Channels::SecuredStreams, None);
}

/// Opens a stream from the member `n0` to `n1`, and checks that only a request for that process is admitted, under no other
/// certificate's name, and that no damage to an encrypted stream changes its bytes or ends it well.
///
/// The first byte selects the key, the certificate and the part to damage. The second is the length of a read, and the rest the
/// damage.
///
/// # Panics
///
/// Panics if one of these checks fails.
pub fn stream_opening(data: &[u8]) {
    let [mode, piece, damage @ ..] = data else { return };
    let damaged = |honest: &[u8]| match mode & REPLACES {
        0 => honest.iter().zip(damage.iter().chain([0].iter().cycle())).map(|(byte, mask)| byte ^ mask).collect(),
        _ => damage.to_vec(),
    };
    let shown = [None, Some("n0"), Some("n1"), Some("n7")][usize::from(mode / CERTIFICATE % 4)];

    CLUSTER.with(|net| {
        let (dialler, acceptor) = (net[0].node(), net[1].node());
        let peer = StreamPeer::to_dial(dialler, acceptor.id()).expect("a live member");
        let request = peer.request(dialler, "store");
        if mode & RECORDS != 0 {
            check_records(mode & HAS_KEY != 0, &request, usize::from(*piece).max(1), damaged);
        } else if mode & ANSWER != 0 {
            let answer = damaged(&StreamAnswer::Accepted.encode());
            let read = peer.read_answer(dialler, &answer, &shown.map_or(PeerIdentity::Plaintext, certificate));
            assert!(read.is_err() || matches!(shown, None | Some("n1")), "the answer of another certificate");
            assert!(read != Ok(Some(StreamAnswer::Accepted)) || concerns_stream(&answer));
        } else {
            check_request(acceptor, &request, &damaged(&request), shown);
        }
    });
}

fn check_request(acceptor: &Node, honest: &[u8], packet: &[u8], shown: Option<&str>) {
    let admitted = StreamRequest::admit(acceptor, packet, &shown.map_or(PeerIdentity::Plaintext, certificate));
    let Ok(Some(StreamRequest { from, name })) = admitted else {
        return assert!(packet != honest || !matches!(shown, None | Some("n0")), "an honest request: {admitted:?}");
    };
    assert!(concerns_stream(packet) && (1..=255).contains(&name.len()));
    if let Some(shown) = shown {
        assert!(from.id.tls_name().is_some_and(|claimed| claimed.trim_end_matches('.').eq_ignore_ascii_case(shown)));
        assert!(from.id.name() == shown || !["n0", "n1", "n2"].contains(&from.id.name()), "another member's name");
    }

    // prost also checks the other fields, and merges the occurrences of this one, of which the last one counts here.
    let field = |packet| TidingsPacketPb::decode(packet).ok()?.stream;
    if let Some((read, honest)) = field(packet).zip(field(honest)) {
        assert_eq!((read.name, read.to, read.to_run), (name, honest.to, honest.to_run));
    }
}

/// The acceptor's first records follow its answer directly, so the link may have read a part of them.
fn check_records(has_key: bool, request: &[u8], piece: usize, damaged: impl Fn(&[u8]) -> Vec<u8>) {
    let content = [&b"first"[..], &[7; 1_500], b"last", b""];
    let play = |piece: usize| {
        let (mut dialler, mut acceptor) = asked(has_key, request);
        let answer = Reply { packet: Some(StreamAnswer::Accepted.encode()), next: Next::Close, rejected: None };
        acceptor.reply(&answer, Keeping::default()).expect("its turn");
        dialler.receive(&acceptor.poll_write().expect("the answer"));

        let mut writer = acceptor.into_records().expect("an accepted stream");
        for bytes in content {
            writer.write(bytes).expect("a short record");
        }
        let wire = damaged(writer.unsent());
        let (early, late) = wire.split_at(piece.min(wire.len()));
        dialler.receive(early);
        dialler.expect_records();
        dialler.poll_packet().expect("an honest answer").expect("a whole answer");
        let is_whole = wire.starts_with(writer.unsent());
        (read(dialler.into_records().expect("an accepted stream"), late, piece), is_whole)
    };

    let ((bytes, end), is_whole) = play(piece);
    assert_eq!((bytes.clone(), end), play(LIMIT).0, "the result depends on how the bytes arrive");
    if has_key || is_whole {
        assert!(content.concat().starts_with(&bytes), "forged bytes");
        assert_eq!(end == Some(Ok(())), is_whole, "only the whole stream ends well");
    }
}

/// Returns the dialler's and the acceptor's link when the request has arrived.
fn asked(has_key: bool, request: &[u8]) -> (Link, Link) {
    let (mut dialler, mut acceptor) = (Link::dialled(LIMIT), Link::accepted(LIMIT));
    if has_key {
        let Ok(()) = dialler.use_keys(&keys("1"), "fuzz", &mut random(1));
        let Ok(()) = acceptor.use_keys(&keys("1"), "fuzz", &mut random(2));
    }
    let carry = |from: &mut Link, to: &mut Link| -> Option<Bytes> {
        to.receive(&from.poll_write().unwrap_or_default());
        to.handshake().and_then(|()| to.poll_packet()).expect("honest bytes")
    };
    carry(&mut dialler, &mut acceptor);
    carry(&mut acceptor, &mut dialler);
    dialler.open(request).expect("its turn");
    carry(&mut dialler, &mut acceptor).expect("the request");
    (dialler, acceptor)
}

/// Returns what the program reads, and how that ends. `None`: the stream waits for more.
fn read(mut records: Records, mut wire: &[u8], piece: usize) -> (Vec<u8>, Option<Result<(), LinkError>>) {
    let (mut bytes, mut buffer) = (Vec::new(), vec![0; piece]);
    loop {
        match records.read(&mut buffer) {
            Ok(Some(count @ 1..)) => bytes.extend(&buffer[..count]),
            Ok(None) if wire.is_empty() => return (bytes, None),
            Ok(None) => {
                records.shrink();
                let space = records.space();
                // Only this function passes the link more than it asks for.
                assert!((1..=LIMIT.max(2 * MAX_RECORD_BYTES)).contains(&space.len()));
                let (arrived, rest) = wire.split_at(wire.len().min(space.len()).min(piece));
                space[..arrived.len()].copy_from_slice(arrived);
                records.advance(arrived.len());
                wire = rest;
            }
            end => {
                assert_eq!(records.read(&mut buffer), end, "an end is final");
                return (bytes, Some(end.map(drop)));
            }
        }
    }
}

pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let request = CLUSTER.with(|net| {
        StreamPeer::to_dial(net[0].node(), net[1].node().id()).expect("a live member").request(net[0].node(), "store")
    });
    vec![
        ("honest_request", vec![CERTIFICATE, 1]),
        ("request_of_another_certificate", vec![3 * CERTIFICATE, 1]),
        ("whole_request", [&[REPLACES | CERTIFICATE, 1], &request[..]].concat()),
        ("honest_answer", vec![ANSWER | (2 * CERTIFICATE), 1]),
        ("answer_without_the_field", [&[ANSWER | REPLACES, 1], &request[..request.len() / 3]].concat()),
        ("plain_records", vec![RECORDS, 3]),
        ("sealed_records", vec![RECORDS | HAS_KEY, 200]),
        ("damaged_record", [&[RECORDS | HAS_KEY, 9][..], &[0; 30], &[1]].concat()),
        ("forged_end", vec![RECORDS | HAS_KEY | REPLACES, 1, 0, 0]),
    ]
}
