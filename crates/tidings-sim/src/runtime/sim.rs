//! The interface of the simulation for tests.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::process::{ExitCode, Termination};
use std::rc::Rc;
use std::thread;
use std::time::Duration;

use tidings_core::Instant;

use super::engine::{self, Engine, Program};
use super::executor::{Crash, Executor};
use super::log::{self, Log};
use super::tcp::Balancer;
use crate::net::LinkConfig;
use crate::random::Random;

/// The host `test`, on which [`Sim::block_on`] and the test's own calls run.
pub(super) const TEST: usize = 0;

/// A network of hosts in virtual time. It belongs to the thread that created it.
///
/// Time passes only within [`run_for`](Sim::run_for), [`run_until`](Sim::run_until) and [`block_on`](Sim::block_on).
/// If a test fails, the output contains the seed. See the [module](super) for an example.
pub struct Sim {
    seed: u64,
    /// The source of the test's own random numbers. It is separate, so that drawing from it changes no run.
    random: Random,
    pub(super) links: LinkConfig,
    pub(super) executor: Executor,
    /// The software of each host, by index.
    software: Vec<Software>,
    /// In order of time, and then of the calls that scheduled them.
    scheduled: VecDeque<(Instant, Action)>,
    log: Option<Log>,
}

type Software = Box<dyn Fn() -> Program>;
type Action = Box<dyn FnOnce(&mut Sim)>;

/// The reason why `Sim::advance` returned.
enum Stop {
    /// The condition is met.
    Met,
    /// The time limit has passed.
    Late,
    /// No events are left.
    Still,
}

impl Sim {
    /// Creates a network without hosts. All randomness comes from `seed`. Packets take 1 to 20 ms, and none are lost.
    ///
    /// # Panics
    ///
    /// Panics if this thread already has a `Sim`.
    #[track_caller]
    #[must_use]
    pub fn new(seed: u64) -> Sim {
        let (links, mut random) = (LinkConfig::default(), Random::from_seed(seed));
        assert!(Engine::begin(links, &mut random), "there is another Sim on this thread; drop it first");
        engine::existing(|engine| engine.add_host("test"));
        Sim {
            seed,
            random: Random::from_seed(!seed),
            links,
            executor: Executor::new(random),
            software: vec![Box::new(|| Box::pin(async {}))],
            scheduled: VecDeque::new(),
            log: None,
        }
    }

    /// Prints the injected faults, and all that the hosts log through `tracing`, until the simulation ends. Each line
    /// starts with the virtual time and the host. `cargo test` shows the lines of a test that fails.
    ///
    /// `RUST_LOG` chooses the levels, as in `info,my_service=debug`. The default is `info`. Logging changes no run.
    ///
    /// # Panics
    ///
    /// Panics if `RUST_LOG` is invalid.
    #[track_caller]
    pub fn print_log(&mut self) {
        if self.log.is_none() {
            self.log = Some(Log::start());
        }
    }

    /// Returns a new stream of random numbers that depends only on the seed, and on how many streams came before. Use it
    /// to choose faults and inputs, or move it into a host.
    #[must_use]
    pub fn random(&mut self) -> Random {
        self.random.fork()
    }

    /// Adds a host with this name, and starts `software` on it, now and at each [`restart`](Sim::restart). The
    /// software runs as a process, so its spawned tasks end with it. It may return whatever `main` may return; an
    /// error fails the test.
    ///
    /// # Panics
    ///
    /// Panics if the name is already in use, or is `localhost` or `test`, which are reserved.
    #[track_caller]
    pub fn host<F, S>(&mut self, name: &str, software: S)
    where
        S: Fn() -> F + 'static,
        F: Future<Output: Termination> + 'static,
    {
        self.stopped_host(name, software);
        self.start(self.index(name));
    }

    /// Like [`host`](Sim::host), but the software does not run until a [`restart`](Sim::restart). Meanwhile the host's name
    /// resolves, faults can name it, and it refuses connections.
    ///
    /// # Panics
    ///
    /// Panics if the name is already in use, or is `localhost` or `test`, which are reserved.
    #[track_caller]
    pub fn stopped_host<F, S>(&mut self, name: &str, software: S)
    where
        S: Fn() -> F + 'static,
        F: Future<Output: Termination> + 'static,
    {
        let is_taken = engine::existing(|engine| engine.resolve(name).is_ok());
        assert!(!is_taken, "host {name:?}: the name is taken, or is an address; choose another one");
        engine::existing(|engine| engine.add_host(name));
        self.software.push(Box::new(move || {
            let software = software();
            Box::pin(async move {
                // `report` prints the error, if there is one.
                let code = software.await.report();
                assert!(code == ExitCode::SUCCESS, "its software ended with an error, which is printed above");
            })
        }));
    }

    /// Runs `action` once `delay` has passed, in the middle of whichever call lets that time pass. Use it to inject a fault
    /// while the test waits for something else. Actions for the same moment run in the order of these calls.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use tidings_sim::runtime::{Sim, is_running};
    /// let mut sim = Sim::new(7);
    /// sim.host("web", std::future::pending::<()>);
    /// sim.schedule(Duration::from_secs(5), |sim| sim.crash("web"));
    /// assert_eq!(sim.run_until(Duration::from_secs(60), || !is_running("web")), Duration::from_secs(5));
    /// ```
    ///
    /// An action may schedule others. If it lets time pass itself, the interrupted call goes on only afterwards. An action
    /// whose time never comes does not run.
    pub fn schedule(&mut self, delay: Duration, action: impl FnOnce(&mut Sim) + 'static) {
        let at = Instant::ZERO + self.elapsed() + delay;
        let position = self.scheduled.partition_point(|(other, _)| *other <= at);
        self.scheduled.insert(position, (at, Box::new(action)));
    }

    pub(super) fn start(&mut self, host: usize) {
        log::process(host, "starts");
        self.executor.start(host, self.software[host]());
    }

    /// Whether the software of a host is running, that is, has neither ended nor crashed. In the condition of
    /// [`run_until`](Sim::run_until), call the function [`is_running`](super::is_running) instead.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[track_caller]
    #[must_use]
    pub fn is_running(&self, name: &str) -> bool {
        super::is_running(name)
    }

    /// Lets this much time pass.
    ///
    /// # Panics
    ///
    /// Panics if a host's software panics or returns an error.
    #[track_caller]
    pub fn run_for(&mut self, duration: Duration) {
        let until = Instant::ZERO + self.elapsed() + duration;
        self.advance(until, || false);
        engine::existing(|engine| engine.at = engine.at.max(until));
    }

    /// Lets time pass until `is_met` returns `true`, and returns the elapsed time. The condition is checked after
    /// every event, so it should be fast. It may call methods of a [`Cluster`](super::Cluster), and
    /// [`is_running`](super::is_running).
    ///
    /// # Panics
    ///
    /// Panics if the condition is not met within `limit`, if nothing is left to happen, or if a host's software
    /// panics or returns an error.
    #[track_caller]
    pub fn run_until(&mut self, limit: Duration, is_met: impl FnMut() -> bool) -> Duration {
        let start = self.elapsed();
        match self.advance(Instant::ZERO + start + limit, is_met) {
            Stop::Met => self.elapsed() - start,
            Stop::Late => panic!("the condition was not met within {limit:?}, {self}"),
            Stop::Still => {
                let names = engine::existing(|engine| {
                    let running = engine.hosts.iter().filter(|host| host.is_running());
                    running.map(|host| host.name.clone()).collect::<Vec<_>>()
                });
                panic!("a deadlock: no events are left, but {names:?} are still waiting, {self}")
            }
        }
    }

    /// Runs `test` to completion on a host named `test`, while time passes for all hosts.
    ///
    /// # Panics
    ///
    /// Panics in the same cases as [`run_until`](Sim::run_until).
    #[track_caller]
    pub fn block_on<T: 'static>(&mut self, limit: Duration, test: impl Future<Output = T> + 'static) -> T {
        let output = Rc::new(RefCell::new(None));
        let result = Rc::clone(&output);
        engine::existing(|engine| {
            engine.spawn(Box::pin(async move {
                let output = test.await;
                *result.borrow_mut() = Some(output);
            }));
        });
        self.run_until(limit, || output.borrow().is_some());
        output.take().unwrap_or_else(|| unreachable!("run_until returns only once the output is set"))
    }

    /// The time since the start of the simulation.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        super::elapsed()
    }

    /// A hash of everything that happened: which tasks ran and when, and every byte that arrived. If two runs with
    /// the same seed have different fingerprints, they depend on something besides the seed.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        super::fingerprint()
    }

    #[track_caller]
    fn advance(&mut self, until: Instant, mut is_met: impl FnMut() -> bool) -> Stop {
        loop {
            if let Err(Crash { host, message }) = self.executor.run() {
                let name = engine::existing(|engine| engine.hosts[host].name.clone());
                panic!("host {name:?}, {self}: {message}");
            }
            let now = Instant::ZERO + self.elapsed();
            if let Some((_, action)) = self.scheduled.pop_front_if(|(at, _)| *at <= now) {
                action(self);
                continue;
            }

            if is_met() {
                return Stop::Met;
            }
            if self.scheduled.is_empty() && engine::existing(|engine| engine.is_still()) {
                return Stop::Still;
            }
            // An action may have let time pass beyond the limit.
            if now > until {
                return Stop::Late;
            }
            let next_action = self.scheduled.front().map(|(at, _)| *at).filter(|at| *at <= until);
            if !engine::existing(|engine| engine.happen(next_action.unwrap_or(until))) && next_action.is_none() {
                return Stop::Late;
            }
        }
    }

    #[track_caller]
    pub(super) fn index(&self, name: &str) -> usize {
        engine::host_named(name)
    }

    #[track_caller]
    pub(super) fn indexes(&self, names: &[&str]) -> Vec<usize> {
        // In a closure, a panic would not point at the caller.
        let mut hosts = Vec::new();
        for name in names {
            hosts.push(self.index(name));
        }
        hosts
    }
}

/// Formats the elapsed time and the seed, for failure messages.
impl fmt::Display for Sim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "after {:?} of the simulation with seed {}", self.elapsed(), self.seed)
    }
}

impl fmt::Debug for Sim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sim").field("seed", &self.seed).field("elapsed", &self.elapsed()).finish_non_exhaustive()
    }
}

impl Drop for Sim {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("this was {self}");
        }
        // An action may own a node, whose drop needs the engine.
        self.scheduled.clear();
        (0..self.software.len()).for_each(|host| self.executor.stop(host));
        engine::existing(Engine::end);
    }
}

/// Makes each connection to the host `name` go to one of `backends`, in turn or at random.
pub fn set_balancer<'a>(sim: &mut Sim, name: &str, backends: impl IntoIterator<Item = &'a str>, is_round_robin: bool) {
    let host = sim.index(name);
    let backends = backends.into_iter().map(|backend| sim.index(backend)).collect();
    engine::existing(|engine| engine.balancers.insert(host, Balancer { backends, is_round_robin }));
}
