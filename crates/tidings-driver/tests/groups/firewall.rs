//! A network in memory whose links can drop or reject gossip, also in one direction.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use tidings_driver::network::{
    DatagramSocket, Destination, MemoryHost, MemoryListener, MemoryNetwork, Network, NetworkStream,
};

/// What a firewall does with gossip. Open streams hang in each case.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Rule {
    Drop,
    Reject,
    DropIncoming,
    DropOutgoing,
}

/// The rule of each direction that is cut.
type Cuts = Arc<Mutex<BTreeMap<(IpAddr, IpAddr), Rule>>>;

#[derive(Clone, Default)]
pub(super) struct Firewall {
    streams: MemoryNetwork,
    datagrams: MemoryNetwork,
    cuts: Cuts,
}

impl Firewall {
    pub(super) fn host(&self, name: &str) -> Host {
        Host { streams: self.streams.host(name), datagrams: self.datagrams.host(name), cuts: Arc::clone(&self.cuts) }
    }

    pub(super) fn cut(&self, inside: &str, outside: &str, rule: Rule) {
        let [near, far] = [inside, outside].map(|name| self.host(name).local_addr().ip());
        self.streams.partition([inside], [outside]);

        let mut cuts = self.cuts.lock().expect("no holder panics");
        if rule != Rule::DropIncoming {
            cuts.insert((near, far), rule);
        }
        if rule != Rule::DropOutgoing {
            cuts.insert((far, near), rule);
        }
    }

    pub(super) fn heal(&self) {
        self.cuts.lock().expect("no holder panics").clear();
        self.streams.heal();
    }

    pub(super) fn crash(&self, name: &str) {
        self.streams.crash(name);
        self.datagrams.crash(name);
    }
}

#[derive(Clone)]
pub(super) struct Host {
    streams: MemoryHost,
    datagrams: MemoryHost,
    cuts: Cuts,
}

impl Host {
    fn rule(&self, to: SocketAddr) -> Option<Rule> {
        self.cuts.lock().expect("no holder panics").get(&(self.local_addr().ip(), to.ip())).copied()
    }
}

impl Network for Host {
    type Listener = MemoryListener;

    fn local_addr(&self) -> SocketAddr {
        self.streams.local_addr()
    }

    fn has_certificates(&self) -> bool {
        false
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(MemoryListener, SocketAddr)> {
        self.streams.bind(address).await
    }

    async fn accept(&self, listener: &mut MemoryListener) -> io::Result<(NetworkStream, SocketAddr)> {
        self.streams.accept(listener).await
    }

    async fn connect(&self, to: &Destination) -> io::Result<NetworkStream> {
        if self.rule(to.address) == Some(Rule::Reject) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        self.streams.connect(to).await
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        Ok(Box::new(Socket { inner: self.datagrams.bind_datagrams(address).await?, host: self.clone() }))
    }
}

struct Socket {
    inner: Box<dyn DatagramSocket>,
    host: Host,
}

impl DatagramSocket for Socket {
    fn poll_receive(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        self.inner.poll_receive(context, buffer)
    }

    fn send(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        if self.host.rule(to).is_some() { Ok(()) } else { self.inner.send(datagram, to) }
    }
}
