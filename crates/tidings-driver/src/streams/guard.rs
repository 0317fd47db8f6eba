//! Cuts each stream whose member has ended, whose key or certificate no longer counts, or whose node stops.
//!
//! Protocol: `stream-end`.

use std::mem;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_lite::future::{or, yield_now};
use tidings_core::internal::streams::StreamPeer;
use tidings_core::{Instant, Liveness};
use tracing::{debug, info};

use super::pipe::{Cut, Pipe};
use super::table::Table;
use crate::encryption::Credential;
use crate::node::Shared;
use crate::transport::connection::Expiry;

/// The time between two checks of all streams. A death or a reload causes one at once.
const INTERVAL: Duration = Duration::from_secs(1);
/// The number of streams after which a check lets other tasks run. Each may need its certificates verified.
const BATCH: usize = 32;

/// A stream, and what it relies on.
pub(super) struct Guarded {
    pipe: Weak<Pipe>,
    peer: StreamPeer,
    credential: Credential,
    expiry: Option<Expiry>,
    /// Whether this node has listed the peer as live since the opening.
    was_live: bool,
    /// When it last did, or else the time of the opening.
    live_at: Instant,
}

impl Guarded {
    pub(super) fn new(
        shared: &Shared,
        pipe: &Arc<Pipe>,
        peer: StreamPeer,
        credential: Credential,
        expiry: Option<Expiry>,
    ) -> Guarded {
        let (was_live, live_at) = shared.read(|node, now| (peer.liveness(node) == Liveness::Live, now));
        Guarded { pipe: Arc::downgrade(pipe), peer, credential, expiry, was_live, live_at }
    }

    /// Cuts the stream if it must end. Returns whether it is still open.
    pub(super) fn check(&mut self, shared: &Shared) -> bool {
        let Some(pipe) = self.pipe.upgrade() else { return false };
        let Some(cut) = self.verdict(shared) else {
            pipe.shrink();
            return true;
        };

        let peer = self.peer.id.name();
        match cut {
            Cut::Withdrawn
                if shared.log_limiter.should_log(shared.clock.system_now(), peer.into(), cut.to_string()) =>
            {
                info!(peer, reason = %cut, "stream cut");
            }
            _ => debug!(peer, reason = %cut, "stream cut"),
        }
        pipe.cut(cut);
        false
    }

    fn verdict(&mut self, shared: &Shared) -> Option<Cut> {
        let (liveness, now, grace) = shared.read(|node, now| {
            let config = node.config();
            (self.peer.liveness(node), now, config.exchange_timeouts.total + config.detection.suspicion_time)
        });

        let has_expired = self.expiry.is_some_and(|expiry| {
            expiry.by_node_clock <= now || expiry.by_wall_clock.is_some_and(|end| end <= (shared.streams.wall_clock)())
        });
        if has_expired || !shared.protection.still_admits(&mut self.credential) {
            return Some(Cut::Withdrawn);
        }

        match liveness {
            Liveness::Live => {
                (self.was_live, self.live_at) = (true, now);
                None
            }
            Liveness::Dead if self.was_live => Some(Cut::MemberEnded),
            // The last bytes of a member that has left may still be unread. And a newcomer, or the successor of a listed
            // process, can open a stream before it is live here.
            _ => (now >= self.live_at + grace).then_some(Cut::MemberEnded),
        }
    }
}

/// Guards the node's streams until it stops. Dropping the future cuts them all, even if it never ran.
pub(super) fn run(shared: Arc<Shared>, table: Arc<Table>) -> impl Future<Output = ()> + Send {
    let mut guard = Guard { table, streams: Vec::new() };
    async move { or(shared.lifecycle.cancelled.wait(), guard.check_regularly(&shared)).await }
}

struct Guard {
    table: Arc<Table>,
    streams: Vec<Guarded>,
}

impl Guard {
    async fn check_regularly(&mut self, shared: &Shared) {
        // Once the node has stopped, the wait below returns at once.
        while !shared.lifecycle.cancelled.is_raised() {
            let (doubt, opened) = (shared.streams.doubt.listen(), self.table.opened.listen());
            self.streams.append(&mut self.table.lock().unguarded);
            if self.streams.is_empty() {
                self.streams.shrink_to_fit();
                opened.await;
                continue;
            }

            for index in (0..self.streams.len()).rev() {
                if !self.streams[index].check(shared) {
                    self.streams.swap_remove(index);
                }
                if index % BATCH == BATCH - 1 {
                    yield_now().await;
                }
            }
            shared.in_task_by(shared.clock.after(INTERVAL), doubt).await;
        }
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let mut state = self.table.lock();
        state.is_stopped = true;
        self.streams.append(&mut state.unguarded);
        let listeners = mem::take(&mut state.listeners);
        drop(state);

        for pipe in self.streams.iter().filter_map(|stream| stream.pipe.upgrade()) {
            pipe.cut(Cut::Stopped);
        }
        for backlog in listeners.values() {
            backlog.close();
        }
    }
}
