//! Connections that carry many exchanges, and the proxies and NATs that end idle ones.

use bytes::Bytes;
use tidings_core::internal::NodeIo;
use tidings_core::{ExchangeId, Instant, Outcome};

use super::World;
use super::connection::ConnectionId;
use super::event::SimEvent;
use super::host::Middlebox;
use crate::net::Side;

impl World {
    /// Puts a proxy or a NAT in front of a host, or removes it. It handles connections of both directions, and no datagrams.
    #[doc(hidden)]
    pub fn set_middlebox(&mut self, index: usize, middlebox: Option<Middlebox>) {
        self.middleboxes.remove(&index);
        self.middleboxes.extend(middlebox.map(|middlebox| (index, middlebox)));
    }

    /// Drops all further packets of a host's open connections without notifying either end, as a restarted NAT does.
    /// New connections work.
    #[doc(hidden)]
    pub fn forget_connections(&mut self, index: usize) {
        for (id, _) in self.connections.at(index) {
            if let Some(connection) = self.connections.get_mut(id) {
                connection.is_forgotten = true;
            }
        }
    }

    /// Sends the packet that opens an exchange on a connection that the node has kept.
    pub(super) fn reuse(&mut self, node: usize, exchange: ExchangeId, packet: Bytes) -> Option<()> {
        let ((id, side), now) = (self.connections.of(node, exchange)?, self.local_now(node));
        if !self.hosts[node].node_mut()?.handle_connected(now, exchange) {
            return self.close(id, side, Outcome::Failed);
        }
        self.connections.get_mut(id)?.is_reused = true;
        self.send_packet(id, side, packet);
        Some(())
    }

    /// Returns whether a NAT has dropped a packet of a forgotten connection since `since`.
    pub(crate) fn has_nat_dropped_since(&self, since: Instant) -> bool {
        self.nat_dropped_at.is_some_and(|at| at >= since)
    }

    /// Records activity on a connection at the middleboxes of both ends, which restarts their idle timeouts.
    pub(super) fn pass_middleboxes(&mut self, id: ConnectionId) -> Option<()> {
        let connection = self.connections.get_mut(id)?;
        let before = connection.used_at.replace(self.now).unwrap_or(self.now);
        for side in [Side::Dialler, Side::Acceptor] {
            match self.middleboxes.get(&connection.end(side).node) {
                Some(Middlebox::Nat { idle }) if self.now > before + *idle => {
                    (connection.is_forgotten, self.nat_dropped_at) = (true, Some(self.now));
                }
                Some(Middlebox::Proxy { idle }) => {
                    self.queue.push(self.now + *idle, SimEvent::Idle { connection: id, since: self.now });
                }
                Some(Middlebox::Nat { .. }) | None => {}
            }
        }
        Some(())
    }

    /// Closes both ends of a connection as a proxy does, unless the connection has been used after `since`.
    pub(super) fn cut_idle(&mut self, id: ConnectionId, since: Instant) {
        if self.connections.get_mut(id).is_some_and(|connection| connection.used_at == Some(since)) {
            for side in [Side::Dialler, Side::Acceptor] {
                self.queue.push(self.now, SimEvent::PeerClosed { connection: id, side });
            }
        }
    }
}
