//! Receives queries over UDP and TCP, and sends their responses.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::Responder;
use super::protocol::{MAX_QUERY_BYTES, Transport};
use super::udp::{Client, Udp};

/// Beyond this number of TCP connections, the oldest is closed. So idle ones cannot lock a client out.
pub(super) const MAX_CONNECTIONS: usize = 128;
/// Time limit for the next query on a connection, and for sending its response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The most queries over UDP that wait for a host name. Further ones get what is known.
const MAX_WAITING: usize = 256;
/// How many ports to try for port 0. One that is free for TCP may be in use for UDP.
const MAX_BIND_ATTEMPTS: usize = 16;
/// Delay after a failure of a socket, for example when file descriptors run out.
const PAUSE: Duration = Duration::from_millis(100);

/// A UDP socket and a TCP listener on one port.
pub(super) struct Sockets {
    pub(super) address: SocketAddr,
    udp: Arc<Udp>,
    tcp: TcpListener,
}

impl Sockets {
    pub(super) async fn bind(wanted: SocketAddr) -> io::Result<Sockets> {
        let mut attempts = 1;
        loop {
            let tcp = TcpListener::bind(wanted).await?;
            let address = tcp.local_addr()?;
            match Udp::bind(address).await {
                Ok(udp) => return Ok(Sockets { address, udp: Arc::new(udp), tcp }),
                Err(_) if wanted.port() == 0 && attempts < MAX_BIND_ATTEMPTS => attempts += 1,
                Err(error) => return Err(error),
            }
        }
    }

    pub(super) async fn serve(&self, responder: &Responder) {
        tokio::join!(self.serve_udp(responder), self.serve_tcp(responder));
    }

    async fn serve_udp(&self, responder: &Responder) {
        // Room for any datagram, since Windows fails to receive one that is longer than the buffer.
        let mut buffer = vec![0; usize::from(u16::MAX)];
        let mut waiting = JoinSet::new();
        loop {
            let (queries, client) = match self.udp.receive(&mut buffer).await {
                Ok(received) => received,
                // This is how Windows reports that an earlier client has gone.
                Err(error) if error.kind() == ErrorKind::ConnectionReset => continue,
                Err(error) => {
                    warn!(%error, "cannot receive a DNS query; retrying after a pause");
                    sleep(PAUSE).await;
                    continue;
                }
            };

            let is_local = client.address.ip().to_canonical().is_loopback();
            let transport = if is_local { Transport::LocalUdp } else { Transport::Udp };
            for query in queries {
                let draft = responder.draft(query, transport);
                while waiting.try_join_next().is_some() {}
                if !draft.is_incomplete || waiting.len() >= MAX_WAITING {
                    send(&self.udp, responder.finish(draft), client).await;
                    continue;
                }

                let (responder, udp, query) = (responder.clone(), Arc::clone(&self.udp), query.to_vec());
                waiting.spawn(async move {
                    let draft = responder.complete(draft, &query, transport).await;
                    send(&udp, responder.finish(draft), client).await;
                });
            }
        }
    }

    async fn serve_tcp(&self, responder: &Responder) {
        let mut connections = JoinSet::new();
        let mut by_age: VecDeque<AbortHandle> = VecDeque::new();
        loop {
            let stream = match self.tcp.accept().await {
                Ok((stream, _)) => stream,
                Err(error) => {
                    warn!(%error, "cannot accept a DNS connection; retrying after a pause");
                    sleep(PAUSE).await;
                    continue;
                }
            };

            while connections.try_join_next().is_some() {}
            by_age.retain(|task| !task.is_finished());
            if by_age.len() >= MAX_CONNECTIONS
                && let Some(oldest) = by_age.pop_front()
            {
                oldest.abort();
                // Wait for a socket to close, so that a flood cannot starve gossip of descriptors.
                connections.join_next().await;
            }

            by_age.push_back(connections.spawn(converse(stream, responder.clone())));
        }
    }
}

async fn send(udp: &Udp, response: Option<Vec<u8>>, client: Client) {
    if let Some(response) = response
        && let Err(error) = udp.send(&response, client).await
    {
        debug!(%error, client = %client.address, "cannot send a DNS response");
    }
}

/// Answers the queries of a connection in their order, until it ends, fails or falls silent.
async fn converse(mut stream: TcpStream, responder: Responder) {
    // Nagle's algorithm would delay the responses to pipelined queries.
    let _ = stream.set_nodelay(true);
    while let Ok(Ok(())) = timeout(CONNECTION_TIMEOUT, answer_next(&mut stream, &responder)).await {}
}

/// Over TCP, each message follows its length.
async fn answer_next(stream: &mut TcpStream, responder: &Responder) -> io::Result<()> {
    // The beginning of an overlong query is enough for its error.
    let length = usize::from(stream.read_u16().await?);
    let mut query = vec![0; length.min(MAX_QUERY_BYTES + 1)];
    stream.read_exact(&mut query).await?;

    let draft = responder.draft(&query, Transport::Tcp);
    let draft = responder.complete(draft, &query, Transport::Tcp).await;
    let response = responder.finish(draft).ok_or(ErrorKind::InvalidData)?;

    let prefix = u16::try_from(response.len()).map_err(io::Error::other)?.to_be_bytes();
    stream.write_all(&[&prefix[..], &response].concat()).await?;
    if query.len() < length { Err(ErrorKind::InvalidData.into()) } else { Ok(()) }
}
