//! Type-erased access to the clock and network of the node's runtime.
//!
//! The router runs on tokio, but under turmoil the node has a simulated clock and network. Function pointers keep the
//! handlers from being generic, so they are compiled once.

use std::io;
use std::net::SocketAddr;
use std::time::Instant;

use futures_lite::future::Boxed;
use tidings_driver::Runtime;
use tidings_tokio::Address;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::compat::FuturesAsyncReadCompatExt;

type Io<T> = Boxed<io::Result<T>>;

pub(crate) trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

/// The functions of a [`Runtime`] that the router needs.
#[derive(Clone, Copy)]
pub(crate) struct NodeRuntime {
    pub(crate) now: fn() -> Instant,
    pub(crate) resolve: fn(Address) -> Io<Vec<SocketAddr>>,
    pub(crate) connect: fn(SocketAddr) -> Io<Box<dyn Connection>>,
}

impl NodeRuntime {
    pub(crate) fn of<R: Runtime>() -> NodeRuntime {
        NodeRuntime {
            now: R::now,
            resolve: |address| Box::pin(async move { R::resolve(address.host(), address.port()).await }),
            connect: |address| Box::pin(async move { Ok(Box::new(R::connect(address).await?.compat()) as _) }),
        }
    }
}
