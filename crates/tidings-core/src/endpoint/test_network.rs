//! A network in memory and in virtual time, for tests of endpoints.

mod delivery;
mod pauses;
mod steps;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::convert::Infallible;
use core::ops::{Index, IndexMut, RangeInclusive};
use core::time::Duration;
use core::{fmt, mem};

use chacha20::ChaCha8Rng;
use rand_core::{CryptoRng, SeedableRng, TryCryptoRng, TryRng};

pub use delivery::{Flight, Input};

use super::{Endpoint, Output};
use crate::basics::id::hash::Mixer;
use crate::basics::rng::Random;
use crate::basics::time::Instant;
use crate::config::reach::Reach;
use delivery::Host;

/// Runs any number of [`Endpoint`]s in virtual time, through packet loss, partitions, pauses and crashes. The same seed and the
/// same calls give the same run. The [crate's documentation](crate#example) has an example.
///
/// Each endpoint has a host. Hosts are numbered from 0, and `network[host]` is the endpoint, for reading and for commands.
/// Leave its `accept`, `handle_*` and `poll_output` to the network. To restart an endpoint, use [`add`](Self::add) and
/// not an assignment. A host that does not exist causes a panic.
///
/// # What is simulated
///
/// - **Time** passes only in [`run_for`](Self::run_for) and [`run_until`](Self::run_until).
/// - **Datagrams** may be lost, and may overtake each other.
/// - **Connections** keep their bytes in order. A lost dial or write is repeated every 200 ms, and delays what follows it.
/// - **Addresses:** an endpoint is reached at exactly the address that it advertises, which may be a host name. Connections
///   to all other addresses are refused.
/// - **Certificates:** with [`SecuredStreams`](super::Channels::SecuredStreams), an endpoint proves its `tls_name`, or is
///   anonymous if it has none.
///
/// To test async code or your own driver, use the crate `tidings-sim`.
pub struct TestNetwork {
    seed: u64,
    random: Random,
    now: Instant,
    hosts: Vec<Host>,
    /// In the order of arrival.
    flights: VecDeque<Flight>,
    /// The links that drop everything, as sender and receiver.
    cuts: BTreeSet<(usize, usize)>,
    loss: f64,
    latency: RangeInclusive<Duration>,
    /// The times for which the application has set a timer.
    alarms: BTreeSet<Instant>,
    fingerprint: Mixer,
}

impl TestNetwork {
    /// Creates a network without hosts, at [`Instant::ZERO`]. Packets take 1 to 20 ms, and none are lost.
    #[must_use]
    pub fn new(seed: u64) -> TestNetwork {
        TestNetwork {
            seed,
            random: Random::from_seed(ChaCha8Rng::seed_from_u64(seed).get_seed()),
            now: Instant::ZERO,
            hosts: Vec::new(),
            flights: VecDeque::new(),
            cuts: BTreeSet::new(),
            loss: 0.0,
            latency: Duration::from_millis(1)..=Duration::from_millis(20),
            alarms: BTreeSet::new(),
            fingerprint: Mixer::default(),
        }
    }

    /// The current time, which you pass to the endpoints' calls.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.now
    }

    /// Returns a new generator for [`Endpoint::new`], or for the test's own choices. Its numbers follow from the seed, so
    /// never use it with a real key. With it, an endpoint may have any address without a key.
    #[must_use]
    pub fn random(&mut self) -> impl CryptoRng + Send + use<> {
        TestRandom(ChaCha8Rng::from_seed(self.random.secret()))
    }

    /// Starts a newly created endpoint, and returns its host.
    ///
    /// If a host already has the endpoint's address, this is a restart: the old endpoint [crashes](Self::crash), and is dropped
    /// with its outputs. The host stays on its side of any partition.
    pub fn add(&mut self, mut endpoint: Endpoint) -> usize {
        // Nobody else can reach this network.
        endpoint.node.set_reach(Reach::Anywhere);

        let Some(host) = self.find(endpoint.node().id().gossip_advertise_addr()) else {
            self.hosts.push(Host::new(self.hosts.len(), endpoint));
            return self.hosts.len() - 1;
        };
        self.crash(host);
        self.hosts[host] = Host::new(host, endpoint);
        host
    }

    /// The endpoints that have neither crashed nor finished [leaving](crate::Node::leave), in the order of their hosts.
    /// One that has left still answers its peers, until you end its process with [`crash`](Self::crash).
    pub fn running(&self) -> impl Iterator<Item = &Endpoint> {
        let endpoints = self.hosts.iter().filter(|host| host.has_process).map(|host| &host.endpoint);
        endpoints.filter(|endpoint| !endpoint.node().has_finished_leaving())
    }

    /// A host's events, warnings and other outputs that ask for no I/O, oldest first. They are collected while the network
    /// runs, and stay until you [take](Self::take_outputs) them.
    #[must_use]
    pub fn outputs(&self, host: usize) -> &[Output] {
        &self.hosts[host].outputs
    }

    /// Removes and returns a host's [outputs](Self::outputs).
    pub fn take_outputs(&mut self, host: usize) -> Vec<Output> {
        mem::take(&mut self.hosts[host].outputs)
    }

    /// Kills the process on a host. Its connections end, and new ones are refused. Its last state can still be read.
    /// To simulate the loss of the whole machine, [partition](Self::partition) it off first.
    pub fn crash(&mut self, host: usize) {
        self.hosts[host].has_process = false;
        self.hosts[host].backlog = None;
        while let Some(&connection) = self.hosts[host].sockets.keys().next() {
            self.close(host, connection);
        }
        // The next endpoint on this host will use the same connection ids.
        self.flights.retain(|flight| flight.to != host || matches!(flight.input, Input::Datagram(_)));
    }

    /// Drops all packets between the hosts in `one` and those in `other`, in both directions, until [`heal`](Self::heal).
    /// That includes the packets on their way. A host in neither group still reaches both.
    pub fn partition(&mut self, one: impl IntoIterator<Item = usize>, other: impl IntoIterator<Item = usize>) {
        let (one, other) = (Vec::from_iter(one), Vec::from_iter(other));
        self.cut(one.clone(), other.clone());
        self.cut(other, one);
    }

    /// Like [`partition`](Self::partition), but drops only the packets from the hosts in `from` to those in `to`. Datagrams
    /// and the bytes of open connections still travel the other way. New connections hang, whichever side dials.
    pub fn cut(&mut self, from: impl IntoIterator<Item = usize>, to: impl IntoIterator<Item = usize>) {
        let to = Vec::from_iter(to);
        for from in from {
            for &to in &to {
                assert!(from.max(to) < self.hosts.len(), "there is no host {}", from.max(to));
                self.cuts.insert((from, to));
            }
        }
    }

    /// Ends all partitions and cuts. The loss rate does not change.
    pub fn heal(&mut self) {
        self.cuts.clear();
    }

    /// Sets the probability that a packet is lost.
    ///
    /// # Panics
    /// Panics if `loss` is not from 0 to 1.
    pub fn set_loss(&mut self, loss: f64) {
        assert!((0.0..=1.0).contains(&loss), "loss: {loss} is not from 0 to 1");
        self.loss = loss;
    }

    /// Sets the latency of packets, evenly distributed over this range.
    ///
    /// # Panics
    /// Panics if the range is empty.
    pub fn set_latency(&mut self, latency: RangeInclusive<Duration>) {
        assert!(!latency.is_empty(), "latency: {latency:?} is empty");
        self.latency = latency;
    }

    /// Lets this much time pass.
    pub fn run_for(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.step(end) {}
    }

    /// Lets time pass until `is_met` returns `true`, and returns the elapsed time. It is called after every packet and timer,
    /// so it can also run your program: take the outputs, read messages and give commands. For the program's own timers,
    /// use [`wake_at`](Self::wake_at).
    ///
    /// # Panics
    /// Panics if the condition is not met within `limit`. The message names the seed.
    #[track_caller]
    pub fn run_until(&mut self, limit: Duration, mut is_met: impl FnMut(&mut TestNetwork) -> bool) -> Duration {
        let start = self.now;
        let mut has_time = true;
        while !is_met(self) {
            assert!(has_time, "the condition was not met within {limit:?}, in {self:?}");
            self.alarms.retain(|alarm| *alarm > self.now);
            let alarm = self.alarms.first().copied().unwrap_or(Instant::FAR_FUTURE);
            has_time = self.step(alarm.min(start + limit));
        }
        self.now.saturating_duration_since(start)
    }

    /// Sets a timer for your program: [`run_until`](Self::run_until) also calls its condition at exactly this time. Any number
    /// of timers may be set. One for the present or the past has no effect.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # let mut network = tidings_core::TestNetwork::new(7);
    /// let (mut frames, mut next_frame) = (0, network.now());
    /// let elapsed = network.run_until(Duration::from_secs(2), |network| {
    ///     if network.now() == next_frame {
    ///         frames += 1;
    ///         next_frame += Duration::from_millis(20);
    ///         network.wake_at(next_frame);
    ///     }
    ///     frames > 50
    /// });
    /// assert_eq!(elapsed, Duration::from_secs(1));
    /// ```
    pub fn wake_at(&mut self, time: Instant) {
        self.alarms.insert(time);
    }

    /// A hash of every packet that has arrived and every endpoint's timer that has fired, with their times. If two runs with the
    /// same seed have different fingerprints, they depend on something besides the seed. Other versions of this crate give other
    /// values.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        self.fingerprint.finish()
    }

    /// Adds something that happens on a host now to the fingerprint.
    fn note(&mut self, host: usize, what: u8, bytes: &[u8]) {
        for number in [self.now.as_nanos(), host as u64, what.into()] {
            self.fingerprint.number(number);
        }
        self.fingerprint.bytes(bytes);
    }
}

/// The generator from [`TestNetwork::random`]. By its type, an endpoint knows that it is created for a test.
pub(super) struct TestRandom(ChaCha8Rng);

impl TryRng for TestRandom {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        self.0.try_next_u32()
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        self.0.try_next_u64()
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        self.0.try_fill_bytes(bytes)
    }
}

impl TryCryptoRng for TestRandom {}

impl Index<usize> for TestNetwork {
    type Output = Endpoint;

    fn index(&self, host: usize) -> &Endpoint {
        &self.hosts[host].endpoint
    }
}

impl IndexMut<usize> for TestNetwork {
    fn index_mut(&mut self, host: usize) -> &mut Endpoint {
        self.hosts[host].timer = None;
        &mut self.hosts[host].endpoint
    }
}

impl fmt::Debug for TestNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestNetwork").field("seed", &self.seed).field("now", &self.now).finish_non_exhaustive()
    }
}
