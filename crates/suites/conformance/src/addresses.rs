//! Listening, advertising, and dialling hosts with several addresses.

use std::future::{self, Future};
use std::io;
use std::marker::PhantomData;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use tidings_driver::core::{Address, NodeId};
use tidings_driver::{Cluster, Runtime, StartError};

use crate::peer::{nobody, silent_listener};
use crate::wait::{soon, until};
use crate::{assert_no_deaths, node, sees, start, started, unbound_node, value_at};

/// A node that listens on port 0 reports the real port, both in its local address and in its id.
pub async fn port_zero_is_reported<R: Runtime>() {
    let node = start(unbound_node::<R>("a")).await;
    let port = node.local_addr().port();
    assert_ne!(port, 0);
    assert_eq!(node.id().gossip_advertise_addr().to_string(), format!("127.0.0.1:{port}"));
    assert!(std::net::TcpStream::connect(node.local_addr()).is_ok());
}

/// A node can listen on one address and advertise another.
pub async fn listening_and_advertised_address_may_differ<R: Runtime>() {
    let seed = start(node::<R>("seed").listen("0.0.0.0:0").advertise("localhost:0")).await;
    let port = seed.local_addr().port();
    assert!(seed.local_addr().ip().is_unspecified());
    assert_eq!(seed.id().gossip_advertise_addr().to_string(), format!("localhost:{port}"));

    let translated = start(node::<R>("translated").advertise("outside.example:7001")).await;
    assert_eq!(translated.id().gossip_advertise_addr().to_string(), "outside.example:7001");
    assert_ne!(translated.local_addr().port(), 7001);
}

/// `auto` and `network:` choose an address of the runtime's host to advertise: here loopback, where the seed is.
pub async fn auto_and_network_forms_choose_the_advertised_address<R: Runtime>() {
    let first = start(node::<R>("first").listen("0.0.0.0:0").advertise("network:127.0.0.1/32")).await;
    let second =
        start(node::<R>("second").listen("0.0.0.0:0").advertise("auto").seed(first.id().gossip_advertise_addr())).await;
    for node in [&first, &second] {
        assert_eq!(*node.id().gossip_advertise_addr(), Address::new("127.0.0.1", node.local_addr().port()));
    }
    until::<R>("both are alive", || sees(&first, &second) && sees(&second, &first)).await;
    let error = expect_refusal(node::<R>("a").advertise("interface:none")).await;
    assert!(error.contains("interface:none") && error.contains("127.0.0.1 ("), "{error}");
}

/// The peer sees the requested source address, and a failed dial returns its error.
pub async fn a_connection_has_the_chosen_source<R: Runtime>() {
    let listener = R::bind(crate::peer::ANY_PORT).await.expect("a free port");
    let address = R::local_addr(&listener).expect("its address");
    let mut source = SocketAddr::from(([127, 0, 0, 4], 0));
    if R::bind(source).await.is_err() {
        // macOS has only one loopback address.
        source.set_ip(address.ip());
    }
    let _stream = soon::<R, _>("the dial", R::connect_from(source, address)).await.expect("a connection");
    let (_, peer) = soon::<R, _>("the connection", R::accept(&listener)).await.expect("a connection");
    assert_eq!(peer.ip(), source.ip());
    let refused = R::connect_from(source, nobody()).await;
    assert_eq!(refused.err().map(|error| error.kind()), Some(io::ErrorKind::ConnectionRefused));
}

/// A host name works as a seed and as a listen address.
pub async fn host_names_are_resolved<R: Runtime>() {
    let first = start(node::<R>("first").listen("localhost:0")).await;
    let seed = first.id().gossip_advertise_addr().to_string();
    assert!(seed.starts_with("localhost:") && !seed.ends_with(":0"), "{seed}");
    let second = start(node::<R>("second").seed(seed)).await;
    until::<R>("both are alive", || sees(&first, &second) && sees(&second, &first)).await;
}

/// A node tries every address of a host. Dialling gets past one that refuses and one that never answers; listening
/// skips those that are not local.
pub async fn all_addresses_of_a_host_are_tried<R: Runtime>() {
    joins_by_any_of_three::<ThreeAddresses<R, 100>>().await;
}

/// Checks that a node listens on and joins `three.example`, on a runtime that gives that host three addresses.
pub async fn joins_by_any_of_three<T: Runtime>() {
    let seed = start(node::<T>("seed").listen("three.example:0")).await;
    assert_eq!(seed.local_addr().ip(), Ipv4Addr::LOCALHOST);
    // The core's dial deadline is shorter than this timeout, and the addresses share that deadline.
    let other = start(node::<T>("other").connect_timeout(Duration::from_secs(3_600))).await;
    for _ in 0..3 {
        let joined = other.join([seed.id().gossip_advertise_addr().clone()]);
        let joined = soon::<T, _>("each dial starts with a different address", joined).await;
        assert_eq!(joined.as_ref(), Ok(&seed.id()));
    }
}

/// When a running node changes its advertised address, its peers keep its key-values and never declare it dead.
pub async fn the_advertised_address_changes_while_the_node_runs<R: Runtime>() {
    let stays = started::<R>("stays").await;
    let moves = node::<R>("moves").listen("0.0.0.0:0").advertise("127.0.0.1:0").key_value("kept", "1");
    let moves = start(moves.seed(stays.local_addr().to_string())).await;
    until::<R>("each sees the other", || sees(&stays, &moves) && sees(&moves, &stays)).await;
    until::<R>("the key is there", || value_at(&stays, &moves, "kept").is_some()).await;

    let address = Address::new("localhost", moves.local_addr().port());
    let former = moves.id();
    let id = moves.set_advertise_addr(address.clone()).expect("a valid address");
    assert_eq!((id.gossip_advertise_addr(), id.generation_id()), (&address, former.generation_id() + 1));
    assert_eq!(moves.id(), id);
    moves.set("later", "2").expect("a valid key");
    let kept = || stays.node_state(&id).is_some_and(|state| state.get("kept") == Some("1"));
    let later = || stays.node_state(&id).is_some_and(|state| state.get("later") == Some("2"));
    until::<R>("its peer has both keys under the new id", || kept() && later()).await;
    assert!(stays.live_nodes().contains(&id));
    let after = stays.stats().events;
    assert_eq!((after.restarted, after.forgotten), (0, 0));
    assert_no_deaths([&stays]);

    for host in ["", "0.0.0.0"] {
        let nowhere = moves.set_advertise_addr(Address::new(host, 1)).expect_err("no such host").to_string();
        assert!(nowhere.contains("gossip_advertise_addr.host"), "{nowhere}");
    }
    assert_eq!(moves.id(), id, "nothing has changed");
}

/// The builder's setters decide the node's identity, even if `config` overwrites it.
pub async fn builder_identity_overrides_the_config_closure<R: Runtime>() {
    let other = NodeId::new("other", 1, Address::new("elsewhere.example", 1));
    let builder = node::<R>("a").generation(7).config(move |config| config.node_id = other);
    let node = start(builder.config(|config| config.gossip_count = 1)).await;
    assert_eq!((node.id().name(), node.id().generation_id()), ("a", 7));
    assert_eq!(node.id().gossip_advertise_addr().port(), node.local_addr().port());
    assert_eq!(node.snapshot().members.first().map(|member| &member.id), Some(&node.id()));
}

/// A bad address fails the start with an error that names the setting and a remedy.
pub async fn bad_addresses_are_refused_with_a_reason<R: Runtime>() {
    let (_taken, taken) = silent_listener();
    let cases: [(tidings_driver::Builder<R>, &[&str]); 6] = [
        (node("a").listen("nowhere"), &["listen", "\"nowhere\"", "host:port"]),
        (node("a").advertise("here:99999"), &["advertise", "\"here:99999\"", "host:port"]),
        (node("a").seed("::1:7001"), &["seed", "\"::1:7001\"", "[2001:db8::7]:7001"]),
        (node("a").listen(taken.to_string()), &["listen", &taken.to_string(), "port 0"]),
        (node("a").listen("0.0.0.0:0"), &["advertise", "0.0.0.0:0", "auto", "node1.example"]),
        (node("a").listen("no-such-host.invalid:0"), &["listen", "no-such-host.invalid:0", "127.0.0.1:7001"]),
    ];
    for (builder, words) in cases {
        let error = expect_refusal(builder).await;
        for word in words {
            assert!(error.contains(word), "{word:?} is not in: {error}");
        }
    }
}

/// A bad value of any other setting also fails the start with an error that names the setting.
pub async fn bad_settings_are_refused_with_a_reason<R: Runtime>() {
    let cases: [(tidings_driver::Builder<R>, &[&str]); 6] = [
        (node(""), &["name", "\"\""]),
        (node("a").gossip_interval(Duration::ZERO), &["gossip_interval", "0ns"]),
        (node("a").packet_timeout(Duration::ZERO), &["exchange_timeouts.packet", "0ns", "1ms"]),
        (node("a").leave_timeout(Duration::ZERO), &["leave_timeout", "0ns", "one day"]),
        (node("a").event_buffer(0), &["event_buffer", "0", "from 1"]),
        (node("a").key_value("k".repeat(1 << 20), "v"), &["key_value", "kkk"]),
    ];
    for (builder, words) in cases {
        let error = expect_refusal(builder).await;
        for word in words {
            assert!(error.contains(word), "{word:?} is not in: {error}");
        }
    }
}

async fn expect_refusal<R: Runtime>(builder: tidings_driver::Builder<R>) -> String {
    let described = format!("{builder:?}");
    let result: Result<Cluster<R>, StartError> = builder.start().await;
    result.expect_err(&described).to_string()
}

/// Wraps `R` so that `three.example` resolves to three addresses: one refuses, one never answers, and one connects
/// after `MILLIS` milliseconds.
pub struct ThreeAddresses<R, const MILLIS: u64>(PhantomData<fn() -> R>);

const REFUSES: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const SWALLOWS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);

impl<R: Runtime, const MILLIS: u64> Runtime for ThreeAddresses<R, MILLIS> {
    type Listener = R::Listener;
    type Stream = R::Stream;

    async fn bind(address: SocketAddr) -> io::Result<Self::Listener> {
        match [REFUSES, SWALLOWS].iter().any(|ip| address.ip() == *ip) {
            true => Err(io::ErrorKind::AddrNotAvailable.into()),
            false => R::bind(address).await,
        }
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        R::local_addr(listener)
    }

    fn accept(listener: &Self::Listener) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send {
        R::accept(listener)
    }

    async fn connect(address: SocketAddr) -> io::Result<Self::Stream> {
        if address.ip() == REFUSES {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        if address.ip() == SWALLOWS {
            future::pending::<()>().await;
        }
        // Simulate a distant host: the dial must have time left for this address.
        R::sleep_until(R::now() + Duration::from_millis(MILLIS)).await;
        R::connect(address).await
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        match host {
            "three.example" => {
                Ok([REFUSES, SWALLOWS, Ipv4Addr::LOCALHOST].map(|ip| SocketAddr::from((ip, port))).to_vec())
            }
            _ => R::resolve(host, port).await,
        }
    }

    fn sleep_until(deadline: Instant) -> impl Future<Output = ()> + Send {
        R::sleep_until(deadline)
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        R::spawn(task);
    }

    fn report_panic(message: &str) {
        R::report_panic(message);
    }

    fn now() -> Instant {
        R::now()
    }
}
