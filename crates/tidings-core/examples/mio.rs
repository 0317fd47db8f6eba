//! A complete driver on mio: one thread, and no async code.
//!
//! ```sh
//! cargo run -p tidings-core --features key --example mio -- \
//!     --name a --listen 127.0.0.1:7001 --seed 127.0.0.1:7000 --key-file cluster.key
//! ```
//!
//! It prints the cluster's events and the messages that it gets, follows changes of the key file, and leaves on Ctrl-C.
//! It resolves no host names. With `--share KEY=VALUE`, it joins the shared map, prints its changes, and sets that key.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, clippy::print_stdout, reason = "a driver does the I/O")]

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::ErrorKind::{ConnectionAborted, Interrupted, NotConnected, WouldBlock};
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use mio::net::{TcpListener, TcpStream, UdpSocket};
use mio::{Events, Interest, Poll, Token};
#[cfg(target_os = "linux")]
use socket2::{Domain, Socket, Type};
use tidings_core::rand_core::UnwrapErr;
use tidings_core::{
    Bytes, Config, ConnectionId, Endpoint, EndpointConfig, EventKind, Instant, Keys, NodeId, Outcome, Output,
};

const USAGE: &str = "usage: mio --name NAME --listen IP:PORT [--cluster-id ID] [--seed IP:PORT]... [--key-file PATH] [--share KEY=VALUE]";
const LISTENER: Token = Token(usize::MAX - 1);
const DATAGRAMS: Token = Token(usize::MAX - 2);
/// How long the listener rests after an error, such as too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

fn main() -> ExitCode {
    let Err(error) = run() else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

fn run() -> Result<(), Box<dyn Error>> {
    let mut name = None;
    let mut listen = None;
    let mut cluster_id = None;
    let mut seeds = Vec::new();
    let mut key_file = None;
    let mut shared = None;
    let mut arguments = std::env::args().skip(1);
    while let Some(flag) = arguments.next() {
        let value = arguments.next().ok_or(USAGE)?;
        let address = value.parse::<SocketAddr>().map_err(|_| format!("{flag} is {value}; write IP:PORT"));
        match flag.as_str() {
            "--name" => name = Some(value),
            "--listen" => listen = Some(address?),
            "--cluster-id" => cluster_id = Some(value),
            "--seed" => seeds.push(address?.into()),
            "--key-file" => key_file = Some(value),
            "--share" => shared = Some(value),
            _ => return Err(USAGE.into()),
        }
    }

    let poll = Poll::new()?;
    let mut listener = TcpListener::bind(listen.ok_or(USAGE)?)?;
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(&listener).set_tcp_mss(EndpointConfig::MAX_SEGMENT_BYTES)?;
    let address = listener.local_addr()?;
    let mut udp = UdpSocket::bind(address)?;
    poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
    poll.registry().register(&mut udp, DATAGRAMS, Interest::READABLE)?;

    let generation = u64::try_from(UNIX_EPOCH.elapsed()?.as_nanos())?;
    let mut config = EndpointConfig::new(Config::new(NodeId::new(name.ok_or(USAGE)?, generation, address.into())));
    config.node.cluster_id = cluster_id.unwrap_or(config.node.cluster_id);
    config.node.seeds = seeds;
    config.keys = key_file.as_deref().map(read_keys).transpose()?;
    let mut endpoint = Endpoint::new(config, now(), UnwrapErr(getrandom::SysRng))?;
    let shared = shared.as_deref().map(|pair| pair.split_once('=').ok_or(USAGE)).transpose()?;
    if shared.is_some() {
        endpoint.enable_shared_map(now(), &[])?;
    }

    println!("listening on {address}");
    let driver = Driver {
        endpoint,
        poll,
        events: Events::with_capacity(256),
        listener,
        udp,
        connections: BTreeMap::new(),
        ready: BTreeSet::new(),
        accept_again_at: None,
        shared: shared.map(|(key, value)| (key.to_owned(), value.to_owned())),
        has_left: false,
    };
    driver.run(key_file.as_deref())
}

fn now() -> Instant {
    static START: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
    Instant::ZERO + START.elapsed()
}

fn read_keys(path: &str) -> Result<Keys, Box<dyn Error>> {
    Ok(std::fs::read_to_string(path).map_err(|error| format!("--key-file: {error}"))?.parse()?)
}

/// Limits the segments of an established connection, where the system does not take the limit earlier.
fn limit_segments(_stream: &TcpStream) {
    // macOS refuses if the segments are smaller already.
    #[cfg(all(unix, not(target_os = "linux")))]
    let _ = socket2::SockRef::from(_stream).set_tcp_mss(EndpointConfig::MAX_SEGMENT_BYTES);
}

struct Driver {
    endpoint: Endpoint,
    poll: Poll,
    events: Events,
    listener: TcpListener,
    udp: UdpSocket,
    connections: BTreeMap<ConnectionId, Connection>,
    /// The sockets that may have more to do. Each gets one read per turn, so that a flood starves nothing else.
    ready: BTreeSet<Token>,
    /// mio reports waiting connections only once, so after an error the driver has to come back by itself.
    accept_again_at: Option<Instant>,
    /// The shared key to set, and its value.
    shared: Option<(String, String)>,
    has_left: bool,
}

struct Connection {
    stream: TcpStream,
    token: Token,
    is_connecting: bool,
    unwritten: Bytes,
}

impl Driver {
    fn run(mut self, key_file: Option<&str>) -> Result<(), Box<dyn Error>> {
        let must_leave = Arc::new(AtomicBool::new(false));
        signal_hook::flag::register(signal_hook::consts::SIGINT, Arc::clone(&must_leave))?;
        signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&must_leave))?;
        let mut buffer = vec![0; 65_536];
        let mut next_reload = now();
        while !self.has_left {
            self.read_messages();
            while let Some(output) = self.endpoint.poll_output(now()) {
                self.carry_out(output)?;
            }
            self.wait_for_sockets(self.endpoint.poll_timeout())?;
            for token in std::mem::take(&mut self.ready) {
                self.serve(token, &mut buffer);
            }
            self.endpoint.handle_timeout(now());

            if must_leave.swap(false, Ordering::Relaxed) {
                self.endpoint.node_mut().leave(now());
            }
            if let Some(path) = key_file
                && now() >= next_reload
            {
                next_reload = now() + Duration::from_secs(1);
                self.reload_keys(path).unwrap_or_else(|error| eprintln!("keeping the current keys: {error}"));
            }
        }
        Ok(())
    }

    fn read_messages(&mut self) {
        while let Some(message) = self.endpoint.node_mut().receive(now()) {
            println!("{} says {:?}", message.from.name(), String::from_utf8_lossy(&message.body));
        }
    }

    /// Waits until a socket is ready, or until `deadline`.
    fn wait_for_sockets(&mut self, deadline: Instant) -> io::Result<()> {
        let deadline = if self.ready.is_empty() && !self.has_left { deadline } else { now() };
        let deadline = self.accept_again_at.map_or(deadline, |at| at.min(deadline));
        match self.poll.poll(&mut self.events, Some(deadline.saturating_duration_since(now()))) {
            Err(error) if error.kind() != Interrupted => return Err(error),
            _ => self.ready.extend(self.events.iter().map(|event| event.token())),
        }
        if self.accept_again_at.take_if(|at| *at <= now()).is_some() {
            self.ready.insert(LISTENER);
        }
        Ok(())
    }

    fn carry_out(&mut self, output: Output) -> Result<(), Box<dyn Error>> {
        match output {
            Output::Datagram { to, bytes } => {
                if let Some(to) = to.to_socket_addr() {
                    let _ = self.udp.send_to(&bytes, to);
                }
            }
            Output::Connect { connection, to, .. } => match to.to_socket_addr() {
                Some(to) => self.connect(connection, to).unwrap_or_else(|error| self.fail(connection, &error)),
                None => self.endpoint.handle_failed(now(), connection, Outcome::Unresolved),
            },
            Output::Write { connection, bytes } => {
                if let Some(connection) = self.connections.get_mut(&connection) {
                    connection.unwritten = bytes;
                    self.ready.insert(connection.token);
                }
            }
            Output::Finish { connection } => {
                if let Some(connection) = self.connections.get(&connection) {
                    let _ = connection.stream.shutdown(Shutdown::Write);
                }
            }
            Output::Close { connection } => drop(self.connections.remove(&connection)),
            Output::Event(event) => {
                println!("{:#}", event.kind);
                self.has_left |= matches!(event.kind, EventKind::LeaveFinished { .. });
            }
            Output::SharedMapOpened => {
                if let Some((key, value)) = &self.shared {
                    self.endpoint.set_shared(now(), UNIX_EPOCH.elapsed()?, key, value)?;
                }
            }
            Output::SharedChange(change) => println!("shared key {} is {:?}", change.key, change.value),
            Output::Warning { peer, reason } => eprintln!("{peer}: {reason}"),
            _ => {}
        }
        Ok(())
    }

    fn connect(&mut self, id: ConnectionId, to: SocketAddr) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        let stream = {
            // Linux takes the segment size only before the handshake, which mio's own `connect` would start.
            let socket = Socket::new(Domain::for_address(to), Type::STREAM.nonblocking(), None)?;
            socket.set_tcp_mss(EndpointConfig::MAX_SEGMENT_BYTES)?;
            socket.set_tcp_user_timeout(Some(self.endpoint.node().config().exchange_timeouts.packet))?;
            match socket.connect(&to.into()) {
                Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => return Err(error),
                _ => TcpStream::from_std(socket.into()),
            }
        };
        #[cfg(not(target_os = "linux"))]
        let stream = TcpStream::connect(to)?;
        self.register(id, stream, true)
    }

    fn register(&mut self, id: ConnectionId, mut stream: TcpStream, is_connecting: bool) -> io::Result<()> {
        let token = Token(usize::try_from(id.0).map_err(io::Error::other)?);
        let _ = stream.set_nodelay(true);
        self.poll.registry().register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        self.connections.insert(id, Connection { stream, token, is_connecting, unwritten: Bytes::new() });
        Ok(())
    }

    fn serve(&mut self, token: Token, buffer: &mut [u8]) {
        match token {
            LISTENER => match self.listener.accept() {
                Ok((stream, from)) => {
                    if let Some(id) = self.endpoint.accept(now(), from) {
                        limit_segments(&stream);
                        self.register(id, stream, false).unwrap_or_else(|error| self.fail(id, &error));
                    }
                }
                Err(error) if error.kind() == WouldBlock => return,
                // Only this connection has failed.
                Err(error) if matches!(error.kind(), ConnectionAborted | Interrupted) => {}
                Err(_) => return self.accept_again_at = Some(now() + ACCEPT_PAUSE),
            },
            DATAGRAMS => match self.udp.recv_from(buffer) {
                Ok((length, from)) => self.endpoint.handle_datagram(now(), from, &mut buffer[..length]),
                Err(error) if error.kind() == WouldBlock => return,
                // Some systems report here that an earlier datagram was not delivered.
                Err(_) => {}
            },
            Token(number) => match self.transfer(ConnectionId(number as u64), buffer) {
                Ok(0) => return,
                Ok(_) => {}
                Err(error) if matches!(error.kind(), WouldBlock | NotConnected) => return,
                Err(error) => return self.fail(ConnectionId(number as u64), &error),
            },
        }
        self.ready.insert(token);
    }

    /// Completes a dial, writes what waits, and reads once. Returns the number of bytes read.
    fn transfer(&mut self, id: ConnectionId, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(connection) = self.connections.get_mut(&id) else { return Ok(0) };
        if connection.is_connecting {
            if let Some(error) = connection.stream.take_error()? {
                return Err(error);
            }
            connection.stream.peer_addr()?;
            connection.is_connecting = false;
            limit_segments(&connection.stream);
            self.endpoint.handle_connected(now(), id);
        }
        while !connection.unwritten.is_empty() {
            let count = connection.stream.write(&connection.unwritten)?;
            connection.unwritten = connection.unwritten.slice(count..);
            if connection.unwritten.is_empty() {
                self.endpoint.handle_written(now(), id);
            }
        }
        let count = connection.stream.read(buffer)?;
        self.endpoint.handle_read(now(), id, &buffer[..count]);
        Ok(count)
    }

    fn fail(&mut self, id: ConnectionId, error: &io::Error) {
        self.endpoint.handle_failed(now(), id, Outcome::from_io_error(error));
    }

    fn reload_keys(&mut self, path: &str) -> Result<(), Box<dyn Error>> {
        let keys = read_keys(path)?;
        if self.endpoint.keys().map(Keys::ids) != Some(keys.ids()) {
            self.endpoint.set_keys(now(), keys)?;
        }
        Ok(())
    }
}
