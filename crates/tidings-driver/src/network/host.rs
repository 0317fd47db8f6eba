//! The networks that use the runtime's TCP and UDP.

use std::marker::PhantomData;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::{Mutex, PoisonError};
use std::{fmt, io};

use super::{DatagramSocket, Destination, Network, NetworkStream};
use crate::network::keepalive::keep_alive;
use crate::network::retransmission::limit_retransmission;
use crate::runtime::Runtime;
use crate::runtime::segments::limit_sent_segments;

/// The default network: the node binds its own sockets.
pub(crate) struct HostNetwork<R>(PhantomData<fn() -> R>);

impl<R> HostNetwork<R> {
    pub(crate) fn new() -> HostNetwork<R> {
        HostNetwork(PhantomData)
    }
}

impl<R: Runtime> Network for HostNetwork<R> {
    type Listener = R::Listener;

    fn local_addr(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, 0).into()
    }

    fn has_certificates(&self) -> bool {
        false
    }

    fn is_simulated(&self) -> bool {
        R::IS_SIMULATED
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(R::Listener, SocketAddr)> {
        let listener = R::bind(address).await?;
        let address = R::local_addr(&listener)?;
        Ok((listener, address))
    }

    async fn accept(&self, listener: &mut R::Listener) -> io::Result<(NetworkStream, SocketAddr)> {
        let (stream, peer) = R::accept(listener).await?;
        limit_sent_segments::<R>(&stream);
        Ok((NetworkStream::new(stream), peer))
    }

    async fn connect(&self, to: &Destination) -> io::Result<NetworkStream> {
        let stream = to.source.connect::<R>(to.address, to.connect_timeout).await?;
        if to.is_member_stream {
            keep_alive::<R>(&stream);
        } else {
            limit_retransmission::<R>(&stream, to.delivery_timeout);
        }
        limit_sent_segments::<R>(&stream);
        Ok(NetworkStream::new(stream))
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        R::bind_datagrams(address).await
    }
}

/// A [`Network`] on sockets that you have bound, for example with options of your own, or that systemd has passed in. The
/// node dials as usual, and closes the sockets when it stops. The listener keeps your options, so consider giving it a
/// [segment size](tidings_core::EndpointConfig::MAX_SEGMENT_BYTES) for peers that dial without one.
///
/// ```
/// # use std::net::{TcpListener, UdpSocket};
/// # use tidings_driver::{Cluster, Runtime, network::BoundSockets};
/// # async fn example<R: Runtime>() -> Result<(), Box<dyn std::error::Error>> {
/// let tcp = TcpListener::bind("127.0.0.1:7000")?;
/// let udp = UdpSocket::bind("127.0.0.1:7000")?;
/// let node = Cluster::<R>::builder("web-1").network(BoundSockets::<R>::new(tcp, Some(udp))?).start().await?;
/// # Ok(())
/// # }
/// ```
pub struct BoundSockets<R> {
    address: SocketAddr,
    tcp: Mutex<Option<TcpListener>>,
    udp: Mutex<Option<UdpSocket>>,
    host: HostNetwork<R>,
}

impl<R: Runtime> BoundSockets<R> {
    /// Takes over the sockets, and makes them non-blocking. Without `udp`, the node uses only TCP. A node that uses no
    /// datagrams, as with TLS, holds `udp` unread until its last handle is dropped.
    ///
    /// # Errors
    ///
    /// Returns an error if the two sockets have different addresses, or the system's error.
    pub fn new(tcp: TcpListener, udp: Option<UdpSocket>) -> io::Result<BoundSockets<R>> {
        let address = tcp.local_addr()?;
        tcp.set_nonblocking(true)?;
        if let Some(udp) = &udp {
            let other = udp.local_addr()?;
            if other != address {
                let problem = format!("udp is bound to {other}, and tcp to {address}; bind both to the same address");
                return Err(io::Error::new(io::ErrorKind::InvalidInput, problem));
            }
            udp.set_nonblocking(true)?;
        }
        Ok(BoundSockets { address, tcp: Mutex::new(Some(tcp)), udp: Mutex::new(udp), host: HostNetwork::new() })
    }
}

impl<R: Runtime> Network for BoundSockets<R> {
    type Listener = R::Listener;

    fn local_addr(&self) -> SocketAddr {
        self.address
    }

    fn has_certificates(&self) -> bool {
        false
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(R::Listener, SocketAddr)> {
        if address != self.address {
            let problem = format!("the sockets are bound to {}, so leave listen unset", self.address);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, problem));
        }
        let tcp = take(&self.tcp).ok_or(io::ErrorKind::AddrInUse)?;
        Ok((R::adopt_listener(tcp)?, address))
    }

    async fn accept(&self, listener: &mut R::Listener) -> io::Result<(NetworkStream, SocketAddr)> {
        self.host.accept(listener).await
    }

    async fn connect(&self, to: &Destination) -> io::Result<NetworkStream> {
        self.host.connect(to).await
    }

    async fn bind_datagrams(&self, _: SocketAddr) -> io::Result<Box<dyn DatagramSocket>> {
        match take(&self.udp) {
            Some(udp) => R::adopt_datagrams(udp).await,
            None => Err(io::Error::new(io::ErrorKind::Unsupported, "BoundSockets has no UDP socket")),
        }
    }
}

fn take<T>(slot: &Mutex<Option<T>>) -> Option<T> {
    slot.lock().unwrap_or_else(PoisonError::into_inner).take()
}

impl<R> fmt::Debug for BoundSockets<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BoundSockets").field(&self.address).finish()
    }
}
