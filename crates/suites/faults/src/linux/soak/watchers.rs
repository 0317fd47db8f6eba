//! Readers of the agents' event streams, which come and go.

use std::collections::VecDeque;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context as _, Result};

/// In the whole cluster.
const AT_ONCE: usize = 30;

#[derive(Debug, Default)]
pub(super) struct Watchers {
    streams: VecDeque<TcpStream>,
    served: usize,
}

impl Watchers {
    /// Adds a watcher at this agent. The oldest one reads what it was sent, and closes its connection.
    pub(super) fn come_and_go(&mut self, agent: SocketAddr) -> Result<()> {
        let mut stream = TcpStream::connect(agent).with_context(|| format!("no agent listens at {agent}"))?;
        stream.set_nonblocking(true)?;
        // An agent hangs up on a caller that is slow to begin.
        if stream.write_all(b"GET /v1/events HTTP/1.1\r\nhost: localhost\r\n\r\n").is_ok() {
            self.streams.push_back(stream);
        }
        if self.streams.len() > AT_ONCE
            && let Some(mut oldest) = self.streams.pop_front()
        {
            let mut received = Vec::new();
            // The stream has no end: this fails when all that has arrived is read.
            let _ = oldest.read_to_end(&mut received);
            self.served += usize::from(String::from_utf8_lossy(&received).contains("event: key-changed"));
        }
        Ok(())
    }

    /// All go without reading, which resets their connections.
    pub(super) fn dismiss(&mut self) {
        self.streams.clear();
    }

    /// How many have read the change of a key so far.
    pub(super) const fn served(&self) -> usize {
        self.served
    }
}
