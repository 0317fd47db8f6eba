//! Picks ports for processes that restart at the same address.

use std::net::TcpListener;
use std::ops::Range;
use std::process;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Result, bail};

/// The ports to pick from. They lie below the ephemeral range, so no outgoing connection takes one before it is bound.
const PORTS: Range<u16> = 20_000..30_000;

/// Returns a loopback port that nobody listens on, a different one on each call.
pub fn free_port() -> Result<u16> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let count = PORTS.end - PORTS.start;
    // Concurrent test runs start at different ports.
    let first = u16::try_from(process::id() * 97 % u32::from(count))?;
    for _ in PORTS {
        let port = PORTS.start + (first + NEXT.fetch_add(1, Ordering::Relaxed) % count) % count;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return Ok(port);
        }
    }
    bail!("every port from {} to {} of 127.0.0.1 is taken", PORTS.start, PORTS.end - 1)
}
