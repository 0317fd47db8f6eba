//! A network in memory, for tests.

mod state;

use std::future::poll_fn;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use event_listener::Event;
use futures_io::{AsyncRead, AsyncWrite};

use super::{DatagramSocket, Destination, Network, NetworkStream};
use state::{Arrival, Id, Process, Protocol, State};

/// The port on which a node listens by default, so that it has the same address after a restart.
const PORT: u16 = 7000;

/// A network of named hosts in memory, with partitions and crashes. It opens no socket and has no clock or task, so it
/// works on every runtime, and with tokio's paused time. Clones share the network.
///
/// It carries streams and datagrams without delay. Hosts get the addresses 10.0.0.1, 10.0.0.2 and so on. Their names are
/// only labels: give seeds as addresses. As on real hosts, a loopback address does not lead to another host.
///
/// Let paused time pass with `sleep`. To a node, `tokio::time::advance` looks like a stall of its own process, for which
/// it blames no peer.
///
/// ```
/// # use tidings_driver::{Cluster, Runtime, network::MemoryNetwork};
/// # async fn example<R: Runtime>() -> Result<(), Box<dyn std::error::Error>> {
/// let network = MemoryNetwork::new();
/// let a = Cluster::<R>::builder("a").network(network.host("a")).start().await?;
/// let b = Cluster::<R>::builder("b").network(network.host("b")).seed(a.local_addr()).start().await?;
/// network.partition(["a"], ["b"]);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default)]
pub struct MemoryNetwork(Arc<Inner>);

#[derive(Default)]
struct Inner {
    state: Mutex<State>,
    healed: Event,
}

impl MemoryNetwork {
    /// Creates a network without hosts.
    #[must_use]
    pub fn new() -> MemoryNetwork {
        MemoryNetwork::default()
    }

    /// Returns the host `name`, for [`Builder::network`](crate::Builder::network). It is added if it is new. Its node
    /// listens on port 7000 by default.
    #[must_use]
    pub fn host(&self, name: &str) -> MemoryHost {
        MemoryHost { network: self.clone(), process: self.with(|state| state.process(name)) }
    }

    /// Cuts each host of `one` off from each host of `other`, in both directions and in addition to earlier partitions.
    /// Datagrams between them are lost, and streams and dials hang.
    ///
    /// # Panics
    ///
    /// Panics if a name is not that of a [`host`](MemoryNetwork::host), so that a typing error does not pass the test.
    #[track_caller]
    pub fn partition(&self, one: impl IntoIterator<Item: AsRef<str>>, other: impl IntoIterator<Item: AsRef<str>>) {
        let one = self.find_all(one);
        let other = self.find_all(other);
        self.with(|state| state.partition(&one, &other));
    }

    /// Ends all partitions. Streams and dials that still wait continue.
    pub fn heal(&self) {
        self.with(State::heal);
        self.0.healed.notify(usize::MAX);
    }

    /// Makes the nodes on a host look killed: their streams end, their ports refuse dials, and nothing that they send
    /// arrives any more. Drop their handles. To restart a node, start a new one on [`host(name)`](MemoryNetwork::host).
    ///
    /// For a host that loses power and falls silent, use a [`partition`](MemoryNetwork::partition).
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    pub fn crash(&self, name: &str) {
        for host in self.find_all([name]) {
            self.with(|state| state.crash(host));
        }
    }

    #[track_caller]
    fn find_all(&self, names: impl IntoIterator<Item: AsRef<str>>) -> Vec<usize> {
        let mut hosts = Vec::new();
        for name in names {
            let name = name.as_ref();
            match self.with(|state| state.find(name)) {
                Some(host) => hosts.push(host),
                None => panic!("{self:?} has no host {name:?}; add it with MemoryNetwork::host"),
            }
        }
        hosts
    }

    /// Acts on the state. Tasks are woken after the lock is released, because waking one may drop its sockets.
    fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.0.state.lock().unwrap_or_else(PoisonError::into_inner);
        let result = act(&mut state);
        let woken = state.take_woken();
        drop(state);
        for waker in woken {
            waker.wake();
        }
        result
    }
}

impl fmt::Debug for MemoryNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemoryNetwork").field(&self.with(|state| state.names())).finish()
    }
}

/// A host of a [`MemoryNetwork`], until its next crash. It has one address in the network, and its own loopback addresses.
#[derive(Clone, Debug)]
pub struct MemoryHost {
    network: MemoryNetwork,
    process: Process,
}

impl MemoryHost {
    fn socket(&self, id: Id) -> Socket {
        Socket { network: self.network.clone(), id }
    }
}

impl Network for MemoryHost {
    type Listener = MemoryListener;

    fn local_addr(&self) -> SocketAddr {
        SocketAddr::new(self.process.ip(), PORT)
    }

    fn host_ip(&self) -> Option<IpAddr> {
        Some(self.process.ip())
    }

    fn has_certificates(&self) -> bool {
        false
    }

    fn is_simulated(&self) -> bool {
        true
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(MemoryListener, SocketAddr)> {
        let (id, address) = self.network.with(|state| state.bind(self.process, Protocol::Streams, address))?;
        Ok((MemoryListener(self.socket(id)), address))
    }

    async fn accept(&self, listener: &mut MemoryListener) -> io::Result<(NetworkStream, SocketAddr)> {
        let Socket { network, id } = &listener.0;
        match poll_fn(|cx| network.with(|state| state.poll_arrival(*id, cx.waker()))).await {
            (Arrival::Stream(id), from) => Ok((NetworkStream::new(Socket { network: network.clone(), id }), from)),
            (Arrival::Datagram(_), _) => unreachable!("a listener gets only streams"),
        }
    }

    async fn connect(&self, to: &Destination) -> io::Result<NetworkStream> {
        loop {
            let healed = self.network.0.healed.listen();
            if let Some(id) = self.network.with(|state| state.connect(self.process, to.address))? {
                return Ok(NetworkStream::new(self.socket(id)));
            }
            healed.await;
        }
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        let (id, _) = self.network.with(|state| state.bind(self.process, Protocol::Datagrams, address))?;
        Ok(Box::new(self.socket(id)))
    }
}

/// A listener of a [`MemoryHost`]. Dropping it frees its port.
#[derive(Debug)]
pub struct MemoryListener(Socket);

/// A port, or one end of a stream.
#[derive(Debug)]
struct Socket {
    network: MemoryNetwork,
    id: Id,
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.network.with(|state| state.close(self.id));
    }
}

impl DatagramSocket for Socket {
    fn poll_receive(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        let (arrival, from) = ready!(self.network.with(|state| state.poll_arrival(self.id, cx.waker())));
        let Arrival::Datagram(datagram) = arrival else { unreachable!("a datagram socket gets only datagrams") };
        let length = datagram.len().min(buffer.len());
        buffer[..length].copy_from_slice(&datagram[..length]);
        Poll::Ready(Ok((length, from)))
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        self.network.with(|state| state.send(self.id, datagram, to));
        Ok(())
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.network.with(|state| state.poll_read(self.id, cx.waker(), buffer))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.network.with(|state| state.poll_write(self.id, cx.waker(), bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.network.with(|state| state.finish(self.id));
        Poll::Ready(Ok(()))
    }
}
