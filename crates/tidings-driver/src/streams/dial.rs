//! Opens a stream to a member.

use std::sync::{Arc, Mutex, PoisonError};

use event_listener::Event;
use futures_lite::future::or;
use tidings_core::internal::streams::{NotDialled, StreamAnswer, StreamPeer};
use tidings_core::{NodeId, Outcome};

use super::member_stream::MemberStream;
use super::table::Table;
use crate::error::failure::{Failure, describe_failure};
use crate::error::stream::StreamError;
use crate::node::Shared;
use crate::runtime::signal::Signal;
use crate::runtime::tally::{Counted, Tally};
use crate::transport::connection::{Secured, Traffic};

/// The most openings in progress to one member. Each takes one of the slots in which that member accepts gossip.
const MAX_OPENINGS: usize = 8;

pub(crate) async fn connect(shared: &Arc<Shared>, to: &NodeId, name: &str) -> Result<MemberStream, StreamError> {
    super::check(shared, name)?;
    let (peer, timeout) = shared.read(|node, _| (StreamPeer::to_dial(node, to), node.config().exchange_timeouts.total));
    let peer = peer.map_err(|reason| match reason {
        NotDialled::NotLive => StreamError::NotLive { node: to.clone() },
        NotDialled::Aiocluster => StreamError::Aiocluster { node: to.clone() },
        NotDialled::Excluded(error) => failed(to, Outcome::Skipped, &error),
    })?;

    let table = Table::of(shared);
    // The state of TLS takes kilobytes, which a debug build would copy onto the caller's stack many times.
    let opening = Box::pin(open(shared, &table, peer, name));
    match shared.by(shared.clock.after(timeout), opening).await {
        Some(opened) => opened,
        None if shared.lifecycle.stopped.is_raised() => Err(StreamError::Stopped),
        None => Err(failed(to, Outcome::TimedOut, &format_args!("the opening took longer than {timeout:.1?}"))),
    }
}

async fn open(shared: &Arc<Shared>, table: &Table, peer: StreamPeer, name: &str) -> Result<MemberStream, StreamError> {
    let node = peer.id.clone();
    let broken = |failure: Failure| failed(&peer.id, failure.reason(), &shared.protection.explain(&failure));

    let _turn = Turn::take(table, &node).await;
    // Only now, or the calls that wait for a hung member would take the slots of all others.
    let slot =
        table.take_slot().ok_or_else(|| StreamError::TooMany { node: shared.read(|own, _| own.id().clone()) })?;
    let mut secured = dial_in_task(shared, &node).await.ok_or(StreamError::Stopped)?.map_err(broken)?;

    let (connection, traffic) = (&mut secured.connection, Traffic::default());
    let request = shared.read(|own, _| peer.request(own, name));
    connection.open(&shared.counters, &traffic, &request).await.map_err(broken)?;
    // Reading sends what TLS has buffered, even after this call.
    let credential = connection.expect_records(&shared.protection);
    let answer = connection.receive(&shared.counters, &traffic).await.map_err(broken)?;

    let answer = shared.read(|own, _| peer.read_answer(own, &answer, &secured.identity));
    match answer.map_err(|rejected| failed(&node, Outcome::Rejected, &rejected))? {
        Some(StreamAnswer::Accepted) => table.open(shared, peer.clone(), secured, credential, slot).map_err(broken),
        Some(StreamAnswer::NotListening) => Err(StreamError::NotListening { node, name: name.to_owned() }),
        Some(StreamAnswer::BacklogFull) => Err(StreamError::BacklogFull { node, name: name.to_owned() }),
        Some(StreamAnswer::TooManyStreams) => Err(StreamError::TooMany { node }),
        Some(StreamAnswer::OtherProcess) => Err(StreamError::NotLive { node }),
        None => Err(StreamError::Unsupported { node }),
    }
}

fn failed(node: &NodeId, outcome: Outcome, detail: &impl std::fmt::Display) -> StreamError {
    StreamError::Failed { node: node.clone(), outcome, reason: describe_failure(outcome, detail) }
}

/// Connects in a task of the node, since the caller may be outside the runtime. Returns `None` if the node has stopped.
async fn dial_in_task(shared: &Arc<Shared>, to: &NodeId) -> Option<Result<Secured, Failure>> {
    /// The caller's or the task's side of a dial. Dropping either ends the other's wait.
    #[derive(Clone, Default)]
    struct Side(Arc<Dial>);

    #[derive(Default)]
    struct Dial {
        ended: Signal,
        result: Mutex<Option<Result<Secured, Failure>>>,
    }

    impl Drop for Side {
        fn drop(&mut self) {
            self.0.ended.raise();
        }
    }

    let caller = Side::default();
    let (task, dial) = (caller.clone(), (shared.streams.dial)(Arc::clone(shared), to.clone()));
    shared.streams.spawn(async move {
        let task = task;
        let Dial { ended, result } = &*task.0;
        let dialling = async {
            let dialled = dial.await;
            *result.lock().unwrap_or_else(PoisonError::into_inner) = Some(dialled);
        };
        or(ended.wait(), dialling).await;
    });

    let Dial { ended, result } = &*caller.0;
    ended.wait().await;
    result.lock().unwrap_or_else(PoisonError::into_inner).take()
}

/// The openings in progress to one member.
#[derive(Default)]
pub(super) struct Turns {
    taken: Arc<Tally>,
    freed: Event,
}

/// The right to open a stream to a member, until it is dropped.
struct Turn(Arc<Turns>, Option<Counted>);

impl Turn {
    async fn take(table: &Table, to: &NodeId) -> Turn {
        let turns = {
            let all = &mut table.lock().turns;
            all.retain(|_, turns| turns.strong_count() > 0);
            let turns = all.get(to).and_then(std::sync::Weak::upgrade).unwrap_or_default();
            all.insert(to.clone(), Arc::downgrade(&turns));
            turns
        };
        loop {
            let freed = turns.freed.listen();
            if let Some(taken) = turns.taken.add_below(MAX_OPENINGS) {
                return Turn(turns, Some(taken));
            }
            freed.await;
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.1 = None;
        self.0.freed.notify_additional(1);
    }
}
