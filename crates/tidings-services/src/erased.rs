//! A node's handle without the type of its runtime, so that the code that stores it is compiled once.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Instant;

use futures_lite::io::Cursor;
use tidings_driver::Runtime;

/// The result of `Cluster::retyped`.
pub(crate) type Cluster = tidings_driver::Cluster<Erased>;

/// Stands for any runtime. A handle takes its clock and timers from its node, so none of these functions is called.
pub(crate) enum Erased {}

impl Runtime for Erased {
    type Listener = Erased;
    type Stream = Cursor<Vec<u8>>;

    fn available() -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    async fn bind(_: SocketAddr) -> io::Result<Erased> {
        Err(ErrorKind::Unsupported.into())
    }

    fn local_addr(listener: &Erased) -> io::Result<SocketAddr> {
        match *listener {}
    }

    async fn accept(listener: &Erased) -> io::Result<(Self::Stream, SocketAddr)> {
        match *listener {}
    }

    async fn connect(_: SocketAddr) -> io::Result<Self::Stream> {
        Err(ErrorKind::Unsupported.into())
    }

    async fn resolve(_: &str, _: u16) -> io::Result<Vec<SocketAddr>> {
        Err(ErrorKind::Unsupported.into())
    }

    async fn sleep_until(_: Instant) {
        unreachable!("no node starts on this runtime");
    }

    fn spawn(_: impl Future<Output = ()> + Send + 'static) {
        unreachable!("no node starts on this runtime");
    }
}
