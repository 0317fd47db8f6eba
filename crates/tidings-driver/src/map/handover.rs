//! Holds up a participant's leave or shutdown until another has its entries.

use std::time::{Duration, Instant};

use futures_lite::future::{or, pending, yield_now};
use tracing::info;

use super::SharedMap;
use crate::exchange::join::dial_all;
use crate::node::seeds::SeedState;

/// How long the known participants have to confirm before the seeds are dialled, and the pause between two dials.
const DIAL_PAUSE: Duration = Duration::from_millis(100);

/// How long a node waits without an answer, because it is alone or cut off, or because all others leave too.
const PATIENCE: Duration = Duration::from_millis(900);

/// What the handover leaves of `leave_timeout` for notifying the peers, unless that is more than half.
const FAREWELL_TIME: Duration = Duration::from_secs(1);

impl SharedMap {
    /// Waits until a participant that stays has this node's entries. Call it after the last write, and before the core leaves.
    pub(crate) async fn hand_over(&self) {
        let SharedMap { node, participation } = self;
        self.begin_handover();

        let time = node.timeouts.leave - FAREWELL_TIME.min(node.timeouts.leave / 2);
        let ended = or(participation.handed_over.wait(), node.lifecycle.stopping.wait());
        node.by(node.clock.after(time), or(ended, self.lose_patience())).await;
        if !participation.handed_over.is_raised() {
            info!(parent: &node.span, "no participant that stays has confirmed this node's shared keys");
        }
    }

    /// The same for a shutdown, which cares only for this node's own writes and known participants. It has no time limit.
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

    /// Returns once nobody is likely to take the entries.
    async fn lose_patience(&self) {
        let node = &self.node;
        let mut until = node.clock.after(PATIENCE);
        if self.stats().participants > 1 {
            self.sleep_until(node.clock.after(DIAL_PAUSE)).await;
        } else if node.read(|core, _| node.is_sole_seed(core)) {
            return;
        }
        if node.by(until, self.reach_seed()).await.is_some() {
            until = node.clock.after(PATIENCE);
        }

        loop {
            self.sleep_until(until).await;
            let heard_at = self.participation.lock().map.replica.handover().and_then(|handover| handover.heard_at);
            match heard_at.map(|at| node.clock.system(at + PATIENCE)) {
                Some(later) if later > until.max(node.clock.system_now()) => until = later,
                _ => return,
            }
        }
    }

    /// Dials the seeds until a live one has answered. A seed that has restarted knows no member, and gossip may take many
    /// rounds to find it.
    async fn reach_seed(&self) {
        let node = &self.node;
        loop {
            let seeds = node.read(|core, _| node.seeds_of(core)).into_iter();
            let seeds = seeds.filter(|seed| seed.state != SeedState::ThisNode).map(|seed| seed.address).collect();
            if dial_all(node, seeds).await.is_ok_and(|seed| node.read(|core, _| core.is_live(&seed))) {
                return;
            }
            self.sleep_until(node.clock.after(DIAL_PAUSE)).await;
        }
    }

    async fn sleep_until(&self, at: Instant) {
        self.node.by(at, pending::<()>()).await;
        // A stopped node has no timers, so the loops above would spin.
        yield_now().await;
    }
}
