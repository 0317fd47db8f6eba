//! The task that feeds the replica with the node's events, its messages and the time.

use std::future::{Future, pending};
use std::sync::Arc;

use futures_lite::future::{or, yield_now};
use tidings_core::{Event, EventKind, Member};

use super::participation::State;
use super::replica::Replica;
use super::warnings::Warnings;
use super::{SharedMap, check_dialect, marker};
use crate::events::{Lagged, Subscription};
use crate::node::milestones::Milestone;

struct Task {
    map: SharedMap,
    events: Subscription,
    warnings: Warnings,
}

/// Returns the map's task, which ends with the node. `has_memory` says whether the node remembers members.
pub(crate) fn run(map: SharedMap, has_memory: bool) -> impl Future<Output = ()> + Send {
    let events = Subscription::new(&map.node, Some(SharedMap::MARKER_KEY.to_owned()));
    Task { map, events, warnings: Warnings::new(has_memory) }.run()
}

impl Task {
    async fn run(mut self) {
        let SharedMap { node, participation } = self.map.clone();
        let mut event = None;
        while !node.stopped.is_raised() {
            // Register the listeners before looking, so that no wake-up is missed.
            let woken = or(participation.wake.listen(), node.arrival.listen());
            let syncing = node.milestones.listen(Milestone::Synced);
            let (is_synced, can_send) = node.read(|node, _| (node.is_synced(), check_dialect(node).is_ok()));
            let deadline = self.step(event.take(), is_synced && can_send);

            let synced = async { if is_synced { pending().await } else { syncing.reached.wait().await } };
            let next_event = async {
                match self.events.next().await {
                    None => pending().await,
                    item => event = item,
                }
            };
            node.by(node.clock.system(deadline), or(or(woken, synced), next_event)).await;
            yield_now().await;
        }
    }

    /// Hands the replica all that has happened, and returns its next deadline. The markers of all members precede
    /// `is_synced`, so that must have been read before the events.
    fn step(&mut self, mut first: Option<Result<Event, Lagged>>, is_synced: bool) -> tidings_core::Instant {
        let participation = Arc::clone(&self.map.participation);
        let mut state = participation.lock();
        while let Some(item) = first.take().or_else(|| self.events.try_next()) {
            match item {
                Ok(event) => self.follow(&mut state.replica, &event.kind),
                Err(Lagged(_)) => self.catch_up(&mut state.replica),
            }
        }

        let node = &self.map.node;
        state.route(node);
        let State { replica, armed, .. } = &mut *state;
        let now = node.clock.now();
        replica.set_synced(now, is_synced);
        replica.handle_timeout(now);
        *armed = replica.poll_timeout();

        participation.flush(node, &mut state);
        self.warnings.check(node, &state);
        state.armed
    }

    fn follow(&self, replica: &mut Replica, event: &EventKind) {
        match event {
            EventKind::KeyChanged { key, new, .. } if **key != *SharedMap::MARKER_KEY => {
                if key.starts_with(SharedMap::WRITE_PREFIX) && new.is_readable() {
                    replica.handle_published(&new.value);
                }
            }
            _ => {
                let Some(name) = event.node().map(|id| id.name()) else { return };
                match self.map.node.read(|node, now| node.member(now, name)) {
                    Some(member) => self.note(replica, &member),
                    None => replica.remove_participant(name),
                }
            }
        }
    }

    /// Starts afresh after events were lost. Writes among them are left to the repair.
    fn catch_up(&mut self, replica: &mut Replica) {
        self.events.resubscribe();
        replica.clear_participants();
        for member in &self.events.snapshot().members {
            self.note(replica, member);
        }
        replica.spread_soon(self.map.node.clock.now());
    }

    fn note(&self, replica: &mut Replica, member: &Member) {
        let node = &self.map.node;
        let is_open = marker::is_open(member);
        if member.name() == node.id.name() {
            // The application may have changed the marker.
            if is_open != Some(replica.is_open()) {
                node.with_node(|node, now| drop(marker::publish(node, now, replica.is_open())));
            }
            return;
        }

        match is_open {
            Some(is_open) => replica.insert_participant(&member.id, is_open),
            None => replica.remove_participant(member.name()),
        }
    }
}

/// Ends the streams of changes, even if the task is dropped with its runtime.
impl Drop for Task {
    fn drop(&mut self) {
        self.map.participation.ended.raise();
        self.map.participation.changed.notify(usize::MAX);
    }
}
