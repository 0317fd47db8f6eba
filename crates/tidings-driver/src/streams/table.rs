//! A node's listeners, and the count of its streams.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use event_listener::Event;
use tidings_core::NodeId;
use tidings_core::internal::streams::{StreamAnswer, StreamPeer, StreamRequest};

use super::dial::Turns;
use super::guard::{self, Guarded};
use super::listener::Backlog;
use super::member_stream::MemberStream;
use super::pipe::{Cut, Pipe};
use crate::encryption::Credential;
use crate::error::failure::Failure;
use crate::node::Shared;
use crate::node::streams::{Listeners, Place};
use crate::runtime::tally::{Counted, Tally};
use crate::transport::connection::Secured;

const DEFAULT_MAX_STREAMS: usize = 4_096;

pub(super) struct Table {
    max_streams: usize,
    /// The streams that are open or being opened.
    streams: Arc<Tally>,
    /// Notified when `State::unguarded` grows.
    pub(super) opened: Event,
    state: Mutex<State>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) listeners: BTreeMap<String, Arc<Backlog>>,
    /// The openings in progress, for each member.
    pub(super) turns: BTreeMap<NodeId, Weak<Turns>>,
    /// The streams that the guard has yet to take over.
    pub(super) unguarded: Vec<Guarded>,
    /// The guard has ended, so no stream may begin.
    pub(super) is_stopped: bool,
}

impl Table {
    /// Returns the node's table. The first call creates it, and starts its guard.
    pub(super) fn of(shared: &Arc<Shared>) -> Arc<Table> {
        let listeners = shared.streams.listeners.get_or_init(|| {
            let max_streams = shared.streams.max_streams.unwrap_or_else(|| default_max_streams(shared));
            let table =
                Arc::new(Table { max_streams, streams: Arc::default(), opened: Event::new(), state: Mutex::default() });
            shared.streams.spawn(guard::run(Arc::clone(shared), Arc::clone(&table)));
            table
        });
        let listeners: Arc<dyn Any + Send + Sync> = listeners.clone();
        listeners.downcast().expect("only this function sets the listeners")
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts one more stream, unless the limit is reached.
    pub(super) fn take_slot(&self) -> Option<Counted> {
        self.streams.add_below(self.max_streams)
    }

    /// Makes a stream of a connection whose opening has been accepted.
    pub(super) fn open(
        &self,
        shared: &Arc<Shared>,
        peer: StreamPeer,
        secured: Secured,
        credential: Credential,
        slot: Counted,
    ) -> Result<MemberStream, Failure> {
        let (socket, records) = secured.connection.into_records()?;
        let pipe = Arc::new(Pipe::new(socket, records, slot));
        let stream = MemberStream::new(Arc::clone(shared), peer.id.clone(), Arc::clone(&pipe));
        let mut guarded = Guarded::new(shared, &pipe, peer, credential, secured.expiry);
        // The key or CA may have been removed since the handshake.
        if !guarded.check(shared) {
            return Ok(stream);
        }

        let mut state = self.lock();
        if state.is_stopped {
            drop(state);
            pipe.cut(Cut::Stopped);
        } else {
            state.unguarded.push(guarded);
            self.opened.notify(1);
        }
        Ok(stream)
    }
}

impl Listeners for Table {
    fn reserve(self: Arc<Self>, shared: &Arc<Shared>, request: StreamRequest) -> Result<Place, StreamAnswer> {
        let backlog = self.lock().listeners.get(&request.name).cloned().ok_or(StreamAnswer::NotListening)?;
        let place = backlog.take_place().ok_or(StreamAnswer::BacklogFull)?;
        let slot = self.take_slot().ok_or(StreamAnswer::TooManyStreams)?;
        let shared = Arc::clone(shared);
        Ok(Box::new(move |secured, credential| {
            backlog.push(self.open(&shared, request.from, secured, credential, slot)?, place);
            Ok(())
        }))
    }
}

/// Leaves half of the process's file descriptors to gossip and to the rest of the program.
fn default_max_streams(shared: &Shared) -> usize {
    #[cfg(unix)]
    let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    #[cfg(not(unix))]
    let files: Option<u64> = None;

    let half = files.filter(|_| !shared.network.is_simulated()).and_then(|files| usize::try_from(files / 2).ok());
    half.map_or(DEFAULT_MAX_STREAMS, |half| half.min(DEFAULT_MAX_STREAMS))
}
