//! Faults that block or reset connections to a host whose process is running.

use super::World;
use super::event::SimEvent;
use super::host::Refuser;
use crate::net::Side;

impl World {
    /// Sets or removes an obstacle that blocks new connections to a host. The host can still dial others.
    #[doc(hidden)]
    pub fn set_refuser(&mut self, index: usize, refuser: Option<Refuser>) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.refuser = refuser;
        }
    }

    /// Resets all open connections of a host at both ends, as a restarted proxy does.
    #[doc(hidden)]
    pub fn break_connections(&mut self, index: usize) {
        for (connection, _) in self.connections.at(index) {
            for side in [Side::Dialler, Side::Acceptor] {
                self.queue.push(self.now, SimEvent::PeerClosed { connection, side });
            }
        }
    }
}
