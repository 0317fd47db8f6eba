//! SRV lookups against name servers on loopback.

use std::net::Ipv4Addr;

use hickory_resolver::config::NameServerConfig;
use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::Record;
use hickory_resolver::proto::rr::rdata::SRV;
use tokio::net::UdpSocket;

use super::*;

type Targets = &'static [(&'static str, u16)];

const ONE: Targets = &[("one.example.", 7001)];
const TWO: Targets = &[("two.example.", 7002)];
const NO_RECORDS: &str = "_gossip._tcp.example. has no SRV records with a target";

/// How a name server behaves. Of the targets, `one` and `two` have an address, and `mute` gets no answer.
#[derive(Clone, Copy, Debug)]
enum Server {
    Has(Targets),
    /// Sends the SRV records after this many milliseconds.
    Late(Targets, u64),
    Drops(Targets, RecordType),
    Fails(ResponseCode),
    Silent,
}

async fn serve(socket: UdpSocket, server: Server) {
    let socket = std::sync::Arc::new(socket);
    let mut buffer = [0; 512];
    loop {
        // Windows reports here that an earlier answer came too late for its socket.
        let Ok((length, from)) = socket.recv_from(&mut buffer).await else { continue };
        let request = Message::from_vec(&buffer[..length]).unwrap();
        let socket = socket.clone();
        tokio::spawn(async move {
            if let Some(response) = respond(server, request).await {
                socket.send_to(&response.to_vec().unwrap(), from).await.unwrap();
            }
        });
    }
}

async fn respond(server: Server, request: Message) -> Option<Message> {
    let query = request.queries[0].clone();
    let mut response = Message::response(request.id, request.op_code);
    response.add_query(query.clone());
    let targets = match server {
        Server::Silent => return None,
        Server::Drops(_, kind) if kind == query.query_type() => return None,
        Server::Fails(code) => {
            response.metadata.response_code = code;
            return Some(response);
        }
        Server::Late(targets, millis) if query.query_type() == RecordType::SRV => {
            tokio::time::sleep(Duration::from_millis(millis)).await;
            targets
        }
        Server::Has(targets) | Server::Late(targets, _) | Server::Drops(targets, _) => targets,
    };
    let srv = |(target, port): &(&str, u16)| RData::SRV(SRV::new(*port, 1, *port, Name::from_ascii(target).unwrap()));
    let answers = match (query.query_type(), &*query.name().to_ascii()) {
        (RecordType::SRV, _) => targets.iter().map(srv).collect(),
        (RecordType::A, "one.example.") => vec![RData::A(Ipv4Addr::new(10, 0, 0, 1).into())],
        (RecordType::AAAA, "two.example.") => vec![RData::AAAA("fd00::2".parse().unwrap())],
        (_, "mute.example.") => return None,
        _ => Vec::new(),
    };
    response.add_answers(answers.into_iter().map(|data| Record::from_rdata(query.name().clone(), 5, data)));
    Some(response)
}

/// Looks the service up. Panics if that waits for the time limit of a query.
fn resolved(servers: &[Server]) -> Result<Vec<String>, String> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let mut config = ResolverConfig::from_name_servers(Vec::new());
        for server in servers {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let mut address = NameServerConfig::udp(Ipv4Addr::LOCALHOST.into());
            address.connections[0].port = socket.local_addr().unwrap().port();
            config.add_name_server(address);
            tokio::spawn(serve(socket, *server));
        }
        let mut options = ResolverOpts::default();
        options.timeout = Duration::from_secs(60);
        let found = timeout(options.timeout / 2, addresses(&config, &options, "_gossip._tcp.example.")).await;
        let found = found.expect("an answer before the time limit").map_err(|error| error.to_string())?;
        Ok(found.iter().map(SocketAddr::to_string).collect())
    })
}

#[test]
fn srv_target_resolves_despite_other_failing_targets() {
    let beside = &[("gone.example.", 1), ("mute.example.", 2), ("one.example.", 7001)];
    assert_eq!(resolved(&[Server::Has(beside)]).unwrap(), ["10.0.0.1:7001"]);
    assert_eq!(resolved(&[Server::Has(TWO)]).unwrap(), ["[fd00::2]:7002"]);
}

#[test]
fn name_without_a_usable_target_says_what_is_missing() {
    for targets in [&[][..], &[(".", 7000)], &[("one.example.", 0)]] {
        assert_eq!(resolved(&[Server::Has(targets)]).unwrap_err(), NO_RECORDS);
    }
    let error = resolved(&[Server::Has(&[("gone.example.", 1)])]).unwrap_err();
    assert!(error.contains("target gone.example. has no address"), "{error}");
}

#[test]
fn first_server_wins_over_a_quicker_second() {
    let lacks_the_zone = Server::Fails(ResponseCode::NXDomain);
    for (millis, second) in [(20, lacks_the_zone), (20, Server::Has(TWO)), (1_200, lacks_the_zone)] {
        assert_eq!(resolved(&[Server::Late(ONE, millis), second]).unwrap(), ["10.0.0.1:7001"], "{second:?}");
    }
}

#[test]
fn next_server_is_asked_if_one_is_silent_or_fails() {
    let failing = [ResponseCode::ServFail, ResponseCode::Refused, ResponseCode::NXDomain].map(Server::Fails);
    for first in failing.into_iter().chain([Server::Silent]) {
        assert_eq!(resolved(&[first, Server::Has(ONE)]).unwrap(), ["10.0.0.1:7001"], "{first:?}");
    }
}

#[test]
fn silent_second_server_does_not_hold_up_a_negative_answer() {
    assert_eq!(resolved(&[Server::Fails(ResponseCode::NXDomain), Server::Silent]).unwrap_err(), NO_RECORDS);
}

#[test]
fn dropped_queries_for_one_ip_version_block_no_others() {
    assert_eq!(resolved(&[Server::Drops(ONE, RecordType::AAAA)]).unwrap(), ["10.0.0.1:7001"]);
    assert_eq!(resolved(&[Server::Drops(TWO, RecordType::A)]).unwrap(), ["[fd00::2]:7002"]);
}
