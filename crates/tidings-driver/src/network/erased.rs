//! A network as a trait object, so that its type is no part of `Builder` or `Cluster`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;

use super::{DatagramSocket, Destination, Network, NetworkStream};

type Pending<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// See [`Network`].
pub(crate) trait AnyNetwork: Send + Sync {
    fn local_addr(&self) -> SocketAddr;
    fn host_ip(&self) -> Option<IpAddr>;
    fn has_certificates(&self) -> bool;
    fn is_simulated(&self) -> bool;
    fn bind(self: Arc<Self>, address: SocketAddr) -> Pending<'static, (Box<dyn AnyListener>, SocketAddr)>;
    fn connect(&self, to: Destination) -> Pending<'_, NetworkStream>;
    fn bind_datagrams(&self, address: SocketAddr) -> Pending<'_, Box<dyn DatagramSocket>>;
}

pub(crate) trait AnyListener: Send {
    fn accept(&mut self) -> Pending<'_, (NetworkStream, SocketAddr)>;
}

impl<N: Network> AnyNetwork for N {
    fn local_addr(&self) -> SocketAddr {
        Network::local_addr(self)
    }

    fn host_ip(&self) -> Option<IpAddr> {
        Network::host_ip(self)
    }

    fn has_certificates(&self) -> bool {
        Network::has_certificates(self)
    }

    fn is_simulated(&self) -> bool {
        Network::is_simulated(self)
    }

    fn bind(self: Arc<Self>, address: SocketAddr) -> Pending<'static, (Box<dyn AnyListener>, SocketAddr)> {
        Box::pin(async move {
            let (listener, address) = Network::bind(&*self, address).await?;
            let listener: Box<dyn AnyListener> = Box::new(Listening { network: self, listener });
            Ok((listener, address))
        })
    }

    fn connect(&self, to: Destination) -> Pending<'_, NetworkStream> {
        Box::pin(async move { Network::connect(self, &to).await })
    }

    fn bind_datagrams(&self, address: SocketAddr) -> Pending<'_, Box<dyn DatagramSocket>> {
        Box::pin(Network::bind_datagrams(self, address))
    }
}

struct Listening<N: Network> {
    network: Arc<N>,
    listener: N::Listener,
}

impl<N: Network> AnyListener for Listening<N> {
    fn accept(&mut self) -> Pending<'_, (NetworkStream, SocketAddr)> {
        Box::pin(self.network.accept(&mut self.listener))
    }
}
