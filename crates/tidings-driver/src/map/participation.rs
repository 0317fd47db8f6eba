//! Connects the replica to its node: routes messages to it, and carries out its outputs.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwap;
use event_listener::Event;
use tidings_core::{Instant, Lifetime, Message, MessageKind};
use tracing::info;

use super::SharedMap;
use super::error::SharedError;
use super::inbox::Inbox;
use super::marker;
use super::replica::{Output, Replica, SharedEntry, TAG, View};
use crate::node::Shared;
use crate::record::Machine;
use crate::runtime::signal::Signal;

/// How long a write stays among its writer's keys.
const PUBLISHED_FOR: Lifetime = Lifetime::For(Duration::from_secs(60));

/// The state that the map's handles and its task share.
pub(crate) struct Participation {
    /// Lock this before the node, never after.
    state: Mutex<State>,
    /// The replica's table, for readers.
    pub(super) view: ArcSwap<View>,
    /// Notified after `view` has changed, and after `ended` was raised.
    pub(super) changed: Event,
    /// Notified when a confirmation has all its copies.
    pub(super) confirmed: Event,
    /// Wakes the task, because the replica has an earlier deadline.
    pub(super) wake: Event,
    pub(super) opened: Signal,
    /// Raised when the task has ended.
    pub(super) ended: Signal,
    wall_clock: fn() -> SystemTime,
}

pub(super) struct State {
    pub(super) replica: Replica,
    pub(super) inbox: Inbox,
    /// The deadline that the task sleeps until.
    pub(super) armed: Instant,
}

impl Participation {
    pub(crate) fn new(replica: Replica, max_inbox_bytes: usize, wall_clock: fn() -> SystemTime) -> Participation {
        Participation {
            view: ArcSwap::new(Arc::clone(replica.view())),
            state: Mutex::new(State { replica, inbox: Inbox::new(max_inbox_bytes), armed: Instant::ZERO }),
            changed: Event::new(),
            confirmed: Event::new(),
            wake: Event::new(),
            opened: Signal::default(),
            ended: Signal::default(),
            wall_clock,
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the application's next message.
    pub(crate) fn receive(&self, shared: &Shared) -> Option<Message> {
        let mut state = self.lock();
        state.inbox.has_reader = true;
        if state.route(shared) {
            state.replica.handle_timeout(shared.clock.now());
            self.flush(shared, &mut state);
        }
        state.inbox.pop()
    }

    pub(super) fn write(
        &self,
        shared: &Shared,
        key: &str,
        value: Option<&str>,
        stamp: Option<u64>,
    ) -> Result<SharedEntry, SharedError> {
        let since_1970 = (self.wall_clock)().duration_since(UNIX_EPOCH).unwrap_or_default();
        let wall_clock_ms = u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX);

        let mut state = self.lock();
        // Check and publish while the node is locked, so that every accepted write precedes the leave notice.
        let entry = shared.with_node(|node, now| {
            if shared.leaving.is_raised() || shared.stopping.is_raised() {
                return Err(SharedError::Stopped);
            }
            if !state.replica.is_open() {
                super::check_dialect(node)?;
            }
            let entry = state.replica.write(now, wall_clock_ms, key, value, stamp)?;
            let outputs = state.replica.take_outputs();
            self.carry_out(node, now, &mut state.replica, outputs);
            Ok(entry)
        })?;

        self.flush(shared, &mut state);
        Ok(entry)
    }

    /// Shows the replica's table to readers, and carries out its outputs. In this order, a reader has an entry by the time
    /// its copy is confirmed.
    pub(super) fn flush(&self, shared: &Shared, state: &mut State) {
        let replica = &mut state.replica;
        if !Arc::ptr_eq(&self.view.load(), replica.view()) {
            self.view.store(Arc::clone(replica.view()));
            self.changed.notify(usize::MAX);
        }

        let outputs = replica.take_outputs();
        if !outputs.is_empty() {
            shared.with_node(|node, now| self.carry_out(node, now, replica, outputs));
        }
        if replica.is_open() && !self.opened.is_raised() {
            info!(parent: &shared.span, values = replica.stats().values, "the shared map is open");
            self.opened.raise();
        }
        if replica.poll_timeout() < state.armed {
            self.wake.notify(1);
        }
    }

    fn carry_out(&self, node: &mut Machine, now: Instant, replica: &mut Replica, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Send { to, body } => drop(node.send(now, &to, &body)),
                Output::Publish { slot, text } => {
                    let key = format!("{}{slot}", SharedMap::WRITE_PREFIX);
                    if node.set(now, &key, &text, PUBLISHED_FOR).is_err() {
                        replica.spread_soon(now);
                    }
                }
                Output::Opened => drop(marker::publish(node, now, true)),
                Output::Confirmed => drop(self.confirmed.notify(usize::MAX)),
            }
        }
    }
}

impl State {
    /// Empties the core's inbox, until the application's is full. Returns whether the replica got a message.
    pub(super) fn route(&mut self, shared: &Shared) -> bool {
        let mut has_input = false;
        // Messages that arrive meanwhile wait for the next call, so that a flood cannot keep the map locked.
        for _ in 0..shared.read(|node, _| node.unread_messages()) {
            if self.inbox.is_blocked() {
                break;
            }
            let Some(message) = shared.with_node(|node, now| node.receive(now)) else { break };
            if message.kind == MessageKind::Direct && message.body.starts_with(TAG) {
                self.replica.handle_message(shared.clock.now(), &message.from, &message.body);
                has_input = true;
            } else {
                self.inbox.push(message);
            }
        }
        has_input
    }
}
