//! Nodes on networks that the user supplies.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};

use tidings_driver::core::CertificateNames;
use tidings_driver::network::{
    BoundSockets, DatagramSocket, Destination, MemoryHost, MemoryListener, MemoryNetwork, Network, NetworkStream,
};
use tidings_driver::rustls::pki_types::CertificateDer;
use tidings_driver::rustls::pki_types::pem::PemObject;
use tidings_driver::{Builder, Cluster, Encryption, Runtime, Transport};

use crate::certificates::{Authority, Files};
use crate::key::OLD;
use crate::mode::run_alone;
use crate::wait::{PATIENCE, until};
use crate::{node, own_address, sees, start, unbound_node, value_at};

async fn meet<R: Runtime>(one: &Cluster<R>, other: &Cluster<R>) {
    until::<R>("the nodes see each other", || sees(one, other) && sees(other, one)).await;
}

/// The runtime passes the check that we offer to others.
pub async fn the_check_for_authors_of_runtimes_passes<R: Runtime>() {
    tidings_driver::check_runtime::<R>(Transport::Udp, PATIENCE).await.expect("the runtime keeps the trait's promises");
}

/// In memory, a partition separates members until it is healed, and a crashed member is dead until it is restarted.
pub async fn memory_network_partitions_heals_and_crashes<R: Runtime>() {
    run_alone();
    let network = MemoryNetwork::new();
    let member = |name| unbound_node::<R>(name).local().network(network.host(name)).keys(OLD.parse().expect("a key"));
    let a = start(member("a")).await;
    let b = start(member("b").seed(a.local_addr())).await;
    meet(&a, &b).await;
    until::<R>("datagrams arrive", || a.stats().core.datagrams_received > 0).await;

    network.partition(["a"], ["b"]);
    b.set("large", "x".repeat(50_000)).expect("a value that fits");
    until::<R>("each side loses the other", || !sees(&a, &b) && !sees(&b, &a)).await;
    assert_eq!(value_at(&a, &b, "large"), None);
    network.heal();
    meet(&a, &b).await;
    until::<R>("the value arrives", || value_at(&a, &b, "large").is_some()).await;

    network.crash("b");
    until::<R>("the crashed member is dead", || a.dead_nodes().contains(&b.id())).await;
    let restarted = start(member("b").seed(a.local_addr())).await;
    assert_eq!(restarted.local_addr(), b.local_addr());
    meet(&a, &restarted).await;
}

/// A node uses the sockets that it is given, and closes them when it stops.
pub async fn bound_sockets_carry_gossip<R: Runtime>() {
    let address = own_address();
    let (tcp, udp) = (TcpListener::bind(address).expect("a free port"), UdpSocket::bind(address).expect("a free port"));
    let given =
        start(unbound_node::<R>("given").network(BoundSockets::<R>::new(tcp, Some(udp)).expect("one address"))).await;
    assert_eq!(given.local_addr(), address);
    let only_tcp =
        || BoundSockets::<R>::new(TcpListener::bind(own_address()).expect("a port"), None).expect("a listener");
    let others = [
        start(node::<R>("usual").seed(address)).await,
        start(unbound_node("tcp").network(only_tcp()).seed(address)).await,
    ];
    for other in &others {
        meet(&given, other).await;
    }
    until::<R>("datagrams arrive", || given.stats().core.datagrams_received >= 4).await;
    given.shutdown().await;
    let udp = UdpSocket::bind(address).expect("a free port");

    let error =
        BoundSockets::<R>::new(TcpListener::bind(own_address()).expect("a port"), Some(udp)).expect_err("two ports");
    assert!(error.to_string().contains("the same address"), "{error}");
    let error =
        unbound_node::<R>("moved").listen(address).network(only_tcp()).start().await.expect_err("another address");
    assert!(error.to_string().contains("leave listen unset"), "{error}");
}

/// A network that has datagrams, and on which `identify` decides what each stream proves.
struct Certifying {
    host: MemoryHost,
    has_certificates: bool,
    identify: Identify,
}

type Identify = fn(NetworkStream) -> NetworkStream;

impl Network for Certifying {
    type Listener = MemoryListener;

    fn local_addr(&self) -> SocketAddr {
        self.host.local_addr()
    }

    fn has_certificates(&self) -> bool {
        self.has_certificates
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(MemoryListener, SocketAddr)> {
        self.host.bind(address).await
    }

    async fn accept(&self, listener: &mut MemoryListener) -> io::Result<(NetworkStream, SocketAddr)> {
        let (stream, from) = self.host.accept(listener).await?;
        Ok(((self.identify)(stream), from))
    }

    async fn connect(&self, to: &Destination) -> io::Result<NetworkStream> {
        self.host.connect(to).await.map(self.identify)
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        self.host.bind_datagrams(address).await
    }
}

fn as_a_or_b(stream: NetworkStream) -> NetworkStream {
    stream.with_names(CertificateNames::new(vec!["a".into(), "b".into()], Vec::new()), None)
}

fn as_expired_stranger(stream: NetworkStream) -> NetworkStream {
    let pem = Authority::new("authority").certify_until_2020(&["stranger"]).certificate;
    let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).expect("a certificate");
    stream.with_certificates(&[certificate]).expect("a readable certificate")
}

fn certified<R: Runtime>(network: &MemoryNetwork, name: &str, identify: Identify) -> Builder<R> {
    unbound_node(name).tls_name(name).network(Certifying { host: network.host(name), has_certificates: true, identify })
}

/// Where streams carry certificates, a stranger gets in neither by datagram, nor without a certificate, nor with that of
/// another node or an expired one.
pub async fn stranger_gets_no_way_into_a_network_with_certificates<R: Runtime>() {
    for identify in [|stream| stream, as_a_or_b, as_expired_stranger] {
        // The stranger knew an earlier node at the address, so it sends datagrams there.
        let network = MemoryNetwork::new();
        let earlier = start(unbound_node::<R>("a").network(network.host("a"))).await;
        let stranger = unbound_node::<R>("stranger").tls_name("stranger").network(network.host("stranger"));
        let stranger = start(stranger.seed(earlier.local_addr())).await;
        meet(&earlier, &stranger).await;
        network.crash("a");
        let sent = stranger.stats().driver.datagrams_sent;
        let a = start(certified::<R>(&network, "a", identify).key_value("secret", 1)).await;
        until::<R>("the stranger tries datagrams and streams", || {
            let refused = a.stats().driver.tls_refused + a.stats().core.rejected.wrong_name;
            refused >= 2 && stranger.stats().driver.datagrams_sent > sent
        })
        .await;
        assert_eq!(a.stats().core.datagrams_received + a.stats().driver.datagrams_refused, 0);
        assert!(a.member("stranger").is_none());
        assert_eq!(value_at(&stranger, &a, "secret"), None);
        // A node introduces itself when it asks the holder of a valid certificate for its id.
        let has_valid_certificate = a.stats().driver.tls_refused == 0;
        assert!(has_valid_certificate || stranger.node_state(&a.id()).is_none());
    }
}

/// A cluster key applies in addition to a network's certificates.
pub async fn key_applies_on_a_network_with_certificates<R: Runtime>() {
    let network = MemoryNetwork::new();
    let a = start(certified::<R>(&network, "a", as_a_or_b).keys(OLD.parse().expect("a key"))).await;
    assert_eq!((a.encryption(), a.is_open()), (Encryption::Tls, false));
    let keyless = start(certified::<R>(&network, "b", as_a_or_b).seed(a.local_addr())).await;
    until::<R>("the node without the key is refused", || a.stats().driver.key_refused > 0).await;
    keyless.shutdown().await;
    assert!(a.member("b").is_none());
    let b =
        start(certified::<R>(&network, "b", as_a_or_b).keys(OLD.parse().expect("a key")).seed(a.local_addr())).await;
    meet(&a, &b).await;
}

/// Certificates that the network does not declare, or that contradict the node's settings, are refused with a reason.
pub async fn misconfigured_certificates_of_a_network_are_refused<R: Runtime>() {
    let network = MemoryNetwork::new();
    let certifying = |has_certificates| Certifying { host: network.host("a"), has_certificates, identify: as_a_or_b };
    let authority = Authority::new("authority");
    let files = Files::new(&authority.certify(&["a"]), &[&authority]);
    for (builder, expected) in [
        (unbound_node::<R>("a"), "tls_name: a missing name"),
        (unbound_node("a").tls_name("a").tls(files.tls()), "leave tls unset"),
        (unbound_node("a").tls_name("a").transport(Transport::Udp), "set transport to auto or tcp"),
    ] {
        let error = builder.network(certifying(true)).check().expect_err(expected);
        assert!(error.to_string().contains(expected), "{error}");
    }

    let undeclared = start(unbound_node::<R>("a").network(certifying(false))).await;
    let b = start(unbound_node::<R>("b").tls_name("b").network(network.host("b"))).await;
    let error = undeclared.join([b.local_addr()]).await.expect_err("an undeclared certificate");
    assert!(error.to_string().contains("has_certificates"), "{error}");
}
