//! Gives each node of a test a port of its own.
//!
//! A port that the system chooses goes to somebody else once its node has stopped. The node then cannot restart there,
//! and its former peers keep dialling another test.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};
use socket2::{Domain, Socket, Type};

/// The ports to pick from. They lie below the ephemeral range, so the system gives them to nobody.
const PORTS: Range<u16> = 20_000..30_000;
const BLOCK_LENGTH: u16 = 100;

/// Consecutive ports, which belong to the process that listens on the first of them.
struct Block {
    _reservation: TcpListener,
    unused: Range<u16>,
}

/// Returns a loopback port that nobody listens on. Until this process ends, no other call returns it, in any process.
pub fn free_port() -> Result<u16> {
    static BLOCKS: Mutex<Vec<Block>> = Mutex::new(Vec::new());

    let _turn = exclude_spawns();
    let mut blocks = BLOCKS.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) = blocks.last_mut().and_then(|block| block.unused.find(|port| try_port(*port).is_ok())) {
            return Ok(port);
        }
        blocks.push(reserve().with_context(|| format!("no port in {PORTS:?} of 127.0.0.1 can be bound"))?);
    }
}

/// Keeps other threads from spawning a child, on macOS. There a new socket or pipe can be inherited for a moment, and a
/// child's copy of a socket blocks its port even if it never listens.
#[must_use]
pub fn exclude_spawns() -> Option<MutexGuard<'static, ()>> {
    static TURN: Mutex<()> = Mutex::new(());
    cfg!(target_os = "macos").then(|| TURN.lock().unwrap_or_else(PoisonError::into_inner))
}

fn reserve() -> Option<Block> {
    PORTS.step_by(BLOCK_LENGTH.into()).find_map(|first| {
        let reservation = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?;
        Some(Block { _reservation: reservation, unused: first + 1..first + BLOCK_LENGTH })
    })
}

/// The socket never listens, so on Linux a copy in a child that is just being spawned does not block the port.
fn try_port(port: u16) -> io::Result<()> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    // On Windows, this option would share the port with a listener.
    socket.set_reuse_address(cfg!(unix))?;
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn ports_are_distinct_and_avoid_the_block_of_another_process() {
        let foreign = reserve().unwrap();
        let ports: BTreeSet<_> = (0..250).map(|_| free_port().unwrap()).collect();

        assert_eq!(ports.len(), 250);
        assert!(ports.iter().all(|port| !foreign.unused.contains(port)));
    }
}
