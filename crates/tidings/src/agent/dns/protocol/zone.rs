//! Which names exist below the domain, and their records.
//!
//! | name | records |
//! |---|---|
//! | `NAME.service`, `_NAME._tcp.service` | A, AAAA and SRV of a service's instances |
//! | `MEMBER.node` | A and AAAA of a member's gossip address |
//! | `HEX.addr` | the address that its label spells; the target of every SRV record |
//! | the domain itself | SOA and NS |

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::ProtoError;
use hickory_proto::op::{Query, ResponseCode};
use hickory_proto::rr::{DNSClass, Name, RecordType};
use tidings_services::internal::{Instances, Lookup};
use tidings_tokio::Address;

/// What the zone is made from. Names may have dots, and come in lower case.
pub(crate) trait Directory {
    fn service(&self, name: &str) -> Lookup<Instances>;

    /// Returns a member's gossip address.
    fn member(&self, name: &str) -> Lookup<Address>;

    /// Returns whether the name of a service or member ends with a dot and `name`.
    fn is_parent(&self, kind: Kind, name: &str) -> bool;

    /// Returns the addresses of a published host name: none if it does not exist, and `None` if that is unknown.
    fn host(&mut self, name: &str) -> Option<Arc<[IpAddr]>>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Service,
    Member,
}

/// The domain for which the server is the authority.
#[derive(Debug)]
pub(crate) struct Zone {
    pub(super) domain: Name,
    /// In seconds; also of negative answers.
    pub(super) ttl: u32,
}

/// The outcome of a question. Without records, `NoError` means that the name has none of this type (RFC 2308).
pub(super) struct Answer {
    pub(super) code: ResponseCode,
    pub(super) records: Vec<Record>,
}

/// A record of the name that was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Record {
    Address(IpAddr),
    Srv(SocketAddr),
    Soa,
    Ns,
}

impl Zone {
    pub(crate) fn new<'a>(labels: impl Iterator<Item = &'a str>, ttl: Duration) -> Result<Zone, ProtoError> {
        let domain = Name::from_labels(labels.map(str::as_bytes))?.to_lowercase();
        Ok(Zone { domain, ttl: u32::try_from(ttl.as_secs()).unwrap_or(u32::MAX) })
    }

    pub(super) fn answer(&self, question: &Query, directory: &mut impl Directory) -> Answer {
        let wanted = question.query_type;
        if !self.domain.zone_of(&question.name)
            || !matches!(question.query_class, DNSClass::IN | DNSClass::ANY)
            || matches!(wanted, RecordType::AXFR | RecordType::IXFR)
        {
            return Answer::error(ResponseCode::Refused);
        }

        let name = question.name.to_lowercase();
        let labels = name.iter().take(name.iter().len() - self.domain.iter().len());
        // A dot within a label is not the dot between two.
        let as_text = |label| str::from_utf8(label).ok().filter(|text| !text.contains('.'));
        let Some(labels) = labels.map(as_text).collect::<Option<Vec<&str>>>() else { return Answer::no_name() };

        match &labels[..] {
            [] => apex(wanted),
            // These have no records, but NXDOMAIN would deny all names below them (RFC 8020).
            ["service" | "node" | "addr"] | ["_tcp", "service"] => Answer::no_data(),
            [name @ .., "_tcp", "service"] => service(&name.join("."), "_", wanted, directory),
            [name @ .., "service"] => service(&name.join("."), "", wanted, directory),
            [name @ .., "node"] => member(&name.join("."), wanted, directory),
            [hex, "addr"] => from_hex(hex).map_or(Answer::no_name(), |ip| Answer::of(addresses(vec![ip], wanted))),
            _ => Answer::no_name(),
        }
    }

    /// Returns whether a query can ask for this service, within the limits of RFC 1035, section 2.3.4.
    pub(crate) fn can_name(&self, service: &str) -> bool {
        let domain_bytes: usize = self.domain.iter().map(|label| 1 + label.len()).sum();
        service.len() + ".service".len() + domain_bytes <= 253
            && service.split('.').all(|label| (1..=63).contains(&label.len()))
    }

    /// Returns the name that stands for `ip`. A member's name would not do as the target of an SRV record: it need not
    /// be a valid one, and its service may have another address.
    pub(super) fn target(&self, ip: IpAddr) -> Result<Name, ProtoError> {
        let hex = match ip {
            IpAddr::V4(ip) => format!("{:08x}", ip.to_bits()),
            IpAddr::V6(ip) => format!("{:032x}", ip.to_bits()),
        };
        Name::root().append_label(hex.as_bytes())?.append_label(&b"addr"[..])?.append_domain(&self.domain)
    }
}

impl Answer {
    pub(super) fn error(code: ResponseCode) -> Answer {
        Answer { code, records: Vec::new() }
    }

    fn no_name() -> Answer {
        Answer::error(ResponseCode::NXDomain)
    }

    fn no_data() -> Answer {
        Answer::of(Vec::new())
    }

    /// Instances may share an address, but a set of records has no duplicates (RFC 2181, section 5).
    fn of(mut records: Vec<Record>) -> Answer {
        records.sort_unstable();
        records.dedup();
        Answer { code: ResponseCode::NoError, records }
    }

    /// Returns whether it says what the zone holds, instead of reporting a failure.
    pub(super) fn is_authoritative(&self) -> bool {
        matches!(self.code, ResponseCode::NoError | ResponseCode::NXDomain)
    }
}

fn apex(wanted: RecordType) -> Answer {
    match wanted {
        RecordType::SOA | RecordType::ANY => Answer::of(vec![Record::Soa]),
        RecordType::NS => Answer::of(vec![Record::Ns]),
        _ => Answer::no_data(),
    }
}

/// Answers for a `name` that stands for a service if it begins with `prefix`.
fn service(name: &str, prefix: &str, wanted: RecordType, directory: &mut impl Directory) -> Answer {
    let service = name.strip_prefix(prefix);
    match directory.service(service.unwrap_or(name)) {
        Lookup::Found(instances) if service.is_some() && !instances.is_empty() => {
            published(instances.iter().map(|instance| instance.address()), wanted, directory)
        }
        // HAProxy takes an empty answer for a failure, and would keep the last instance although it is drained.
        Lookup::Found(_) | Lookup::Unknown => absent(Kind::Service, name, directory),
        Lookup::NoAnswer => Answer::error(ResponseCode::ServFail),
    }
}

fn member(name: &str, wanted: RecordType, directory: &mut impl Directory) -> Answer {
    match directory.member(name) {
        Lookup::Found(_) if wanted == RecordType::SRV => Answer::no_data(),
        Lookup::Found(address) => published([&address], wanted, directory),
        Lookup::Unknown => absent(Kind::Member, name, directory),
        Lookup::NoAnswer => Answer::error(ResponseCode::ServFail),
    }
}

/// Answers for a name without records. It still exists if there is one below it: `example`, for `web-1.example`.
fn absent(kind: Kind, name: &str, directory: &impl Directory) -> Answer {
    if directory.is_parent(kind, name) { Answer::no_data() } else { Answer::no_name() }
}

/// Answers with addresses that members have published.
fn published<'a>(
    endpoints: impl IntoIterator<Item = &'a Address>,
    wanted: RecordType,
    directory: &mut impl Directory,
) -> Answer {
    if !matches!(wanted, RecordType::A | RecordType::AAAA | RecordType::SRV | RecordType::ANY) {
        return Answer::no_data();
    }

    let mut sockets = Vec::new();
    let mut lacks_a_host = false;
    for endpoint in endpoints {
        let socket = |ip: &IpAddr| SocketAddr::new(ip.to_canonical(), endpoint.port());
        if let Some(literal) = endpoint.to_socket_addr() {
            sockets.push(socket(&literal.ip()));
            continue;
        }
        match directory.host(endpoint.host()) {
            // One record for each instance, so that all get the same share. IPv4 sorts first.
            Some(ips) if wanted == RecordType::SRV => sockets.extend(ips.iter().map(socket).min()),
            Some(ips) => sockets.extend(ips.iter().map(socket)),
            None => lacks_a_host = true,
        }
    }

    // An address of either family is enough: nginx discards the A records if its query for AAAA fails.
    if sockets.is_empty() && lacks_a_host {
        return Answer::error(ResponseCode::ServFail);
    }
    let records = match wanted {
        RecordType::SRV => sockets.into_iter().map(Record::Srv).collect(),
        _ => addresses(sockets.iter().map(SocketAddr::ip).collect(), wanted),
    };
    Answer::of(records)
}

fn addresses(ips: Vec<IpAddr>, wanted: RecordType) -> Vec<Record> {
    let is_wanted = |ip: &IpAddr| {
        matches!(
            (wanted, ip),
            (RecordType::ANY, _) | (RecordType::A, IpAddr::V4(_)) | (RecordType::AAAA, IpAddr::V6(_))
        )
    };
    ips.into_iter().filter(is_wanted).map(Record::Address).collect()
}

fn from_hex(label: &str) -> Option<IpAddr> {
    // `from_str_radix` would also take a sign.
    if !label.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    match label.len() {
        8 => Some(Ipv4Addr::from_bits(u32::from_str_radix(label, 16).ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(u128::from_str_radix(label, 16).ok()?).into()),
        _ => None,
    }
}
