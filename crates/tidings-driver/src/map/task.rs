//! The task that feeds the map with the node's events, its messages and the time.

use std::future::{Future, pending};

use futures_lite::future::{or, yield_now};
use tidings_core::Event;
use tidings_core::internal::shared_map::{MARKER_KEY, Readiness, check_dialect, has_message, take_messages};

use super::SharedMap;
use super::warnings::Warnings;
use crate::node::bus::subscription::{Lagged, Subscription};
use crate::node::milestones::Milestone;

struct Task {
    map: SharedMap,
    events: Subscription,
    warnings: Warnings,
}

/// Returns the map's task, which ends with the node. `has_memory` says whether the node remembers members.
pub(crate) fn run(map: SharedMap, has_memory: bool) -> impl Future<Output = ()> + Send {
    let events = Subscription::new(&map.node, Some(MARKER_KEY.to_owned()));
    let warnings = Warnings::new(has_memory, map.participation.is_stored);
    Task { map, events, warnings }.run()
}

impl Task {
    async fn run(mut self) {
        let SharedMap { node, participation } = self.map.clone();
        let mut event = None;
        while !node.lifecycle.stopped.is_raised() {
            // Register the listeners before looking, so that no wake-up is missed.
            let woken = participation.wake.listen();
            let syncing = node.milestones.listen(Milestone::Synced);
            let (is_synced, readiness) = node.read(|node, _| (node.is_synced(), Readiness::of(node)));
            let deadline = self.step(event.take(), readiness);

            let synced = async { if is_synced { pending().await } else { syncing.reached.wait().await } };
            let next_event = async {
                match self.events.next().await {
                    None => pending().await,
                    item => event = item,
                }
            };
            node.in_task_by(node.clock.system(deadline), or(or(woken, synced), next_event)).await;
            yield_now().await;
        }
    }

    /// Hands the map all that has happened, and returns its next deadline.
    fn step(&mut self, mut first: Option<Result<Event, Lagged>>, readiness: Readiness) -> tidings_core::Instant {
        let SharedMap { node, participation } = &self.map;
        let mut state = participation.lock();
        while let Some(item) = first.take().or_else(|| self.events.try_next()) {
            match item {
                Ok(event) => node.read(|node, now| state.map.handle_event(node, now, &event.kind)),
                Err(Lagged(_)) => {
                    self.events.resubscribe();
                    node.read(|node, now| state.map.catch_up(node, now));
                }
            }
        }

        let (has_message, dialect) = node.read(|node, _| (has_message(node), check_dialect(node)));
        if has_message {
            let messages = node.with_node(|node, now| take_messages(node, now));
            state.handle_messages(node.clock.now(), &messages);
        }
        if dialect.is_err() {
            participation.other_dialect.notify(usize::MAX);
        }

        state.map.handle_timeout(node.clock.now(), readiness);
        if !state.map.is_open() {
            node.read(|node, now| state.map.skip_unreachable(node, now));
        }
        state.armed = state.map.poll_timeout();
        participation.flush(node, &mut state);
        self.warnings.check(node, &state.map, participation.unix_time());
        state.armed
    }
}

/// Ends the streams of changes, even if the task is dropped with its runtime.
impl Drop for Task {
    fn drop(&mut self) {
        self.map.participation.ended.raise();
        self.map.participation.watchers.notify_all();
    }
}
