//! The node's own task: the gossip loop, the accept loop, and their shutdown.

pub(crate) mod datagrams;
pub(crate) mod udp_port;

use std::convert::Infallible;
use std::future::{self, Future};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_lite::future::{or, yield_now, zip};
use tidings_core::Output;
use tidings_core::internal::LimitWarnings;
use tracing::{debug, error, info};

use crate::exchange;
use crate::gossip::datagrams::Carrier;
use crate::network::erased::AnyListener;
use crate::node::busy::BusyLog;
use crate::node::congestion::CongestionLog;
use crate::node::report::ShutdownReport;
use crate::node::{LoopWork, Shared};
use crate::runtime::Runtime;
use crate::runtime::deadline::by;
use crate::transport::port::Port;

/// The longest that a shutdown waits for a peer to confirm the last writes.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum sleep of the gossip loop. Timers are no more precise, and rounds are far apart.
const MIN_SLEEP: Duration = Duration::from_millis(1);
/// The maximum number of loop iterations for which overdue timers are held while the node reads pending input. A
/// process under a CPU quota may get only a few dozen iterations per time slice, and must run its timers in each slice
/// to stay live.
const MAX_HELD_ITERATIONS: u32 = 8;
/// The time between two looks for lasting trouble that causes no event.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// The first pause after the system fails to accept a connection. It doubles with each further failure, up to a
/// maximum.
const MIN_ACCEPT_BACKOFF: Duration = Duration::from_millis(10);
const MAX_ACCEPT_BACKOFF: Duration = Duration::from_secs(1);
/// The most errors in a row that are blamed on single connections. The next is blamed on the listener.
const MAX_IMMEDIATE_RETRIES: u32 = 32;

/// Runs the node until it is stopped, and then shuts it down gracefully. If the runtime drops this future before it
/// starts, the node counts as stopped.
///
/// `hand_over` gets a deadline when the shutdown begins, and returns whether a peer has all writes. Gossip goes on meanwhile.
///
/// `upkeep` shares the task, and must not end. It is polled last, so that it cannot delay gossip.
pub(crate) fn run<R: Runtime, F: Future<Output = bool> + Send>(
    shared: Arc<Shared>,
    port: Arc<Port>,
    hand_over: impl FnOnce(Instant) -> F + Send,
    upkeep: impl Future<Output = ()> + Send,
) -> impl Future<Output = ()> + Send {
    let stopped = StoppedOnDrop { shared: Arc::clone(&shared), port: Arc::clone(&port) };
    async move {
        let _stopped = stopped;
        let upkeep = or(shared.streams.spawn_queued::<R>(), or(flush_recording::<R>(&shared), upkeep));
        or(run_to_the_end::<R, F>(&shared, &port, hand_over), upkeep).await;
    }
}

async fn run_to_the_end<R: Runtime, F: Future<Output = bool>>(
    shared: &Arc<Shared>,
    port: &Port,
    hand_over: impl FnOnce(Instant) -> F,
) {
    info!(listening = %shared.local_addr, "node started");
    let closing = async {
        shared.lifecycle.closing.wait().await;
        let began = R::now();
        let hand_over_end = began + HAND_OVER_TIMEOUT.min(time_for_exchanges(shared));
        let handed_over = hand_over(hand_over_end).await;
        shared.lifecycle.stopping.raise();
        (began, hand_over_end, handed_over)
    };
    let gossiping = async { match gossip_loop::<R>(shared, port).await {} };
    let ((began, hand_over_end, handed_over), ()) = zip(or(closing, gossiping), port.accepting()).await;
    shared.stop_sending();

    let deadline = began + shared.timeouts.shutdown;
    let exchanges_ended = async {
        shared.lifecycle.earlier_exchanges.ended().await;
        // The hand-over's own dials hang if this node is cut off, and must not prolong it.
        by::<R, _>(hand_over_end, shared.lifecycle.exchanges.ended()).await;
    };
    let over = or(exchanges_ended, shared.lifecycle.cancelled.wait());
    let gossiping = async { match gossip_loop::<R>(shared, port).await {} };
    let finished = by::<R, _>(began + time_for_exchanges(shared), or(over, gossiping)).await;
    let exchanges_cancelled = shared.lifecycle.exchanges.count();
    if finished.is_none() {
        debug!(exchanges_cancelled, "exchanges did not finish in time");
    }
    shared.lifecycle.cancelled.raise();
    // Each connection reports its close to the core, and the recording must contain that input.
    shared.lifecycle.connections.ended().await;

    if let Some(recording) = &shared.recording {
        recording.end();
        // A stalled process may get here after the deadline. The writer still gets its share.
        by::<R, _>(deadline.max(R::now() + shared.time_for_recording()), recording.ended()).await;
    }
    // Subscribers can still read buffered events after the bus closes. Wait for the hooks to handle theirs.
    shared.bus.close();
    let lifecycle = &shared.lifecycle;
    let report = || ShutdownReport { handed_over, exchanges_cancelled, tasks_unfinished: lifecycle.tasks_unfinished() };
    by::<R, _>(deadline, or(lifecycle.background.ended(), lifecycle.orphaned.wait())).await;
    lifecycle.set_report(report());
    lifecycle.awaits_hooks.raise();
    by::<R, _>(deadline, or(lifecycle.hooks.ended(), lifecycle.orphaned.wait())).await;
    let report = report();
    lifecycle.set_report(report);
    info!(cut_off = report.exchanges_cancelled, unfinished = report.tasks_unfinished, "node stopped");
}

/// Returns how long open exchanges may go on once the node stops. After a successful farewell, peers hold all its
/// writes, so a silent member's connection is not worth the whole `shutdown_timeout`.
fn time_for_exchanges(shared: &Shared) -> Duration {
    let longest = shared.timeouts.shutdown.saturating_sub(shared.time_for_recording());
    let has_notified_enough =
        shared.lifecycle.farewell.get().is_some_and(|farewell| farewell.notified > 0 && farewell.missing == 0);
    if !has_notified_enough {
        return longest;
    }
    longest.min(shared.read(|node, _| node.config().detection.probe_timeout))
}

/// Regularly writes the recording to its file, forever.
async fn flush_recording<R: Runtime>(shared: &Shared) {
    match &shared.recording {
        Some(recording) => recording.flush_regularly::<R>().await,
        None => future::pending().await,
    }
}

/// Runs the gossip loop forever: opens connections, sends and receives datagrams, and runs the core's timers. It never
/// waits for an exchange.
///
/// After a stall, overdue timers are held until the loop has slept once without being woken. By then the runtime has
/// polled its sockets, queued datagrams are answered, and exchanges have read their replies.
async fn gossip_loop<R: Runtime>(shared: &Arc<Shared>, port: &Port) -> Infallible {
    let mut carrier = Carrier::new::<R>(shared, port);
    let mut busy_log = BusyLog::default();
    let mut congestion_log = CongestionLog::default();
    let mut limits = LimitWarnings::default();
    let mut next_look = R::now();
    let interval = shared.read(|node, _| node.config().gossip_interval);
    let (mut last_calls, mut called_at) = (0, R::now());
    let mut held_iterations = 0;
    let mut has_slept = false;
    loop {
        // Register the listener before polling the core, so that no wake-up is missed.
        let woken = shared.wake.listen();
        let holds_overdue = held_iterations == 0 || (!has_slept && held_iterations < MAX_HELD_ITERATIONS);
        let LoopWork { dials, datagrams, deadline, has_held_timers, calls, is_busy, is_congested, throttled_for } =
            shared.poll_work(holds_overdue);
        held_iterations = if has_held_timers { held_iterations + 1 } else { 0 };

        for datagram in datagrams {
            carrier.send::<R>(datagram);
        }
        for dial in dials {
            exchange::dial::<R>(shared, dial);
        }

        let now = R::now();
        busy_log.note(now, is_busy, deadline);
        if calls != last_calls {
            (last_calls, called_at) = (calls, now);
        } else if now.saturating_duration_since(called_at) > interval {
            shared.uncalled.notify(1);
        }
        if now >= next_look {
            next_look = now + LOOK_INTERVAL;
            log_limits(shared, &mut limits);
            shared.check_verdicts();
            shared.check_refusals();
            shared.expire_leases(R::wall_clock());
        }
        shared.hook_watch.check(now);
        congestion_log.note(now, throttled_for, is_congested);

        has_slept = false;
        let due = async {
            match deadline {
                Some(deadline) => R::sleep_until(deadline.max(R::now() + MIN_SLEEP)).await,
                None => future::pending().await,
            }
            has_slept = true;
        };
        let other = async {
            or(woken, due).await;
            None
        };

        let received = or(async { Some(carrier.receive::<R>().await) }, other).await;
        if let Some((length, from)) = received {
            carrier.deliver(length, from);
        }
    }
}

/// Logs one line for each limit that has begun to keep members or key-values out.
fn log_limits(shared: &Shared, limits: &mut LimitWarnings) {
    let mut warnings = shared.read(|node, now| limits.check(node, now));
    warnings.retain(|warning| !shared.read(|node, _| limits.repeats(node, warning)));
    for warning in warnings {
        if let Output::Warning { reason, .. } = warning {
            tracing::warn!("{reason}");
        }
    }
}

/// Accepts connections until the node is stopping.
pub(crate) async fn accept<R: Runtime>(shared: Arc<Shared>, mut listener: Box<dyn AnyListener>) {
    let mut pause = MIN_ACCEPT_BACKOFF;
    let mut retries = 0;
    let stopping = || async {
        shared.lifecycle.stopping.wait().await;
        None
    };

    while let Some(accepted) = or(stopping(), async { Some(listener.accept().await) }).await {
        match accepted {
            Ok((stream, peer)) => {
                pause = MIN_ACCEPT_BACKOFF;
                retries = 0;
                exchange::accept::<R>(&shared, stream, peer);
                // During a flood the listener is always ready, so yield to let the gossip loop run.
                yield_now().await;
            }
            Err(error) if concerns_one_connection(&error) && retries < MAX_IMMEDIATE_RETRIES => {
                retries += 1;
                shared.counters.accept_errors.increment();
                debug!(error = %error, "an incoming connection closed before it was accepted");
                yield_now().await;
            }
            Err(error) => {
                // The process is probably out of file descriptors, so an immediate retry would fail too.
                shared.counters.accept_errors.increment();
                error!(
                    error = %error,
                    ?pause,
                    "cannot accept connections; trying again after a pause"
                );
                or(shared.lifecycle.stopping.wait(), R::sleep_until(R::now() + pause)).await;
                pause = (pause * 2).min(MAX_ACCEPT_BACKOFF);
                retries = 0;
            }
        }
    }
}

fn concerns_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

/// Marks the node as stopped, even if its task is dropped with the runtime.
struct StoppedOnDrop {
    shared: Arc<Shared>,
    port: Arc<Port>,
}

impl Drop for StoppedOnDrop {
    fn drop(&mut self) {
        self.port.free();
        self.shared.mark_stopped();
    }
}
