//! The steps that check a runtime's resolver and sockets.

use std::future::poll_fn;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};

use futures_lite::future::{poll_once, try_zip};
use futures_lite::{AsyncReadExt, AsyncWriteExt};

use super::{MOMENT, require};
use crate::runtime::{DatagramSocket, Runtime};

const ANY_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));
/// How often to try what another process can disturb, by taking a port or by inheriting a socket for a moment.
const ATTEMPTS: usize = 16;

pub(super) async fn names<R: Runtime>() -> io::Result<()> {
    for address in [SocketAddr::from((Ipv4Addr::LOCALHOST, 7)), SocketAddr::from((Ipv6Addr::LOCALHOST, 8))] {
        let found = R::resolve(&address.ip().to_string(), address.port()).await;
        require(found.is_ok_and(|found| found == [address]), "an IP address must resolve to itself, with the port")?;
    }
    let found = R::resolve("localhost", 9).await?;
    require(!found.is_empty() && found.iter().all(|it| it.port() == 9), "a name must resolve, with the port")
}

pub(super) async fn streams<R: Runtime>() -> io::Result<()> {
    let listener = R::bind(ANY_PORT).await?;
    let address = R::local_addr(&listener)?;
    require(address.port() != 0, "local_addr must have the port that the system chose")?;

    // Nodes often drop a pending `accept`, and the listener must still work afterwards.
    require(poll_once(R::accept(&listener)).await.is_none(), "accept must wait for a connection")?;
    let ((mut accepted, peer), mut dialled) = try_zip(R::accept(&listener), R::connect(address)).await?;
    require(peer.ip().is_loopback() && peer != address, "accept must return the peer's address")?;
    #[cfg(unix)]
    for socket in [&accepted, &dialled].into_iter().filter_map(R::stream_fd) {
        require(socket2::SockRef::from(&socket).tcp_nodelay()?, "both ends must set TCP_NODELAY")?;
    }

    // This is more than the system buffers, so both sides have to wait.
    let (sent, mut received) = (vec![7; 8 << 20], Vec::new());
    let send = async move {
        dialled.write_all(&sent).await?;
        dialled.flush().await.map(|()| sent)
    };
    let (_, sent) = try_zip(accepted.read_to_end(&mut received), send).await?;
    require(received == sent, "a stream must deliver all that was flushed before it was dropped")?;

    drop((listener, accepted));
    for _ in 0..ATTEMPTS {
        match R::connect(address).await {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return Ok(()),
            _ => R::sleep(MOMENT).await,
        }
    }
    require(false, "a dropped listener must free its port, and connect must then fail with the kind ConnectionRefused")
}

pub(super) async fn datagrams<R: Runtime>() -> io::Result<()> {
    let ((one, from), (two, to)) = (bind_datagrams::<R>().await?, bind_datagrams::<R>().await?);
    let mut buffer = [0; 64];
    for datagram in [&b"first"[..], b"and second"] {
        let send = async {
            R::sleep(MOMENT).await;
            one.send(datagram, to)
        };
        // The receiver is polled before the sender, so only its own wake-up completes it.
        let receive = poll_fn(|context| two.poll_receive(context, &mut buffer));
        let ((length, source), ()) = try_zip(receive, send).await?;
        require(
            buffer.get(..length) == Some(datagram) && source == from,
            "poll_receive must return a datagram's length and source",
        )?;
    }
    Ok(())
}

/// A datagram socket does not tell its address, so it takes the port of a listener, as in a node.
async fn bind_datagrams<R: Runtime>() -> io::Result<(Box<dyn DatagramSocket>, SocketAddr)> {
    let mut attempts = 1;
    loop {
        let listener = R::bind(ANY_PORT).await?;
        let address = R::local_addr(&listener)?;
        match R::bind_datagrams(address).await {
            Ok(socket) => return Ok((socket, address)),
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                return Err(io::Error::new(
                    error.kind(),
                    "the runtime has no UDP; implement it, or pass Transport::Tcp",
                ));
            }
            Err(error) if attempts == ATTEMPTS => return Err(error),
            Err(_) => attempts += 1,
        }
    }
}
