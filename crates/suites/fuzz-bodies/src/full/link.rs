//! Feeds a link the bytes of a stranger, or the damaged bytes of a member.

use bytes::Bytes;
use tidings_core::LinkError;
use tidings_core::internal::{Keeping, Link, LinkPhase, Next, Reply};
use tidings_core::wire::frame;

use super::common::{keys, random};

const LIMIT: usize = 70_000;
/// The keys of the link under test, and those of its peer.
const KEYS: [(Option<&str>, Option<&str>); 4] =
    [(None, None), (Some("1 2"), Some("2 1")), (Some("1 -"), Some("- 1")), (Some("1"), Some("2"))];
const REUSABLE: Keeping = Keeping { is_kept: false, is_reusable: true };
const DIALS: u8 = 4;
const IS_MEMBER: u8 = 8;

/// Checks that a link gives the same packets, writes and error however its stream is cut, and that it gives no forged
/// packet if it requires a key.
///
/// The first byte selects the keys, the side and the kind of peer, the second is the length of a read, and the third that
/// of a member's long packet. The rest is a stranger's stream, or a mask that flips bits in a member's.
///
/// # Panics
///
/// Panics if one of these checks fails.
pub fn link(data: &[u8]) {
    let [mode, piece, length, rest @ ..] = data else { return };
    let (ours, theirs) = KEYS[usize::from(mode % 4)];
    let dials = mode & DIALS != 0;
    let mut packets = Vec::new();
    let mut turns = vec![rest.to_vec()];
    if mode & IS_MEMBER != 0 {
        packets = vec!["first".into(), "second".into(), vec![7; 1 + usize::from(*length) * 270].into()];
        turns = honest_turns(new_link(ours, dials), new_link(theirs, !dials), &packets);
        for (byte, mask) in turns.iter_mut().flatten().zip(rest) {
            *byte ^= mask;
        }
    }
    let whole = play(new_link(ours, dials), &turns, usize::MAX);
    let cut = play(new_link(ours, dials), &turns, usize::from(*piece).max(1));
    // Bytes out of turn are noticed only if they arrive together with the packet before them.
    if whole.error != Some(LinkError::Trailing) {
        assert_eq!(whole, cut);
    }
    if ours.is_some_and(|ours| !ours.contains('-')) {
        assert!(packets.starts_with(&cut.packets), "a forged packet");
    }
    if rest.is_empty() && mode % 4 < 3 {
        assert_eq!(cut.packets, packets, "an undamaged stream");
    }
}

#[derive(Debug, Default, PartialEq)]
struct Played {
    packets: Vec<Bytes>,
    written: Vec<u8>,
    error: Option<LinkError>,
}

fn new_link(entries: Option<&str>, dials: bool) -> Link {
    let mut link = if dials { Link::dialled(LIMIT) } else { Link::accepted(LIMIT) };
    if let Some(entries) = entries {
        let Ok(()) = link.use_keys(&keys(entries), "fuzz", &mut random(dials.into()));
    }
    link
}

/// Returns what `peer` writes in each of its turns to send `packets`.
fn honest_turns(mut link: Link, mut peer: Link, packets: &[Bytes]) -> Vec<Vec<u8>> {
    let mut turns = Vec::new();
    let mut packets = packets.iter().cloned();
    for _ in 0..6 {
        let _ = converse(&mut peer, &link.poll_write().unwrap_or_default(), &mut packets, &mut Vec::new());
        let turn = peer.poll_write().unwrap_or_default();
        let _ = converse(&mut link, &turn, &mut std::iter::repeat("ours".into()), &mut Vec::new());
        turns.push(turn.into());
    }
    turns
}

fn play(mut link: Link, turns: &[Vec<u8>], piece: usize) -> Played {
    let mut played = Played::default();
    for bytes in turns.iter().flat_map(|turn| turn.chunks(piece)) {
        played.error = converse(&mut link, bytes, &mut std::iter::repeat("ours".into()), &mut played.packets).err();
        played.written.extend(link.poll_write().unwrap_or_default());
        if let Some(error) = played.error {
            assert_eq!(link.poll_packet(), Err(error), "a failed link stays failed");
            break;
        }
    }
    assert!(played.packets.iter().all(|packet| (1..=LIMIT).contains(&packet.len())));
    played
}

/// Hands `bytes` to the link, and sends one of `to_send` whenever it is its turn.
fn converse(
    link: &mut Link,
    bytes: &[u8],
    to_send: &mut dyn Iterator<Item = Bytes>,
    received: &mut Vec<Bytes>,
) -> Result<(), LinkError> {
    link.receive(bytes);
    link.handshake()?;
    if link.phase() == LinkPhase::OurTurn {
        link.open(&to_send.next().unwrap_or_default())?;
    }
    while let Some(packet) = link.poll_packet()? {
        received.push(packet);
        link.reply(&Reply { packet: to_send.next(), next: Next::Read, rejected: None }, REUSABLE)?;
    }
    Ok(())
}

pub(crate) fn seeds() -> Vec<(&'static str, Vec<u8>)> {
    let framed = frame::encode(b"a packet").expect("a short packet");
    vec![
        ("plain_frame", [&[0, 1, 0], &framed[..]].concat()),
        ("frame_without_the_key", [&[1, 1, 0], &framed[..]].concat()),
        ("forged_hello", [b"\x01\x07\0tdk1".as_slice(), &[7; 48]].concat()),
        ("forged_welcome", [[1 | DIALS, 7, 0, 1].as_slice(), &[7; 48]].concat()),
        ("plain_member", vec![IS_MEMBER, 3, 1]),
        ("accepted_member", vec![1 | IS_MEMBER, 200, 255]),
        ("dialled_member", vec![1 | IS_MEMBER | DIALS, 1, 1]),
        ("first_key", vec![2 | IS_MEMBER, 5, 1]),
        ("other_key", vec![3 | IS_MEMBER | DIALS, 5, 1]),
        ("damaged_record", [[1 | IS_MEMBER, 9, 1].as_slice(), &[0; 90], &[1]].concat()),
    ]
}
