//! Waiting for the shared map to open, and for copies of a write.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures_lite::future::or;
use tidings_core::internal::shared_map::check_dialect;
use tidings_core::{CopiesId, NodeId, SharedEntry};

use super::{SharedError, SharedMap, is_map_cut_short};
use crate::error::wait::WaitError;
use crate::runtime::deadline::MAX_TIMEOUT;
use crate::runtime::signal::Signal;

impl SharedMap {
    /// Waits until this node has fetched the map. A service should not report itself ready before.
    ///
    /// The node first has to be [synced](crate::Cluster::wait_until_synced). It then asks a few participants, among them
    /// those that hold confirmed writes. It waits up to 15 s for one that is silent, 3 s for one that it cannot dial, and
    /// for as long as open participants are live but none answers. A node without entries also waits for as long as a
    /// participant has some that it cannot give yet. If the last participant goes while such a node is fetching, the node
    /// waits for another with entries.
    ///
    /// # Errors
    ///
    /// Returns an error if the timeout passes, the node stops, or the cluster speaks aiocluster's dialect. The node keeps
    /// trying while it runs.
    pub async fn wait_until_open(&self, timeout: Duration) -> Result<(), SharedError> {
        if self.within(timeout, pin!(self.participation.opened.wait())).await? {
            return Ok(());
        }

        let (is_synced, seeds) = self.node.read(|node, _| (node.is_synced(), self.node.seeds_of(node)));
        let silent = self.participation.lock().map.replica.silent_keepers();
        let found = match &silent.iter().map(NodeId::name).collect::<Vec<_>>()[..] {
            _ if !is_synced => format!("this node is not synced{}", crate::node::seeds::failures(&seeds)),
            _ if is_map_cut_short(self) => {
                "its participants went before this node had all entries; start one that has saved them, or restart this \
                 node to go on without them"
                    .to_owned()
            }
            [] => "no open participant has answered".to_owned(),
            names => format!("no answer from {}", names.join(", ")),
        };
        Err(self.unmet("the shared map to open".to_owned(), found, timeout))
    }

    /// Waits until `count` other participants hold `entry`, or a later one for its key. The count is 1 to
    /// [`MAX_COPIES`](crate::MAX_COPIES), and is never lowered: with too few open participants, the wait goes on until
    /// more join.
    ///
    /// The write then survives this node's crash, and restarts of one participant after the other.
    ///
    /// # Errors
    ///
    /// Returns an error if the count is out of range, the timeout passes, the node stops, or the cluster speaks
    /// aiocluster's dialect. The write is not undone, and may still spread.
    pub async fn wait_for_copies(
        &self,
        entry: &SharedEntry,
        count: usize,
        timeout: Duration,
    ) -> Result<(), SharedError> {
        let ticket = Ticket::new(self, entry, count)?;
        if self.within(timeout, pin!(ticket.copied.wait())).await? {
            return Ok(());
        }

        let awaited = format!("{count} {} of shared key {:?}", if count == 1 { "copy" } else { "copies" }, entry.key);
        let others = self.stats().participants - 1;
        Err(self.unmet(awaited, format!("{} confirmed, of {others} other participants", ticket.copies()), timeout))
    }

    /// Returns whether `work` ends before the timeout and the node do.
    async fn within(
        &self,
        timeout: Duration,
        work: Pin<&mut (dyn Future<Output = ()> + Send)>,
    ) -> Result<bool, SharedError> {
        let node = &self.node;
        let other_dialect = async {
            loop {
                let change = self.participation.other_dialect.listen();
                node.read(|node, _| check_dialect(node)).map_err(SharedError::from_core)?;
                change.await;
            }
        };
        let done = async {
            work.await;
            Ok(true)
        };

        let mut outcome = pin!(or(done, other_dialect));
        loop {
            if let Some(outcome) = node.by(node.clock.after(timeout), outcome.as_mut()).await {
                return outcome;
            }
            // Keep waiting if the timeout is longer than one timer supports.
            if timeout <= MAX_TIMEOUT || node.lifecycle.stopped.is_raised() {
                return Ok(false);
            }
        }
    }

    fn unmet(&self, awaited: String, found: String, after: Duration) -> SharedError {
        SharedError::Wait(if self.node.lifecycle.stopped.is_raised() {
            WaitError::Stopped { awaited, found }
        } else {
            WaitError::TimedOut { awaited, found, after }
        })
    }
}

/// A request for copies. Dropping it ends the request.
struct Ticket<'a> {
    map: &'a SharedMap,
    request: CopiesId,
    copied: Arc<Signal>,
}

impl<'a> Ticket<'a> {
    fn new(map: &'a SharedMap, entry: &SharedEntry, count: usize) -> Result<Ticket<'a>, SharedError> {
        let mut state = map.participation.lock();
        let request = state.map.ask_for_copies(map.node.clock.now(), entry, count).map_err(SharedError::from_core)?;
        let copied = Arc::clone(state.waits.entry(request).or_default());
        map.participation.flush(&map.node, &mut state);
        Ok(Ticket { map, request, copied })
    }

    fn copies(&self) -> usize {
        self.map.participation.lock().map.copies(self.request)
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.map.participation.lock();
        state.map.end_copies(self.request);
        state.waits.remove(&self.request);
    }
}
