//! Fuzzes the agent's DNS server, whose protocol is included by path.

#[allow(dead_code, reason = "the agent needs the rest")]
#[path = "../../../../tidings/src/agent/dns"]
mod sources {
    pub(crate) mod protocol;
}

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use hickory_proto::op::{Message, MessageType};
use tidings_services::internal::{Instances, Lookup, instance_at};
use tidings_tokio::Address;

use self::sources::protocol::{Directory, Kind, Transport, Zone, respond};

/// A cluster in which a service has as many instances as its name has bytes.
struct Lengths;

impl Directory for Lengths {
    fn service(&self, name: &str) -> Lookup<Instances> {
        let instance = |(position, byte)| {
            let host = if byte < b'a' { "h".repeat(usize::from(byte % 4)) } else { format!("10.0.{position}.{byte}") };
            instance_at(Address::new(host, 80))
        };
        if name == "unsure" {
            Lookup::NoAnswer
        } else {
            Lookup::Found(name.bytes().enumerate().map(instance).collect())
        }
    }

    fn member(&self, name: &str) -> Lookup<Address> {
        if name.contains('.') { Lookup::Unknown } else { Lookup::Found(Address::new(name, 7000)) }
    }

    fn is_parent(&self, _: Kind, name: &str) -> bool {
        name.starts_with('p')
    }

    fn host(&mut self, name: &str) -> Option<Arc<[IpAddr]>> {
        Some(vec![Ipv6Addr::LOCALHOST.into(); name.len().checked_sub(1)?].into())
    }
}

/// Sends `data` to the DNS server as one message, over each transport.
///
/// # Panics
///
/// Panics if a query gets no response, or one that is invalid or too long, or if anything else gets a response.
pub fn agent_dns(data: &[u8]) {
    let zone = Zone::new(["t"].into_iter(), Duration::ZERO).expect("a valid domain");
    let is_query = data.len() >= 12 && data[2] & 0x80 == 0;

    for (transport, max_bytes) in [(Transport::Udp, 1_232), (Transport::LocalUdp, 8_192), (Transport::Tcp, 65_535)] {
        let response = respond(data, transport, &zone, &mut Lengths, &mut Rng::with_seed(1));
        assert_eq!(response.is_some(), is_query);
        let Some(response) = response else { return };

        let message = Message::from_vec(&response.bytes).expect("a valid response");
        assert_eq!((&response.bytes[..2], message.message_type), (&data[..2], MessageType::Response));
        assert!(response.bytes.len() <= max_bytes);
        if transport != Transport::Tcp {
            let offered = Message::from_vec(data).map_or(512, |query| query.max_payload());
            assert!(response.bytes.len() <= usize::from(offered));
        }
    }
}
