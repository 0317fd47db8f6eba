//! Waits for a UDP port that another socket had when the node started.

use std::sync::Arc;
use std::time::Duration;

use tidings_core::internal::NodeIo;
use tracing::info;

use crate::node::Shared;
use crate::notices::Topic;
use crate::runtime::Runtime;
use crate::transport::port::Port;

const UDP_RETRY_INTERVAL: Duration = Duration::from_secs(1);

const UDP_TAKEN: Topic = Topic {
    code: "udp-port-taken",
    advice: "this node takes the port as soon as it is free; 'ss -uanp' shows which program has it, and \
             net.ipv4.ip_local_reserved_ports keeps outgoing sockets off it",
};

/// Reports that the node's UDP port is in use. Returns the task that takes the port once it is free, and from then on has
/// the node send datagrams of up to `max_bytes`.
pub(crate) fn take_udp_port<R: Runtime>(
    shared: Arc<Shared>,
    port: Arc<Port>,
    max_bytes: usize,
) -> impl Future<Output = ()> + Send {
    let address = shared.local_addr;
    let problem = format!(
        "UDP port {address} cannot be used (another socket has it): this node uses only TCP, which causes more traffic"
    );
    shared.span.in_scope(|| shared.notices.set(R::now(), UDP_TAKEN, Some(problem)));

    async move {
        let socket = loop {
            R::sleep(UDP_RETRY_INTERVAL).await;
            if let Ok(socket) = shared.network.bind_datagrams(address).await {
                break socket;
            }
        };
        port.set_udp(socket);
        shared.with_node(|node, now| node.set_max_datagram_bytes(now, max_bytes));
        // The gossip loop has yet to poll this socket.
        shared.wake.notify(usize::MAX);
        shared.notices.set(R::now(), UDP_TAKEN, None);
        info!("UDP port {address} has become free, and this node now uses it");
    }
}
