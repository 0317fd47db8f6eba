//! The node's groups, and the task that refreshes them.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::Wake;
use std::time::Duration;

use event_listener::Event;
use futures_lite::future::yield_now;
use tidings_core::{Instant, Liveness, NodeId};
use tracing::{Span, info, warn};

use super::tracker::Tracker;
use crate::node::Shared;
use crate::notices::Topic;
use crate::runtime::Runtime;
use crate::runtime::blocking::Worker;
use crate::runtime::deadline::by;
use crate::runtime::signal::Signal;

const MEMBERS_MISSING: Topic = Topic {
    code: "members-missing",
    advice: "restore gossip to this node; if those members are gone for good, forget them",
};
/// How long a restarted node may look for its members before that is worth a notice.
const TIME_TO_REJOIN: Duration = Duration::from_secs(10);
/// Each pass visits all groups. So timers cause the next one no sooner than this for each group, and many share it.
const PAUSE_PER_GROUP: Duration = Duration::from_micros(250);

/// All groups of one node.
#[derive(Default)]
pub(crate) struct Groups {
    trackers: Mutex<Vec<Weak<Tracker>>>,
    /// Raised at the end of the next pass over the groups, if anybody waits for that.
    next_pass: Mutex<Option<Arc<Signal>>>,
    wake: Arc<Event>,
    /// The last handle of the running node was dropped, and no reader has been warned yet.
    is_abandoned: AtomicBool,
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

    /// Returns the members that any group holds, or `None` if no group has that option.
    pub(crate) fn held(&self) -> Option<BTreeSet<NodeId>> {
        let mut held: Option<BTreeSet<_>> = None;
        for tracker in self.all().iter().filter(|tracker| !tracker.selector.hold.is_zero()) {
            held.get_or_insert_default().extend(tracker.last_list().held().map(|member| member.id.clone()));
        }
        held
    }

    pub(crate) fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::SeqCst);
    }

    pub(super) fn warn_if_abandoned(&self, span: &Span) {
        const TEXT: &str = "a group's list no longer changes, because its node stopped when the last handle was \
                            dropped; keep a Cluster for as long as you use its groups";
        if self.is_abandoned.swap(false, Ordering::SeqCst) {
            warn!(parent: span, "{TEXT}");
        }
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
pub(crate) async fn refresh_groups<R: Runtime>(shared: Arc<Shared>, groups: Arc<Groups>) {
    let mut worker = Worker::default();
    let mut logged = Holding::Nobody;
    loop {
        // Register the listener before looking, so that no alarm is missed.
        let woken = groups.wake.listen();
        let pass = lock(&groups.next_pass).take();

        let now = shared.clock.now();
        let mut due = groups.all();
        due.retain(|tracker| tracker.due().is_some_and(|due| due <= now));
        if !due.is_empty() {
            // Refresh on another thread, so that a slow condition does not stop gossip.
            let refresh = move || {
                for tracker in &due {
                    tracker.refresh();
                }
            };
            worker.run::<R>(refresh).await;
        }
        if let Some(pass) = pass {
            pass.raise();
        }

        let mut holding = Holding::Nobody;
        let mut is_inconclusive = false;
        let mut next = None;
        let mut soonest = now;
        for tracker in groups.all() {
            soonest += PAUSE_PER_GROUP;
            let list = tracker.last_list();
            for member in list.held() {
                holding =
                    holding.max(if member.liveness == Liveness::Left { Holding::Departed } else { Holding::Dead });
            }
            is_inconclusive |= list.is_inconclusive();
            next = tracker.due().into_iter().chain(next).min();
        }

        note_missing_members(&shared, is_inconclusive && now >= Instant::ZERO + TIME_TO_REJOIN);
        if holding > logged || (holding == Holding::Nobody && logged != holding) {
            log_hold(holding, &groups.held().unwrap_or_default());
            logged = holding;
        }

        match next {
            Some(next) => drop(by::<R, _>(shared.clock.system(next.max(soonest)), woken).await),
            None => woken.await,
        }
        // Under steady writes this loop never waits. Yield, or it would starve the gossip loop, which shares the task.
        yield_now().await;
    }
}

fn note_missing_members(shared: &Shared, are_missing: bool) {
    const TEXT: &str = "since its restart, this node has found fewer than half of the members that it remembers, so it \
                        takes no empty list for an answer";
    shared.notices.set(shared.clock.system_now(), MEMBERS_MISSING, are_missing.then(|| TEXT.to_owned()));
}

/// The worst that the groups hold.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holding {
    Nobody,
    /// Each clean restart of a group's only member begins such a hold.
    Departed,
    Dead,
}

fn log_hold(holding: Holding, held: &BTreeSet<NodeId>) {
    let (count, first) = (held.len(), held.first().map(NodeId::name));
    match holding {
        Holding::Dead => warn!(
            count,
            first,
            "a group holds members that have ended, because none of its other members answers; check whether they run, \
             and whether gossip reaches this node"
        ),
        Holding::Departed => info!(count, first, "a group holds members that have left, in case they only restart"),
        Holding::Nobody => info!("no group holds ended members any more"),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
