//! Writes a response, with as many records as fit.
//!
//! hickory's `Message` compresses only the first 120 names, and marks a response as truncated when it merely lacks
//! additional records. So this module writes the records one by one, and points to their owners itself.

use std::net::IpAddr;

use hickory_proto::ProtoError;
use hickory_proto::op::{Edns, Header, HeaderCounts, Metadata};
use hickory_proto::rr::rdata::{NS, SOA, SRV};
use hickory_proto::rr::{DNSClass, Name, RData};
use hickory_proto::serialize::binary::{BinEncodable, BinEncoder};

use super::zone::{Answer, Record, Zone};
use super::{MAX_UDP_BYTES, Request, Response, Transport};

/// The question's name follows the header.
const QUESTION_OFFSET: usize = 12;
/// In the data of an SRV record, the target follows priority, weight and port.
const TARGET_OFFSET: usize = 6;
/// The size of an OPT record without options.
const EDNS_BYTES: usize = 11;
/// A pointer to a name is these two bits and an offset of 14 bits (RFC 1035, section 4.1.4).
const POINTER: u16 = 0xc000;

pub(super) fn response(
    request: &Request,
    answer: &Answer,
    zone: &Zone,
    transport: Transport,
) -> Result<Response, ProtoError> {
    let mut bytes = Vec::new();
    let reserved = if request.edns.is_some() { EDNS_BYTES } else { 0 };
    let limit = usize::from(request.max_response_bytes(transport)) - reserved;
    let mut writer = Writer { encoder: BinEncoder::new(&mut bytes), zone, limit, counts: HeaderCounts::default() };

    let header = writer.encoder.place::<Header>()?;
    if let Some(question) = &request.question {
        question.emit(&mut writer.encoder)?;
        writer.counts.queries = 1;
        writer.sections(&question.name, answer)?;
    }
    let Writer { mut encoder, mut counts, .. } = writer;

    if let Some(offered) = &request.edns {
        let mut edns = Edns::new();
        edns.set_max_payload(MAX_UDP_BYTES).set_rcode_high(answer.code.high()).set_dnssec_ok(offered.flags().dnssec_ok);
        edns.emit(&mut encoder)?;
        counts.additionals += 1;
    }

    let is_truncated = usize::from(counts.answers) < answer.records.len();
    let mut metadata = Metadata::response_from_request(&request.metadata);
    metadata.response_code = answer.code;
    metadata.authoritative = answer.is_authoritative();
    // The flag asks the client to use TCP. There, a sample of a huge service serves it better than an error.
    metadata.truncation = is_truncated && transport != Transport::Tcp;
    header.replace(&mut encoder, Header { metadata, counts })?;

    Ok(Response { bytes, code: answer.code, is_truncated })
}

struct Writer<'a> {
    encoder: BinEncoder<'a>,
    zone: &'a Zone,
    /// The offset at which the records must end.
    limit: usize,
    counts: HeaderCounts,
}

impl Writer<'_> {
    /// Writes the answer, authority and additional records for the question's `name`.
    fn sections(&mut self, name: &Name, answer: &Answer) -> Result<(), ProtoError> {
        let mut targets = Vec::new();
        for record in &answer.records {
            let Some(data_offset) = self.record(name, QUESTION_OFFSET, &self.data(*record)?) else { return Ok(()) };
            self.counts.answers += 1;
            if let Record::Srv(socket) = record {
                targets.push((socket.ip(), data_offset + TARGET_OFFSET));
            }
        }

        // The SOA says for how long a negative answer may be cached (RFC 2308, section 3).
        if answer.records.is_empty() && answer.is_authoritative() {
            let domain = &self.zone.domain;
            let offset = QUESTION_OFFSET + name.len() - domain.len();
            self.counts.authorities += u16::from(self.record(domain, offset, &self.data(Record::Soa)?).is_some());
        }

        self.additionals(targets)
    }

    /// Writes the addresses of SRV targets, each of which is at the given offset. A client can ask for any that is missing.
    fn additionals(&mut self, mut targets: Vec<(IpAddr, usize)>) -> Result<(), ProtoError> {
        targets.sort_unstable();
        targets.dedup_by_key(|(ip, _)| *ip);

        for (ip, offset) in targets {
            if self.record(&self.zone.target(ip)?, offset, &RData::from(ip)).is_none() {
                break;
            }
            self.counts.additionals += 1;
        }
        Ok(())
    }

    fn data(&self, record: Record) -> Result<RData, ProtoError> {
        // Each agent is the name server of its own host, and nobody transfers the zone. RFC 6303 has these values for
        // such zones.
        let server = || Name::from_ascii("localhost.");
        Ok(match record {
            Record::Address(ip) => RData::from(ip),
            Record::Srv(socket) => RData::SRV(SRV::new(1, 1, socket.port(), self.zone.target(socket.ip())?)),
            Record::Ns => RData::NS(NS(server()?)),
            Record::Soa => {
                let mailbox = Name::from_ascii("nobody.invalid.")?;
                RData::SOA(SOA::new(server()?, mailbox, 1, 3_600, 1_200, 604_800, self.zone.ttl))
            }
        })
    }

    /// Writes a record whose `owner` already stands at `owner_offset`, and returns the offset of its data. Writes nothing
    /// if it does not fit.
    fn record(&mut self, owner: &Name, owner_offset: usize, data: &RData) -> Option<usize> {
        let start = self.encoder.offset();
        match self.emit(owner, owner_offset, data) {
            Ok(data_offset) if self.encoder.offset() <= self.limit => Some(data_offset),
            _ => {
                self.encoder.set_offset(start);
                self.encoder.trim();
                None
            }
        }
    }

    fn emit(&mut self, owner: &Name, owner_offset: usize, data: &RData) -> Result<usize, ProtoError> {
        let encoder = &mut self.encoder;
        match u16::try_from(owner_offset) {
            Ok(offset) if offset & POINTER == 0 => encoder.emit_u16(POINTER | offset)?,
            _ => owner.emit(encoder)?,
        }
        data.record_type().emit(encoder)?;
        DNSClass::IN.emit(encoder)?;
        encoder.emit_u32(self.zone.ttl)?;

        let place = encoder.place::<u16>()?;
        let data_offset = encoder.offset();
        data.emit(encoder)?;
        let length = u16::try_from(encoder.len_since_place(&place)).map_err(|_| "the record is too long")?;
        place.replace(encoder, length)?;
        Ok(data_offset)
    }
}
