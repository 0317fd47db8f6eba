//! Two links, face to face.

use proptest::prelude::*;
use tidings_core::internal::{Keeping, Link, LinkPhase, Next, Reply};
use tidings_core::{Bytes, LinkError, Outcome};

use crate::common::{keys, random};

const LIMIT: usize = 131_014;

/// Carries the output of `from` to `to`, in reads of the given sizes, and returns the packet in it.
pub(crate) fn carry(from: &mut Link, to: &mut Link, cuts: &[usize]) -> Result<Option<Bytes>, LinkError> {
    let mut bytes = from.poll_write().unwrap_or_default();
    let mut cuts = cuts.iter().cycle();
    let mut packet = None;
    while !bytes.is_empty() {
        let space = to.space();
        let count = bytes.len().min(space.len()).min(*cuts.next().unwrap());
        space[..count].copy_from_slice(&bytes.split_to(count));
        to.advance(count);
        to.handshake()?;
        packet = to.poll_packet()?;
    }
    Ok(packet)
}

pub(crate) fn connected(has_key: bool, cuts: &[usize]) -> (Link, Link) {
    let mut dialler = Link::dialled(LIMIT);
    let mut acceptor = Link::accepted(LIMIT);
    if has_key {
        let Ok(()) = dialler.use_keys(&keys("1"), "c", &mut random(1));
        let Ok(()) = acceptor.use_keys(&keys("2 1"), "c", &mut random(2));
    }
    assert_eq!(carry(&mut dialler, &mut acceptor, cuts), Ok(None));
    assert_eq!(carry(&mut acceptor, &mut dialler, cuts), Ok(None));
    (dialler, acceptor)
}

pub(crate) fn reply(packet: Option<Bytes>) -> Reply {
    Reply { packet, next: Next::Read, rejected: None }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn any_cutting_of_the_streams_gives_the_same_packets(
        has_key: bool,
        // A record holds a packet of up to 65,515 bytes.
        lengths in prop::collection::vec(prop_oneof![1..2_100_usize, 65_513..65_522_usize, Just(LIMIT)], 1..4),
        cuts in prop::collection::vec(prop_oneof![1..60_usize, 1..70_000_usize], 1..8),
    ) {
        let (mut sender, mut receiver) = connected(has_key, &cuts);
        for (turn, length) in lengths.into_iter().enumerate() {
            let packet: Bytes = (0..=250).cycle().skip(turn).take(length).collect();
            match turn {
                0 => sender.open(&packet)?,
                _ => sender.reply(&reply(Some(packet.clone())), Keeping::default())?,
            }
            prop_assert!(carry(&mut sender, &mut receiver, &cuts)? == Some(packet));
            std::mem::swap(&mut sender, &mut receiver);
        }
    }
}

#[test]
fn altered_record_gives_no_packet() {
    for place in 0..2 + 4 + 1 + 16 {
        let (mut dialler, mut acceptor) = connected(true, &[LIMIT]);
        dialler.open(b"x").unwrap();
        let mut bytes = dialler.poll_write().unwrap().to_vec();
        bytes[place] ^= 1;
        acceptor.receive(&bytes);
        // A greater length makes the link wait for more.
        assert_eq!(acceptor.poll_packet(), if place == 0 { Ok(None) } else { Err(LinkError::Corrupt) });
    }
}

#[test]
fn packet_before_the_handshake_is_not_sent() {
    let mut link = Link::dialled(LIMIT);
    let Ok(()) = link.use_keys(&keys("1"), "c", &mut random(1));
    assert_eq!(link.open(b"secret"), Err(LinkError::NotOurTurn));
    assert_eq!(link.poll_write().unwrap().len(), 52);
}

#[test]
fn other_cluster_id_is_refused() {
    let (mut dialler, mut acceptor) = connected(false, &[LIMIT]);
    let Ok(()) = dialler.use_keys(&keys("1"), "c", &mut random(1));
    let Ok(()) = acceptor.use_keys(&keys("1"), "d", &mut random(2));
    assert_eq!(carry(&mut dialler, &mut acceptor, &[1]), Err(LinkError::KeyUnknown));
    assert_eq!(carry(&mut acceptor, &mut dialler, &[1]), Err(LinkError::KeyRefused));
}

#[test]
fn bytes_after_a_packet_are_rejected() {
    let mut link = Link::accepted(LIMIT);
    link.receive(b"\0\0\0\x01a\0");
    assert_eq!(link.poll_packet(), Err(LinkError::Trailing));
    assert_eq!(link.poll_packet(), Err(LinkError::Trailing));
}

#[test]
fn idle_connection_takes_an_opening_only_if_it_is_reusable() {
    for (is_reusable, expected) in [(true, Ok(Some("b".into()))), (false, Err(LinkError::Trailing))] {
        let mut link = Link::accepted(LIMIT);
        link.receive(b"\0\0\0\x01a");
        link.poll_packet().unwrap();
        assert_eq!(link.outcome(Outcome::Failed), Outcome::Failed);
        link.reply(&reply(None), Keeping { is_kept: true, is_reusable }).unwrap();
        assert_eq!(link.phase(), LinkPhase::Idle);
        assert_eq!(link.outcome(Outcome::Failed), Outcome::Done);
        link.receive(b"\0\0\0\x01b");
        assert_eq!(link.poll_packet(), expected);
    }
}

#[test]
fn foreign_protocol_is_distinguished_from_an_oversized_frame() {
    for (beginnings, expected) in [
        (&[[0x15, 3, 3, 0], [0x16, 3, 1, 2]][..], "speaks TLS"),
        (&[*b"GET ", *b"HTTP", *b"POST"], "speaks HTTP"),
        (&[*b"SSH-", [0x16, 4, 1, 2], [0, 3, 3, 0]], "over the limit"),
    ] {
        for beginning in beginnings {
            let mut link = Link::accepted(LIMIT);
            link.receive(beginning);
            assert!(link.poll_packet().unwrap_err().to_string().contains(expected), "{beginning:x?}");
        }
    }
}

#[test]
fn foreign_protocol_is_distinguished_from_a_wrong_key() {
    for (beginning, expected, outcome) in [
        (b"GET ", "speaks HTTP", Outcome::Rejected),
        (b"HTTP", "speaks HTTP", Outcome::Rejected),
        (b"PRI ", "speaks HTTP", Outcome::Rejected),
        (&[0x16, 3, 1, 2], "speaks TLS", Outcome::Rejected),
        (b"SSH-", "another protocol", Outcome::Rejected),
        (&[0, 0, 0, 80], "key", Outcome::KeyRefused),
    ] {
        for mut link in [Link::accepted(LIMIT), Link::dialled(LIMIT)] {
            let Ok(()) = link.use_keys(&keys("1"), "c", &mut random(1));
            let read = |byte| {
                link.receive(byte);
                link.handshake()
            };
            let error = beginning.chunks(1).try_for_each(read).unwrap_err();
            assert!(error.to_string().contains(expected) && error.outcome() == outcome, "{beginning:x?}: {error}");
        }
    }
}

/// Whoever has the key can answer the recorded greeting, but not with the acceptor's ephemeral key. Only a copy of the
/// acceptor that draws the same random bytes can.
#[test]
fn recorded_connection_is_neither_read_nor_accepted_again_with_the_key() {
    let acceptor = |seed| {
        let mut link = Link::accepted(LIMIT);
        let Ok(()) = link.use_keys(&keys("1"), "c", &mut random(seed));
        link
    };
    let (mut dialler, mut first) = (Link::dialled(LIMIT), acceptor(2));
    let Ok(()) = dialler.use_keys(&keys("1"), "c", &mut random(1));
    let greeting = dialler.poll_write().unwrap();
    first.receive(&greeting);
    first.handshake().unwrap();
    assert_eq!(carry(&mut first, &mut dialler, &[LIMIT]), Ok(None));
    dialler.open(b"secret").unwrap();
    let record = dialler.poll_write().unwrap();

    let replayed_to = |mut link: Link| {
        link.receive(&greeting);
        link.handshake().expect("the greeting shows that the key is accepted");
        link.receive(&record);
        link.poll_packet()
    };
    assert_eq!(replayed_to(acceptor(3)), Err(LinkError::Corrupt));
    assert_eq!(replayed_to(acceptor(2)), Ok(Some(Bytes::from_static(b"secret"))));
}
