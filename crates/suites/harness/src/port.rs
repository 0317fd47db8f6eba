//! Ports for processes that come back to the same address.

use std::net::TcpListener;
use std::ops::Range;
use std::process;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Result, bail};

/// Below the ports that systems give to outgoing connections, so that none of these takes one between choice and use.
const PORTS: Range<u16> = 20_000..30_000;

/// A port of loopback that nobody listens on; each call gives another one.
pub fn free_port() -> Result<u16> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let count = PORTS.end - PORTS.start;
    // Two runs at the same time begin at different ports.
    let first = u16::try_from(process::id() * 97 % u32::from(count))?;
    for _ in PORTS {
        let port = PORTS.start + (first + NEXT.fetch_add(1, Ordering::Relaxed) % count) % count;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return Ok(port);
        }
    }
    bail!("every port from {} to {} of 127.0.0.1 is taken", PORTS.start, PORTS.end - 1)
}
