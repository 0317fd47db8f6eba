//! The node's groups, and the task that refreshes them.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::Wake;

use event_listener::Event;
use futures_lite::future::yield_now;
use tidings_core::NodeId;
use tracing::{info, warn};

use super::tracker::Tracker;
use crate::node::Shared;
use crate::runtime::Runtime;
use crate::runtime::blocking::pooled;
use crate::runtime::deadline::by;
use crate::runtime::signal::Signal;

/// All groups of one node.
#[derive(Default)]
pub(crate) struct Groups {
    trackers: Mutex<Vec<Weak<Tracker>>>,
    /// Raised at the end of the next pass over the groups, if anybody waits for that.
    next_pass: Mutex<Option<Arc<Signal>>>,
    wake: Arc<Event>,
}

impl Groups {
    pub(super) fn alarm(&self) -> Arc<Alarm> {
        Arc::new(Alarm { has_rung: AtomicBool::new(false), wake: Arc::clone(&self.wake) })
    }

    pub(super) fn add(&self, tracker: &Arc<Tracker>) {
        let mut trackers = lock(&self.trackers);
        if trackers.len() == trackers.capacity() {
            trackers.retain(|tracker| tracker.strong_count() > 0);
        }
        trackers.push(Arc::downgrade(tracker));

        drop(trackers);
        self.wake.notify(1);
    }

    fn all(&self) -> Vec<Arc<Tracker>> {
        lock(&self.trackers).iter().filter_map(Weak::upgrade).collect()
    }

    /// Returns the members that any group holds.
    pub(crate) fn held(&self) -> BTreeSet<NodeId> {
        let mut held = BTreeSet::new();
        for tracker in self.all() {
            held.extend(tracker.last_list().held().map(|member| member.id.clone()));
        }
        held
    }

    /// Waits until all groups show what the node knows now. Never ends if the node stops first.
    pub(crate) async fn caught_up(&self) {
        if lock(&self.trackers).iter().all(|tracker| tracker.strong_count() == 0) {
            return;
        }
        let pass = Arc::clone(lock(&self.next_pass).get_or_insert_default());
        self.wake.notify(1);
        pass.wait().await;
    }
}

/// Tells the task that one group has stale members.
pub(super) struct Alarm {
    has_rung: AtomicBool,
    wake: Arc<Event>,
}

impl Alarm {
    pub(super) fn has_rung(&self) -> bool {
        self.has_rung.load(Ordering::SeqCst)
    }

    pub(super) fn reset(&self) {
        self.has_rung.store(false, Ordering::SeqCst);
    }
}

impl Wake for Alarm {
    fn wake(self: Arc<Self>) {
        self.has_rung.store(true, Ordering::SeqCst);
        self.wake.notify(1);
    }
}

/// Refreshes the node's groups, forever.
pub(crate) async fn refresh_groups<R: Runtime>(shared: &Shared) {
    let groups = &shared.groups;
    let mut was_holding = false;
    loop {
        // Register the listener before looking, so that no alarm is missed.
        let woken = groups.wake.listen();
        let pass = lock(&groups.next_pass).take();

        let now = shared.clock.now();
        let mut due = groups.all();
        due.retain(|tracker| tracker.due().is_some_and(|due| due <= now));
        refresh::<R>(due).await;
        if let Some(pass) = pass {
            pass.raise();
        }

        let is_holding = groups.all().iter().any(|tracker| tracker.last_list().held().len() > 0);
        if is_holding != was_holding {
            log_hold(&groups.held());
            was_holding = is_holding;
        }

        let next = groups.all().iter().filter_map(|tracker| tracker.due()).min();
        match next {
            Some(next) => drop(by::<R, _>(shared.clock.system(next), woken).await),
            None => woken.await,
        }
        // The gossip loop shares this task, and a steady writer keeps the loop above ready.
        yield_now().await;
    }
}

/// Refreshes groups on another thread, so that a slow condition does not stop gossip.
async fn refresh<R: Runtime>(trackers: Vec<Arc<Tracker>>) {
    if trackers.is_empty() {
        return;
    }
    let work = move || {
        trackers.iter().for_each(|tracker| tracker.refresh());
        Ok(())
    };
    if pooled::<R, _>(work.clone()).await.is_err() {
        // There is no thread to be had. Stale lists would be worse than a delay.
        let _ = work();
    }
}

fn log_hold(held: &BTreeSet<NodeId>) {
    match held.first() {
        Some(first) => warn!(
            count = held.len(),
            first = first.name(),
            "a group holds members that have ended, because none of its other members answers; check whether they run, \
             and whether gossip reaches this node"
        ),
        None => info!("no group holds ended members any more"),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
