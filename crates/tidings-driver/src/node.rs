//! A running node: the core behind its mutex, and the state that the node's tasks and handles share.

mod alarm;
pub(crate) mod background;
mod busy;
mod limits;
pub(crate) mod milestones;
pub(crate) mod task;

use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use event_listener::Event;
use futures_lite::future::or;
use litemap::LiteMap;
use tidings_core::{
    Address, Carried, Datagram, Deadline, DialError, EventKind, EventRoom, ExchangeId, MessageError, MessageId, Node,
    NodeId, NodeState, Outcome, Recipient, Response, Transmit,
};
use tracing::{Span, debug, info, warn};

use crate::cluster::report::ShutdownReport;
use crate::cluster::responses::Responses;
use crate::encryption::Protection;
use crate::events::EventBus;
use crate::events::stuck::HookWatch;
use crate::exchange::control::Control;
use crate::exchange::kept::Leases;
use crate::exchange::log_limiter::LogLimiter;
use crate::exchange::unconnected::Unconnected;
use crate::group::history::LivenessHistory;
use crate::group::task::Groups;
use crate::map::participation::Participation;
use crate::names::Names;
use crate::network::erased::AnyNetwork;
use crate::node::milestones::Milestones;
use crate::notices::Notices;
use crate::record::{Machine, Recording};
use crate::runtime::Sleep;
use crate::runtime::clock::Clock;
use crate::runtime::signal::Signal;
use crate::runtime::tally::Tally;
use crate::seeds::{self, DialResult, Seeds};
use crate::stats::history::{Direction, History};
use crate::stats::{Counters, DriverStats};
use crate::transport::datagrams;
use crate::transport::source::Source;

/// The lateness of a timer from which the process counts as stalled. Timer granularity causes smaller delays.
const OVERDUE: Duration = Duration::from_millis(20);

/// The user's filter for [`Cluster::watch_live_nodes`](crate::Cluster::watch_live_nodes).
pub(crate) type LivenessPredicate = Box<dyn Fn(&NodeId, &NodeState) -> bool + Send + Sync>;

/// The runtime's timer, in a form that a handle can use outside the runtime.
pub(crate) type Timer = Box<dyn Fn(Instant) -> Sleep + Send + Sync>;

/// The time limits for leaving and shutting down. The core sets the deadlines of exchanges.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) leave: Duration,
    pub(crate) shutdown: Duration,
}

/// One running node: its protocol state, and the signals between its tasks and handles.
pub(crate) struct Shared {
    pub(crate) id: NodeId,
    pub(crate) local_addr: SocketAddr,
    pub(crate) network: Arc<dyn AnyNetwork>,
    pub(crate) source: Source,
    /// The default port for seeds. `None` if the system chose this node's port.
    pub(crate) seed_port: Option<u16>,
    pub(crate) max_frame: usize,
    pub(crate) timeouts: Timeouts,
    pub(crate) protection: Protection,
    pub(crate) leases: Leases,
    pub(crate) predicate: Option<LivenessPredicate>,
    pub(crate) span: Span,
    pub(crate) clock: Clock,
    timer: Timer,
    /// The runtime's [`report_panic`](crate::Runtime::report_panic).
    pub(crate) report_panic: fn(&str),
    pub(crate) counters: Counters,
    pub(crate) history: History,
    pub(crate) notices: Notices,
    pub(crate) unconnected: Unconnected,
    pub(crate) seeds: Seeds,
    pub(crate) names: Names,
    pub(crate) bus: EventBus,
    pub(crate) hook_watch: HookWatch,
    /// Wakes the gossip loop: there is something to send, or an earlier deadline than it waits for.
    pub(crate) wake: Event,
    pub(crate) groups: Groups,
    /// `None`: the node has no shared map.
    pub(crate) map: Option<Arc<Participation>>,
    pub(crate) milestones: Milestones,
    /// Notified while the inbox holds a message.
    pub(crate) arrival: Event,
    /// Raised when the node starts to leave. Later writes are rejected, because they would reach no peer.
    pub(crate) leaving: Signal,
    /// Raised when the shutdown begins. No new exchange is dialled or accepted afterwards.
    pub(crate) stopping: Signal,
    /// Raised to cancel all open exchanges.
    pub(crate) cancelled: Signal,
    /// Raised when the last handle is dropped, so that the shutdown stops waiting for background tasks.
    pub(crate) orphaned: Signal,
    /// The tasks that call the hooks and write the file of remembered members.
    pub(crate) background: Arc<Tally>,
    /// The open exchanges on connections, dialled and accepted.
    pub(crate) exchanges: Arc<Tally>,
    /// The tasks of connections. Those of kept and closing connections run without an open exchange.
    pub(crate) connections: Arc<Tally>,
    /// Raised when the node's task has ended.
    pub(crate) stopped: Signal,
    /// Raised on the core's `LeaveFinished` event. `notified` then holds the numbers of notified and missing peers.
    pub(crate) left: Signal,
    pub(crate) notified: OnceLock<(usize, usize)>,
    pub(crate) report: OnceLock<ShutdownReport>,
    /// `None`: the node is not recorded.
    pub(crate) recording: Option<Recording>,
    pub(crate) log_limiter: LogLimiter,
    core: Mutex<Core>,
}

struct Core {
    node: Machine,
    outbox: Vec<Dial>,
    datagrams: Vec<Datagram>,
    /// The control of each exchange that the core counts as open.
    controls: LiteMap<ExchangeId, Arc<Control>>,
    /// The response queue of each message or query that a caller waits for.
    awaited: LiteMap<MessageId, Arc<Responses>>,
    /// The deadline that the gossip loop sleeps until, if any.
    armed: Option<tidings_core::Instant>,
    /// Whether the gossip loop still opens the exchanges in the outbox.
    sending: bool,
    /// The free space in the event buffer, as last reported to the core.
    event_room: Option<EventRoom>,
    /// The sequence number of the last published event.
    last_event: u64,
    liveness: LivenessHistory,
}

impl Core {
    fn register(&mut self, exchange: ExchangeId) -> Arc<Control> {
        Arc::clone(self.controls.entry(exchange).or_default())
    }

    /// Reports the end of an exchange to the core, unless the core has aborted the exchange itself.
    fn close(&mut self, now: tidings_core::Instant, exchange: ExchangeId, outcome: Outcome) {
        if self.controls.remove(&exchange).is_some() {
            self.node.handle_closed(now, exchange, outcome);
        }
    }
}

impl Core {
    /// Queues a response for the caller that waits for it, if there is one.
    fn respond(&mut self, response: Response) {
        let awaited = match &response {
            Response::Answer { query, .. } => self.awaited.get(query).cloned(),
            Response::Sent { message, .. } | Response::QueryEnded { query: message } => self.awaited.remove(message),
            _ => None,
        };
        if let Some(awaited) = awaited {
            awaited.push(response);
        }
    }
}

/// An exchange to open.
pub(crate) struct Dial {
    pub(crate) transmit: Transmit,
    pub(crate) control: Arc<Control>,
}

/// The work for one iteration of the gossip loop, and the deadline of its next sleep.
pub(crate) struct LoopWork {
    pub(crate) dials: Vec<Dial>,
    pub(crate) datagrams: Vec<Datagram>,
    pub(crate) deadline: Option<Instant>,
    /// Timers are overdue and were not run.
    pub(crate) has_held_timers: bool,
    pub(crate) is_busy: bool,
    pub(crate) is_congested: bool,
}

impl Shared {
    pub(crate) fn new(node: Machine, clock: Clock, settings: SharedSettings) -> Shared {
        let id = node.id().clone();
        // A span below the log's level is left out, and with it the node's name.
        let span = tracing::error_span!("node", %id);
        Shared {
            max_frame: node.config().limits.decode.max_packet_bytes,
            id,
            local_addr: settings.local_addr,
            network: settings.network,
            source: settings.source,
            seed_port: settings.seed_port,
            timeouts: settings.timeouts,
            protection: settings.protection,
            leases: Leases::default(),
            predicate: settings.predicate,
            span,
            clock,
            timer: settings.timer,
            report_panic: settings.report_panic,
            counters: Counters::default(),
            history: History::default(),
            hook_watch: HookWatch::default(),
            notices: Notices::default(),
            unconnected: Unconnected::default(),
            seeds: Seeds::default(),
            names: settings.names,
            bus: EventBus::new(settings.event_buffer, node.config().limits.max_queued_event_bytes),
            wake: Event::new(),
            groups: Groups::default(),
            map: settings.map,
            milestones: Milestones::default(),
            arrival: Event::new(),
            leaving: Signal::default(),
            stopping: Signal::default(),
            cancelled: Signal::default(),
            orphaned: Signal::default(),
            background: Arc::default(),
            exchanges: Arc::default(),
            connections: Arc::default(),
            stopped: Signal::default(),
            left: Signal::default(),
            notified: OnceLock::new(),
            report: OnceLock::new(),
            recording: settings.recording,
            log_limiter: LogLimiter::default(),
            core: Mutex::new(Core {
                node,
                outbox: Vec::new(),
                datagrams: Vec::new(),
                controls: LiteMap::new(),
                awaited: LiteMap::new(),
                armed: None,
                sending: true,
                event_room: None,
                last_event: 0,
                liveness: LivenessHistory::new(settings.remembered),
            }),
        }
    }

    /// Calls `look` with the locked core and the current time. `look` must not block, and must not call back into
    /// `self`.
    pub(crate) fn read<T>(&self, look: impl FnOnce(&Node, tidings_core::Instant) -> T) -> T {
        let core = self.lock();
        look(&core.node, self.clock.now())
    }

    /// Like [`read`](Shared::read), with the members' past.
    pub(crate) fn read_liveness<T>(&self, look: impl FnOnce(&Node, &LivenessHistory, tidings_core::Instant) -> T) -> T {
        let core = self.lock();
        look(&core.node, &core.liveness, self.clock.now())
    }

    /// Calls `act` with the locked core, then dispatches the resulting packets, events and responses.
    pub(crate) fn with_node<T>(&self, act: impl FnOnce(&mut Machine, tidings_core::Instant) -> T) -> T {
        self.with_core(|core, now| act(&mut core.node, now))
    }

    /// Registers an exchange that a peer opens. Returns `None` if the node is at a connection limit.
    pub(crate) fn accept(&self, from: IpAddr) -> Option<(ExchangeId, Arc<Control>)> {
        self.with_core(|core, now| {
            let exchange = core.node.accept(now, from)?;
            Some((exchange, core.register(exchange)))
        })
    }

    /// Asks the core to dial `address` now, and returns the control of the new exchange.
    pub(crate) fn dial(&self, address: &Address) -> Result<Arc<Control>, DialError> {
        self.with_core(|core, now| {
            let exchange = core.node.dial(now, address)?;
            Ok(core.register(exchange))
        })
    }

    /// Sends a message or query with `send`, and returns its id and the queue for its responses.
    pub(crate) fn await_responses(
        &self,
        send: impl FnOnce(&mut Machine, tidings_core::Instant) -> Result<MessageId, MessageError>,
    ) -> Result<(MessageId, Arc<Responses>), MessageError> {
        self.with_core(|core, now| {
            let message = send(&mut core.node, now)?;
            Ok((message, Arc::clone(core.awaited.entry(message).or_default())))
        })
    }

    /// Ends a query whose answers the caller no longer reads.
    pub(crate) fn end_query(&self, query: MessageId) {
        self.with_core(|core, now| {
            if core.awaited.remove(&query).is_some() {
                core.node.end_query(now, query);
            }
        });
    }

    /// Reports the end of an exchange to the core, and returns the peer's id if it is known.
    pub(crate) fn close(&self, exchange: ExchangeId, outcome: Outcome) -> Option<NodeId> {
        self.with_core(|core, now| {
            let peer = core.node.exchange_peer(exchange).cloned();
            core.close(now, exchange, outcome);
            peer
        })
    }

    fn with_core<T>(&self, act: impl FnOnce(&mut Core, tidings_core::Instant) -> T) -> T {
        let mut core = self.lock();
        let now = self.clock.now();
        self.report_event_room(&mut core, now);
        let result = act(&mut core, now);
        let to_log = self.drain(&mut core, now);
        let due = core.node.poll_timeout();
        let has_output = !core.outbox.is_empty() || !core.datagrams.is_empty();
        let wake = has_output || due.is_some_and(|due| core.armed.is_none_or(|armed| due < armed));
        drop(core);

        if wake {
            self.wake.notify(1);
        }
        self.log(&to_log);
        result
    }

    /// Like [`read`](Shared::read), but first publishes all pending events. So `look` sees exactly the state after the
    /// last published event.
    pub(crate) fn between_events<T>(&self, look: impl FnOnce(&Node, tidings_core::Instant) -> T) -> T {
        let mut core = self.lock();
        let now = self.clock.now();
        let to_log = self.drain(&mut core, now);
        let result = look(&core.node, now);
        drop(core);
        self.log(&to_log);
        result
    }

    /// Runs the core's due timers, and returns the packets to send and the next deadline. With `holds_overdue`, overdue
    /// timers do not run, so that the caller can first read the input that arrived during a stall.
    pub(crate) fn poll_work(&self, holds_overdue: bool) -> LoopWork {
        let mut core = self.lock();
        let now = self.clock.now();
        let due = core.node.poll_timeout().filter(|due| *due <= now);
        let has_held_timers = holds_overdue && due.is_some_and(|due| due + OVERDUE <= now);
        if due.is_some() && !has_held_timers {
            self.report_event_room(&mut core, now);
            core.node.handle_timeout(now);
        }

        let to_log = self.drain(&mut core, now);
        core.armed = core.node.poll_timeout();
        let work = LoopWork {
            dials: std::mem::take(&mut core.outbox),
            datagrams: std::mem::take(&mut core.datagrams),
            deadline: core.armed.map(|armed| self.clock.system(armed)),
            has_held_timers,
            is_busy: core.node.busy_since(now).is_some(),
            is_congested: core.node.congested_since(now).is_some(),
        };

        drop(core);
        self.log(&to_log);
        work
    }

    /// Stops opening exchanges. Those in the outbox, and any that the core requests later, are reported as cancelled.
    pub(crate) fn stop_sending(&self) {
        let mut core = self.lock();
        let now = self.clock.now();
        core.sending = false;
        for Dial { transmit, .. } in std::mem::take(&mut core.outbox) {
            core.close(now, transmit.exchange, Outcome::Cancelled);
        }
        let to_log = self.drain(&mut core, now);
        drop(core);
        self.log(&to_log);
    }

    /// Reports the free space in the event buffer to the core, which then pulls key-values no faster than subscribers
    /// read.
    fn report_event_room(&self, core: &mut Core, now: tidings_core::Instant) {
        let room = self.bus.room(now);
        if core.event_room != room {
            core.event_room = room;
            core.node.set_event_room(now, room);
        }
    }

    /// Dispatches the core's outputs: packets to the outbox, aborts to their exchanges, events to the subscribers, and
    /// responses to their callers. Returns the items to log after unlocking.
    fn drain(&self, core: &mut Core, now: tidings_core::Instant) -> DeferredLog {
        while let Some(transmit) = core.node.poll_transmit() {
            let control = core.register(transmit.exchange);
            if !core.sending {
                core.close(now, transmit.exchange, Outcome::Cancelled);
            } else if core.node.is_kept(transmit.exchange) {
                control.hand_over(transmit);
            } else {
                core.outbox.push(Dial { transmit, control });
            }
        }

        while let Some(datagram) = core.node.poll_datagram() {
            if !self.stopping.is_raised() {
                core.datagrams.push(datagram);
            }
        }

        while let Some(abort) = core.node.poll_abort() {
            let exchange = abort.exchange;
            let outcome = if abort.deadline == Deadline::Superseded { Outcome::Cancelled } else { Outcome::TimedOut };
            if let Some(control) = core.controls.remove(&exchange) {
                control.raise(abort);
            }
            // A dial in the outbox has no task that would report its end.
            if let Some(index) = core.outbox.iter().position(|dial| dial.transmit.exchange == exchange) {
                core.outbox.remove(index).control.end(Err((outcome, outcome.to_string())));
            }
        }

        let mut to_log = DeferredLog::default();
        while let Some(carried) = core.node.poll_carried() {
            let is_seed = matches!(&carried.address, Recipient::Node(address) if core.node.seeds().contains(address));
            to_log.carried.push((carried, is_seed));
        }

        while let Some(event) = core.node.poll_event() {
            let event = Arc::new(event);
            self.follow(core, &event, now);
            self.bus.publish(&event);
            to_log.events.push(event);
        }
        if !to_log.events.is_empty() {
            self.bus.changes.notify(usize::MAX);
        }
        self.milestones.notify(&core.node);

        while let Some(response) = core.node.poll_response() {
            core.respond(response);
        }
        if core.node.unread_messages() > 0 {
            self.arrival.notify(usize::MAX);
            if let Some(map) = &self.map {
                map.notify(&core.node);
            }
        }

        if let Some(recording) = &self.recording {
            recording.notice(&core.node);
        }
        to_log
    }

    /// Updates the liveness and marks stale members after an event.
    fn follow(&self, core: &mut Core, event: &tidings_core::Event, now: tidings_core::Instant) {
        if event.sequence == core.last_event + 1 {
            if core.liveness.note(&event.kind, &core.node, now) {
                // A cut decides which members are held.
                self.bus.observers.mark_everyone();
            }
            self.bus.observers.note(&event.kind, core.node.id());
        } else {
            // The core drops events if one input causes more than it queues.
            core.liveness.catch_up(&core.node, now);
            self.bus.observers.mark_everyone();
        }
        core.last_event = event.sequence;
    }

    /// Calls `act` with the locked recorder, for the thread that writes the recording. `act` must not block.
    #[cfg(feature = "record")]
    pub(crate) fn recorder<T>(&self, act: impl FnOnce(&mut Machine) -> T) -> T {
        act(&mut self.lock().node)
    }

    fn log(&self, to_log: &DeferredLog) {
        for (carried, is_seed) in &to_log.carried {
            datagrams::note(self, carried, *is_seed);
        }

        for event in &to_log.events {
            let kind = &event.kind;
            match kind {
                EventKind::KeyChanged { .. } => debug!(parent: &self.span, "{kind:#}"),
                // A separate call site, so that a log that rate-limits each call site does not drop deaths because of
                // other warnings.
                EventKind::NodeDied { .. } => warn!(parent: &self.span, "{kind:#}"),
                EventKind::NodeConflict { .. }
                | EventKind::NameRefused { .. }
                | EventKind::OtherCluster { .. }
                | EventKind::Isolated { .. }
                | EventKind::VersionRefused { .. }
                | EventKind::DigestTruncated { .. } => warn!(parent: &self.span, "{kind:#}"),
                // Each restart of a member ends with this, and its join says more.
                EventKind::NodeForgotten { node } if self.read(|own, now| own.member(now, node.name()).is_some()) => {
                    debug!(parent: &self.span, "{kind:#}");
                }
                EventKind::LeaveFinished { notified, missing } => {
                    info!(parent: &self.span, "{kind}");
                    self.notified.get_or_init(|| (*notified, *missing));
                    self.left.raise();
                }
                _ => info!(parent: &self.span, "{kind:#}"),
            }
        }
    }

    /// Records how a dial of a seed ended, and logs repeated failures and recoveries.
    pub(crate) fn note_seed(&self, seed: &Address, dialled: DialResult<'_>) {
        let is_this_node = matches!(dialled, DialResult::ThisNode);
        // A name or a load balancer that stands for all members leads to this node too.
        if is_this_node && self.names.may_lead_elsewhere(seed) {
            return;
        }

        match self.seeds.dialled(self.clock.system_now(), seed, dialled) {
            Some(seeds::Transition::Unreachable { reason, consecutive_failures }) => {
                warn!(parent: &self.span, "seed {seed} does not answer ({consecutive_failures} tries): {reason}");
            }
            Some(seeds::Transition::ReachableAgain) => info!(parent: &self.span, "seed {seed} answers again"),
            None => {}
        }
        if is_this_node {
            self.begin_cluster_if_first();
        }
    }

    pub(crate) fn driver_stats(&self) -> DriverStats {
        let dialled = self.history.counts(Direction::Dialled);
        let accepted = self.history.counts(Direction::Accepted);
        self.counters.read(self.exchanges.count() as u64, self.protection.handshakes(), dialled, accepted)
    }

    /// Returns the result of `work`, or `None` if `deadline` passes or the node stops first. Unlike
    /// [`by`](crate::runtime::deadline::by), this works outside the runtime, as the methods of a handle require.
    pub(crate) async fn by<T>(&self, deadline: Instant, work: impl Future<Output = T>) -> Option<T> {
        let over = async {
            or(self.stopped.wait(), (self.timer)(deadline)).await;
            None
        };
        or(async { Some(work.await) }, over).await
    }

    /// Locks the core. Poisoning is ignored: the core itself does not panic, so a panic under the lock never leaves one
    /// of its calls half done.
    fn lock(&self) -> MutexGuard<'_, Core> {
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The outputs of the core that are logged and counted after the lock is released.
#[derive(Default)]
struct DeferredLog {
    events: Vec<Arc<tidings_core::Event>>,
    /// Finished exchanges over UDP, each with a flag for whether the peer is a seed.
    carried: Vec<(Carried, bool)>,
}

/// The settings for [`Shared::new`].
pub(crate) struct SharedSettings {
    pub(crate) local_addr: SocketAddr,
    pub(crate) network: Arc<dyn AnyNetwork>,
    pub(crate) source: Source,
    pub(crate) seed_port: Option<u16>,
    pub(crate) timer: Timer,
    pub(crate) report_panic: fn(&str),
    pub(crate) names: Names,
    pub(crate) timeouts: Timeouts,
    pub(crate) protection: Protection,
    pub(crate) predicate: Option<LivenessPredicate>,
    pub(crate) event_buffer: usize,
    /// The number of members of an earlier run that this one expects to find.
    pub(crate) remembered: usize,
    pub(crate) map: Option<Arc<Participation>>,
    pub(crate) recording: Option<Recording>,
}
