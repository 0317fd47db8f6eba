//! A complete driver on mio: one thread, and no async code.
//!
//! ```sh
//! cargo run -p tidings-core --features key --example mio -- \
//!     --name a --listen 127.0.0.1:7001 --seed 127.0.0.1:7000 --key-file cluster.key
//! ```
//!
//! It prints the cluster's events, follows changes of the key file, and leaves on Ctrl-C. It resolves no host names.
//! With `--share KEY=VALUE`, it joins the shared map, prints its changes, and sets that key.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, clippy::print_stdout, reason = "a driver does the I/O")]

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::ErrorKind::{Interrupted, NotConnected, WouldBlock};
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, UNIX_EPOCH};

use mio::net::{TcpListener, TcpStream, UdpSocket};
use mio::{Events, Interest, Poll, Token};
use tidings_core::rand_core::UnwrapErr;
use tidings_core::{
    Bytes, Config, ConnectionId, Endpoint, EndpointConfig, EventKind, Instant, Keys, NodeId, Outcome, Output,
};

const USAGE: &str = "usage: mio --name NAME --listen IP:PORT [--seed IP:PORT]... [--key-file PATH] [--share KEY=VALUE]";
const LISTENER: Token = Token(usize::MAX - 1);
const DATAGRAMS: Token = Token(usize::MAX - 2);

fn main() -> ExitCode {
    let Err(error) = run() else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

fn run() -> Result<(), Box<dyn Error>> {
    let mut name = None;
    let mut listen = None;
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
    config.node.seeds = seeds;
    config.keys = key_file.as_deref().map(read_keys).transpose()?;
    let mut endpoint = Endpoint::new(config, now(), UnwrapErr(getrandom::SysRng))?;
    let shared = shared.as_deref().map(|pair| pair.split_once('=').ok_or(USAGE)).transpose()?;
    if shared.is_some() {
        endpoint.enable_shared_map(now(), &[])?;
    }

    println!("listening on {address}");
    let driver = Driver { endpoint, poll, listener, udp, connections: BTreeMap::new(), ready: BTreeSet::new() };
    driver.run(key_file.as_deref(), shared)
}

fn now() -> Instant {
    static START: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
    Instant::ZERO + START.elapsed()
}

fn read_keys(path: &str) -> Result<Keys, Box<dyn Error>> {
    Ok(std::fs::read_to_string(path).map_err(|error| format!("--key-file: {error}"))?.parse()?)
}

struct Driver {
    endpoint: Endpoint,
    poll: Poll,
    listener: TcpListener,
    udp: UdpSocket,
    connections: BTreeMap<ConnectionId, Connection>,
    /// The sockets that may have more to do. Each gets one read per turn, so that a flood starves nothing else.
    ready: BTreeSet<Token>,
}

struct Connection {
    stream: TcpStream,
    token: Token,
    is_connecting: bool,
    unwritten: Bytes,
}

impl Driver {
    fn run(mut self, key_file: Option<&str>, shared: Option<(&str, &str)>) -> Result<(), Box<dyn Error>> {
        let must_leave = Arc::new(AtomicBool::new(false));
        signal_hook::flag::register(signal_hook::consts::SIGINT, Arc::clone(&must_leave))?;
        signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&must_leave))?;
        let mut events = Events::with_capacity(256);
        let mut buffer = vec![0; 65_536];
        let mut next_reload = now();
        loop {
            while let Some(output) = self.endpoint.poll_output(now()) {
                if let Output::Event(event) = &output {
                    println!("{:#}", event.kind);
                    if matches!(event.kind, EventKind::LeaveFinished { .. }) {
                        return Ok(());
                    }
                }
                if let (Output::SharedMapOpened, Some((key, value))) = (&output, shared) {
                    self.endpoint.set_shared(now(), UNIX_EPOCH.elapsed()?, key, value)?;
                }
                self.carry_out(output);
            }
            let wake_at = if self.ready.is_empty() { self.endpoint.poll_timeout() } else { now() };
            match self.poll.poll(&mut events, Some(wake_at.saturating_duration_since(now()))) {
                Err(error) if error.kind() != Interrupted => return Err(error.into()),
                _ => self.ready.extend(events.iter().map(|event| event.token())),
            }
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
    }

    fn carry_out(&mut self, output: Output) {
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
            Output::SharedChange(change) => println!("shared key {} is {:?}", change.key, change.value),
            Output::Warning { peer, reason } => eprintln!("{peer}: {reason}"),
            _ => {}
        }
    }

    fn connect(&mut self, id: ConnectionId, to: SocketAddr) -> io::Result<()> {
        let stream = TcpStream::connect(to)?;
        #[cfg(target_os = "linux")]
        socket2::SockRef::from(&stream)
            .set_tcp_user_timeout(Some(self.endpoint.node().config().exchange_timeouts.packet))?;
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
            LISTENER => {
                let Ok((stream, from)) = self.listener.accept() else { return };
                if let Some(id) = self.endpoint.accept(now(), from) {
                    self.register(id, stream, false).unwrap_or_else(|error| self.fail(id, &error));
                }
            }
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
