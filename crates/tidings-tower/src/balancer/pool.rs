//! The connections of a balancer, which its calls and its connecting tasks share.

use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use event_listener::Event;
use tidings_services::Instance;

use super::alarm::Alarm;
use super::connection::{Connection, Link, Outcome, Ticket};
use super::ranking::{Id, Ranking};

/// A thread holds the lock while it fetches each cache line that another core has changed, and the other threads spin
/// meanwhile. So the lock and the fields that each call changes come first, and fill one line: `State::sequence`, and
/// the start of the ranking's index. The benchmark `call-cost` shows the effect.
#[repr(C, align(128))]
pub(super) struct Pool<S> {
    state: Mutex<State<S>>,
    added: Event,
    pub(super) now: fn() -> Instant,
}

#[repr(C)]
struct State<S> {
    /// The last number that was given out, as a turn or an id.
    sequence: u64,
    connections: Ranking<Endpoint<S>>,
    last_failure: Option<Failure>,
}

/// What a connection gives each call.
struct Endpoint<S> {
    client: S,
    target: Arc<Target>,
    alarm: Alarm,
}

/// What the successive connections to one instance share.
pub(super) struct Target {
    pub(super) instance: Instance,
    /// Its connection has come into doubt, or has been removed.
    troubled: Event,
    is_fallback: AtomicBool,
}

impl Target {
    pub(super) fn new(instance: Instance, is_fallback: bool) -> Arc<Target> {
        Arc::new(Target { instance, troubled: Event::new(), is_fallback: AtomicBool::new(is_fallback) })
    }

    /// Returns whether that is a change. If so, call [`Pool::review_fallbacks`].
    pub(super) fn set_fallback(&self, is_fallback: bool) -> bool {
        self.is_fallback.swap(is_fallback, Ordering::Relaxed) != is_fallback
    }

    fn is_fallback(&self) -> bool {
        self.is_fallback.load(Ordering::Relaxed)
    }
}

/// Why an instance that is still listed has no connection.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) target: Arc<Target>,
    pub(super) cause: String,
}

impl<S> State<S> {
    fn next_number(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// A missing connection counts as broken.
    fn link(&self, id: Option<Id>) -> Link {
        id.and_then(|id| self.connections.get(id)).map_or(Link::Broken, |connection| connection.link)
    }
}

impl<S> Pool<S> {
    pub(super) fn new(now: fn() -> Instant) -> Pool<S> {
        let state = State { sequence: 0, connections: Ranking::new(), last_failure: None };
        Pool { state: Mutex::new(state), added: Event::new(), now }
    }

    pub(super) fn len(&self) -> usize {
        self.lock().connections.len()
    }

    pub(super) fn last_failure(&self) -> Option<Failure> {
        self.lock().last_failure.clone()
    }

    /// Opens a call on the connection whose turn it is, except for those that were `tried`.
    pub(super) fn pick(&self, now: Instant, sees_failures: bool, tried: &[Call<'_, S>]) -> Option<Call<'_, S>>
    where
        S: Clone,
    {
        let mut state = self.lock();
        state.connections.readmit(now);
        let id = state.connections.choose(now, sees_failures, |id| tried.iter().any(|call| call.id == id))?;
        let turn = state.next_number();

        state.connections.update(id, |connection, endpoint| {
            // The user's `clone` comes first, so that its panic leaves the ranking intact.
            let client = endpoint.client.clone();
            let (target, alarm) = (Arc::clone(&endpoint.target), mem::take(&mut endpoint.alarm));
            let ticket = connection.begin_call(now, turn);
            Call { client, alarm, outcome: Outcome::Silence, pool: self, id, ticket, target }
        })
    }

    /// Ranks the connections anew, after instances have moved into the fallback or out of it.
    pub(super) fn review_fallbacks(&self) {
        self.lock()
            .connections
            .update_all(|connection, endpoint| connection.is_fallback = endpoint.target.is_fallback());
    }

    pub(super) async fn until_connected(&self) {
        self.until(&self.added, |state| state.connections.len() > 0).await;
    }

    async fn until(&self, event: &Event, condition: impl Fn(&State<S>) -> bool) {
        loop {
            // Listen before looking, so that no change is missed.
            let change = event.listen();
            if condition(&self.lock()) {
                return;
            }
            change.await;
        }
    }

    fn add(&self, client: S, target: Arc<Target>) -> Id {
        let mut state = self.lock();
        let id = state.next_number();
        let connection = Connection::new(id, target.is_fallback());
        state.connections.insert(id, connection, Endpoint { client, target, alarm: Alarm::default() });
        drop(state);

        self.added.notify(usize::MAX);
        id
    }

    /// The connection's open calls go on, since each has its own clone of the client.
    fn remove(&self, id: Id, failure: Option<Failure>) {
        let mut state = self.lock();
        let Some(endpoint) = state.connections.remove(id) else { return };
        if failure.is_some() {
            state.last_failure = failure;
        }
        drop(state);

        endpoint.target.troubled.notify(usize::MAX);
    }

    fn lock(&self) -> MutexGuard<'_, State<S>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An instance's place in the pool. Dropping it removes the instance's connection.
pub(super) struct Slot<S> {
    pool: Arc<Pool<S>>,
    target: Arc<Target>,
    connection: Option<Id>,
}

impl<S> Slot<S> {
    pub(super) fn new(pool: Arc<Pool<S>>, target: Arc<Target>) -> Slot<S> {
        Slot { pool, target, connection: None }
    }

    pub(super) fn instance(&self) -> &Instance {
        &self.target.instance
    }

    pub(super) fn replace(&mut self, mut client: S) {
        let renew = |connection: &mut Connection, endpoint: &mut Endpoint<S>| {
            mem::swap(&mut endpoint.client, &mut client);
            connection.renew();
        };

        if self.connection.and_then(|id| self.pool.lock().connections.update(id, renew)).is_none() {
            self.clear();
            self.connection = Some(self.pool.add(client, Arc::clone(&self.target)));
        }
    }

    /// Records a failure to connect, and removes the former connection if that is broken. A silent one may still work,
    /// for example if only the instance's name has stopped resolving.
    pub(super) fn fail(&mut self, cause: String) {
        if self.pool.lock().link(self.connection) == Link::Broken {
            self.clear();
            self.pool.lock().last_failure = Some(Failure { target: Arc::clone(&self.target), cause });
        }
    }

    /// Also returns if there is no connection.
    pub(super) async fn until_in_doubt(&self) {
        self.pool.until(&self.target.troubled, |state| state.link(self.connection) != Link::Sound).await;
    }

    fn clear(&mut self) {
        if let Some(id) = self.connection.take() {
            self.pool.remove(id, None);
        }
        self.pool.lock().last_failure.take_if(|failure| Arc::ptr_eq(&failure.target, &self.target));
    }
}

impl<S> Drop for Slot<S> {
    fn drop(&mut self) {
        self.clear();
    }
}

/// An open call. Dropping it reports its outcome to its connection.
pub(super) struct Call<'a, S> {
    pub(super) client: S,
    pub(super) alarm: Alarm,
    pub(super) outcome: Outcome,
    pool: &'a Pool<S>,
    id: Id,
    ticket: Ticket,
    target: Arc<Target>,
}

impl<S> Call<'_, S> {
    pub(super) fn instance(&self) -> &Instance {
        &self.target.instance
    }

    /// Returns whether the call's client is still in the pool.
    pub(super) fn is_current(&self) -> bool {
        self.pool.lock().connections.get(self.id).is_some_and(|connection| connection.is_current(self.ticket))
    }

    /// Puts the connection behind those that the call has tried in vain. Otherwise it would be the first again.
    pub(super) fn take_turn(&self) {
        let mut state = self.pool.lock();
        let turn = state.next_number();
        state.connections.update(self.id, |connection, _| connection.last_turn = turn);
    }

    pub(super) fn discard_connection(&self, cause: String) {
        if self.is_current() {
            self.pool.remove(self.id, Some(Failure { target: Arc::clone(&self.target), cause }));
        }
    }
}

impl<S> Drop for Call<'_, S> {
    fn drop(&mut self) {
        let is_in_doubt = self.pool.lock().connections.update(self.id, |connection, endpoint| {
            endpoint.alarm.adopt(&mut self.alarm);
            connection.end_call(self.ticket, self.outcome, self.pool.now);
            connection.link != Link::Sound
        });

        if is_in_doubt == Some(true) {
            self.target.troubled.notify(usize::MAX);
        }
    }
}
