//! The state of a simulation: the clock, timers, randomness, and the hosts with their network.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::mem;
use std::pin::Pin;
use std::task::{Poll, Waker};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tidings_core::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::tcp::{Balancer, Connection, Flight, Host};
use super::udp::Datagram;
use crate::net::queue::Queue;
use crate::net::{Delivery, LinkConfig, Network};
use crate::random::Random;

thread_local! {
    /// This thread's simulation, which the runtime's functions use because they take no `self`. A finished simulation
    /// stays here, for handles that still read the clock.
    static ENGINE: RefCell<Option<Engine>> = const { RefCell::new(None) };
}

/// The wall clock at the start of a simulation: 2026-01-01, 0:00 UTC.
const BEGINNING: Duration = Duration::from_secs(1_767_225_600);

/// The future of a host's main task or of a spawned task.
pub(super) type Program = Pin<Box<dyn Future<Output = ()>>>;

/// A transport protocol, which [`Sim::block`](super::Sim::block) can block on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Carrier {
    /// Connections.
    Tcp,
    /// Datagrams.
    Udp,
}

pub(super) struct Engine {
    is_over: bool,
    pub(super) at: Instant,
    /// The runtime's clock at the start. Only differences from this value matter.
    origin: std::time::Instant,
    pub(super) queue: Queue<SimEvent>,
    timers: BTreeMap<u64, Waker>,
    last_id: u64,
    /// The host whose code is currently running.
    pub(super) host: usize,
    spawned: Vec<(usize, Program)>,
    pub(super) random: Random,
    pub(super) network: Network,
    /// The links that drop one carrier, with their sender and receiver.
    pub(super) blocked: BTreeSet<(Carrier, usize, usize)>,
    pub(super) hosts: Vec<Host>,
    /// The names that stand for any number of hosts.
    pub(super) names: BTreeMap<String, Vec<usize>>,
    /// The hosts that pass their connections on.
    pub(super) balancers: BTreeMap<usize, Balancer>,
    /// For the hosts whose wall clock was set, what it would have shown at the start.
    pub(super) wall_clocks: BTreeMap<usize, SystemTime>,
    /// The hosts whose process listens for a request to stop.
    pub(super) stop_signals: BTreeMap<usize, StopSignal>,
    pub(super) connections: BTreeMap<u64, Connection>,
    /// The number of packets in transit or awaiting retransmission.
    pub(super) flights: usize,
    /// Wakers to call once the engine is no longer borrowed, because a foreign waker may call back into it.
    pub(super) woken: Vec<Waker>,
    pub(super) hash: Xxh3,
}

/// A scheduled event of the simulation.
#[derive(Debug)]
pub(super) enum SimEvent {
    /// A timer fires, unless its `Sleep` has been dropped.
    Timer(u64),
    /// A packet reaches the other host.
    Arrives(Flight),
    /// A packet that was lost is sent again.
    Again(Flight),
    /// A datagram reaches the other host.
    Datagram(Datagram),
}

/// Whether a process was asked to stop, and the tasks that wait for that.
#[derive(Default)]
pub(super) struct StopSignal {
    is_requested: bool,
    waiting: Waiting,
}

/// The wakers of the tasks that wait for one socket or signal.
#[derive(Debug, Default)]
pub(super) struct Waiting(Vec<Waker>);

impl Waiting {
    pub(super) fn add(&mut self, waker: &Waker) {
        if !self.0.iter().any(|waiting| waiting.will_wake(waker)) {
            self.0.push(waker.clone());
        }
    }

    /// Moves all wakers to `woken`, to be called later.
    pub(super) fn wake(&mut self, woken: &mut Vec<Waker>) {
        woken.append(&mut self.0);
    }
}

/// Calls `act` on this thread's engine. Returns `None` if no simulation is running. `act` must not re-enter the engine.
pub(super) fn with<T>(act: impl FnOnce(&mut Engine) -> T) -> Option<T> {
    look(|engine| (!engine.is_over).then(|| act(engine))).flatten()
}

/// Like [`with`], but also accepts a finished simulation. Panics if the thread never had one.
pub(super) fn existing<T>(act: impl FnOnce(&mut Engine) -> T) -> T {
    look(act).unwrap_or_else(|| panic!("{}", outside()))
}

fn look<T>(act: impl FnOnce(&mut Engine) -> T) -> Option<T> {
    let looked = ENGINE.try_with(|engine| {
        let mut engine = engine.borrow_mut();
        let engine = engine.as_mut()?;
        let result = act(engine);
        Some((result, mem::take(&mut engine.woken)))
    });
    let (result, woken) = looked.ok()??;
    woken.into_iter().for_each(Waker::wake);
    Some(result)
}

/// Returns the index of the host with this name, or panics.
#[track_caller]
pub(super) fn host_named(name: &str) -> usize {
    let Some(host) = existing(|engine| engine.hosts.iter().position(|host| host.name == name)) else {
        let hosts: Vec<String> = existing(|engine| engine.hosts.iter().map(|host| host.name.clone()).collect());
        panic!("there is no host {name:?}; the hosts are {hosts:?}");
    };
    host
}

/// Returns the error for a call from a thread without a simulation.
pub(super) fn outside() -> io::Error {
    io::Error::other(
        "there is no simulation on this thread; make a Sim first, and call the runtime from its hosts, its block_on, or \
         the thread that it is on",
    )
}

impl Engine {
    /// Creates this thread's simulation. Returns `false` if one is already running.
    pub(super) fn begin(links: LinkConfig, random: &mut Random) -> bool {
        let (network, random) = (Network::new(links, random.fork()), random.fork());
        ENGINE.with_borrow_mut(|engine| {
            if engine.as_ref().is_some_and(|former| !former.is_over) {
                return false;
            }
            // Continue the ids, so that a socket left over from the previous simulation matches nothing in this one.
            let last_id = engine.as_ref().map_or(0, |former| former.last_id);
            *engine = Some(Engine {
                is_over: false,
                at: Instant::ZERO,
                origin: std::time::Instant::now(),
                queue: Queue::default(),
                timers: BTreeMap::new(),
                last_id,
                host: 0,
                spawned: Vec::new(),
                random,
                network,
                blocked: BTreeSet::new(),
                hosts: Vec::new(),
                names: BTreeMap::new(),
                balancers: BTreeMap::new(),
                wall_clocks: BTreeMap::new(),
                stop_signals: BTreeMap::new(),
                connections: BTreeMap::new(),
                flights: 0,
                woken: Vec::new(),
                hash: Xxh3::new(),
            });
            true
        })
    }

    /// Ends the simulation and discards its events. The caller must have dropped all tasks.
    pub(super) fn end(&mut self) {
        self.is_over = true;
        self.queue = Queue::default();
    }

    pub(super) fn now(&self) -> std::time::Instant {
        self.origin + self.elapsed()
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.at.saturating_duration_since(Instant::ZERO)
    }

    pub(super) fn wall_clock(&self) -> SystemTime {
        self.wall_clock_of(self.host)
    }

    pub(super) fn wall_clock_of(&self, host: usize) -> SystemTime {
        self.wall_clocks.get(&host).copied().unwrap_or(UNIX_EPOCH + BEGINNING) + self.elapsed()
    }

    pub(super) fn random_seed(&mut self) -> [u8; 32] {
        self.random.seed()
    }

    /// Returns a new unique id.
    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Spawns a task on the current host.
    pub(super) fn spawn(&mut self, program: Program) {
        self.spawned.push((self.host, program));
    }

    pub(super) fn take_spawned(&mut self) -> Vec<(usize, Program)> {
        mem::take(&mut self.spawned)
    }

    /// Registers `waker` for `deadline`, unless that has passed. `timer` stores the timer's id between polls. Also returns
    /// the timer's former waker, which the caller must drop outside the engine.
    pub(super) fn poll_timer(
        &mut self,
        deadline: std::time::Instant,
        timer: &mut Option<u64>,
        waker: &Waker,
    ) -> (Poll<()>, Option<Waker>) {
        let deadline = Instant::ZERO + deadline.saturating_duration_since(self.origin);
        if deadline <= self.at {
            return (Poll::Ready(()), None);
        }
        let id = *timer.get_or_insert_with(|| {
            self.last_id += 1;
            self.queue.push(deadline, SimEvent::Timer(self.last_id));
            self.last_id
        });
        (Poll::Pending, self.timers.insert(id, waker.clone()))
    }

    /// Returns whether the current host was asked to stop, and otherwise registers `waker` for that.
    pub(super) fn is_stop_requested(&mut self, waker: &Waker) -> bool {
        let signal = self.stop_signals.entry(self.host).or_default();
        if !signal.is_requested {
            signal.waiting.add(waker);
        }
        signal.is_requested
    }

    /// Asks a host's process to stop, and returns whether it listens.
    pub(super) fn request_stop(&mut self, host: usize) -> bool {
        let Some(signal) = self.stop_signals.get_mut(&host) else { return false };
        signal.is_requested = true;
        signal.waiting.wake(&mut self.woken);
        true
    }

    /// Cancels a timer. Returns its waker, which the caller must drop outside the engine.
    pub(super) fn forget_timer(&mut self, timer: u64) -> Option<Waker> {
        self.timers.remove(&timer)
    }

    /// Returns whether no timers or packets are pending, so that nothing more can happen.
    pub(super) fn is_still(&self) -> bool {
        self.timers.is_empty() && self.flights == 0
    }

    /// Processes the next event. If there is none up to `until`, advances the clock to `until` and returns `false`.
    pub(super) fn happen(&mut self, until: Instant) -> bool {
        let Some((at, event)) = self.queue.pop(until) else {
            self.at = until;
            return false;
        };
        // The event of a cancelled timer may lie in the past.
        self.at = self.at.max(at);
        match event {
            SimEvent::Timer(timer) => self.woken.extend(self.timers.remove(&timer)),
            SimEvent::Arrives(flight) => self.arrive(flight),
            SimEvent::Again(flight) => self.send_again(flight),
            SimEvent::Datagram(datagram) => self.deliver(datagram),
        }
        true
    }

    /// Sends a packet of `bytes` bytes from one host to another, or to itself.
    pub(super) fn carry(&mut self, carrier: Carrier, from: usize, to: usize, bytes: usize) -> Delivery {
        if from == to {
            return Delivery::Arrives { at: self.at, again: None };
        }
        if self.blocked.contains(&(carrier, from, to)) {
            return Delivery::Lost;
        }
        self.network.carry(self.at, from, to, bytes)
    }

    /// Adds an event to the hash behind `Sim::fingerprint`.
    pub(super) fn note(&mut self, what: u8, hosts: [usize; 2], bytes: &[u8]) {
        self.hash.update(&self.at.as_nanos().to_le_bytes());
        self.hash.update(&[what]);
        for host in hosts {
            self.hash.update(&(host as u64).to_le_bytes());
        }
        self.hash.update(bytes);
    }
}
