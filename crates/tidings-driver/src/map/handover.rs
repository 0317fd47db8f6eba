//! Waits while a participant that leaves or shuts down hands its entries over. The core decides how long a leave waits.

use futures_lite::future::or;
use tidings_core::MapHandover;

use super::SharedMap;

impl SharedMap {
    /// Has the core hand the entries over and then leave. Returns when it begins to notify the peers.
    pub(crate) async fn leave(&self) {
        let SharedMap { node, participation } = self;
        {
            let mut state = participation.lock();
            node.read(|core, now| state.map.leave(core, now, node.timeouts.leave));
            participation.flush(node, &mut state);
        }
        let ended = or(participation.left.wait(), node.lifecycle.stopping.wait());
        node.by(node.clock.after(node.timeouts.leave), ended).await;
    }

    /// Returns what has become of the entries. A leave that was cut short has not finished handing them over.
    pub(crate) fn handover(&self) -> MapHandover {
        let is_done = self.participation.handed_over.is_raised();
        let outcome = self.participation.lock().map.handover();
        if is_done { MapHandover::Complete } else { outcome.unwrap_or(MapHandover::Unfinished) }
    }

    /// Waits until a known participant has this node's own writes, for a shutdown. It has no time limit.
    pub(crate) async fn hand_over_writes(&self) {
        if !self.are_writes_handed_over() && self.stats().participants > 1 {
            self.begin_handover();
            self.participation.handed_over.wait().await;
        }
    }

    /// Returns whether this node has written nothing, or another participant has confirmed its entries.
    pub(crate) fn are_writes_handed_over(&self) -> bool {
        self.stats().writes == 0 || self.participation.handed_over.is_raised()
    }

    fn begin_handover(&self) {
        let mut state = self.participation.lock();
        state.map.replica.begin_handover();
        self.participation.flush(&self.node, &mut state);
    }
}
