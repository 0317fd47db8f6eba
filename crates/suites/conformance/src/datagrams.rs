//! Gossip over UDP: datagrams replace connections where they get through, and connections take over where they do not.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::marker::PhantomData;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant, SystemTime};

use futures_lite::future::zip;
use tidings_driver::{Builder, Cluster, DatagramSocket, Runtime, StartError, Transport};

use crate::key::{KeyFile, OLD};
use crate::mode::run_alone;
use crate::peer::ANY_PORT;
use crate::wait::until;
use crate::{assert_no_deaths, node, own_address, sees, start, unbound_node, value_at};

/// Starts three members with the given transports and waits until they see each other.
async fn members<R: Runtime>(file: &KeyFile, transports: [Transport; 3]) -> [Cluster<R>; 3] {
    let member = |name, transport| node::<R>(name).key_file(file.path()).transport(transport);
    cluster_of([member("n1", transports[0]), member("n2", transports[1]), member("n3", transports[2])]).await
}

/// Starts three nodes and waits until they see each other.
async fn cluster_of<R: Runtime>([n1, n2, n3]: [Builder<R>; 3]) -> [Cluster<R>; 3] {
    let n1 = start(n1).await;
    let seed = n1.local_addr().to_string();
    let n2 = start(n2.seed(&seed)).await;
    let n3 = start(n3.seed(&seed)).await;
    let members = [n1, n2, n3];
    until::<R>("all nodes see each other", || members.iter().all(|a| members.iter().all(|b| sees(a, b)))).await;
    members
}

/// Sets a key on each member and waits until every member has the value.
async fn news_travels<R: Runtime>(members: &[Cluster<R>]) {
    for author in members {
        author.set("news", author.name()).expect("a short value");
        let arrived = || members.iter().all(|node| value_at(node, author, "news").as_deref() == Some(author.name()));
        until::<R>("news arrives", arrived).await;
    }
}

/// Short exchanges travel in datagrams, and none is refused.
pub async fn datagrams_carry_gossip<R: Runtime>() {
    let members = members::<R>(&KeyFile::new(&[OLD]), [Transport::Udp; 3]).await;
    news_travels(&members).await;
    some_come(&members).await;
    for stats in members.each_ref().map(Cluster::stats) {
        assert_eq!((stats.driver.datagrams_refused, stats.core.rejected.total()), (0, 0), "{stats:?}");
    }
    assert_no_deaths(&members);
}

/// Waits until every member has received eight datagrams. No more are required, because a busy machine soon falls back
/// to connections.
async fn some_come<R: Runtime>(members: &[Cluster<R>]) {
    until::<R>("datagrams arrive", || members.iter().all(|node| node.stats().core.datagrams_received >= 8)).await;
}

/// A TCP-only node is a full member of a cluster whose other nodes use datagrams.
pub async fn a_node_without_datagrams_is_a_full_member<R: Runtime>() {
    let transports = [Transport::Auto, Transport::Tcp, Transport::Auto];
    let members = members::<R>(&KeyFile::new(&[OLD]), transports).await;
    news_travels(&members).await;
    let [n1, n2, _] = members.each_ref().map(Cluster::stats);
    assert_eq!((n2.driver.datagrams_sent, n2.core.datagrams_received), (0, 0), "{n2:?}");
    assert!(n1.driver.datagrams_sent > 0, "{n1:?}");
    assert_no_deaths(&members);
}

/// A node on port 0 gets the same port number for TCP and UDP, and releases the UDP port on shutdown.
pub async fn tcp_and_udp_share_one_port<R: Runtime>() {
    let chosen = start(unbound_node::<R>("chosen").transport(Transport::Udp)).await;
    let taken = UdpSocket::bind(chosen.local_addr()).expect_err("the node holds the UDP port");
    assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);

    let node = start(node::<R>("one").transport(Transport::Udp)).await;
    node.shutdown().await;
    UdpSocket::bind(node.local_addr()).expect("a free port");
}

/// If the UDP port is taken, the node runs without datagrams, or fails to start if its transport is `Udp`.
pub async fn taken_udp_port_is_tolerated_unless_udp_is_required<R: Runtime>() {
    let address = own_address();
    let _held = UdpSocket::bind(address).expect("a free port");
    let error = node::<R>("strict").listen(address).transport(Transport::Udp).start().await.expect_err("no port");
    assert!(matches!(error, StartError::Datagrams { .. }), "{error:?}");
    let text = error.to_string();
    assert!(text.contains(&address.to_string()) && text.contains("set transport to auto or tcp"), "{text}");

    let lenient = start(node::<R>("lenient").listen(address)).await;
    let other = start(node::<R>("other").seed(address)).await;
    until::<R>("the nodes see each other", || sees(&lenient, &other) && sees(&other, &lenient)).await;
    news_travels(&[lenient.clone(), other]).await;
    assert_eq!(lenient.stats().driver.datagrams_sent, 0);
}

/// A node rate-limits a flood of junk datagrams and keeps gossiping.
pub async fn datagram_flood_is_rate_limited<R: Runtime>() {
    const PER_SECOND: u128 = 10_000;
    run_alone();
    let file = KeyFile::new(&[OLD]);
    let victim = start(node::<R>("victim").key_file(file.path()).transport(Transport::Udp)).await;
    let (address, begin) = (victim.local_addr(), R::now());
    let socket = R::bind_datagrams(ANY_PORT).await.expect("a free port");
    let flood = async {
        for _ in 0..1_000 {
            (0..100).for_each(|_| drop(socket.send(&[7; 1_200], address)));
            R::sleep(Duration::from_millis(1)).await;
        }
    };
    let gossip = async {
        let friend = start(node::<R>("friend").key_file(file.path()).seed(address)).await;
        until::<R>("the nodes see each other", || sees(&victim, &friend) && sees(&friend, &victim)).await;
        news_travels(&[victim.clone(), friend]).await;
    };
    zip(flood, gossip).await;
    let refused = u128::from(victim.stats().driver.datagrams_refused);
    let most = PER_SECOND * R::now().duration_since(begin).as_millis() / 1_000 + 200;
    assert!((1..=most).contains(&refused), "{refused} datagrams refused, expected 1 to {most}");
}

/// Replayed datagrams have no effect.
pub async fn replayed_datagrams_change_nothing<R: Runtime>() {
    run_alone();
    let file = KeyFile::new(&[OLD]);
    let member = |name| node::<Replayed<R>>(name).key_file(file.path()).transport(Transport::Udp);
    // With rounds of 50 ms, the copies would be a flood: an unoptimised build needs half a core to read them.
    let members = cluster_of(["n1", "n2", "n3"].map(|name| member(name).gossip_interval(Duration::from_secs(1)))).await;
    news_travels(&members).await;
    some_come(&members).await;
    let accepted: u64 = members.iter().map(|node| node.stats().core.exchanges_accepted).sum();
    let stats = members.each_ref().map(Cluster::stats);
    let opened: u64 = stats.iter().map(|stats| stats.core.exchanges_opened).sum();
    // A peer that does not answer a datagram in time is retried over a connection, hence the factor of two.
    assert!(accepted <= 2 * opened, "{accepted} exchanges accepted, {opened} opened");
    for stats in stats {
        assert_eq!((stats.core.rejected.total(), stats.events.conflicts), (0, 0), "{stats:?}");
    }
    assert_no_deaths(&members);
}

/// How many times each datagram is replayed.
const AGAIN: usize = 9;

/// Wraps `R` so that each received datagram is replayed after the next one.
struct Replayed<R>(PhantomData<fn() -> R>);

struct ReplayedSocket {
    socket: Box<dyn DatagramSocket>,
    earlier: Mutex<VecDeque<(Vec<u8>, SocketAddr)>>,
}

impl DatagramSocket for ReplayedSocket {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut earlier = self.earlier.lock().unwrap_or_else(PoisonError::into_inner);
        if earlier.len() > AGAIN
            && let Some((datagram, from)) = earlier.pop_front()
        {
            buffer[..datagram.len()].copy_from_slice(&datagram);
            return Poll::Ready(Ok((datagram.len(), from)));
        }
        let (length, from) = ready!(self.socket.poll_receive(context, buffer))?;
        earlier.extend(std::iter::repeat_n((buffer[..length].to_vec(), from), AGAIN));
        Poll::Ready(Ok((length, from)))
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.socket.send(datagram, to)
    }
}

impl<R: Runtime> Runtime for Replayed<R> {
    type Listener = R::Listener;
    type Stream = R::Stream;

    fn bind(address: SocketAddr) -> impl Future<Output = io::Result<Self::Listener>> + Send {
        R::bind(address)
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        R::local_addr(listener)
    }

    fn accept(listener: &Self::Listener) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send {
        R::accept(listener)
    }

    fn connect(address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        R::connect(address)
    }

    async fn bind_datagrams(address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        let socket = R::bind_datagrams(address).await?;
        Ok(Box::new(ReplayedSocket { socket, earlier: Mutex::default() }))
    }

    fn resolve(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
        R::resolve(host, port)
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

    fn suspended() -> Duration {
        R::suspended()
    }

    fn wall_clock() -> SystemTime {
        R::wall_clock()
    }

    fn random_seed() -> io::Result<[u8; 32]> {
        R::random_seed()
    }
}
