//! Binds a node's TCP listener and UDP socket to the same port.

use std::io;
use std::net::SocketAddr;

use tidings_core::Address;
use tracing::warn;

use crate::builder::error::StartError;
use crate::runtime::{DatagramSocket, Runtime};
use crate::transport::Transport;

/// The maximum number of retries for finding a system-assigned port that is also free for UDP.
const MOST_TRIED: usize = 16;

/// The sockets of a node's port.
pub(crate) struct Bound<R: Runtime> {
    pub(crate) listener: R::Listener,
    pub(crate) local_addr: SocketAddr,
    /// `None`: the node uses TCP only.
    pub(crate) datagrams: Option<Box<dyn DatagramSocket>>,
}

impl<R: Runtime> Bound<R> {
    /// Binds the sockets that `transport` needs to `address`.
    pub(crate) async fn new(address: &Address, transport: Transport) -> Result<Bound<R>, StartError> {
        let mut taken = Vec::new();
        loop {
            let (listener, local_addr) = bind::<R>(address).await?;
            if transport == Transport::Tcp {
                return Ok(Bound { listener, local_addr, datagrams: None });
            }
            let error = match R::bind_datagrams(local_addr).await {
                Ok(socket) => return Ok(Bound { listener, local_addr, datagrams: Some(socket) }),
                Err(error) => error,
            };
            // Windows denies access to the ports in its excluded ranges, which differ between TCP and UDP.
            let is_taken = matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied);
            if is_taken && address.port() == 0 && taken.len() < MOST_TRIED {
                // Keep this listener open, so that the system assigns a different port next time.
                taken.push(listener);
                continue;
            }
            if transport == Transport::Udp {
                return Err(StartError::Datagrams { address: local_addr.into(), source: error });
            }
            if error.kind() != io::ErrorKind::Unsupported {
                warn!(
                    "UDP port {local_addr} cannot be used ({error}): this node uses only TCP, which \
                     causes more traffic"
                );
            }
            return Ok(Bound { listener, local_addr, datagrams: None });
        }
    }
}

/// Binds to the first of the host's addresses that works.
async fn bind<R: Runtime>(address: &Address) -> Result<(R::Listener, SocketAddr), StartError> {
    let resolve_error = |source| StartError::Resolve { address: address.clone(), source };
    let candidates = R::resolve(address.host(), address.port()).await.map_err(resolve_error)?;
    let mut last = None;
    for candidate in candidates {
        let bound = R::bind(candidate).await.and_then(|listener| {
            let local_addr = R::local_addr(&listener)?;
            Ok((listener, local_addr))
        });
        match bound {
            Ok(bound) => return Ok(bound),
            Err(error) => last = Some(error),
        }
    }
    Err(match last {
        Some(source) => StartError::Listen { address: address.clone(), source },
        None => resolve_error(io::Error::new(io::ErrorKind::NotFound, "the host has no address")),
    })
}
