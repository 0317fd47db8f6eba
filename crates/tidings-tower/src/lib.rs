//! Load balancing and service discovery for tower and tonic, over a tidings cluster.
//!
//! With the feature `services`, `Balancer` spreads calls over the instances of a service, which agents or
//! tidings-services offer. With tonic, enable the feature `tonic` instead, and call `Balancer::grpc`. The README has
//! complete servers and clients.
//!
//! With the feature `streams`, `stream_connector` and `stream_incoming` run tonic over streams between members, so that it
//! needs no port or certificates of its own.
//!
//! For a balancer of your own, `discover_service` reports the instances as they come and go.
//!
//! [`discover()`] turns the stream of [`Cluster::changes`](tidings_driver::Cluster::changes) into a `Discover` of tower,
//! which `tower::balance::p2c::Balance` accepts. It works on any runtime, and spawns no task. With
//! [`hold`](Changes::hold), the balancer keeps its services if only gossip fails.
//!
//! ```
//! use std::net::SocketAddr;
//! use std::time::Duration;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = tidings_tokio::Cluster::builder("client").start().await?;
//! # fn connect_lazily(address: SocketAddr) {}
//! let servers = cluster.changes(|member| member.get("grpc").is_some()).keys(["grpc"]).hold(Duration::from_secs(3600));
//! let discover = tidings_tower::discover(servers, |member| {
//!     member.get("grpc").unwrap_or_default().parse::<SocketAddr>().map(connect_lazily)
//! });
//! # Ok(())
//! # }
//! ```
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "services")]
mod balancer;
#[cfg(feature = "services")]
mod service;
#[cfg(feature = "streams")]
mod streams;

use std::convert::Infallible;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use tidings_driver::{Change, Changes, Member};
use tower::discover;
use tracing::warn;

#[cfg(feature = "tonic")]
pub use self::balancer::grpc::Grpc;
#[cfg(feature = "services")]
pub use self::balancer::{Balancer, error::CallError, protocol::Opaque};
#[cfg(feature = "services")]
pub use self::service::{DiscoverService, discover_service};
#[cfg(feature = "streams")]
pub use self::streams::{stream_connector, stream_incoming};

/// Makes a service for each member of `changes`, keyed by the member's name.
///
/// `connect` is called when a member is added, and again when it is updated, which replaces its service. So choose the
/// [`keys`](Changes::keys) that `connect` reads, or every change of a key makes a new connection. `connect` must not
/// block: return a service that connects on first use.
///
/// If `connect` fails, for example because a member publishes a malformed address, the error is logged, and that member
/// has no service until its next update. Other members are not affected.
///
/// When the node stops, the stream ends without removing anything, so a balancer keeps its last services.
pub fn discover<F, S, E>(changes: Changes, connect: F) -> Discover<F>
where
    F: FnMut(&Member) -> Result<S, E>,
    E: fmt::Display,
{
    Discover { changes, connect }
}

/// The stream that [`discover()`] returns. It implements tower's trait `Discover`, and never fails.
#[must_use = "a stream that is dropped discovers nothing"]
pub struct Discover<F> {
    changes: Changes,
    connect: F,
}

// The closure is never pinned.
impl<F> Unpin for Discover<F> {}

impl<F, S, E> Discover<F>
where
    F: FnMut(&Member) -> Result<S, E>,
    E: fmt::Display,
{
    fn translate(&mut self, change: &Change) -> discover::Change<String, S> {
        let name = change.member().name().to_owned();
        if matches!(change, Change::Removed(_)) {
            return discover::Change::Remove(name);
        }
        match (self.connect)(change.member()) {
            Ok(service) => discover::Change::Insert(name, service),
            Err(error) => {
                warn!(member = name, %error, "cannot make a service for this member; it gets no requests");
                discover::Change::Remove(name)
            }
        }
    }
}

impl<F, S, E> Stream for Discover<F>
where
    F: FnMut(&Member) -> Result<S, E>,
    E: fmt::Display,
{
    type Item = Result<discover::Change<String, S>, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let change = Pin::new(&mut self.changes).poll_next(context);
        change.map(|change| change.map(|change| Ok(self.translate(&change))))
    }
}

impl<F> fmt::Debug for Discover<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Discover").field("changes", &self.changes).finish_non_exhaustive()
    }
}
