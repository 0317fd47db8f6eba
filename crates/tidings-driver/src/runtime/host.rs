//! Queries the operating system for this host's addresses and routes, and opens connections from a chosen address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};

use dns_lookup::{AddrInfoHints, getaddrinfo};
use socket2::{Domain, Socket, Type};

use crate::runtime::Runtime;
use crate::runtime::blocking::{blocking, detached};
use crate::runtime::segments::announce_segment_size;

/// Each address of this host, with the name of its interface.
pub(crate) fn interfaces() -> io::Result<Vec<(String, IpAddr)>> {
    Ok(if_addrs::get_if_addrs()?.into_iter().map(|interface| (interface.name, interface.addr.ip())).collect())
}

/// The source address of this host's route to `to`, with port 0. Connecting a UDP socket sends nothing.
pub(crate) fn route_source(to: SocketAddr) -> io::Result<SocketAddr> {
    let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(to)?;
    let mut source = socket.local_addr()?;
    source.set_port(0);
    Ok(source)
}

/// Implements [`Runtime::resolve`] with the system's resolver. The runtimes' own functions wait while their pool is full,
/// and tokio's delays the program's exit.
///
/// # Errors
///
/// Returns the resolver's error.
pub async fn resolve<R: Runtime>(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let name = (host.to_owned(), port);
    detached::<R, _>(move || Ok(name.to_socket_addrs()?.collect())).await
}

/// Implements [`Runtime::resolve_ipv4`] with the system's resolver.
///
/// # Errors
///
/// Returns the resolver's error.
pub async fn resolve_ipv4<R: Runtime>(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let host = host.to_owned();
    let hints = AddrInfoHints { address: Domain::IPV4.into(), socktype: Type::STREAM.into(), ..Default::default() };
    blocking::<R, _>(move || {
        let found = getaddrinfo(Some(&host), None, Some(hints))?;
        found.map(|info| Ok(SocketAddr::new(info?.sockaddr.ip(), port))).collect()
    })
    .await
}

/// Starts a non-blocking connect, for runtimes that cannot prepare the socket first. The stream becomes writable
/// when the attempt has finished, and `take_error` then returns any failure.
///
/// # Errors
///
/// Returns the system's error if the attempt fails at once.
pub fn begin_connect(source: Option<SocketAddr>, address: SocketAddr) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    announce_segment_size(&socket);
    if let Some(source) = source {
        socket.bind(&source.into())?;
    }

    match socket.connect(&address.into()) {
        #[cfg(unix)]
        Err(error) if error.raw_os_error() == Some(libc::EINPROGRESS) => {}
        #[cfg(not(unix))]
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
        result => result?,
    }
    Ok(socket.into())
}
