//! The state of a simulation: the clock, timers, randomness, and the hosts with their network.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::mem;
use std::pin::Pin;
use std::task::Waker;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tidings_core::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::tcp::{Connection, Flight, Host};
use super::udp::Datagram;
use crate::link::{LinkConfig, Network};
use crate::queue::Queue;
use crate::random::Random;

thread_local! {
    /// The simulation of this thread. A runtime's functions take no `self`, so they look here. One that is over stays,
    /// for handles that still ask for the time.
    static ENGINE: RefCell<Option<Engine>> = const { RefCell::new(None) };
}

/// The wall clock at the beginning: 2026-01-01, 0:00 UTC.
const BEGINNING: Duration = Duration::from_secs(1_767_225_600);

/// What a host runs, or a part of it.
pub(super) type Program = Pin<Box<dyn Future<Output = ()>>>;

pub(super) struct Engine {
    is_over: bool,
    pub(super) at: Instant,
    /// What the runtime's clock reads at zero. It is never looked at, but for differences.
    origin: std::time::Instant,
    pub(super) queue: Queue<SimEvent>,
    timers: BTreeMap<u64, Waiting>,
    last_id: u64,
    /// Whose code runs now.
    pub(super) host: usize,
    spawned: Vec<(usize, Program)>,
    random: Random,
    pub(super) network: Network,
    pub(super) hosts: Vec<Host>,
    pub(super) connections: BTreeMap<u64, Connection>,
    /// Packets on their way, or waiting to be sent again.
    pub(super) flights: usize,
    /// To be woken once the engine is free: a waker may be anybody's, and call back.
    pub(super) woken: Vec<Waker>,
    pub(super) hash: Xxh3,
}

/// Something that is going to happen.
#[derive(Debug)]
pub(super) enum SimEvent {
    /// A timer goes off, unless its sleeper is gone.
    Timer(u64),
    /// A packet reaches the other host.
    Arrives(Flight),
    /// A packet that was lost is sent again.
    Again(Flight),
    /// A datagram reaches the other host.
    Datagram(Datagram),
}

/// Tasks that wait for one thing.
#[derive(Debug, Default)]
pub(super) struct Waiting(Vec<Waker>);

impl Waiting {
    pub(super) fn add(&mut self, waker: &Waker) {
        if !self.0.iter().any(|waiting| waiting.will_wake(waker)) {
            self.0.push(waker.clone());
        }
    }

    /// Hands them over, to be woken.
    pub(super) fn wake(&mut self, woken: &mut Vec<Waker>) {
        woken.append(&mut self.0);
    }
}

/// Looks at the simulation of this thread; `None`: there is none, or it is over. `act` must not call back into it.
pub(super) fn with<T>(act: impl FnOnce(&mut Engine) -> T) -> Option<T> {
    look(|engine| (!engine.is_over).then(|| act(engine))).flatten()
}

/// As [`with`], but one that is over will do.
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

/// The error of whoever calls from elsewhere.
pub(super) fn outside() -> io::Error {
    io::Error::other(
        "there is no simulation on this thread; make a Sim first, and call the runtime from its hosts, its block_on, or \
         the thread that it is on",
    )
}

impl Engine {
    /// Makes this thread's simulation. `false`: there is another one.
    pub(super) fn begin(links: LinkConfig, random: &mut Random) -> bool {
        let (network, random) = (Network::new(links, random.fork()), random.fork());
        ENGINE.with_borrow_mut(|engine| {
            if engine.as_ref().is_some_and(|former| !former.is_over) {
                return false;
            }
            // So that a socket that outlived the former simulation means nothing in this one.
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
                hosts: Vec::new(),
                connections: BTreeMap::new(),
                flights: 0,
                woken: Vec::new(),
                hash: Xxh3::new(),
            });
            true
        })
    }

    /// Nothing happens any more. The caller has dropped all code that ran.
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
        UNIX_EPOCH + BEGINNING + self.elapsed()
    }

    pub(super) fn random_seed(&mut self) -> [u8; 32] {
        self.random.seed()
    }

    /// A number that nothing else has.
    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Has the host whose code runs now run this as well.
    pub(super) fn spawn(&mut self, program: Program) {
        self.spawned.push((self.host, program));
    }

    pub(super) fn take_spawned(&mut self) -> Vec<(usize, Program)> {
        mem::take(&mut self.spawned)
    }

    /// Whether `deadline` has passed. If not, `waker` is woken then; `timer` is the sleeper's own.
    pub(super) fn is_due(&mut self, deadline: std::time::Instant, timer: &mut Option<u64>, waker: &Waker) -> bool {
        let deadline = Instant::ZERO + deadline.saturating_duration_since(self.origin);
        if deadline <= self.at {
            return true;
        }
        let id = *timer.get_or_insert_with(|| {
            self.last_id += 1;
            self.queue.push(deadline, SimEvent::Timer(self.last_id));
            self.last_id
        });
        self.timers.entry(id).or_default().add(waker);
        false
    }

    /// Nobody waits for this timer any more. What it held is the caller's to drop.
    pub(super) fn forget_timer(&mut self, timer: u64) -> Option<Waiting> {
        self.timers.remove(&timer)
    }

    /// Whether nothing will ever happen.
    pub(super) fn is_still(&self) -> bool {
        self.timers.is_empty() && self.flights == 0
    }

    /// Lets the next thing happen; `false`: there is none until then, and it is `until` now.
    pub(super) fn happen(&mut self, until: Instant) -> bool {
        let Some((at, event)) = self.queue.pop(until) else {
            self.at = until;
            return false;
        };
        // A timer that nobody waits for any more may have been passed over.
        self.at = self.at.max(at);
        match event {
            SimEvent::Timer(timer) => {
                if let Some(mut waiting) = self.timers.remove(&timer) {
                    waiting.wake(&mut self.woken);
                }
            }
            SimEvent::Arrives(flight) => self.arrive(flight),
            SimEvent::Again(flight) => self.send_again(flight),
            SimEvent::Datagram(datagram) => self.deliver(datagram),
        }
        true
    }

    /// Notes what happens, for the fingerprint.
    pub(super) fn note(&mut self, what: u8, hosts: [usize; 2], bytes: &[u8]) {
        self.hash.update(&self.at.as_nanos().to_le_bytes());
        self.hash.update(&[what]);
        for host in hosts {
            self.hash.update(&(host as u64).to_le_bytes());
        }
        self.hash.update(bytes);
    }
}
