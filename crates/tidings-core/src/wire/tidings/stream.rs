//! The field with which a connection becomes a stream between two programs.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::basics::id::{NodeId, Run};
use crate::basics::protobuf::{Fields, Sink};
use crate::config::limits::DecodeLimits;
use crate::wire::DecodeError;
use crate::wire::aiocluster::entry::{add_piece, find_node_id};
use crate::wire::reader::{Value, read_fields, text, uint32};
use crate::wire::tidings::{NodeHash, tag};

/// The length of the longest name of a stream, in bytes.
pub const MAX_STREAM_NAME_BYTES: usize = 255;

const MESSAGE: &str = "StreamPb";

/// A dialler's request for a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) from: NodeId,
    pub(crate) run: Run,
    pub(crate) to: NodeHash,
    pub(crate) to_run: u32,
    pub(crate) name: String,
}

/// An acceptor's answer to the request for a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamAnswer {
    /// The programs' bytes follow.
    Accepted = 1,
    /// Nobody listens to the name.
    NotListening = 2,
    /// The listener has not taken its earlier streams.
    BacklogFull = 3,
    /// The acceptor is at its limit of streams.
    TooManyStreams = 4,
    /// The acceptor is not the process that the dialler wants.
    OtherProcess = 5,
}

/// Returns whether a packet asks for a stream, or answers such a request.
#[must_use]
pub fn concerns_stream(packet: &[u8]) -> bool {
    field(packet).is_some()
}

fn field(packet: &[u8]) -> Option<&[u8]> {
    let mut found = None;
    let read = read_fields("TidingsPacketPb", packet, |tag, value| {
        if let (tag::STREAM, Value::Bytes(body)) = (tag, value) {
            found = Some(body);
        }
        Ok(())
    });
    read.ok().and(found)
}

impl Request {
    /// Returns `packet` with this request.
    pub(crate) fn append_to(&self, packet: &[u8]) -> Bytes {
        let mut packet = packet.to_vec();
        packet.nested(tag::STREAM, self);
        packet.into()
    }

    pub(crate) fn decode(packet: &[u8], limits: &DecodeLimits) -> Result<Request, DecodeError> {
        let mut id = Cow::Borrowed(&[][..]);
        let mut run = None;
        let mut to = NodeHash(0);
        let mut to_run = 0;
        let mut name = "";
        read_fields(MESSAGE, field(packet).ok_or(DecodeError::NoMessage)?, |tag, value| {
            match (tag, value) {
                (tag::stream::NODE_ID, Value::Bytes(bytes)) => add_piece(&mut id, bytes)?,
                (tag::stream::RUN, Value::Varint(number)) => run = Run::new(uint32(number)),
                (tag::stream::TO, Value::Fixed64(hash)) => to = NodeHash(hash),
                (tag::stream::TO_RUN, Value::Varint(number)) => to_run = uint32(number),
                (tag::stream::NAME, Value::Bytes(bytes)) => name = text(MESSAGE, bytes)?,
                _ => {}
            }
            Ok(())
        })?;

        if !(1..=MAX_STREAM_NAME_BYTES).contains(&name.len()) {
            return Err(DecodeError::NoMessage);
        }
        let ((from, _), run) = find_node_id(&id, limits, &|_| None)?.zip(run).ok_or(DecodeError::NoSender)?;
        Ok(Request { from, run, to, to_run, name: name.into() })
    }
}

impl Fields for Request {
    fn write(&self, out: &mut impl Sink) {
        out.bytes(tag::stream::NODE_ID, self.from.encoded());
        out.uint(tag::stream::RUN, self.run.number());
        out.fixed64(tag::stream::TO, self.to.0);
        out.uint(tag::stream::TO_RUN, self.to_run);
        out.bytes(tag::stream::NAME, self.name.as_bytes());
    }
}

impl StreamAnswer {
    const ALL: [StreamAnswer; 5] = [
        StreamAnswer::Accepted,
        StreamAnswer::NotListening,
        StreamAnswer::BacklogFull,
        StreamAnswer::TooManyStreams,
        StreamAnswer::OtherProcess,
    ];

    /// Returns the packet that gives this answer.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut packet = Vec::new();
        packet.nested(tag::STREAM, &self);
        packet.into()
    }

    /// Returns the answer in a packet, or `None` if the packet lacks the field.
    pub(crate) fn decode(packet: &[u8]) -> Result<Option<StreamAnswer>, DecodeError> {
        let Some(body) = field(packet) else { return Ok(None) };
        let mut answer = None;
        read_fields(MESSAGE, body, |tag, value| {
            if let (tag::stream::ANSWER, Value::Varint(number)) = (tag, value) {
                answer = StreamAnswer::ALL.into_iter().find(|answer| *answer as u32 == uint32(number));
            }
            Ok(())
        })?;
        answer.map(Some).ok_or(DecodeError::NoMessage)
    }
}

impl Fields for StreamAnswer {
    fn write(&self, out: &mut impl Sink) {
        out.uint(tag::stream::ANSWER, *self as u32);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;
    use crate::basics::id::Address;
    use crate::wire::generated::{StreamAnswerPb, TidingsPacketPb};

    fn request(name: &str) -> Request {
        let from = NodeId::new("a", 7, Address::new("a.example", 7000));
        Request { from, run: Run::FIRST, to: NodeHash(9), to_run: 3, name: name.into() }
    }

    #[test]
    fn request_and_answers_match_the_schema() {
        let packet = request("store").append_to(&[]);
        let read = TidingsPacketPb::decode(&packet[..]).unwrap().stream.unwrap();
        assert_eq!(
            (&*read.node_id.unwrap().name, read.run, read.to, read.to_run, &*read.name),
            ("a", 1, 9, 3, "store")
        );

        use StreamAnswerPb::{Accepted, BacklogFull, NotListening, OtherProcess, TooManyStreams};
        let expected = [Accepted, NotListening, BacklogFull, TooManyStreams, OtherProcess];
        for (answer, expected) in StreamAnswer::ALL.into_iter().zip(expected) {
            assert_eq!(TidingsPacketPb::decode(answer.encode()).unwrap().stream.unwrap().answer(), expected);
            assert_eq!(StreamAnswer::decode(&answer.encode()), Ok(Some(answer)));
        }
        assert_eq!(StreamAnswer::decode(&packet), Err(DecodeError::NoMessage), "a request is no answer");
    }

    #[test]
    fn name_has_1_to_255_bytes() {
        for (len, is_valid) in [(0, false), (1, true), (255, true), (256, false)] {
            let request = request(&"n".repeat(len));
            let read = Request::decode(&request.append_to(&[]), &DecodeLimits::default());
            assert_eq!(read.ok(), is_valid.then_some(request));
        }
    }
}
