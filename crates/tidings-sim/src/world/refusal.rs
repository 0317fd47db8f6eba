//! What turns connections away although the process behind it runs.

use super::World;
use crate::connection::Side;
use crate::host::Refuser;
use crate::queue::SimEvent;

impl World {
    /// Calls [`Node::detect_refusals`](tidings_core::Node::detect_refusals) on nodes that start from now on. By default, it
    /// is off.
    pub fn detect_refusals(&mut self, is_on: bool) {
        self.detects_refusals = is_on;
    }

    /// Puts something in front of a host that turns new connections away, or removes it. The host can still dial others.
    pub fn set_refuser(&mut self, index: usize, refuser: Option<Refuser>) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.refuser = refuser;
        }
    }

    /// Resets all open connections of a host at both ends, as a proxy does that restarts.
    pub fn break_connections(&mut self, index: usize) {
        for (connection, _) in self.connections.at(index) {
            for side in [Side::Dialler, Side::Acceptor] {
                self.queue.push(self.now, SimEvent::PeerClosed { connection, side });
            }
        }
    }
}
