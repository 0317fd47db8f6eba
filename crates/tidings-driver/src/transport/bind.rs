//! Binds a node's TCP listener and UDP socket to the same port.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tidings_core::Address;
use tracing::{info, warn};

use crate::error::start::StartError;
use crate::network::erased::{AnyListener, AnyNetwork};
use crate::runtime::{DatagramSocket, Runtime};
use crate::transport::Transport;

/// The maximum number of retries for finding a system-assigned port that is also free for UDP.
const MAX_PORT_RETRIES: usize = 16;

/// The sockets of a node's port.
pub(crate) struct Bound {
    pub(crate) listener: Box<dyn AnyListener>,
    pub(crate) local_addr: SocketAddr,
    /// `None`: the node uses TCP only.
    pub(crate) datagrams: Option<Box<dyn DatagramSocket>>,
    /// Another socket has the UDP port, and may release it later.
    pub(crate) is_udp_taken: bool,
}

impl Bound {
    /// Binds the sockets that `transport` needs to `address`.
    pub(crate) async fn new<R: Runtime>(
        network: &Arc<dyn AnyNetwork>,
        address: &Address,
        transport: Transport,
    ) -> Result<Bound, StartError> {
        let mut taken = Vec::new();
        loop {
            let (listener, local_addr) = bind::<R>(network, address).await?;
            if transport == Transport::Tcp {
                return Ok(Bound { listener, local_addr, datagrams: None, is_udp_taken: false });
            }

            let error = match network.bind_datagrams(local_addr).await {
                Ok(socket) => return Ok(Bound { listener, local_addr, datagrams: Some(socket), is_udp_taken: false }),
                Err(error) => error,
            };

            // Windows denies access to the ports in its excluded ranges, which differ between TCP and UDP.
            let is_taken = matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied);
            if is_taken && address.port() == 0 && taken.len() < MAX_PORT_RETRIES {
                // Keep this listener open, so that the system assigns a different port next time.
                taken.push(listener);
                continue;
            }

            if transport == Transport::Udp {
                return Err(StartError::Datagrams { address: local_addr.into(), source: error });
            }
            let is_udp_taken = error.kind() == io::ErrorKind::AddrInUse;
            if error.kind() == io::ErrorKind::Unsupported {
                info!(
                    "this node's runtime or network has no UDP, so it uses only TCP, which causes more traffic; \
                     implement bind_datagrams, or set the transport to TCP"
                );
            } else if !is_udp_taken {
                warn!(
                    "UDP port {local_addr} cannot be used ({error}): this node uses only TCP, which \
                     causes more traffic"
                );
            }
            return Ok(Bound { listener, local_addr, datagrams: None, is_udp_taken });
        }
    }
}

/// Binds to the first of the host's addresses that works.
async fn bind<R: Runtime>(
    network: &Arc<dyn AnyNetwork>,
    address: &Address,
) -> Result<(Box<dyn AnyListener>, SocketAddr), StartError> {
    let resolve_error = |source| StartError::Resolve { address: address.clone(), source };
    let candidates = R::resolve(address.host(), address.port()).await.map_err(resolve_error)?;
    let mut last = None;
    for candidate in candidates {
        match Arc::clone(network).bind(candidate).await {
            Ok(bound) => return Ok(bound),
            Err(error) => last = Some(error),
        }
    }
    Err(match last {
        Some(source) => StartError::Listen { address: address.clone(), source },
        None => resolve_error(io::Error::new(io::ErrorKind::NotFound, "the host has no address")),
    })
}
