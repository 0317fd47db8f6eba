//! What a node keeps of its offers for as long as it lives, even if a panic drops all of its `Services`.

use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use event_listener::Event;
use futures_lite::future::or;
use tidings_driver::{Change, Changes, Cluster, Runtime};
use tracing::warn;

use super::offers::{Publisher, lock};
use crate::registry::{Registry, Scope};

/// A withdrawal has normally reached another member after this time.
const TIME_TO_SPREAD: Duration = Duration::from_secs(1);

/// The node owns this, so nothing in it may own the node.
#[derive(Default)]
pub(super) struct NodeSlot {
    /// It holds the marks of abandoned offers.
    pub(super) registry: Arc<Mutex<Registry>>,
    /// Locked before the registry.
    pub(super) offers: Mutex<Weak<Publisher>>,
    /// A serving instance that was withdrawn so recently that no other member may know.
    unheard: Mutex<Option<Scope>>,
    withdrawals: Arc<Event>,
    task: OnceLock<()>,
    /// Locked until the warning is in the log, so that no caller returns before that.
    has_warned: Mutex<bool>,
}

impl NodeSlot {
    /// Returns the slot of a node, whose task then runs until the node leaves or stops.
    pub(super) fn of<R: Runtime>(cluster: &Cluster<R>) -> Arc<NodeSlot> {
        let slot = cluster.extension::<NodeSlot>();
        if slot.task.set(()).is_ok() {
            let name = cluster.name().to_owned();
            let own = cluster.changes(move |member| member.name() == name).keys([""; 0]).ignore_other_keys();
            let timing = time_withdrawals::<R>(Arc::downgrade(&slot), Arc::clone(&slot.withdrawals));
            R::spawn(or(follow_node(Arc::downgrade(&slot), own), timing));
        }
        slot
    }

    pub(super) fn note_withdrawal(&self, instance: Scope) {
        *lock(&self.unheard) = Some(instance);
        self.withdrawals.notify(1);
    }

    /// A leave delivers the node's last writes.
    fn note_leave(&self) {
        *lock(&self.unheard) = None;
    }

    /// The other members cannot tell such a stop from a crash, so only this program's log can explain their alert.
    pub(super) fn warn_of_open_offer(&self) {
        let serving = lock(&self.registry).serving().next();
        let mut has_warned = lock(&self.has_warned);
        let open = serving.or(lock(&self.unheard).take());
        if let Some(instance) = open
            && !*has_warned
        {
            *has_warned = true;
            warn!(
                "this node stops while others list {instance}; if that is the last instance, they hold it and alert. \
                 Call the offer's `drain` or `withdraw`, and then let the node leave"
            );
        }
    }
}

impl Drop for NodeSlot {
    fn drop(&mut self) {
        self.warn_of_open_offer();
    }
}

/// Warns of an open offer, unless the node has done so. Call it before you end the node's runtime and its log, because
/// the task that would warn may not run again.
pub fn warn_of_open_offer<R: Runtime>(cluster: &Cluster<R>) {
    let slot = cluster.extension::<NodeSlot>();
    if !cluster.member(cluster.name()).is_some_and(|own| own.is_live()) {
        slot.note_leave();
    }
    slot.warn_of_open_offer();
}

/// Follows this node's own entry in the list of members, through its moves to its end.
async fn follow_node(slot: Weak<NodeSlot>, mut own: Changes) {
    loop {
        let change = own.next().await;
        let Some(slot) = slot.upgrade() else { return };
        match change {
            Some(Change::Added(_) | Change::Updated { .. }) => {
                let offers = lock(&slot.offers).upgrade();
                if let Some(offers) = offers {
                    offers.follow_move();
                }
            }
            Some(Change::Removed(_)) => {
                slot.note_leave();
                return slot.warn_of_open_offer();
            }
            None => return slot.warn_of_open_offer(),
        }
    }
}

/// Forgets each withdrawal once it has had time to spread.
async fn time_withdrawals<R: Runtime>(slot: Weak<NodeSlot>, withdrawals: Arc<Event>) {
    loop {
        let mut next = withdrawals.listen();
        if R::timeout(TIME_TO_SPREAD, &mut next).await.is_none() {
            if let Some(slot) = slot.upgrade() {
                *lock(&slot.unheard) = None;
            }
            next.await;
        }
    }
}
