//! Raw test peers, which can send bytes that an honest node never would.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;

use bytes::Bytes;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use tidings_driver::Runtime;
use tidings_driver::core::internal::Delta;
use tidings_driver::core::wire::aiocluster::{self, Digest, Message, NodeDigest, Packet};
use tidings_driver::core::wire::frame::{self, FrameDecoder};
use tidings_driver::core::{Address, DecodeLimits, NodeId, ReportedSettings};

use crate::wait::soon;

/// A loopback address with a port that the system chooses.
pub(crate) const ANY_PORT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// The longest packet that a test peer accepts, in bytes: more than any node of a scenario sends.
const MAX_PACKET_BYTES: usize = 32 << 20;

/// A raw connection to a node, driven by the test.
pub(crate) struct Peer<R: Runtime> {
    stream: R::Stream,
    decoder: FrameDecoder,
}

impl<R: Runtime> Peer<R> {
    pub(crate) async fn dial(address: SocketAddr) -> Peer<R> {
        let stream = soon::<R, _>("the node's port accepts", R::connect(address)).await.expect("the node listens");
        Peer::new(stream)
    }

    pub(crate) fn new(stream: R::Stream) -> Peer<R> {
        Peer { stream, decoder: FrameDecoder::new(MAX_PACKET_BYTES) }
    }

    /// Sends raw bytes. An error may only mean that the node has rightly closed the connection.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        soon::<R, _>("the bytes are sent", async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        })
        .await
    }

    /// Reads the node's next packet, or returns `None` if the node closes the connection.
    pub(crate) async fn packet(&mut self) -> Option<Packet> {
        let bytes = soon::<R, _>("the node's packet or the end", self.frame()).await?;
        let mut limits = DecodeLimits::default();
        limits.max_packet_bytes = MAX_PACKET_BYTES;
        Some(aiocluster::decode(&bytes, &limits).expect("the node sends packets").packet)
    }

    /// Reads exactly `count` bytes from the node.
    pub(crate) async fn bytes(&mut self, count: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; count];
        soon::<R, _>("the node's bytes", self.stream.read_exact(&mut bytes)).await?;
        Ok(bytes)
    }

    /// Waits until the node has closed the connection, whatever it sends before.
    pub(crate) async fn closed(&mut self) {
        let mut sink = [0; 1024];
        let end = async { while let Ok(1..) = self.stream.read(&mut sink).await {} };
        soon::<R, _>("the node closes the connection", end).await;
    }

    async fn frame(&mut self) -> Option<Bytes> {
        loop {
            let count = self.stream.read(self.decoder.space()).await.ok().filter(|count| *count > 0)?;
            if let Some(packet) = self.decoder.advance(count).expect("the node sends frames") {
                return Some(packet);
            }
        }
    }
}

/// Runs an exchange as an honest node would, and returns whether it completed.
pub(crate) async fn exchange<R: Runtime>(cluster_id: &str, address: SocketAddr) -> bool {
    let mut peer = Peer::<R>::dial(address).await;
    if peer.send(&framed(&syn(cluster_id))).await.is_err() {
        return false;
    }
    let Some(Packet { message: Message::SynAck { .. }, .. }) = peer.packet().await else { return false };
    let sent = peer.send(&framed(&packet(cluster_id, ack()))).await.is_ok();
    peer.closed().await;
    sent
}

/// Encodes a Syn from an unknown node named `stranger`.
pub(crate) fn syn(cluster_id: &str) -> Bytes {
    let entry = NodeDigest {
        node_id: NodeId::new("stranger", 1, Address::new("127.0.0.1", 9)),
        heartbeat: 1,
        last_gc_version: 0,
        max_version: 0,
        complete_version: None,
        run: None,
        released_version: None,
        silence_ms: None,
    };
    packet(cluster_id, Message::Syn { digest: Digest { entries: vec![entry], partial: false } })
}

pub(crate) fn ack() -> Message {
    Message::Ack { delta: Delta::default() }
}

pub(crate) fn packet(cluster_id: &str, message: Message) -> Bytes {
    aiocluster::encode(&Packet {
        cluster_id: Arc::from(cluster_id),
        protocol_revision: 0,
        settings: ReportedSettings::default(),
        dialect: None,
        message,
    })
}

pub(crate) fn framed(packet: &[u8]) -> Bytes {
    frame::encode(packet).expect("a packet of a test is neither empty nor huge")
}

/// Returns a listener and its address. The kernel completes connections to it, but nothing ever answers.
pub(crate) fn silent_listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind(ANY_PORT).expect("a free port");
    listener.set_nonblocking(true).expect("a socket can be non-blocking");
    let address = listener.local_addr().expect("a bound address");
    (listener, address)
}

/// Returns an address where nobody listens. It uses port 1, since another test could take a recently freed port.
pub(crate) fn nobody() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 1))
}
