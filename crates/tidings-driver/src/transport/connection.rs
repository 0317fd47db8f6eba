//! Sending and receiving packets on one TCP connection.

use std::io;
use std::time::SystemTime;

use bytes::Bytes;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use tidings_core::internal::streams::Records;
use tidings_core::internal::{Keeping, Link, LinkPhase, Reply};
use tidings_core::wire::frame::HEADER_LEN;
use tidings_core::{Instant, LinkError, PeerIdentity};

use crate::encryption::{Credential, Protection};
use crate::error::failure::Failure;
use crate::network::stream::Stream;
use crate::stats::{Counter, Counters};

/// The number of bytes in one exchange, including length prefixes.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) sent: Counter,
    pub(crate) received: Counter,
}

/// A connection after its handshake.
pub(crate) struct Secured {
    pub(crate) connection: Connection,
    pub(crate) identity: PeerIdentity,
    pub(crate) expiry: Option<Expiry>,
}

/// When the peer's certificate expires.
#[derive(Clone, Copy)]
pub(crate) struct Expiry {
    pub(crate) by_node_clock: Instant,
    /// The wall clock may be set forward, unlike the node's.
    pub(crate) by_wall_clock: Option<SystemTime>,
}

/// A stream and its [`Link`]. The caller handles timeouts.
pub(crate) struct Connection {
    stream: Stream,
    link: Link,
}

impl Connection {
    pub(crate) fn new(stream: Stream, link: Link) -> Connection {
        Connection { stream, link }
    }

    pub(crate) fn link(&self) -> &Link {
        &self.link
    }

    /// Runs the handshake with the encryption key, if the link has one.
    pub(crate) async fn handshake(&mut self) -> Result<(), Failure> {
        loop {
            let progress = self.link.handshake();
            let written = self.write().await;
            progress?;
            written.map_err(|_| LinkError::HandshakeEnded)?;
            if self.link.phase() != LinkPhase::Handshake {
                return Ok(());
            }
            self.read().await.map_err(|_| self.link.end_of_stream())?;
        }
    }

    /// Sends the packet that opens an exchange.
    pub(crate) async fn open(&mut self, counters: &Counters, traffic: &Traffic, packet: &[u8]) -> Result<(), Failure> {
        self.link.open(packet)?;
        self.write_packet(counters, traffic, packet).await
    }

    /// Sends the node's reply to the last packet.
    pub(crate) async fn reply(
        &mut self,
        counters: &Counters,
        traffic: &Traffic,
        reply: &Reply,
        keeping: Keeping,
    ) -> Result<(), Failure> {
        self.link.reply(reply, keeping)?;
        match &reply.packet {
            Some(packet) => self.write_packet(counters, traffic, packet).await,
            None => Ok(()),
        }
    }

    /// Closes the sending side, so that the peer does not wait for its deadline. Errors are ignored, because everything
    /// has been sent. Returns the stream, from which the peer's TLS close notification may still have to be read.
    pub(crate) async fn finish(mut self) -> Stream {
        let _ = self.stream.close().await;
        self.stream
    }

    /// Returns the stream, which carries no more packets.
    pub(crate) fn into_stream(self) -> Stream {
        self.stream
    }

    /// Prepares for becoming a program's stream, whose bytes may follow the peer's next packet directly. Returns what the
    /// peer has shown in its handshake.
    pub(crate) fn expect_records(&mut self, protection: &Protection) -> Credential {
        self.link.expect_records();
        protection.adopt(&mut self.stream, &self.link)
    }

    /// Returns the parts of a program's stream.
    pub(crate) fn into_records(self) -> Result<(Stream, Records), Failure> {
        Ok((self.stream, self.link.into_records()?))
    }

    /// Receives the peer's next packet. If the future is dropped, the next call continues with the same packet.
    pub(crate) async fn receive(&mut self, counters: &Counters, traffic: &Traffic) -> Result<Bytes, Failure> {
        loop {
            let before = self.link.bytes_received();
            let packet = self.link.poll_packet();
            let count = self.link.bytes_received() - before;
            counters.bytes_received.add(count);
            traffic.received.add(count);
            if let Some(packet) = packet? {
                return Ok(packet);
            }
            self.read().await?;
        }
    }

    async fn read(&mut self) -> Result<(), Failure> {
        let count = self.stream.read(self.link.space()).await?;
        if count == 0 {
            return Err(self.link.end_of_stream().into());
        }
        self.link.advance(count);
        Ok(())
    }

    /// Writes what the link has made of `packet`, and counts it.
    async fn write_packet(&mut self, counters: &Counters, traffic: &Traffic, packet: &[u8]) -> Result<(), Failure> {
        self.write().await?;
        let count = (HEADER_LEN + packet.len()) as u64;
        counters.bytes_sent.add(count);
        traffic.sent.add(count);
        Ok(())
    }

    async fn write(&mut self) -> io::Result<()> {
        if let Some(bytes) = self.link.poll_write() {
            self.stream.write_all(&bytes).await?;
            self.stream.flush().await?;
        }
        Ok(())
    }
}
