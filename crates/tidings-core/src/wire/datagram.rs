//! Carries packets in datagrams.
//!
//! The first byte is one with which no packet begins, since protobuf has no fields of this type. A number of the peer that
//! opened the exchange follows, in four bytes, and then what the kind demands.

use bytes::Bytes;

use super::tidings::NodeHash;

/// The length of the kind and the number.
pub(crate) const HEADER: usize = 5;

/// The length of a token.
pub(crate) const TOKEN: usize = 8;

/// Ties a question to one reader. Each reader knows only the counters that it has seen itself, so it would take a replayed
/// question to another member for a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Addressee {
    /// The low bits of the reader's hash.
    Hash(u16),
    /// What the reader has sent to the address of the writer.
    Token(u64),
}

impl From<NodeHash> for Addressee {
    fn from(hash: NodeHash) -> Addressee {
        let [a, b, ..] = hash.0.to_le_bytes();
        Addressee::Hash(u16::from_le_bytes([a, b]))
    }
}

/// What one datagram says of an exchange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Body<'a> {
    /// Opens the exchange with this packet.
    Question { to: Addressee, packet: &'a [u8] },
    /// Answers with this packet.
    Answer(&'a [u8]),
    /// Goes on with this packet.
    More(&'a [u8]),
    /// The question is to be asked again, with this token.
    Prove(u64),
    /// The answer is too long. The writer of the question gets it over a connection.
    Connect,
    /// On a connection: goes on with this packet. Empty: the answer is to be sent.
    Resume(&'a [u8]),
    /// On a connection: nothing is left to say.
    End,
}

const QUESTION: u8 = 0x07;
const PROVED_QUESTION: u8 = 0x0f;
const ANSWER: u8 = 0x17;
const MORE: u8 = 0x1f;
const PROVE: u8 = 0x27;
const CONNECT: u8 = 0x2f;
const RESUME: u8 = 0x37;
const END: u8 = 0x3f;

/// The bytes of a datagram. `exchange`: the number that its opener gave the exchange.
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
    }
}

/// The number of the exchange, and what is said of it. `None`: it is no tidings datagram.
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
        _ => return None,
    };
    Some((u32::from_le_bytes([a, b, c, d]), body))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::reader::read_fields;

    #[test]
    fn what_is_written_is_read_and_none_is_a_packet() {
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
