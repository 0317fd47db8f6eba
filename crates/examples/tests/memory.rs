//! The network in memory under tokio's paused clock, which turmoil turns on for this package.
#![cfg(test)]

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use tidings_driver::Runtime;
use tidings_tokio::network::{
    DatagramSocket, Destination, MemoryHost, MemoryListener, MemoryNetwork, Network, NetworkStream,
};
use tidings_tokio::{Cluster, Tokio};
use tokio::sync::Mutex;
use tokio::time::sleep;

#[tokio::test(start_paused = true)]
async fn members_find_each_other_after_a_partition() -> Result<(), Box<dyn std::error::Error>> {
    let network = MemoryNetwork::new();
    let a = Cluster::builder("a").network(network.host("a")).start().await?;
    let b = Cluster::builder("b").network(network.host("b")).seed(a.local_addr()).start().await?;
    a.wait_for_members(2, Duration::from_secs(5)).await?;

    network.partition(["a"], ["b"]);
    sleep(Duration::from_secs(600)).await;
    assert!(!a.is_live(&b.id()));

    network.heal();
    sleep(Duration::from_secs(60)).await;
    assert!(a.is_live(&b.id()));

    network.crash("b");
    sleep(Duration::from_secs(10)).await;
    assert!(!a.is_live(&b.id()));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn crash_is_detected_as_a_kill_and_no_timer_is_late() {
    let network = MemoryNetwork::new();
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(Cluster::builder(name).network(network.host(name)).seed("10.0.0.1").start().await.unwrap());
    }
    sleep(Duration::from_secs(20)).await;
    network.crash("c");
    sleep(Duration::from_millis(2_500)).await;
    for node in &nodes[..2] {
        assert_eq!(node.dead_nodes(), [nodes[2].id()]);
        assert_eq!(node.stats().core.timers_late, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn paused_clock_waits_for_a_slow_condition() {
    let network = MemoryNetwork::new();
    let a = Cluster::builder("a").network(network.host("a")).start().await.unwrap();
    let group = a.group(|_| {
        std::thread::sleep(Duration::from_millis(150));
        true
    });

    let b = Cluster::builder("b").network(network.host("b")).seed(a.local_addr()).start().await.unwrap();
    sleep(Duration::from_secs(2)).await;
    assert_eq!(group.load().len(), 2);
    b.leave().await;
    sleep(Duration::from_millis(10)).await;
    assert_eq!(group.load().len(), 1);
}

#[test]
#[should_panic(expected = "has no host \"typo\"")]
fn unknown_host_fails_the_test() {
    let network = MemoryNetwork::new();
    let _ = network.host("a");
    network.partition(["a"], ["typo"]);
}

/// Tokio's clock and tasks, with all sockets on one host in memory. The scenarios' hostile peers and proxies take their
/// sockets from the runtime, so the nodes do too.
struct InMemory;

fn host() -> MemoryHost {
    thread_local!(static NETWORK: MemoryNetwork = MemoryNetwork::new());
    NETWORK.with(|network| network.host("host"))
}

impl Runtime for InMemory {
    type Listener = (Mutex<MemoryListener>, SocketAddr);
    type Stream = NetworkStream;

    async fn bind(address: SocketAddr) -> io::Result<Self::Listener> {
        let (listener, address) = host().bind(address).await?;
        Ok((Mutex::new(listener), address))
    }

    fn local_addr((_, address): &Self::Listener) -> io::Result<SocketAddr> {
        Ok(*address)
    }

    async fn accept((listener, _): &Self::Listener) -> io::Result<(NetworkStream, SocketAddr)> {
        host().accept(&mut *listener.lock().await).await
    }

    async fn connect(address: SocketAddr) -> io::Result<NetworkStream> {
        host().connect(&Destination::new(address)).await
    }

    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        host().bind_datagrams(address).await
    }

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let ip =
            if host == "localhost" { Ipv4Addr::LOCALHOST.into() } else { host.parse().map_err(io::Error::other)? };
        Ok(vec![SocketAddr::new(ip, port)])
    }

    fn route_source(_: SocketAddr) -> io::Result<SocketAddr> {
        Ok((Ipv4Addr::LOCALHOST, 0).into())
    }

    fn interfaces() -> io::Result<Vec<(String, IpAddr)>> {
        Ok(vec![("lo".into(), Ipv4Addr::LOCALHOST.into())])
    }

    async fn sleep_until(deadline: Instant) {
        Tokio::sleep_until(deadline).await;
    }

    fn now() -> Instant {
        Tokio::now()
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        Tokio::spawn(task);
    }

    /// A paused clock would not wait for a thread.
    fn spawn_blocking(task: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        Tokio::spawn(task);
        Ok(())
    }
}

/// The runtime has no I/O driver, so a real socket would panic.
fn block_on(scenario: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(scenario);
}

tidings_conformance::simulated_tests!(InMemory, block_on);
