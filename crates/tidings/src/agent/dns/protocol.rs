//! Turns the bytes of a query into those of its response. Reads no clock and does no I/O.

mod encode;
mod zone;

use fastrand::Rng;
use hickory_proto::op::{Edns, Header, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder};

use self::zone::Answer;
pub(crate) use self::zone::{Directory, Kind, Zone};

/// Longer queries get an error. The longest name with a cookie and the usual padding takes 468 bytes.
pub(crate) const MAX_QUERY_BYTES: usize = 1_232;
/// The most records beside the question: one for EDNS, and a signature, which is ignored.
const MAX_QUERY_RECORDS: u32 = 2;

/// The size of a response that every client takes over UDP (RFC 1035).
const MIN_UDP_BYTES: u16 = 512;
/// The size that crosses common networks without fragments.
const MAX_UDP_BYTES: u16 = 1_232;
/// Loopback has no such limit. This is the size that HAProxy's manual advises at most.
const MAX_LOCAL_UDP_BYTES: u16 = 8_192;

/// How a query has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    /// UDP from a loopback address.
    LocalUdp,
    Tcp,
}

#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) bytes: Vec<u8>,
    pub(crate) code: ResponseCode,
    /// Whether answers were left out for lack of room.
    pub(crate) is_truncated: bool,
}

/// The parts of a query that its response repeats.
struct Request {
    metadata: Metadata,
    question: Option<Query>,
    edns: Option<Edns>,
}

/// Returns the response to `query`, or `None` for what is no query. Answering a response could start a loop.
pub(crate) fn respond(
    query: &[u8],
    transport: Transport,
    zone: &Zone,
    directory: &mut impl Directory,
    rng: &mut Rng,
) -> Option<Response> {
    let request = Request::parse(query)?;

    let mut answer = match &request.question {
        _ if request.edns.as_ref().is_some_and(|edns| edns.version() > 0) => Answer::error(ResponseCode::BADVERS),
        _ if request.metadata.op_code != OpCode::Query => Answer::error(ResponseCode::NotImp),
        None => Answer::error(ResponseCode::FormErr),
        Some(question) => zone.answer(question, directory),
    };

    // Many clients use only the first record, and a truncated answer is a sample.
    rng.shuffle(&mut answer.records);
    encode::response(&request, &answer, zone, transport).ok()
}

impl Request {
    /// A malformed query has no question.
    fn parse(query: &[u8]) -> Option<Request> {
        let Header { metadata, counts } = Header::read(&mut BinDecoder::new(query)).ok()?;
        if metadata.message_type == MessageType::Response {
            return None;
        }

        let malformed = Request { metadata, question: None, edns: None };
        let records: u32 = [counts.answers, counts.authorities, counts.additionals].into_iter().map(u32::from).sum();
        if query.len() > MAX_QUERY_BYTES || counts.queries > 1 || records > MAX_QUERY_RECORDS {
            return Some(malformed);
        }

        Some(match Message::from_vec(query) {
            Ok(mut message) => Request { metadata, question: message.queries.pop(), edns: message.edns },
            Err(_) => malformed,
        })
    }

    /// Returns the size that the response must not exceed (RFC 6891, section 6.2.5).
    fn max_response_bytes(&self, transport: Transport) -> u16 {
        let offered = self.edns.as_ref().map_or(MIN_UDP_BYTES, Edns::max_payload);
        match transport {
            Transport::Udp => offered.clamp(MIN_UDP_BYTES, MAX_UDP_BYTES),
            Transport::LocalUdp => offered.clamp(MIN_UDP_BYTES, MAX_LOCAL_UDP_BYTES),
            Transport::Tcp => u16::MAX,
        }
    }
}

#[cfg(test)]
mod tests;
