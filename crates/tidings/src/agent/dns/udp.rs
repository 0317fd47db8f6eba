//! A UDP socket that answers from the address that was asked.
//!
//! On a wildcard address, the kernel would choose the source by its routes, and clients drop answers from another.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::slice;

use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tracing::warn;

pub(super) struct Udp {
    socket: UdpSocket,
    /// Only for a wildcard address, since some sandboxes lack the socket options.
    state: Option<UdpSocketState>,
}

/// Where a query came from.
#[derive(Clone, Copy)]
pub(super) struct Client {
    pub(super) address: SocketAddr,
    asked: Option<IpAddr>,
}

impl Udp {
    pub(super) async fn bind(address: SocketAddr) -> io::Result<Udp> {
        if address.ip().to_canonical().is_unspecified() {
            let socket = UdpSocket::bind(address).await?;
            match UdpSocketState::new((&socket).into()) {
                Ok(state) => return Ok(Udp { socket, state: Some(state) }),
                Err(error) => {
                    warn!(%error, "DNS answers may come from another address than was asked; name one in dns.listen")
                }
            }
        }
        Ok(Udp { socket: UdpSocket::bind(address).await?, state: None })
    }

    /// Receives at least one datagram. The kernel may join those of one client, such as its queries for A and AAAA.
    pub(super) async fn receive<'a>(
        &self,
        buffer: &'a mut [u8],
    ) -> io::Result<(impl Iterator<Item = &'a [u8]> + use<'a>, Client)> {
        let mut meta = RecvMeta::default();
        if let Some(state) = &self.state {
            let receive =
                || state.recv((&self.socket).into(), &mut [IoSliceMut::new(buffer)], slice::from_mut(&mut meta));
            self.socket.async_io(Interest::READABLE, receive).await?;
        } else {
            (meta.len, meta.addr) = self.socket.recv_from(buffer).await?;
            meta.stride = meta.len;
        }

        let bytes = &buffer[..meta.len];
        let datagrams = bytes.chunks(meta.stride.max(1)).chain(bytes.is_empty().then_some(bytes));
        Ok((datagrams, Client { address: meta.addr, asked: meta.dst_ip }))
    }

    pub(super) async fn send(&self, contents: &[u8], client: Client) -> io::Result<()> {
        let Some(state) = &self.state else { return self.socket.send_to(contents, client.address).await.map(drop) };
        let transmit =
            Transmit { destination: client.address, src_ip: client.asked, contents, ecn: None, segment_size: None };
        self.socket.async_io(Interest::WRITABLE, || state.try_send((&self.socket).into(), &transmit)).await
    }
}

/// Only Linux has a second loopback address by default.
#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_datagram_is_answered_from_the_address_that_was_asked() {
        let server = Udp::bind(([0, 0, 0, 0], 0).into()).await.unwrap();
        let asked = SocketAddr::from(([127, 0, 0, 2], server.socket.local_addr().unwrap().port()));
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();

        // Segments that are sent together arrive joined.
        let state = UdpSocketState::new((&socket).into()).unwrap();
        for contents in b"onetwo".chunks(3 * state.max_gso_segments()) {
            let transmit = Transmit { destination: asked, src_ip: None, contents, ecn: None, segment_size: Some(3) };
            state.try_send((&socket).into(), &transmit).unwrap();
        }

        let mut expected = vec![b"two", b"one"];
        let mut buffer = [0; 16];
        while !expected.is_empty() {
            let (queries, client) = server.receive(&mut buffer).await.unwrap();
            for query in queries {
                assert_eq!(query, expected.pop().unwrap());
                server.send(query, client).await.unwrap();
                assert_eq!(socket.recv_from(&mut [0; 16]).await.unwrap(), (3, asked));
            }
        }
    }
}
