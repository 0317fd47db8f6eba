//! A running node: the core behind its mutex, and the state that the node's tasks and handles share.

pub(crate) mod alarm;
pub(crate) mod background;
pub(crate) mod bus;
pub(crate) mod busy;
pub(crate) mod congestion;
pub(crate) mod control;
mod deadlines;
pub(crate) mod first_keys;
pub(crate) mod hook_watch;
pub(crate) mod lifecycle;
pub(crate) mod live;
pub(crate) mod liveness;
pub(crate) mod log_limiter;
pub(crate) mod milestones;
mod outputs;
#[cfg_attr(not(feature = "record"), path = "node/recording/disabled.rs")]
pub(crate) mod recording;
pub(crate) mod refusals;
pub(crate) mod report;
pub(crate) mod responses;
pub(crate) mod seeds;
pub(crate) mod stale;
pub(crate) mod streams;
pub(crate) mod unconnected;

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use event_listener::Event;
use litemap::LiteMap;
use tidings_core::internal::{Credentials, Datagram, NodeIo, Transmit};
use tidings_core::{
    Address, ConfigError, DialError, EventRoom, ExchangeId, MessageError, MessageId, Node, NodeId, Outcome, Response,
};
use tracing::{Span, info, warn};

use crate::encryption::Protection;
use crate::names::Names;
use crate::network::erased::AnyNetwork;
use crate::network::source::Source;
use crate::node::bus::EventBus;
use crate::node::control::Control;
use crate::node::hook_watch::HookWatch;
use crate::node::lifecycle::Lifecycle;
use crate::node::liveness::LivenessHistory;
use crate::node::log_limiter::LogLimiter;
use crate::node::milestones::Milestones;
use crate::node::recording::{Machine, Recording};
use crate::node::responses::Responses;
use crate::node::seeds::{DialResult, Seeds};
use crate::node::streams::StreamHooks;
use crate::node::unconnected::Unconnected;
use crate::notices::Notices;
use crate::runtime::Sleep;
use crate::runtime::backstop::Backstop;
use crate::runtime::clock::Clock;
use crate::stats::history::{Direction, History};
use crate::stats::{Counters, DriverStats};

/// The lateness of a timer from which the process counts as stalled. Timer granularity causes smaller delays.
const OVERDUE: Duration = Duration::from_millis(20);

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
    pub(crate) span: Span,
    pub(crate) clock: Clock,
    timer: Timer,
    backstop: Option<Arc<Backstop>>,
    /// The runtime's [`report_panic`](crate::Runtime::report_panic).
    pub(crate) report_panic: fn(&str),
    pub(crate) counters: Counters,
    pub(crate) history: History,
    pub(crate) notices: Notices,
    refusals: refusals::Refusals,
    pub(crate) unconnected: Unconnected,
    pub(crate) seeds: Seeds,
    pub(crate) names: Names,
    pub(crate) bus: EventBus,
    pub(crate) hook_watch: HookWatch,
    /// Wakes the gossip loop: there is something to send, or an earlier deadline than it waits for.
    pub(crate) wake: Event,
    /// Notified in each iteration of the gossip loop while no peer has opened an exchange for over a round.
    pub(crate) uncalled: Event,
    /// Wakes the shared map's task when the inbox holds a message for it. `None`: the node has no shared map.
    map_wake: Option<Arc<Event>>,
    pub(crate) milestones: Milestones,
    /// Notified while the inbox holds a message.
    pub(crate) arrival: Event,
    pub(crate) streams: StreamHooks,
    pub(crate) lifecycle: Lifecycle,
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
    event_capacity: Option<EventRoom>,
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
    /// The number of exchanges that peers have opened so far.
    pub(crate) calls: u64,
    pub(crate) is_busy: bool,
    pub(crate) is_congested: bool,
    pub(crate) throttled_for: Option<Duration>,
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
            span,
            clock,
            timer: settings.timer,
            backstop: settings.backstop,
            report_panic: settings.report_panic,
            counters: Counters::default(),
            history: History::default(),
            hook_watch: HookWatch::default(),
            notices: Notices::default(),
            refusals: refusals::Refusals::default(),
            unconnected: Unconnected::default(),
            seeds: Seeds::default(),
            names: settings.names,
            bus: EventBus::new(settings.event_buffer, node.config().limits.max_queued_event_bytes),
            wake: Event::new(),
            uncalled: Event::new(),
            map_wake: settings.map_wake,
            milestones: Milestones::default(),
            arrival: Event::new(),
            streams: settings.streams,
            lifecycle: Lifecycle::default(),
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
                event_capacity: None,
                last_event: 0,
                liveness: LivenessHistory::new(settings.awaited),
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
    pub(crate) fn read_liveness<T>(
        &self,
        look: impl FnOnce(&Node, &mut LivenessHistory, tidings_core::Instant) -> T,
    ) -> T {
        let core = &mut *self.lock();
        look(&core.node, &mut core.liveness, self.clock.now())
    }

    /// Calls `act` with the locked core, then dispatches the resulting packets, events and responses.
    pub(crate) fn with_node<T>(&self, act: impl FnOnce(&mut Machine, tidings_core::Instant) -> T) -> T {
        self.with_core(|core, now| act(&mut core.node, now))
    }

    /// Changes the address that the node advertises, and returns its new identity.
    pub(crate) fn move_to(&self, address: Address) -> Result<NodeId, ConfigError> {
        let (old, id) = self.with_node(|node, now| {
            let old = node.id().gossip_advertise_addr().clone();
            node.set_advertise_addr(now, address).map(|id| (old, id))
        })?;
        self.names.advertises(&old, id.gossip_advertise_addr(), self.local_addr);
        Ok(id)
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

    /// Shortens the leases of all connections. Call it once new handshakes use the new keys or certificates.
    #[cfg(any(feature = "key", feature = "tls-no-provider"))]
    pub(crate) fn shorten_leases(&self, credentials: Credentials) {
        let core = self.lock();
        let now = self.clock.now();
        for control in core.controls.values() {
            control.shorten_lease(now, credentials, core.node.config());
        }
        self.streams.doubt.notify(1);
    }

    /// Shortens the leases of the connections whose peer's certificate has expired by the wall clock.
    pub(crate) fn expire_leases(&self, wall_clock: std::time::SystemTime) {
        let core = self.lock();
        for control in core.controls.values() {
            if control.certificate_end.get().is_some_and(|end| *end <= wall_clock) {
                control.shorten_lease(self.clock.now(), Credentials::Withdrawn, core.node.config());
            }
        }
    }

    fn with_core<T>(&self, act: impl FnOnce(&mut Core, tidings_core::Instant) -> T) -> T {
        let mut core = self.lock();
        let now = self.clock.now();
        self.report_event_capacity(&mut core, now);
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
            self.report_event_capacity(&mut core, now);
            core.node.handle_timeout(now);
        }

        let to_log = self.drain(&mut core, now);
        core.armed = core.node.poll_timeout();
        let work = LoopWork {
            dials: std::mem::take(&mut core.outbox),
            datagrams: std::mem::take(&mut core.datagrams),
            deadline: core.armed.map(|armed| self.clock.system(armed)),
            has_held_timers,
            calls: core.node.stats().exchanges_accepted,
            is_busy: core.node.busy_since(now).is_some(),
            is_congested: core.node.congested_since(now).is_some(),
            throttled_for: core.node.throttled_since(now).map(|since| now.saturating_duration_since(since)),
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
    fn report_event_capacity(&self, core: &mut Core, now: tidings_core::Instant) {
        let capacity = self.bus.capacity(now);
        if core.event_capacity != capacity {
            core.event_capacity = capacity;
            core.node.set_event_room(now, capacity);
        }
    }

    /// Calls `act` with the locked recorder, for the thread that writes the recording. `act` must not block.
    #[cfg(feature = "record")]
    pub(crate) fn recorder<T>(&self, act: impl FnOnce(&mut Machine) -> T) -> T {
        act(&mut self.lock().node)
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
        self.counters.read(self.lifecycle.exchanges.count() as u64, self.protection.handshakes(), dialled, accepted)
    }

    /// Returns the part of `shutdown_timeout` that is reserved for the last write of the recording.
    pub(crate) fn time_for_recording(&self) -> Duration {
        if self.recording.is_some() { self.timeouts.shutdown / 5 } else { Duration::ZERO }
    }

    /// Stops all that still runs, and tells everybody who waits. The caller frees the port first.
    pub(crate) fn mark_stopped(&self) {
        self.lifecycle.abort();
        self.stop_sending();
        if let Some(recording) = &self.recording {
            recording.end();
        }
        self.streams.stop();
        self.bus.close();
        self.lifecycle.stopped.raise();
        // Wake the watches, so that they see `stopped` and end.
        self.bus.changes.notify(usize::MAX);
        self.bus.observers.mark_everyone();
    }

    /// Locks the core. Poisoning is ignored: the core itself does not panic, so a panic under the lock never leaves one
    /// of its calls half done.
    fn lock(&self) -> MutexGuard<'_, Core> {
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The settings for [`Shared::new`].
pub(crate) struct SharedSettings {
    pub(crate) local_addr: SocketAddr,
    pub(crate) network: Arc<dyn AnyNetwork>,
    pub(crate) source: Source,
    pub(crate) seed_port: Option<u16>,
    pub(crate) timer: Timer,
    /// `None` in virtual time.
    pub(crate) backstop: Option<Arc<Backstop>>,
    pub(crate) report_panic: fn(&str),
    pub(crate) names: Names,
    pub(crate) timeouts: Timeouts,
    pub(crate) protection: Protection,
    pub(crate) event_buffer: usize,
    /// The addresses of the members of an earlier run that this one expects to find.
    pub(crate) awaited: Vec<Address>,
    pub(crate) map_wake: Option<Arc<Event>>,
    pub(crate) streams: StreamHooks,
    pub(crate) recording: Option<Recording>,
}
