//! Carries packets in datagrams.
//!
//! A datagram starts with a kind byte. No packet can start with that byte, because protobuf has no such wire type. The
//! dialler's number for the exchange follows in four bytes, and then the fields of that kind.

// Protocol: `datagram-format`.

use bytes::Bytes;

use super::tidings::NodeHash;

/// The length of the kind byte and the exchange number.
pub(crate) const HEADER: usize = 5;

/// The length of a token.
pub(crate) const TOKEN: usize = 8;

/// Binds a question to one reader. A reader knows only the counters that it has seen itself, so it would otherwise
/// accept a replayed question that was meant for another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Addressee {
    /// The low bits of the reader's hash.
    Hash(u16),
    /// The token that the reader sent to the dialler's address in a `Prove`.
    Token(u64),
}

impl From<NodeHash> for Addressee {
    fn from(hash: NodeHash) -> Addressee {
        let [a, b, ..] = hash.0.to_le_bytes();
        Addressee::Hash(u16::from_le_bytes([a, b]))
    }
}

/// The content of a datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Body<'a> {
    /// The packet that opens the exchange.
    Question { to: Addressee, packet: &'a [u8] },
    /// A packet from the acceptor.
    Answer(&'a [u8]),
    /// A further packet from the dialler.
    More(&'a [u8]),
    /// Tells the dialler to repeat the question with this token.
    Prove(u64),
    /// Tells the dialler that the answer is too long for a datagram and must be fetched over a connection.
    Connect,
    /// On a connection: continues the exchange with this packet. An empty packet requests the answer.
    Resume(&'a [u8]),
    /// On a connection: the acceptor has nothing more to send.
    End,
    /// A further datagram of either side's reply: a `VersionsPb` with updates.
    Part(&'a [u8]),
}

const QUESTION: u8 = 0x07;
const PROVED_QUESTION: u8 = 0x0f;
const ANSWER: u8 = 0x17;
const MORE: u8 = 0x1f;
const PROVE: u8 = 0x27;
const CONNECT: u8 = 0x2f;
const RESUME: u8 = 0x37;
const END: u8 = 0x3f;
const PART: u8 = 0x47;

/// Encodes a datagram. `exchange` is the number that the dialler gave the exchange.
pub(crate) fn encode(exchange: u32, body: &Body<'_>) -> Bytes {
    let join =
        |kind: u8, field: &[u8], packet: &[u8]| [&[kind][..], &exchange.to_le_bytes(), field, packet].concat().into();
    match *body {
        Body::Question { to: Addressee::Hash(hash), packet } => join(QUESTION, &hash.to_le_bytes(), packet),
        Body::Question { to: Addressee::Token(token), packet } => join(PROVED_QUESTION, &token.to_le_bytes(), packet),
        Body::Answer(packet) => join(ANSWER, &[], packet),
        Body::More(packet) => join(MORE, &[], packet),
        Body::Prove(token) => join(PROVE, &token.to_le_bytes(), &[]),
        Body::Connect => join(CONNECT, &[], &[]),
        Body::Resume(packet) => join(RESUME, &[], packet),
        Body::End => join(END, &[], &[]),
        Body::Part(body) => join(PART, &[], body),
    }
}

/// Returns the exchange number and the body, or `None` if this is not a tidings datagram.
pub(crate) fn decode(bytes: &[u8]) -> Option<(u32, Body<'_>)> {
    let (&[kind, a, b, c, d], rest) = bytes.split_first_chunk::<HEADER>()?;
    let token = || rest.split_first_chunk().map(|(token, rest)| (u64::from_le_bytes(*token), rest));
    let body = match kind {
        QUESTION => {
            let (hash, packet) = rest.split_first_chunk()?;
            Body::Question { to: Addressee::Hash(u16::from_le_bytes(*hash)), packet }
        }
        PROVED_QUESTION => token().map(|(token, packet)| Body::Question { to: Addressee::Token(token), packet })?,
        ANSWER => Body::Answer(rest),
        MORE => Body::More(rest),
        PROVE => Body::Prove(token()?.0),
        CONNECT => Body::Connect,
        RESUME => Body::Resume(rest),
        END => Body::End,
        PART => Body::Part(rest),
        _ => return None,
    };
    Some((u32::from_le_bytes([a, b, c, d]), body))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::reader::read_fields;

    #[test]
    fn datagrams_round_trip_and_never_parse_as_protobuf() {
        let packet = b"packet";
        let bodies = [
            Body::Question { to: Addressee::Hash(0xcafe), packet },
            Body::Question { to: Addressee::Token(u64::MAX - 1), packet },
            Body::Answer(packet),
            Body::More(packet),
            Body::Prove(7),
            Body::Connect,
            Body::Resume(b""),
            Body::End,
            Body::Part(packet),
        ];
        for body in bodies {
            let bytes = encode(0xfeed_beef, &body);
            assert_eq!(decode(&bytes), Some((0xfeed_beef, body)));
            assert!(read_fields("", &bytes, |_, _| Ok(())).is_err());
        }
        for short in [&b""[..], b"\x07abc", b"\x07abcd1", b"\x0fabcd1234567", b"\x0a1234"] {
            assert_eq!(decode(short), None);
        }
    }
}
