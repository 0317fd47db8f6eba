//! The inputs of formats 2 to 13.

use alloc::vec::Vec;
use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use serde::Deserialize;

use super::super::id::{Address, NodeId};
use super::values::{ExchangeId, Message};

#[derive(Deserialize)]
pub(super) enum Input<'a> {
    Accept { from: IpAddr },
    Connected { exchange: ExchangeId },
    Packet { via: Via, packet: &'a [u8], peer: PeerIdentity<'a> },
    Closed { exchange: ExchangeId, outcome: Outcome },
    Timeout,
    Set { key: &'a str, value: &'a str, lifetime: Lifetime },
    Delete { key: &'a str },
    DeleteAfterTtl { key: &'a str },
    Republish,
    Leave,
    SetAdvertiseAddr { address: Address<'a> },
    Forget { node: NodeId<'a> },
    SetSeeds { seeds: Vec<Address<'a>> },
    Write { batch: Batch<'a> },
    Dial { address: Address<'a> },
    Send { to: NodeId<'a>, body: &'a [u8] },
    Broadcast { body: &'a [u8] },
    Query { body: &'a [u8], timeout: Duration },
    Answer { query: Message<'a>, body: &'a [u8] },
    Receive,
    EndQuery { _query: u64 },
    SetMaxDatagramBytes { bytes: u64 },
    Datagram { from: SocketAddr, datagram: &'a [u8] },
    DetectRefusals { is_on: bool },
    DetectLateness { is_on: bool },
    SetHandshake { handshake: Handshake },
    Established { exchange: ExchangeId },
    SetReplicationInterval { interval: Duration },
    SetTransferRate { rate: u64 },
    SetEventRoom { room: Option<EventRoom> },
    ReuseConnections { is_on: bool },
    SetFirst { is_first: bool },
    AskForCopies { version: u64, count: u64 },
    FetchEndedWithin { window: Duration },
    PublishAuthorities { ids: &'a str },
    PublishAgentReport { report: &'a str },
    TooLong { exchange: ExchangeId },
    SeedVerdict { seed: Address<'a>, address: SocketAddr, accepts: bool },
    RefuseDirectMessages { is_on: bool },
}

#[derive(Deserialize)]
pub(super) enum Via {
    Dialled(ExchangeId),
    Accepted(ExchangeId),
}

#[derive(Deserialize)]
pub(super) enum PeerIdentity<'a> {
    Plaintext,
    Anonymous,
    OptionalCertificate(#[serde(borrow)] CertificateNames<'a>),
    RequiredCertificate(CertificateNames<'a>),
}

#[derive(Deserialize)]
pub(super) struct CertificateNames<'a> {
    #[serde(borrow)]
    dns_names: Vec<&'a str>,
    ip_addresses: Vec<IpAddr>,
}

#[derive(Deserialize)]
pub(super) enum Outcome {
    Done,
    Refused,
    TimedOut,
    Failed,
    Unresolved,
    Unreachable,
    TlsRefused,
    Rejected,
    Skipped,
    Cancelled,
    NotOpened,
    KeyRefused,
}

#[derive(Debug, Deserialize)]
pub(super) enum Lifetime {
    Forever,
    GracePeriod,
    For(Duration),
}

#[derive(Debug, Deserialize)]
pub(super) enum Handshake {
    None,
    Key,
    Tls,
}

#[derive(Debug, Deserialize)]
#[expect(dead_code, reason = "it is shown in its `Debug` form")]
pub(super) struct EventRoom {
    events: u64,
    bytes: u64,
}

#[derive(Debug, Deserialize)]
#[expect(dead_code, reason = "it is shown in its `Debug` form")]
pub(super) struct Batch<'a> {
    #[serde(borrow)]
    expected: Vec<Expected<'a>>,
    changes: Vec<Change<'a>>,
}

#[derive(Debug, Deserialize)]
#[expect(dead_code, reason = "it is shown in its `Debug` form")]
struct Expected<'a> {
    key: &'a str,
    version: Option<u64>,
}

#[derive(Debug, Deserialize)]
#[expect(dead_code, reason = "it is shown in its `Debug` form")]
enum Change<'a> {
    Set { key: &'a str, value: &'a str, lifetime: Lifetime },
    Delete { key: &'a str },
}

impl fmt::Display for Input<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Input::Accept { from } => write!(f, "{from} connects"),
            Input::Connected { exchange } => write!(f, "{exchange} is connected"),
            Input::Packet { via, packet, peer } => {
                write!(f, "a packet of {} bytes comes on {via}", packet.len())?;
                match peer {
                    PeerIdentity::Plaintext => Ok(()),
                    PeerIdentity::Anonymous => f.write_str(", over TLS without a certificate"),
                    PeerIdentity::OptionalCertificate(names) | PeerIdentity::RequiredCertificate(names) => {
                        write!(f, ", certified as {names}")
                    }
                }
            }
            Input::Closed { exchange, outcome } => write!(f, "{exchange} is closed: {outcome}"),
            Input::Timeout => f.write_str("timeout"),
            Input::Set { key, value, lifetime } => write!(f, "set {key:?} to {value:?}, {lifetime}"),
            Input::Delete { key } => write!(f, "delete {key:?}"),
            Input::DeleteAfterTtl { key } => write!(f, "delete {key:?} after its grace period"),
            Input::Republish => f.write_str("republish all keys"),
            Input::Leave => f.write_str("leave"),
            Input::SetAdvertiseAddr { address } => write!(f, "advertise {address}"),
            Input::Forget { node } => write!(f, "forget {node}"),
            Input::SetSeeds { seeds } => write!(f, "set seeds to {seeds:?}"),
            Input::Write { batch } => write!(f, "write {batch:?}"),
            Input::Dial { address } => write!(f, "dial {address} now"),
            Input::Send { to, body } => write!(f, "send {} bytes to {to}", body.len()),
            Input::Broadcast { body } => write!(f, "send {} bytes to all", body.len()),
            Input::Query { body, timeout } => write!(f, "ask all with {} bytes, for {timeout:?}", body.len()),
            Input::Answer { query, body } => write!(f, "answer {} with {} bytes", query.from, body.len()),
            Input::Receive => f.write_str("take a message out of the inbox"),
            Input::RefuseDirectMessages { is_on } => write!(f, "refuse direct messages: {is_on}"),
            Input::SetMaxDatagramBytes { bytes } => write!(f, "use datagrams of up to {bytes} bytes"),
            Input::Datagram { from, datagram } => write!(f, "a datagram of {} bytes comes from {from}", datagram.len()),
            Input::DetectRefusals { is_on } => write!(f, "detect refusals: {is_on}"),
            Input::ReuseConnections { is_on } => write!(f, "reuse connections: {is_on}"),
            Input::SetFirst { is_first } => write!(f, "the node is the first: {is_first}"),
            Input::SeedVerdict { seed, address, accepts } => {
                write!(f, "the seed {seed} at {address} accepts the key: {accepts}")
            }
            Input::DetectLateness { is_on } => write!(f, "detect lateness: {is_on}"),
            Input::SetReplicationInterval { interval } => write!(f, "set the replication interval to {interval:?}"),
            Input::SetTransferRate { rate } => write!(f, "set the transfer rate to {rate} bytes a second"),
            Input::AskForCopies { version, count } => write!(f, "ask for {count} copies of version {version}"),
            Input::FetchEndedWithin { window } => write!(f, "fetch the members that ended within {window:?}"),
            Input::PublishAuthorities { ids } => write!(f, "publish the CAs {ids:?}"),
            Input::PublishAgentReport { report } => write!(f, "publish the agent's report {report:?}"),
            Input::SetEventRoom { room } => write!(f, "the capacity for events is {room:?}"),
            Input::SetHandshake { handshake } => write!(f, "the handshake of connections is {handshake:?}"),
            Input::Established { exchange } => write!(f, "{exchange} is accepted by the peer's host"),
            Input::TooLong { exchange } => write!(f, "{exchange} has a packet that is too long"),
            Input::EndQuery { .. } => f.write_str("wait for no more answers to a query"),
        }
    }
}

impl fmt::Display for Via {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Via::Dialled(id) => write!(f, "dialled {id}"),
            Via::Accepted(id) => write!(f, "accepted {id}"),
        }
    }
}

impl fmt::Display for CertificateNames<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 8;
        let total = self.dns_names.len() + self.ip_addresses.len();
        if total == 0 {
            return f.write_str("no name");
        }
        let names = self.dns_names.iter().map(|name| name as &dyn fmt::Debug);
        let names = names.chain(self.ip_addresses.iter().map(|ip_address| ip_address as &dyn fmt::Debug));
        for (position, name) in names.take(SHOWN).enumerate() {
            let comma = if position == 0 { "" } else { ", " };
            write!(f, "{comma}{name:?}")?;
        }
        if total > SHOWN { write!(f, " and {} more", total - SHOWN) } else { Ok(()) }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Outcome::Done => "done",
            Outcome::Refused => "connection refused",
            Outcome::TimedOut => "timed out",
            Outcome::Failed => "connection broken",
            Outcome::Unresolved => "host name not resolved",
            Outcome::Unreachable => "network unreachable",
            Outcome::TlsRefused => "refused over TLS",
            Outcome::KeyRefused => "encryption key refused",
            Outcome::Rejected => "answer rejected",
            Outcome::Skipped => "not dialled: own address, excluded by dial_allowed, or off loopback without a key",
            Outcome::Cancelled => "cancelled",
            Outcome::NotOpened => "this machine could not connect",
        })
    }
}

impl fmt::Display for Lifetime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lifetime::Forever => f.write_str("forever"),
            Lifetime::GracePeriod => f.write_str("until the grace period ends"),
            Lifetime::For(lifetime) => write!(f, "for {lifetime:?}"),
        }
    }
}
