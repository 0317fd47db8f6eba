//! The connections of a balancer, in the order in which they get calls.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use event_listener::Event;
use tidings_services::Instance;

/// A connection yields with each further batch of this many open calls since its last answer. Ranking by single calls
/// would send most of them to a server that answers each with an error at once.
const BATCH: usize = 4;

/// Names one connection, and is never used again.
type Id = u64;

pub(super) struct Pool<S> {
    state: Mutex<State<S>>,
    added: Event,
}

struct State<S> {
    connections: BTreeMap<Id, Connection<S>>,
    /// An index of `connections`, so that a call need not look at them all.
    order: BTreeMap<Rank, Id>,
    /// The last number that was given out, as a turn or an id.
    sequence: u64,
    last_failure: Option<Failure>,
}

struct Connection<S> {
    client: S,
    /// How often `client` has been replaced.
    edition: u64,
    target: Arc<Target>,
    answers: u64,
    /// The open calls that began after the last answer, also on former clients. If a new client started at zero, it
    /// would attract all long polls.
    unanswered: usize,
    is_in_doubt: bool,
    last_turn: u64,
}

/// The lowest gets the next call.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_in_doubt: bool,
    batches: usize,
    last_turn: u64,
}

/// What the successive connections to one instance share.
pub(super) struct Target {
    pub(super) instance: Instance,
    /// Its connection has come into doubt, or has been replaced or removed.
    troubled: Event,
}

/// Why an instance that is still listed has no connection.
#[derive(Clone)]
pub(super) struct Failure {
    pub(super) target: Arc<Target>,
    pub(super) cause: String,
}

impl<S> Connection<S> {
    fn rank(&self) -> Rank {
        Rank { is_in_doubt: self.is_in_doubt, batches: self.unanswered / BATCH, last_turn: self.last_turn }
    }
}

impl<S> State<S> {
    fn next_number(&mut self) -> u64 {
        self.sequence += 1;
        self.sequence
    }

    /// Changes a connection unless it has been removed, and keeps the order right.
    fn update<T>(&mut self, id: Id, change: impl FnOnce(&mut Connection<S>) -> T) -> Option<T> {
        let connection = self.connections.get_mut(&id)?;
        let former = connection.rank();
        let result = change(connection);

        if connection.rank() != former {
            self.order.remove(&former);
            self.order.insert(connection.rank(), id);
        }
        Some(result)
    }

    fn edition(&self, id: Id) -> Option<u64> {
        self.connections.get(&id).map(|connection| connection.edition)
    }

    fn is_sound(&self, id: Option<Id>) -> bool {
        id.and_then(|id| self.connections.get(&id)).is_some_and(|connection| !connection.is_in_doubt)
    }
}

impl<S> Pool<S> {
    pub(super) fn new() -> Pool<S> {
        let state = State { connections: BTreeMap::new(), order: BTreeMap::new(), sequence: 0, last_failure: None };
        Pool { state: Mutex::new(state), added: Event::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.lock().connections.len()
    }

    pub(super) fn last_failure(&self) -> Option<Failure> {
        self.lock().last_failure.clone()
    }

    /// Opens a call on the connection whose turn it is.
    pub(super) fn pick(&self) -> Option<Call<'_, S>>
    where
        S: Clone,
    {
        let mut state = self.lock();
        let id = *state.order.first_key_value()?.1;
        let turn = state.next_number();

        state.update(id, |connection| {
            // The user's `clone` comes first, so that its panic leaves the order intact.
            let client = connection.client.clone();
            connection.unanswered += 1;
            connection.last_turn = turn;

            let target = Arc::clone(&connection.target);
            Call {
                client,
                is_answered: false,
                pool: self,
                id,
                edition: connection.edition,
                target,
                answers_before: connection.answers,
            }
        })
    }

    pub(super) async fn until_connected(&self) {
        self.until(&self.added, |state| !state.connections.is_empty()).await;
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
        let connection =
            Connection { client, edition: 0, target, answers: 0, unanswered: 0, is_in_doubt: false, last_turn: id };
        state.order.insert(connection.rank(), id);
        state.connections.insert(id, connection);
        drop(state);

        self.added.notify(usize::MAX);
        id
    }

    /// The connection's open calls go on, since each has its own clone of the client.
    fn remove(&self, id: Id, failure: Option<Failure>) {
        let mut state = self.lock();
        let Some(connection) = state.connections.remove(&id) else { return };
        state.order.remove(&connection.rank());
        if failure.is_some() {
            state.last_failure = failure;
        }
        drop(state);

        connection.target.troubled.notify(usize::MAX);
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
    pub(super) fn new(pool: Arc<Pool<S>>, instance: Instance) -> Slot<S> {
        Slot { pool, target: Arc::new(Target { instance, troubled: Event::new() }), connection: None }
    }

    pub(super) fn instance(&self) -> &Instance {
        &self.target.instance
    }

    pub(super) fn replace(&mut self, mut client: S) {
        let renew = |connection: &mut Connection<S>| {
            std::mem::swap(&mut connection.client, &mut client);
            connection.edition += 1;
            connection.is_in_doubt = false;
        };

        if self.connection.and_then(|id| self.pool.lock().update(id, renew)).is_some() {
            self.target.troubled.notify(usize::MAX);
        } else {
            self.clear();
            self.connection = Some(self.pool.add(client, Arc::clone(&self.target)));
        }
    }

    /// Records a failure to connect, and removes the former connection unless that has answered meanwhile.
    pub(super) fn fail(&mut self, cause: String) {
        if !self.pool.lock().is_sound(self.connection) {
            self.clear();
            self.pool.lock().last_failure = Some(Failure { target: Arc::clone(&self.target), cause });
        }
    }

    /// Also returns if there is no connection.
    pub(super) async fn until_in_doubt(&self) {
        self.pool.until(&self.target.troubled, |state| !state.is_sound(self.connection)).await;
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

/// An open call. However it ends, it casts doubt on a connection that has answered nobody since it began.
pub(super) struct Call<'a, S> {
    pub(super) client: S,
    pub(super) is_answered: bool,
    pool: &'a Pool<S>,
    id: Id,
    edition: u64,
    target: Arc<Target>,
    answers_before: u64,
}

impl<'a, S> Call<'a, S> {
    pub(super) fn instance(&self) -> &Instance {
        &self.target.instance
    }

    /// Waits until the call's client has left the pool.
    pub(super) fn until_removed(&self) -> impl Future<Output = ()> + use<'a, S> {
        let Call { pool, id, edition, .. } = *self;
        let target = Arc::clone(&self.target);
        async move { pool.until(&target.troubled, |state| state.edition(id) != Some(edition)).await }
    }

    pub(super) fn discard_connection(&self, cause: String) {
        if self.pool.lock().edition(self.id) == Some(self.edition) {
            self.pool.remove(self.id, Some(Failure { target: Arc::clone(&self.target), cause }));
        }
    }
}

impl<S> Drop for Call<'_, S> {
    fn drop(&mut self) {
        let is_in_doubt = self.pool.lock().update(self.id, |connection| {
            if self.is_answered {
                connection.answers += 1;
                connection.unanswered = 0;
                connection.is_in_doubt = false;
            } else if connection.answers == self.answers_before {
                connection.unanswered -= 1;
                connection.is_in_doubt |= connection.edition == self.edition;
            }
            connection.is_in_doubt
        });

        if is_in_doubt == Some(true) {
            self.target.troubled.notify(usize::MAX);
        }
    }
}
