//! A runtime, a socket and a network of the user's, with no more than was required when each was first released.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use std::time::Instant;

use tidings_driver::network::{Destination, Network, NetworkStream};
use tidings_driver::{DatagramSocket, Runtime};
use tidings_tokio::Tokio;

struct Own;

impl Runtime for Own {
    type Listener = <Tokio as Runtime>::Listener;
    type Stream = <Tokio as Runtime>::Stream;

    fn bind(address: SocketAddr) -> impl Future<Output = io::Result<Self::Listener>> + Send {
        Tokio::bind(address)
    }

    fn local_addr(listener: &Self::Listener) -> io::Result<SocketAddr> {
        Tokio::local_addr(listener)
    }

    fn accept(listener: &Self::Listener) -> impl Future<Output = io::Result<(Self::Stream, SocketAddr)>> + Send {
        Tokio::accept(listener)
    }

    fn connect(address: SocketAddr) -> impl Future<Output = io::Result<Self::Stream>> + Send {
        Tokio::connect(address)
    }

    fn resolve(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send {
        Tokio::resolve(host, port)
    }

    fn sleep_until(deadline: Instant) -> impl Future<Output = ()> + Send {
        Tokio::sleep_until(deadline)
    }

    fn spawn(task: impl Future<Output = ()> + Send + 'static) {
        Tokio::spawn(task);
    }
}

impl DatagramSocket for Own {
    fn poll_receive(&self, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        Poll::Pending
    }

    fn send(&self, _: &[u8], _: SocketAddr) -> io::Result<()> {
        Ok(())
    }
}

impl Network for Own {
    type Listener = ();

    fn local_addr(&self) -> SocketAddr {
        ([127, 0, 0, 1], 0).into()
    }

    fn has_certificates(&self) -> bool {
        false
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<((), SocketAddr)> {
        Ok(((), address))
    }

    async fn accept(&self, (): &mut ()) -> io::Result<(NetworkStream, SocketAddr)> {
        std::future::pending().await
    }

    async fn connect(&self, _: &Destination) -> io::Result<NetworkStream> {
        std::future::pending().await
    }
}

fn a_node_runs_on_it(builder: tidings_driver::Builder<Own>) {
    drop(builder.start());
}
