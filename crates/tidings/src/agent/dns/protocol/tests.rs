use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use hickory_proto::op::ResponseCode::{BADVERS, FormErr, NXDomain, NoError, NotImp, Refused, ServFail};
use hickory_proto::rr::RecordType::{A, AAAA, ANY, AXFR, NS, SOA, SRV, TXT};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use tidings_services::internal::{Instances, Lookup, instance_at};
use tidings_tokio::Address;

use super::*;

const TTL: u32 = 7;

/// A zone `dc1.consul`, and what it is made from.
#[derive(Default)]
struct World {
    services: BTreeMap<&'static str, Instances>,
    members: BTreeMap<&'static str, Address>,
    hosts: BTreeMap<&'static str, Arc<[IpAddr]>>,
    /// The host names that the server has asked for.
    resolved: BTreeSet<String>,
    is_unsynced: bool,
    rng: u64,
}

impl Directory for World {
    fn service(&self, name: &str) -> Lookup<Instances> {
        self.look_up(&self.services, name)
    }

    fn member(&self, name: &str) -> Lookup<Address> {
        self.look_up(&self.members, name)
    }

    fn is_parent(&self, kind: Kind, name: &str) -> bool {
        let is_below = |other: &&str| other.ends_with(&format!(".{name}"));
        match kind {
            Kind::Service => self.services.keys().any(is_below),
            Kind::Member => self.members.keys().any(is_below),
        }
    }

    fn host(&mut self, name: &str) -> Option<Arc<[IpAddr]>> {
        self.resolved.insert(name.to_owned());
        self.hosts.get(name).cloned()
    }
}

impl World {
    fn with(name: &'static str, addresses: impl IntoIterator<Item = impl AsRef<str>>) -> World {
        let instance = |address: &str| instance_at(address.parse().unwrap());
        let instances = addresses.into_iter().map(|address| instance(address.as_ref())).collect();
        World { services: [(name, instances)].into(), ..World::default() }
    }

    fn with_orders(count: u32) -> World {
        World::with("orders", (0..count).map(|number| format!("{}:80", Ipv4Addr::from_bits(0x0a00_0000 + number))))
    }

    fn look_up<T: Clone>(&self, table: &BTreeMap<&str, T>, name: &str) -> Lookup<T> {
        if self.is_unsynced {
            Lookup::NoAnswer
        } else {
            table.get(name).cloned().map_or(Lookup::Unknown, Lookup::Found)
        }
    }

    fn respond(&mut self, query: &[u8], transport: Transport) -> Option<Response> {
        let zone = Zone::new(["DC1", "consul"].into_iter(), Duration::from_secs(TTL.into())).unwrap();
        self.rng += 1;
        let mut rng = Rng::with_seed(self.rng);
        respond(query, transport, &zone, self, &mut rng)
    }

    /// Returns the response and its size.
    fn send(&mut self, query: &Message, transport: Transport) -> (Message, usize) {
        let bytes = self.respond(&query.to_vec().unwrap(), transport).unwrap().bytes;
        let response = Message::from_vec(&bytes).unwrap();

        assert_eq!((response.id, response.message_type), (query.id, MessageType::Response));
        assert!(!response.recursion_available);
        assert_eq!(response.edns.is_some(), query.edns.is_some());
        assert!(response.all_sections().all(|record| record.ttl == TTL));
        (response, bytes.len())
    }

    /// Asks for a name below the domain, and returns the code with the sorted data of the answers.
    fn ask(&mut self, name: &str, wanted: RecordType) -> (ResponseCode, String) {
        let (response, _) = self.send(&query(name, wanted), Transport::Udp);

        let is_authoritative = matches!(response.response_code, NoError | NXDomain);
        assert_eq!(response.authoritative, is_authoritative);
        assert!(response.answers.iter().all(|record| record.name.eq_case(&full_name(name))));
        match &response.authorities[..] {
            [] => assert!(!is_authoritative || !response.answers.is_empty(), "a negative answer needs the SOA"),
            [Record { name, data: RData::SOA(soa), .. }] => assert_eq!((name, soa.minimum), (&full_name(""), TTL)),
            others => panic!("{others:?}"),
        }

        let mut data: Vec<_> = response.answers.iter().map(|record| record.data.to_string()).collect();
        data.sort();
        (response.response_code, data.join(", "))
    }
}

fn full_name(name: &str) -> Name {
    let labels = name.split('.').filter(|label| !label.is_empty()).chain(["dc1", "Consul"]);
    Name::from_labels(labels.map(str::as_bytes)).unwrap()
}

fn query(name: &str, wanted: RecordType) -> Message {
    let mut message = Message::new(4711, MessageType::Query, OpCode::Query);
    message.add_query(Query::query(full_name(name), wanted));
    message
}

fn with_edns(mut message: Message, size: u16) -> Message {
    message.edns.insert(Edns::new()).set_max_payload(size);
    message
}

fn found(data: &str) -> (ResponseCode, String) {
    (NoError, data.to_owned())
}

fn empty(code: ResponseCode) -> (ResponseCode, String) {
    (code, String::new())
}

#[test]
fn service_has_addresses_and_ports_under_both_names_in_any_case() {
    let mut world = World::with("orders", ["10.0.0.1:80", "10.0.0.1:81", "[::ffff:10.0.0.1]:81", "[fd00::2]:82"]);
    let srv = "1 1 80 0a000001.addr.dc1.consul., 1 1 81 0a000001.addr.dc1.consul., \
               1 1 82 fd000000000000000000000000000002.addr.dc1.consul.";

    for name in ["orders.service", "oRDers.SERVice", "_orders._tcp.service", "_Orders._TCP.service"] {
        assert_eq!(world.ask(name, A), found("10.0.0.1"));
        assert_eq!(world.ask(name, AAAA), found("fd00::2"));
        assert_eq!(world.ask(name, ANY), found("10.0.0.1, fd00::2"));
        assert_eq!(world.ask(name, SRV), found(srv));
    }
}

#[test]
fn srv_targets_resolve_and_come_with_their_addresses() {
    let mut world = World::with("orders", ["10.0.0.1:80", "10.0.0.1:81", "[fd00::2]:82"]);
    let (response, _) = world.send(&query("orders.service", SRV), Transport::Udp);

    let mut additionals: Vec<_> = response.additionals.iter().map(|it| format!("{} {}", it.name, it.data)).collect();
    additionals.sort();
    let long = "fd000000000000000000000000000002.addr";
    assert_eq!(additionals, ["0a000001.addr.dc1.consul. 10.0.0.1".to_owned(), format!("{long}.dc1.consul. fd00::2")]);

    assert_eq!(world.ask("0A000001.addr", A), found("10.0.0.1"));
    assert_eq!(world.ask("0a000001.addr", AAAA), empty(NoError));
    assert_eq!(world.ask(long, AAAA), found("fd00::2"));
    for name in ["0a0001.addr", "+a000001.addr", "0a00000g.addr", "x.0a000001.addr"] {
        assert_eq!(world.ask(name, A), empty(NXDomain), "{name}");
    }
}

#[test]
fn missing_type_is_no_data_and_missing_name_is_no_name() {
    let mut world = World::with("orders", ["10.0.0.1:80"]);
    world.services.insert("drained", [].into());
    world.members.insert("web", "10.0.0.9:7000".parse().unwrap());

    assert_eq!(world.ask("WEB.node", A), found("10.0.0.9"));
    for (name, wanted) in [("orders.service", AAAA), ("orders.service", TXT), ("web.node", SRV), ("", A)] {
        assert_eq!(world.ask(name, wanted), empty(NoError), "{name} {wanted}");
    }
    for name in ["billing.service", "drained.service", "x.orders.service", "orders._tcp.service", "orders.node", "x"] {
        assert_eq!(world.ask(name, A), empty(NXDomain), "{name}");
    }
}

/// A resolver that minimises its queries asks for each ancestor first, and gives up at NXDOMAIN.
#[test]
fn every_ancestor_of_a_name_exists() {
    let mut world = World::with("orders.v2.eu", ["10.0.0.1:80"]);
    world.members.insert("web-1.node.example", "10.0.0.1:7000".parse().unwrap());

    for name in ["orders.v2.eu.service", "_orders.v2.eu._tcp.service", "web-1.node.example.node", "0a000001.addr"] {
        assert_eq!(world.ask(name, A), found("10.0.0.1"), "{name}");
        for (dot, _) in name.match_indices('.') {
            assert_eq!(world.ask(&name[dot..], A), empty(NoError), "{}", &name[dot..]);
        }
    }
    assert_eq!(world.ask("ample.node", A), empty(NXDomain));
}

#[test]
fn domain_has_an_soa_and_a_name_server() {
    let mut world = World::default();
    assert_eq!(world.ask("", SOA), found("localhost. nobody.invalid. 1 3600 1200 604800 7"));
    assert_eq!(world.ask("", NS), found("localhost."));
}

#[test]
fn labels_match_byte_for_byte() {
    for name in ["my_service", "two words", "grün", "*"] {
        let mut world = World::with(name, ["10.0.0.1:80"]);
        assert_eq!(world.ask(&format!("{name}.service"), A), found("10.0.0.1"), "{name}");
        assert_eq!(world.ask("other.service", A), empty(NXDomain));
    }

    for label in [&b"a.b"[..], b"\xff"] {
        let mut message = query("service", A);
        message.queries[0].name = full_name("service").prepend_label(label).unwrap();
        let (response, _) = World::with("a.b", ["10.0.0.1:80"]).send(&message, Transport::Udp);
        assert_eq!(response.response_code, NXDomain);
    }
}

#[test]
fn zone_knows_which_services_no_query_can_name() {
    let zone = Zone::new(["tidings"].into_iter(), Duration::ZERO).unwrap();
    let long = "n.".repeat(118);
    for (valid, invalid) in
        [("a.b".into(), "a..b".into()), ("n".repeat(63), "n".repeat(64)), (format!("{long}n"), format!("{long}nn"))]
    {
        for (name, expected) in [(valid, true), (invalid, false)] {
            assert_eq!(Name::from_ascii(format!("{name}.service.tidings.")).is_ok(), expected, "{name}");
            assert_eq!(zone.can_name(&name), expected, "{name}");
        }
    }
}

#[test]
fn host_names_are_replaced_by_their_addresses() {
    let mut world = World::with("orders", ["10.0.0.1:80", "db.example:81", "gone.example:82", "silent.example:83"]);
    world.hosts.insert("db.example", ["fd00::3", "10.0.0.3", "10.0.0.2"].map(|ip| ip.parse().unwrap()).into());
    world.hosts.insert("gone.example", [].into());
    for (member, address) in [("db", "db.example:7000"), ("gone", "gone.example:7000"), ("silent", "silent.example:1")]
    {
        world.members.insert(member, address.parse().unwrap());
    }

    assert_eq!(world.ask("orders.service", A), found("10.0.0.1, 10.0.0.2, 10.0.0.3"));
    let srv = "1 1 80 0a000001.addr.dc1.consul., 1 1 81 0a000002.addr.dc1.consul.";
    assert_eq!(world.ask("orders.service", SRV), found(srv));
    assert_eq!(world.ask("db.node", AAAA), found("fd00::3"));
    assert_eq!(world.ask("gone.node", A), empty(NoError));
    assert_eq!(world.ask("silent.node", A), empty(ServFail));
}

#[test]
fn query_makes_the_agent_resolve_only_published_names() {
    let mut world = World::with("orders", ["db.example:81"]);
    for name in
        ["evil.example", "evil.example.node", "evil.example.service", "evil.example.addr", "evil.orders.service"]
    {
        for wanted in [A, AAAA, SRV, ANY] {
            world.ask(name, wanted);
        }
    }
    assert_eq!(world.resolved, BTreeSet::new());

    world.ask("orders.service", A);
    assert_eq!(world.resolved, ["db.example".to_owned()].into());
}

/// nginx asks for both types, and fails every request if one of them fails.
#[test]
fn unresolved_host_fails_a_query_only_if_no_instance_has_an_address() {
    for (other, missing) in [("10.0.0.1:80", AAAA), ("[fd00::1]:80", A)] {
        let mut world = World::with("orders", [other, "silent.example:80"]);
        assert_eq!(world.ask("orders.service", missing), empty(NoError), "{other}");
    }
    for wanted in [A, AAAA, SRV] {
        assert_eq!(World::with("orders", ["silent.example:80"]).ask("orders.service", wanted), empty(ServFail));
    }
}

#[test]
fn srv_name_of_a_drained_service_is_denied_beside_a_longer_name() {
    let mut world = World::with("primary.orders", ["10.0.0.1:80"]);
    world.services.insert("orders", [].into());
    assert_eq!(world.ask("_orders._tcp.service", SRV), empty(NXDomain));

    // These do have a name below them.
    assert_eq!(world.ask("orders.service", SRV), empty(NoError));
    assert_eq!(World::with("a._orders", ["10.0.0.1:80"]).ask("_orders._tcp.service", SRV), empty(NoError));
}

#[test]
fn unsynced_agent_fails_instead_of_denying() {
    let mut world = World { is_unsynced: true, ..World::with_orders(1) };
    for name in ["orders.service", "_orders._tcp.service", "parent._tcp.service", "other.service", "web.node"] {
        assert_eq!(world.ask(name, A), empty(ServFail), "{name}");
    }
}

#[test]
fn response_fills_the_size_that_the_client_takes() {
    let mut world = World::with_orders(600);
    for (offer, transport, limit) in [
        (None, Transport::LocalUdp, 512),
        (Some(700), Transport::Udp, 700),
        (Some(4_096), Transport::Udp, 1_232),
        (Some(4_096), Transport::LocalUdp, 4_096),
        (Some(u16::MAX), Transport::LocalUdp, 8_192),
    ] {
        for (wanted, record_bytes) in [(A, 16), (SRV, 44)] {
            let plain = query("orders.service", wanted);
            let (response, size) = world.send(&offer.map_or(plain.clone(), |size| with_edns(plain, size)), transport);

            assert!(response.truncation && response.additionals.is_empty());
            assert!(size <= limit && size + record_bytes > limit, "{size} bytes of {limit} for {wanted}");
        }
    }
}

#[test]
fn missing_additional_records_are_no_truncation() {
    let (response, _) = World::with_orders(10).send(&query("orders.service", SRV), Transport::Udp);
    assert_eq!((response.answers.len(), response.additionals.len(), response.truncation), (10, 1, false));
}

#[test]
fn tcp_carries_a_large_service_and_a_sample_of_a_huge_one() {
    // Pointers cannot reach the later targets.
    let (response, _) = World::with_orders(600).send(&query("orders.service", SRV), Transport::Tcp);
    let target = |record: &Record| if let RData::SRV(srv) = &record.data { srv.target.clone() } else { panic!() };
    let targets: BTreeSet<_> = response.answers.iter().map(target).collect();
    assert_eq!(targets.len(), 600);
    assert_eq!(targets, response.additionals.iter().map(|record| record.name.clone()).collect());

    let (response, size) =
        World::with_orders(2_000).send(&with_edns(query("orders.service", SRV), 512), Transport::Tcp);
    assert!(size > 65_400 && response.answers.len() > 1_400 && !response.truncation);
}

#[test]
fn every_instance_gets_to_be_first() {
    let mut world = World::with_orders(40);
    let mut first = || world.send(&query("orders.service", A), Transport::Udp).0.answers[0].data.ip_addr();
    assert_eq!((0..500).map(|_| first()).collect::<BTreeSet<_>>().len(), 40);
}

#[test]
fn what_the_server_does_not_do_is_refused() {
    let mut world = World::with_orders(1);
    let mut code = |change: &dyn Fn(&mut Message)| {
        let mut message = with_edns(query("orders.service", A), 1_232);
        message.metadata.recursion_desired = true;
        change(&mut message);

        let (response, _) = world.send(&message, Transport::Udp);
        assert!(response.recursion_desired && response.answers.is_empty() && response.version() == 0);
        u16::from(response.response_code)
    };

    for name in ["example.org.", "consul.", ".", "orders.service.xdc1.consul."] {
        assert_eq!(code(&|it| it.queries[0].name = Name::from_ascii(name).unwrap()), u16::from(Refused), "{name}");
    }
    assert_eq!(code(&|it| it.queries[0].query_class = DNSClass::CH), u16::from(Refused));
    assert_eq!(code(&|it| it.queries[0].query_type = AXFR), u16::from(Refused));
    assert_eq!(code(&|it| it.metadata.op_code = OpCode::Update), u16::from(NotImp));
    assert_eq!(code(&|it| it.queries.clear()), u16::from(FormErr));
    assert_eq!(code(&|it| _ = it.edns.as_mut().unwrap().set_version(1)), u16::from(BADVERS));
}

#[test]
fn malformed_query_gets_a_short_error_and_a_response_gets_nothing() {
    let mut world = World::with_orders(1);
    let valid = with_edns(query("orders.service", A), 1_232).to_vec().unwrap();
    let mut outcome = |bytes: &[u8]| world.respond(bytes, Transport::Udp).map(|it| (it.code, it.bytes.len()));
    let changed = |position: usize, byte| [&valid[..position], &[byte], &valid[position + 1..]].concat();

    for length in 0..valid.len() {
        assert_eq!(outcome(&valid[..length]), (length >= 12).then_some((FormErr, 12)), "{length}");
    }
    assert_eq!(outcome(&changed(2, 0x80)), None);

    let two_opts = [&changed(11, 2), &valid[valid.len() - 11..]].concat();
    let pointer_to_itself = [&valid[..12], b"\xc0\x0c\0\x01\0\x01"].concat();
    let too_long = [&valid[..], &[0; MAX_QUERY_BYTES]].concat();
    for bytes in [changed(5, 2), changed(6, 0xff), two_opts, pointer_to_itself, too_long] {
        assert_eq!(outcome(&bytes), Some((FormErr, 12)), "{bytes:?}");
    }
}
