//! Short-lived readers of the agents' event streams.

use std::collections::VecDeque;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context as _, Result};

/// The number of concurrent watchers across the whole cluster.
const AT_ONCE: usize = 30;

#[derive(Debug, Default)]
pub(super) struct Watchers {
    streams: VecDeque<TcpStream>,
    served: usize,
}

impl Watchers {
    /// Opens an event stream at `agent`. With more than `AT_ONCE` open, also drains and closes the oldest.
    pub(super) fn come_and_go(&mut self, agent: SocketAddr) -> Result<()> {
        let mut stream = TcpStream::connect(agent).with_context(|| format!("no agent listens at {agent}"))?;
        stream.set_nonblocking(true)?;
        // The write may fail: an agent disconnects a client that is slow to send its request.
        if stream.write_all(b"GET /v1/events HTTP/1.1\r\nhost: localhost\r\n\r\n").is_ok() {
            self.streams.push_back(stream);
        }
        if self.streams.len() > AT_ONCE
            && let Some(mut oldest) = self.streams.pop_front()
        {
            let mut received = Vec::new();
            // The stream never ends, so this non-blocking read fails once it has drained the socket.
            let _ = oldest.read_to_end(&mut received);
            self.served += usize::from(String::from_utf8_lossy(&received).contains("event: key-changed"));
        }
        Ok(())
    }

    /// Closes all streams without reading them, which resets their connections.
    pub(super) fn dismiss(&mut self) {
        self.streams.clear();
    }

    /// Returns how many watchers have received a key change so far.
    pub(super) const fn served(&self) -> usize {
        self.served
    }
}
