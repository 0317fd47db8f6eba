//! The core's map behind its mutex, with a view for readers and the signals for those who wait.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwap;
use event_listener::Event;
use litemap::LiteMap;
use tidings_core::internal::shared_map::{View, take_messages};
use tidings_core::{CopiesId, Instant, MapError, MapParticipant, Message, SharedEntry};
use tracing::info;

use super::error::SharedError;
use super::watchers::Watchers;
use crate::node::Shared;
use crate::runtime::signal::Signal;

/// The state that the map's handles and its task share.
pub(crate) struct Participation {
    /// Lock this before the node, never after.
    state: Mutex<State>,
    /// The replica's table, for readers.
    pub(super) view: ArcSwap<View>,
    /// Notified after `view` has changed, and after `ended` was raised.
    pub(super) watchers: Watchers,
    /// Notified while the cluster speaks aiocluster's dialect.
    pub(super) other_dialect: Event,
    /// Wakes the task, because the map has a message or an earlier deadline.
    pub(crate) wake: Arc<Event>,
    pub(super) opened: Signal,
    /// Raised when a participant that stays has the entries of this one, which leaves.
    pub(super) handed_over: Signal,
    /// Raised when the handover of a leave has ended, in whichever way.
    pub(super) left: Signal,
    /// Whether an agent stores the map, and reports the values that were set aside.
    pub(super) is_stored: bool,
    /// Raised when the task has ended.
    pub(super) ended: Signal,
    wall_clock: fn() -> SystemTime,
}

pub(super) struct State {
    pub(super) map: MapParticipant,
    /// The signal of each wait for copies.
    pub(super) waits: LiteMap<CopiesId, Arc<Signal>>,
    /// The deadline that the task sleeps until.
    pub(super) armed: Instant,
}

impl Participation {
    pub(crate) fn new(map: MapParticipant, wall_clock: fn() -> SystemTime, is_stored: bool) -> Participation {
        Participation {
            view: ArcSwap::new(Arc::clone(map.replica.view())),
            state: Mutex::new(State { map, waits: LiteMap::new(), armed: Instant::ZERO }),
            watchers: Watchers::default(),
            other_dialect: Event::new(),
            wake: Arc::default(),
            opened: Signal::default(),
            handed_over: Signal::default(),
            left: Signal::default(),
            is_stored,
            ended: Signal::default(),
            wall_clock,
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn unix_time(&self) -> Duration {
        (self.wall_clock)().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    /// Takes the application's next message, and handles the map's messages that are ahead of it.
    pub(super) fn receive(&self, shared: &Shared) -> Option<Message> {
        let mut state = self.lock();
        let (for_map, message) = shared.with_node(|node, now| (take_messages(node, now), node.receive(now)));
        if !for_map.is_empty() {
            state.handle_messages(shared.clock.now(), &for_map);
            self.flush(shared, &mut state);
            self.wake.notify(1);
        }
        message
    }

    pub(super) fn write(
        &self,
        shared: &Shared,
        key: &str,
        value: Option<&str>,
        stamp: Option<u64>,
    ) -> Result<SharedEntry, SharedError> {
        let unix_time = self.unix_time();
        let mut state = self.lock();
        // Check and publish while the node is locked, so that every accepted write precedes the leave notice.
        let written = shared.with_node(|node, now| {
            if shared.lifecycle.is_ending() {
                return Err(MapError::Stopped);
            }
            state.map.write(node, now, unix_time, key, value, stamp)
        });

        self.flush(shared, &mut state);
        written.map_err(SharedError::from_core)
    }

    /// Shows the table to readers, and carries out the map's outputs. In this order, a reader has an entry by the time
    /// its copy is confirmed.
    pub(super) fn flush(&self, shared: &Shared, State { map, waits, armed }: &mut State) {
        if !Arc::ptr_eq(&self.view.load(), map.replica.view()) {
            let old = self.view.swap(Arc::clone(map.replica.view()));
            self.watchers.notify(&old, map.replica.view());
        }

        if map.needs_flush() {
            shared.with_node(|node, now| map.flush(node, now));
        }
        while let Some(request) = map.poll_copied() {
            if let Some(copied) = waits.get(&request) {
                copied.raise();
            }
        }

        if map.is_open() && !self.opened.is_raised() {
            if map.replica.is_new() {
                info!(parent: &shared.span, "found no open participant, so this node begins an empty shared map");
            }
            info!(parent: &shared.span, values = map.stats().values, "the shared map is open");
            self.opened.raise();
        }
        if map.replica.handover().is_some_and(|handover| handover.is_done) {
            self.handed_over.raise();
        }
        if map.handover().is_some() {
            self.left.raise();
        }
        if map.poll_timeout() < *armed {
            self.wake.notify(1);
        }
    }
}

impl State {
    pub(super) fn handle_messages(&mut self, now: Instant, messages: &[Message]) {
        for message in messages {
            self.map.replica.handle_message(now, &message.from, &message.body);
        }
    }
}

pub(crate) fn restore(map: &mut MapParticipant, saved: &[SharedEntry], may_be_foreign: bool) {
    if may_be_foreign { map.replica.restore_if_related(saved) } else { map.replica.restore(saved) }
}
