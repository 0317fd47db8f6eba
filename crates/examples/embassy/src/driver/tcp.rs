//! The TCP sockets. embassy-net has no backlog and no sockets on demand, so each of a fixed number has its own task.

use core::cell::Cell;
use core::future::pending;
use core::net::SocketAddrV4;

use embassy_executor::Spawner;
use embassy_futures::select::{Either, select};
use embassy_net::Stack;
use embassy_net::tcp::{ConnectError, Error, TcpReader, TcpSocket, TcpWriter};
use embassy_time::{Duration, with_timeout};
use tidings_core::{Bytes, ConnectionId, Outcome};

use super::{Driver, PORT, Signal, socket_addr};

/// While all of these are in use, the stack refuses connections, which peers take for a sign of a killed process. One
/// usually holds the idle connection of the member that watches this one.
const LISTENERS: usize = 4;

/// One of these usually holds the idle connection to the member that this one watches.
const DIALLERS: usize = 3;

pub(super) const SOCKETS: usize = LISTENERS + DIALLERS;

/// The size of a socket's buffer in each direction.
const BUFFER_BYTES: usize = 2_048;

/// How long a listener waits for a caller to complete TCP's handshake. The stack would wait for ever.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a socket waits for the peer to acknowledge its last bytes.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// What the driver's loop tells the task of one socket.
#[derive(Default)]
struct Slot {
    /// `None` while the socket is free.
    connection: Cell<Option<ConnectionId>>,
    dial: Signal<(ConnectionId, SocketAddrV4)>,
    /// The bytes to write, or `None` to shut down the sending side. The endpoint has at most one write pending.
    write: Signal<Option<Bytes>>,
    close: Signal<()>,
}

#[derive(Default)]
pub(super) struct Sockets {
    listeners: [Slot; LISTENERS],
    diallers: [Slot; DIALLERS],
}

impl Sockets {
    /// Fails if no socket is free. The endpoint does not hold that against the peer.
    pub(super) fn dial(&self, connection: ConnectionId, to: SocketAddrV4) -> Result<(), Outcome> {
        let slot = self.diallers.iter().find(|slot| slot.connection.get().is_none()).ok_or(Outcome::NotOpened)?;
        slot.connection.set(Some(connection));
        slot.dial.signal((connection, to));
        Ok(())
    }

    pub(super) fn write(&self, connection: ConnectionId, bytes: Bytes) {
        self.with(connection, |slot| slot.write.signal(Some(bytes)));
    }

    pub(super) fn finish(&self, connection: ConnectionId) {
        self.with(connection, |slot| slot.write.signal(None));
    }

    pub(super) fn close(&self, connection: ConnectionId) {
        self.with(connection, |slot| slot.close.signal(()));
    }

    fn with(&self, connection: ConnectionId, tell: impl FnOnce(&Slot)) {
        let mut slots = self.listeners.iter().chain(&self.diallers);
        if let Some(slot) = slots.find(|slot| slot.connection.get() == Some(connection)) {
            tell(slot);
        }
    }
}

pub(super) fn spawn_tasks(spawner: Spawner, stack: Stack<'static>, driver: &'static Driver) {
    for slot in &driver.sockets.listeners {
        spawner.spawn(listener(stack, driver, slot).expect("the pool has a task for each slot"));
    }
    for slot in &driver.sockets.diallers {
        spawner.spawn(dialler(stack, driver, slot).expect("the pool has a task for each slot"));
    }
}

#[embassy_executor::task(pool_size = LISTENERS)]
async fn listener(stack: Stack<'static>, driver: &'static Driver, slot: &'static Slot) {
    let (mut incoming, mut outgoing) = ([0; BUFFER_BYTES], [0; BUFFER_BYTES]);
    loop {
        let mut socket = TcpSocket::new(stack, &mut incoming, &mut outgoing);
        socket.set_timeout(Some(ACCEPT_TIMEOUT));
        if socket.accept(PORT).await.is_ok()
            && let Some(from) = socket.remote_endpoint()
            && let Some(connection) = driver.call(|endpoint, now| endpoint.accept(now, socket_addr(from)))
        {
            slot.connection.set(Some(connection));
            select(slot.close.wait(), serve(driver, slot, connection, &mut socket)).await;
        }
        release(slot, socket).await;
    }
}

#[embassy_executor::task(pool_size = DIALLERS)]
async fn dialler(stack: Stack<'static>, driver: &'static Driver, slot: &'static Slot) {
    let (mut incoming, mut outgoing) = ([0; BUFFER_BYTES], [0; BUFFER_BYTES]);
    loop {
        let (connection, to) = slot.dial.wait().await;
        let mut socket = TcpSocket::new(stack, &mut incoming, &mut outgoing);
        let connect_and_serve = async {
            let outcome = match socket.connect(to).await {
                Ok(()) => {
                    driver.call(|endpoint, now| endpoint.handle_connected(now, connection));
                    return serve(driver, slot, connection, &mut socket).await;
                }
                Err(ConnectError::ConnectionReset) => Outcome::Refused,
                Err(_) => Outcome::Unreachable,
            };
            driver.call(|endpoint, now| endpoint.handle_failed(now, connection, outcome));
        };
        select(slot.close.wait(), connect_and_serve).await;
        release(slot, socket).await;
    }
}

/// Reads and writes until the connection fails. It sets no timeout, because the endpoint has its own.
async fn serve(driver: &Driver, slot: &Slot, connection: ConnectionId, socket: &mut TcpSocket<'_>) {
    socket.set_timeout(None);
    socket.set_nagle_enabled(false);
    let (reader, writer) = socket.split();
    let ended = select(read(driver, connection, reader), write(driver, slot, connection, writer)).await;
    if let Either::Second(Ok(())) = ended {
        socket.close();
        read(driver, connection, socket.split().0).await;
    }
    driver.call(|endpoint, now| endpoint.handle_failed(now, connection, Outcome::Failed));
}

/// Passes on all bytes and the end of the stream. Returns only if reading fails.
async fn read(driver: &Driver, connection: ConnectionId, mut reader: TcpReader<'_>) {
    let mut buffer = [0; 512];
    while let Ok(len) = reader.read(&mut buffer).await {
        driver.call(|endpoint, now| endpoint.handle_read(now, connection, &buffer[..len]));
        if len == 0 {
            return pending().await;
        }
    }
}

/// Writes until the endpoint finishes the stream.
async fn write(driver: &Driver, slot: &Slot, connection: ConnectionId, mut writer: TcpWriter<'_>) -> Result<(), Error> {
    while let Some(mut bytes) = slot.write.wait().await {
        while !bytes.is_empty() {
            let written = writer.write(&bytes).await?;
            bytes = bytes.slice(written..);
        }
        driver.call(|endpoint, now| endpoint.handle_written(now, connection));
    }
    Ok(())
}

/// Closes a socket, and frees its slot. Unlike a kernel, the stack forgets the unsent bytes of a socket that is dropped.
async fn release(slot: &Slot, mut socket: TcpSocket<'_>) {
    socket.close();
    _ = with_timeout(CLOSE_TIMEOUT, socket.flush()).await;
    // A peer that is still sending would wait for ever for room in the buffer.
    if socket.may_recv() {
        socket.abort();
        _ = with_timeout(CLOSE_TIMEOUT, socket.flush()).await;
    }

    slot.write.reset();
    slot.close.reset();
    slot.connection.set(None);
}
