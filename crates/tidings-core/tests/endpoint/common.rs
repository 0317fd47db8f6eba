//! The members that most tests put on a `TestNetwork`. The fuzzer uses them too.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use tidings_core::internal::{Flight, Input};
use tidings_core::rand_core::SeedableRng;
use tidings_core::{
    Bytes, CertificateNames, Channels, Config, ConnectionId, Endpoint, EndpointConfig, EventKind, Keys, NodeId, Output,
    PeerIdentity, TestNetwork, Warning,
};

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// Builds keys from a list of numbers, in which `-` stands for plaintext.
pub(crate) fn keys(entries: &str) -> Keys {
    let lines =
        entries.split(' ').map(|entry| if entry == "-" { "plaintext\n".into() } else { format!("{entry:0>64}\n") });
    lines.collect::<String>().parse().expect("keys")
}

pub(crate) fn random(seed: u64) -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(seed)
}

pub(crate) fn address(member: usize) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, u8::try_from(member + 1).expect("few members")], 7000))
}

pub(crate) fn certificate(name: &str) -> PeerIdentity {
    PeerIdentity::RequiredCertificate(Arc::new(CertificateNames::new(vec![name.into()], Vec::new())))
}

/// Returns a network without delay.
pub(crate) fn network(seed: u64) -> TestNetwork {
    let mut net = TestNetwork::new(seed);
    net.set_latency(Duration::ZERO..=Duration::ZERO);
    net
}

/// Returns the id of the member `nHOST`.
pub(crate) fn node_id(host: usize) -> NodeId {
    let name = format!("n{host}");
    NodeId::with_tls_name(name.clone(), 1, address(host).into(), Some(name))
}

/// Returns the settings of a member whose seed is the first member.
pub(crate) fn config(id: NodeId, channels: Channels, keys: Option<Keys>) -> EndpointConfig {
    let mut config = EndpointConfig::new(Config::new(id));
    config.node.seeds = vec![address(0).into()];
    config.channels = channels;
    config.keys = keys;
    config
}

pub(crate) fn start(net: &mut TestNetwork, config: EndpointConfig) -> usize {
    let endpoint = Endpoint::new(config, net.now(), net.random()).expect("valid settings");
    net.add(endpoint)
}

/// Adds the next member to a network on which none has crashed.
pub(crate) fn add(net: &mut TestNetwork, channels: Channels, keys: Option<Keys>) {
    let id = node_id(net.running().count());
    start(net, config(id, channels, keys));
}

/// Returns a cluster of three that has formed.
pub(crate) fn formed(seed: u64, channels: Channels, keys: Option<Keys>) -> TestNetwork {
    let mut net = network(seed);
    for _ in 0..3 {
        add(&mut net, channels, keys.clone());
    }
    net.run_for(SECOND * 15);
    assert_eq!(live(&net), [3, 3, 3], "{channels:?}");
    net
}

/// How many live members each running member lists.
pub(crate) fn live(net: &TestNetwork) -> Vec<usize> {
    net.running().map(|endpoint| endpoint.node().live_nodes().len()).collect()
}

pub(crate) fn events(net: &TestNetwork, host: usize) -> Vec<EventKind> {
    let kind = |output: &Output| if let Output::Event(event) = output { Some(event.kind.clone()) } else { None };
    net.outputs(host).iter().filter_map(kind).collect()
}

pub(crate) fn warnings(net: &TestNetwork, host: usize) -> Vec<Warning> {
    let reason =
        |output: &Output| if let Output::Warning { reason, .. } = output { Some(reason.clone()) } else { None };
    net.outputs(host).iter().filter_map(reason).collect()
}

/// Runs a network without delay, whose reads have these sizes in turn. Returns all datagrams and writes, in order.
pub(crate) fn run_in_pieces(net: &mut TestNetwork, duration: Duration, sizes: &[usize]) -> Vec<Bytes> {
    let end = net.now() + duration;
    let mut sent = Vec::new();
    loop {
        while let Some(flight) = net.flights().pop_front() {
            if let Input::Datagram(bytes) | Input::Read(_, bytes) = &flight.input
                && !bytes.is_empty()
            {
                sent.push(bytes.clone());
            }
            deliver_in_pieces(net, flight, sizes);
        }
        if !net.step(end) {
            return sent;
        }
    }
}

pub(crate) fn deliver_in_pieces(net: &mut TestNetwork, flight: Flight, sizes: &[usize]) {
    match &flight.input {
        Input::Read(id, bytes) => read_in_pieces(net, flight.to, *id, bytes, sizes),
        _ => net.deliver(flight),
    }
}

/// Hands bytes to a host in reads of these sizes. Without sizes, there is one read.
pub(crate) fn read_in_pieces(net: &mut TestNetwork, host: usize, id: ConnectionId, mut bytes: &[u8], sizes: &[usize]) {
    let now = net.clock(host);
    let mut sizes = sizes.iter().cycle();
    while let Some(&size) = sizes.next()
        && size < bytes.len()
    {
        net[host].handle_read(now, id, &bytes[..size]);
        bytes = &bytes[size..];
    }
    net[host].handle_read(now, id, bytes);
}
