//! Tests of `--dns`. The rules of the protocol have unit tests.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};

use hickory_proto::op::ResponseCode::{self, FormErr, NXDomain, NoError, Refused, ServFail};
use hickory_proto::op::{Message, Query};
use hickory_proto::rr::Name;
use hickory_proto::rr::RecordType::{self, A, SRV};
use rustix::process::Signal;

use super::Agent;
use crate::support::{DEADLINE, eventually, field, run};

pub(super) const DNS: [&str; 2] = ["--dns", "127.0.0.1:0"];

fn query(name: &str, wanted: RecordType) -> Vec<u8> {
    Message::query().add_query(Query::query(Name::from_ascii(name).unwrap(), wanted)).to_vec().unwrap()
}

fn udp(agent: &Agent) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    socket.connect(field(&agent.ready, "dns")).unwrap();
    socket
}

fn exchange(socket: &UdpSocket, query: &[u8]) -> Message {
    let mut buffer = [0; 512];
    socket.send(query).unwrap();
    let length = socket.recv(&mut buffer).unwrap();
    Message::from_vec(&buffer[..length]).unwrap()
}

fn tcp(agent: &Agent) -> TcpStream {
    let stream = TcpStream::connect(field(&agent.ready, "dns")).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream
}

fn framed(query: &[u8]) -> Vec<u8> {
    [&u16::try_from(query.len()).unwrap().to_be_bytes(), query].concat()
}

fn receive(stream: &mut TcpStream) -> Message {
    let mut length = [0; 2];
    stream.read_exact(&mut length).unwrap();
    let mut response = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut response).unwrap();
    Message::from_vec(&response).unwrap()
}

/// Returns the code, and the sorted data of the answers.
fn outcome(response: &Message) -> (ResponseCode, Vec<String>) {
    let mut data: Vec<_> = response.answers.iter().map(|record| record.data.to_string()).collect();
    data.sort();
    (response.response_code, data)
}

/// Asks for the addresses of a service, and returns the response's code.
pub(super) fn code_for(agent: &Agent, service: &str) -> ResponseCode {
    exchange(&udp(agent), &query(&format!("{service}.service.tidings"), A)).response_code
}

fn waits_for(agent: &Agent, name: &str, wanted: RecordType, code: ResponseCode, data: &[&str]) {
    eventually(&format!("{code} with {data:?} for {name}"), || {
        let (found_code, found) = outcome(&exchange(&udp(agent), &query(name, wanted)));
        (found_code == code && found == data).then_some(())
    });
}

#[test]
fn answers_follow_drains_and_outlast_the_agents_of_a_service() {
    let proxy = Agent::start("proxy", &DNS);
    let one = Agent::joining("Web-1.Example", &proxy, &["--set", "service.Orders.v2=10.0.0.1:80"]);
    let mut two = Agent::joining("two", &proxy, &["--set", "service.orders.v2=10.0.0.2:81"]);
    let orders = "orders.v2.service.tidings";

    waits_for(&proxy, orders, A, NoError, &["10.0.0.1", "10.0.0.2"]);
    waits_for(&proxy, "web-1.example.node.tidings", A, NoError, &["127.0.0.1"]);
    for parent in ["example.node.tidings", "v2.service.tidings"] {
        waits_for(&proxy, parent, A, NoError, &[]);
    }
    for unknown in ["ample.node.tidings", "2.service.tidings"] {
        waits_for(&proxy, unknown, A, NXDomain, &[]);
    }

    one.set("mode", "maintenance");
    waits_for(&proxy, "_orders.v2._tcp.service.tidings", SRV, NoError, &["1 1 81 0a000002.addr.tidings."]);
    two.set("mode", "maintenance");
    waits_for(&proxy, orders, A, NXDomain, &[]);
    two.set("mode", "serving");
    waits_for(&proxy, orders, A, NoError, &["10.0.0.2"]);

    two.process.signal(Signal::TERM);
    two.process.wait();
    eventually("the hold", || proxy.notice("members-held"));
    waits_for(&proxy, orders, A, NoError, &["10.0.0.2"]);
}

#[test]
fn agent_that_is_not_synced_answers_servfail() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let seed = silent.local_addr().unwrap().to_string();
    let agent = Agent::start("one", &[&DNS[..], &["--seed", &seed, "--set", "service.own=10.0.0.1:80"]].concat());

    for name in ["own.service.tidings", "other.service.tidings", "one.node.tidings"] {
        assert_eq!(exchange(&udp(&agent), &query(name, A)).response_code, ServFail, "{name}");
    }
    assert_eq!(agent.metric(r#"tidings_dns_responses_total{code="servfail"}"#), 3.0);
}

#[test]
fn domain_and_ttl_are_settings_and_host_names_are_resolved() {
    let settings = ["--dns-domain", "Consul.", "--dns-ttl", "5s", "--set", "service.db=localhost:5432"];
    let agent = Agent::start("one", &[&DNS[..], &settings].concat());

    waits_for(&agent, "db.service.consul", SRV, NoError, &["1 1 5432 7f000001.addr.consul."]);
    assert_eq!(exchange(&udp(&agent), &query("db.service.consul", A)).answers[0].ttl, 5);
    waits_for(&agent, "db.service.tidings", A, Refused, &[]);

    // The resolver refuses an empty label without asking a name server.
    agent.set("service.lost", "a..b:1");
    let notice = eventually("a notice", || {
        exchange(&udp(&agent), &query("lost.service.consul", A));
        agent.notice("dns-host-unresolved")
    });
    assert!(notice.contains("\"a..b\""), "{notice}");
    assert_eq!(agent.metric("tidings_dns_unresolved_hosts"), 1.0);
}

#[test]
#[ignore = "runs alone"]
fn bad_clients_do_not_keep_others_from_their_answers() {
    let agent = Agent::start("one", &DNS);
    let own = query("one.node.tidings", A);
    waits_for(&agent, "one.node.tidings", A, NoError, &["127.0.0.1"]);

    let socket = udp(&agent);
    socket.send(b"").unwrap();
    assert_eq!(exchange(&socket, &[0; 4_000]).response_code, FormErr);
    assert_eq!(agent.metric("tidings_dns_ignored_total"), 1.0);

    let mut overlong = tcp(&agent);
    overlong.write_all(&framed(&[0; 60_000])[..1_235]).unwrap();
    assert_eq!(receive(&mut overlong).response_code, FormErr);
    assert_eq!(overlong.read(&mut [0]).unwrap(), 0);

    // More than the limit, each with half of a length.
    let stalled: Vec<_> = (0..150).map(|_| tcp(&agent)).inspect(|mut it| it.write_all(&[0]).unwrap()).collect();
    let mut stream = tcp(&agent);
    stream.write_all(&[framed(&own), framed(&query("two.node.tidings", A))].concat()).unwrap();
    assert_eq!(outcome(&receive(&mut stream)), (NoError, vec!["127.0.0.1".to_owned()]));
    assert_eq!(receive(&mut stream).response_code, NXDomain);

    stalled[0].set_nonblocking(true).unwrap();
    let is_open = stalled[0].peek(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
    assert!(!is_open, "the oldest connection makes room");
}

#[test]
fn dns_is_off_by_default_and_its_settings_are_checked() {
    assert!(!Agent::start("one", &[]).ready.contains("dns="));

    let check = |flag, value| run(&["agent", "--print-config", flag, value]);
    for (flag, value) in [("--dns-domain", "a..b"), ("--dns-domain", "."), ("--dns-ttl", "500ms"), ("--dns-ttl", "2d")]
    {
        let (code, _, error) = check(flag, value);
        assert!(code == Some(2) && error.contains(flag), "{value}: {error}");
    }
    assert!(check("--dns", "0.0.0.0:8600").2.contains("DNS has no token"));
    assert!(!check("--dns", "[::1]:8600").2.contains("DNS has no token"));

    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let (code, _, error) = run(&["agent", "--name", "one", "--listen", "127.0.0.1:0", "--dns", &address]);
    assert!(code == Some(1) && error.contains(&format!("--dns: cannot listen on {address}")), "{error}");
}

#[test]
fn each_instance_has_an_srv_record_and_each_host_one_address() {
    let agent = Agent::start("one", &[&DNS[..], &super::instances::TWO].concat());
    let [blue, green] = [81, 82].map(|port| format!("1 1 {port} 7f000001.addr.tidings."));
    waits_for(&agent, "orders.service.tidings.", SRV, NoError, &[&blue, &green]);
    waits_for(&agent, "orders.service.tidings.", A, NoError, &["127.0.0.1"]);

    super::drains::drain(&agent, &["orders", "green"]);
    waits_for(&agent, "orders.service.tidings.", SRV, NoError, &[&blue]);
    super::drains::drain(&agent, &["orders", "--force"]);
    waits_for(&agent, "orders.service.tidings.", SRV, NXDomain, &[]);
}
