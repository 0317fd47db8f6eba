//! The interface of the simulation for tests.

use std::cell::RefCell;
use std::fmt;
use std::future::Future;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::process::{ExitCode, Termination};
use std::rc::Rc;
use std::thread;
use std::time::{Duration, SystemTime};

use tidings_core::Instant;

use super::engine::{self, Carrier, Engine, Program};
use super::executor::{Crash, Delay, Executor};
use super::tcp::Balancer;
use crate::net::{Latency, LinkConfig};
use crate::random::Random;

/// The host on which [`Sim::block_on`] runs.
const TEST: &str = "test";

/// A network of hosts in virtual time. It belongs to the thread that created it.
///
/// Time passes only within [`run_for`](Sim::run_for), [`run_until`](Sim::run_until) and [`block_on`](Sim::block_on).
/// If a test fails, the output contains the seed. See the [module](super) for an example.
pub struct Sim {
    seed: u64,
    links: LinkConfig,
    executor: Executor,
    /// The software of each host, by index. Index 0 is the host `test`.
    software: Vec<Software>,
}

type Software = Box<dyn Fn() -> Program>;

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
    #[must_use]
    pub fn new(seed: u64) -> Sim {
        let (links, mut random) = (LinkConfig::default(), Random::from_seed(seed));
        assert!(Engine::begin(links, &mut random), "there is another Sim on this thread; drop it first");
        engine::existing(|engine| engine.add_host(TEST));
        Sim { seed, links, executor: Executor::new(random), software: vec![Box::new(|| Box::pin(async {}))] }
    }

    /// Adds a host with this name, and starts `software` on it, now and at each [`restart`](Sim::restart). The
    /// software runs as a process, so its spawned tasks end with it. It may return whatever `main` may return; an
    /// error fails the test.
    ///
    /// # Panics
    ///
    /// Panics if the name is already in use, or is `localhost` or `test`, which are reserved.
    pub fn host<F, S>(&mut self, name: &str, software: S)
    where
        S: Fn() -> F + 'static,
        F: Future<Output: Termination> + 'static,
    {
        let is_taken = engine::existing(|engine| engine.resolve(name).is_ok());
        assert!(!is_taken, "host {name:?}: the name is taken, or is an address; choose another one");
        let host = engine::existing(|engine| engine.add_host(name));
        self.software.push(Box::new(move || {
            let software = software();
            Box::pin(async move {
                // `report` prints the error, if there is one.
                let code = software.await.report();
                assert!(code == ExitCode::SUCCESS, "its software ended with an error, which is printed above");
            })
        }));
        self.executor.start(host, self.software[host]());
    }

    /// Makes `name` resolve to the addresses of these hosts, in this order, like a headless service of Kubernetes.
    /// Another call replaces the list. With an empty list, the name is not found.
    ///
    /// # Panics
    ///
    /// Panics if one of the hosts does not exist, or if `name` is that of a host or is an address.
    pub fn set_name<'a>(&mut self, name: &str, hosts: impl IntoIterator<Item = &'a str>) {
        let hosts: Vec<usize> = hosts.into_iter().map(|host| self.index(host)).collect();
        engine::existing(|engine| {
            engine.names.remove(name);
            assert!(engine.resolve(name).is_err(), "name {name:?}: it is a host or an address; choose another one");
            if !hosts.is_empty() {
                engine.names.insert(name.to_owned(), hosts);
            }
        });
    }

    /// Gives a host a new address, and returns it. The host's name resolves to it from now on. Packets to the old address
    /// are lost, and so are those of the host's open connections.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn change_address(&mut self, name: &str) -> IpAddr {
        let host = self.index(name);
        engine::existing(|engine| engine.change_address(host))
    }

    /// Sets the wall clock of a host, which runs on from there. The test's own calls read that of the host `test`.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn set_wall_clock(&mut self, name: &str, time: SystemTime) {
        let host = self.index(name);
        engine::existing(|engine| engine.wall_clocks.insert(host, time - engine.elapsed()));
    }

    /// Asks the process on a host to stop, as `SIGTERM` does: its [`stop_requested`](super::stop_requested) completes. Let
    /// time pass, and [`is_running`](Sim::is_running) tells whether it has ended.
    ///
    /// A process that has never waited for the request [crashes](Sim::crash), like one without a signal handler.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn request_stop(&mut self, name: &str) {
        let host = self.index(name);
        if !engine::existing(|engine| engine.request_stop(host)) {
            self.crash(name);
        }
    }

    /// Kills the process on a host. Its connections are reset, and new ones are refused until a
    /// [`restart`](Sim::restart). To simulate the loss of the whole machine, [partition](Sim::partition) it off first.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn crash(&mut self, name: &str) {
        let host = self.index(name);
        engine::existing(|engine| engine.kill(host));
        self.executor.stop(host);
    }

    /// Restarts the software of a host. If it is still running, it [crashes](Sim::crash) first.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn restart(&mut self, name: &str) {
        self.crash(name);
        let host = self.index(name);
        self.executor.start(host, self.software[host]());
    }

    /// Stops the process on a host until [`resume`](Sim::resume), as a long garbage collection or `SIGSTOP` does. Time goes
    /// on, and packets still arrive, but none of its code runs. [`crash`](Sim::crash) ends the pause.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn pause(&mut self, name: &str) {
        self.executor.pause(self.index(name));
    }

    /// Resumes a [paused](Sim::pause) process.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn resume(&mut self, name: &str) {
        self.executor.resume(self.index(name));
    }

    /// Whether the software of a host is running, that is, has neither ended nor crashed. In the condition of
    /// [`run_until`](Sim::run_until), call the function [`is_running`](super::is_running) instead.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    #[must_use]
    pub fn is_running(&self, name: &str) -> bool {
        super::is_running(name)
    }

    /// Drops all packets between the hosts in `one` and those in `other`, in both directions, until
    /// [`heal`](Sim::heal). A host in neither group still reaches both, and nodes on both sides then hear of each other
    /// through it. If the test has a node of its own, put its host `test` into one of the groups.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn partition<'a>(&mut self, one: impl IntoIterator<Item = &'a str>, other: impl IntoIterator<Item = &'a str>) {
        let (one, other) = (Vec::from_iter(one), Vec::from_iter(other));
        self.cut(one.clone(), other.clone());
        self.cut(other, one);
    }

    /// Like [`partition`](Sim::partition), but drops only the packets from the hosts in `from` to those in `to`. Datagrams
    /// and the bytes of open connections still travel the other way. New connections hang, whichever side dials.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn cut<'a>(&mut self, from: impl IntoIterator<Item = &'a str>, to: impl IntoIterator<Item = &'a str>) {
        let to: Vec<usize> = to.into_iter().map(|name| self.index(name)).collect();
        for from in from.into_iter().map(|name| self.index(name)) {
            engine::existing(|engine| to.iter().for_each(|to| engine.network.cut(from, *to)));
        }
    }

    /// Drops the packets of one carrier between the hosts in `one` and those in `other`, in both directions, until
    /// [`heal`](Sim::heal), as a firewall does. Connections hang; they are not refused. The groups may overlap.
    ///
    /// # Panics
    ///
    /// Panics if there is no such host.
    pub fn block<'a>(
        &mut self,
        carrier: Carrier,
        one: impl IntoIterator<Item = &'a str>,
        other: impl IntoIterator<Item = &'a str>,
    ) {
        let other: Vec<usize> = other.into_iter().map(|name| self.index(name)).collect();
        for one in one.into_iter().map(|name| self.index(name)) {
            engine::existing(|engine| {
                for other in &other {
                    engine.blocked.insert((carrier, one, *other));
                    engine.blocked.insert((carrier, *other, one));
                }
            });
        }
    }

    /// Ends all partitions, cuts and blocks. The loss rate does not change.
    pub fn heal(&mut self) {
        engine::existing(|engine| {
            engine.network.heal();
            engine.blocked.clear();
        });
    }

    /// Sets the probability that a packet is lost, from 0 to 1. TCP sends lost packets again, so they arrive late.
    ///
    /// # Panics
    ///
    /// Panics if `loss` is not a probability.
    pub fn set_loss(&mut self, loss: f64) {
        assert!((0.0..=1.0).contains(&loss), "loss: {loss} is not from 0 to 1");
        self.set_links(LinkConfig { loss, ..self.links });
    }

    /// Delays tasks as a busy machine does. Each time that a task could run, it first waits with this `probability`, for a
    /// random time of up to `longest`, while other tasks go on. By default, no task is delayed.
    ///
    /// # Panics
    ///
    /// Panics if `probability` is not from 0 to 1.
    pub fn set_task_delay(&mut self, probability: f64, longest: Duration) {
        assert!((0.0..=1.0).contains(&probability), "probability: {probability} is not from 0 to 1");
        self.executor.set_delay(Delay { probability, longest });
    }

    /// Sets the latency of packets, evenly distributed over this range.
    ///
    /// # Panics
    ///
    /// Panics if the range is empty.
    pub fn set_latency(&mut self, latency: RangeInclusive<Duration>) {
        let (min, max) = latency.into_inner();
        assert!(min <= max, "latency: {min:?} is longer than {max:?}");
        self.set_links(LinkConfig { latency: Latency { min, max, tail: 0.0 }, ..self.links });
    }

    /// Sets all properties of the links, including bandwidth, reordering and latencies with a tail.
    pub fn set_links(&mut self, links: LinkConfig) {
        self.links = links;
        engine::existing(|engine| engine.network.configure(links));
    }

    /// Lets this much time pass.
    ///
    /// # Panics
    ///
    /// Panics if a host's software panics or returns an error.
    pub fn run_for(&mut self, duration: Duration) {
        let until = Instant::ZERO + self.elapsed() + duration;
        self.advance(until, || false);
        engine::existing(|engine| engine.at = until);
    }

    /// Lets time pass until `is_met` returns `true`, and returns the elapsed time. The condition is checked after
    /// every event, so it should be fast. It may call methods of a [`Cluster`](super::Cluster), and
    /// [`is_running`](super::is_running).
    ///
    /// # Panics
    ///
    /// Panics if the condition is not met within `limit`, if nothing is left to happen, or if a host's software
    /// panics or returns an error.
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
        engine::existing(|engine| engine.hash.digest())
    }

    fn advance(&mut self, until: Instant, mut is_met: impl FnMut() -> bool) -> Stop {
        loop {
            if let Err(Crash { host, message }) = self.executor.run() {
                let name = engine::existing(|engine| engine.hosts[host].name.clone());
                panic!("host {name:?}, {self}: {message}");
            }
            if is_met() {
                return Stop::Met;
            }
            if engine::existing(|engine| engine.is_still()) {
                return Stop::Still;
            }
            if !engine::existing(|engine| engine.happen(until)) {
                return Stop::Late;
            }
        }
    }

    fn index(&self, name: &str) -> usize {
        engine::existing(|engine| engine.host_named(name))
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
