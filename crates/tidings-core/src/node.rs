//! The protocol state of one member, with all its methods.

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;
use core::time::Duration;

use crate::basics::error::ConfigError;
use crate::basics::id::{Address, NodeId, Run};
use crate::basics::rng::Random;
use crate::basics::time::{Instant, Moment};
use crate::config::Config;
use crate::config::reach::{Reach, off_loopback};
use crate::dialect;
use crate::dialect::aiocluster::Aiocluster;
use crate::dialect::tidings::Tidings;
use crate::exchange::{Closed, ExchangeId, Exchanges, Outcome, Pending, Purpose, Stage, Timing, Transmit};
use crate::health::LocalHealth;
use crate::knowledge::Knowledge;
use crate::members::ForgetError;
use crate::node::caller_clock::CallerClock;
use crate::node::isolation::Isolation;
use crate::node::leave::state::Leaving;
use crate::node::seeds::founding::Founding;
use crate::node::seeds::own_addresses::OwnAddresses;
use crate::node::seeds::own_seeds::OwnSeeds;
use crate::node::seeds::search::SeedSearch;
use crate::node::seeds::verdicts::Verdicts;
use crate::pacer::Carrier;
use crate::pacer::backoff::Backoff;
use crate::state::OwnState;
use crate::status::event::EventKind;
use crate::status::stats::Stats;
use crate::suspicion::{ActiveClock, InputGaps};
use crate::transport::datagrams::Datagrams;

/// The shortest delay that counts as a pause of this process. Shorter ones are normal scheduler jitter.
const MIN_PAUSE: Duration = Duration::from_millis(250);

/// The protocol state of one member. An [`Endpoint`](crate::Endpoint) runs it, and hands it out for reading the cluster
/// and for commands.
#[derive(Clone)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub struct Node {
    knowledge: Knowledge,
    aiocluster: Aiocluster,
    /// The state of the tidings dialect. `None` while the cluster speaks aiocluster's.
    tidings: Option<Box<Tidings>>,
    exchanges: Exchanges,
    datagrams: Datagrams,
    /// The transmits that the caller has not polled yet. Each is paired with the newest exchange id at the time when it
    /// was queued.
    transmits: VecDeque<(ExchangeId, Transmit)>,
    seeds: Vec<Address>,
    seed_search: SeedSearch,
    founding: Founding,
    own_addresses: OwnAddresses,
    own_seeds: OwnSeeds,
    verdicts: Verdicts,
    isolation: Isolation,
    backoff: Backoff,
    /// The foreign cluster ids that were reported to the user.
    other_clusters: BTreeSet<Arc<str>>,
    caller_clock: CallerClock,
    now: Instant,
    clock: ActiveClock,
    input_gaps: InputGaps,
    next_round: Instant,
    leaving: Option<Leaving>,
}

impl Node {
    /// Creates a node that knows no other node yet. It dials its seeds within 50 ms. Its first round starts at a random
    /// time within the first interval.
    ///
    /// All randomness is derived from `seed`. In production, use 32 random bytes from the operating system. Every node
    /// needs a different seed; otherwise, two processes could get the same run number, which tells them apart.
    ///
    /// # Errors
    /// Returns the first field of `config` that is out of range.
    #[doc(hidden)]
    pub fn new(config: Config, carriers: Carriers, now: Instant, seed: [u8; 32]) -> Result<Node, ConfigError> {
        config.validate()?;

        let mut random = Random::from_seed(seed);
        let first_round = now + random.within(config.gossip_interval);
        let seeds = config.seeds.clone();
        let mut knowledge = Knowledge::new(config, now, random);
        // aiocluster's first heartbeat is 1, and 0 means that none was heard.
        knowledge.own.heartbeat = 1;
        knowledge.pacer.handshake = carriers.handshake;
        let tidings = dialect::tidings_of(&mut knowledge);

        let mut node = Node {
            knowledge,
            tidings,
            aiocluster: Aiocluster::default(),
            exchanges: Exchanges::default(),
            // A separate generator, so that using datagrams does not affect the node's other random draws.
            datagrams: Datagrams::new(Random::from_seed(seed.map(|byte| !byte))),
            transmits: VecDeque::new(),
            seeds: Vec::new(),
            seed_search: SeedSearch::default(),
            founding: Founding::default(),
            own_addresses: OwnAddresses::default(),
            own_seeds: OwnSeeds::default(),
            verdicts: Verdicts::default(),
            isolation: Isolation::default(),
            backoff: Backoff::default(),
            other_clusters: BTreeSet::new(),
            caller_clock: CallerClock::new(now),
            now,
            clock: ActiveClock::default(),
            input_gaps: InputGaps::default(),
            next_round: first_round,
            leaving: None,
        };

        node.datagrams.set_max_bytes(carriers.max_datagram_bytes);
        node.set_seeds(seeds)?;
        node.plan_first_dial();
        Ok(node)
    }

    // ---- behind the I/O ----

    /// Like [`NodeIo::handle_closed`], in the node's own time.
    fn handle_closed_at(&mut self, at: Moment, exchange: ExchangeId, outcome: Outcome) {
        self.input_at(at, |node, at| {
            node.lose_pooled(at, exchange, outcome);
            node.close(exchange, outcome);
            let watched = node.knowledge.pool.watch.remove(exchange);
            if outcome != Outcome::Cancelled
                && let Some(member) = watched
                && let Some(tidings) = &mut node.tidings
            {
                tidings.prober(&mut node.knowledge, at).hung_up(member);
            }
        });
    }

    /// Returns the earliest deadline in the node's time, as of an input at `last_input`.
    fn next_deadline(&self, last_input: Instant) -> Option<Instant> {
        let when = |active| self.clock.when(active);
        let of_tidings = self.tidings.as_ref().and_then(|it| it.next_due(&self.knowledge, self.usual_carrier()));
        let of_leaving = self.leaving.as_ref().map(|leaving| leaving.next_due(last_input));

        // Each deadline is derived from state, and names what `handle_timeout` calls for it.
        let deadlines = [
            Some(self.next_round),                       // run_round
            self.knowledge.own.next_deadline(),          // OwnState::expire_lifetimes
            self.knowledge.members.next_due().map(when), // Knowledge::refresh_due
            self.knowledge.messages.next_due(),          // run_tidings_timers, in Messenger::deliver
            self.exchanges.next_due().map(when),         // end_overdue
            self.exchanges.next_late_at(),               // run_tidings_timers
            self.datagrams.next_silent_at(),             // fall_back_to_connections
            self.knowledge.pool.next_slow_at(),          // redial_slow_exchanges
            of_tidings,                                  // run_tidings_timers, in Tidings::wake
            self.knowledge.pacer.due(last_input),        // release_dials, after each input
            self.seed_search.due(),                      // search_seeds
            self.own_seeds.due(),                        // redial_seeds
            of_leaving,                                  // finish_farewell_if_over
            self.next_hanging_at(last_input),            // pass_over_hanging, after each input
        ];
        deadlines.into_iter().flatten().min()
    }

    // ---- commands ----

    /// Replaces the seeds from the next round on.
    ///
    /// # Errors
    /// Returns an error if an address would be invalid in the [`Config`]. The seeds then stay as they were.
    pub fn set_seeds(&mut self, seeds: Vec<Address>) -> Result<(), ConfigError> {
        self.knowledge.config.check_seeds(&seeds)?;
        let is_first = seeds.iter().all(|seed| seed == self.id().gossip_advertise_addr());
        self.knowledge.catch_up.set_first(is_first);
        self.seed_search.keep(&seeds);
        self.own_seeds.keep(&seeds);
        self.seeds = seeds;
        Ok(())
    }

    pub(crate) fn set_reach(&mut self, reach: Reach) {
        self.knowledge.config.reach = reach;
    }

    /// Returns whether packets from this address may be read, and counts those that may not.
    fn admits_source(&mut self, from: IpAddr) -> bool {
        let is_admitted = self.knowledge.config.reach.includes(from);
        self.knowledge.stats.sources_off_loopback += u64::from(!is_admitted);
        is_admitted
    }

    /// The current seeds.
    #[must_use]
    pub fn seeds(&self) -> &[Address] {
        &self.seeds
    }

    /// Changes the address that this node advertises, for example after its machine got a new one, and returns the
    /// new id. As the address is part of the id, the generation increases by one. The run and the key-values stay the
    /// same.
    ///
    /// Peers that run tidings accept the change without reporting a death: at once if a certificate proves the node's
    /// identity, and otherwise when the old id has been silent for as long as a death takes. aiocluster peers see a new
    /// node join and the old one die.
    ///
    /// # Errors
    /// Returns an error if the address is invalid, or the generation cannot increase. Nothing changes in that case.
    pub fn set_advertise_addr(&mut self, now: Instant, address: Address) -> Result<NodeId, ConfigError> {
        self.input(now, |node, at| {
            let old = node.id().clone();
            if *old.gossip_advertise_addr() == address {
                return Ok(old);
            }

            if !node.knowledge.config.reach.surely_includes(&address) {
                return Err(off_loopback("node_id.gossip_advertise_addr", &address));
            }
            let Some(generation) = old.generation_id().checked_add(1) else {
                let value = old.generation_id().to_string();
                let allowed = String::from("less, so that it can go up by one");
                return Err(ConfigError { field: "node_id.generation_id", value, allowed });
            };
            let new = NodeId::with_tls_name(old.name(), generation, address, old.tls_name().map(String::from));
            let config = Config { node_id: new.clone(), ..node.knowledge.config.clone() };
            config.validate()?;
            node.knowledge.config = config;

            if let Some(tidings) = &mut node.tidings {
                tidings.moved(&node.knowledge, at);
            }
            node.exchanges.make_stale();
            node.knowledge.emit(EventKind::NodeMoved { old, new: new.clone() });
            // Start a round now, so that peers learn the new address at once.
            node.next_round = node.next_round.min(at.now);
            Ok(new)
        })
    }

    /// Forgets a dead node before its grace period ends, and releases its name from its certificate. A name stays
    /// bound after the node itself is gone; to release it then, pass any id with that name.
    ///
    /// Each node forgets for itself, so call this on every node.
    ///
    /// # Errors
    /// Returns an error if a node with this name is live, or if neither the node nor its name is known. Nothing
    /// changes in that case.
    pub fn forget(&mut self, now: Instant, id: &NodeId) -> Result<(), ForgetError> {
        self.input(now, |node, at| {
            if id.name() == node.id().name() {
                return Err(ForgetError::Live { node: node.id().clone() });
            }
            let (members, mut env) = node.knowledge.members(at);
            members.forget_for_good(&mut env, id)
        })
    }

    // ---- getters ----

    /// A random number that identifies this process. It distinguishes two processes with the same id.
    #[must_use]
    pub fn run(&self) -> Run {
        self.knowledge.run
    }

    /// This node's id.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.knowledge.config.node_id
    }

    /// This node's settings.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.knowledge.config
    }

    /// This node's counters.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.knowledge.stats
    }

    // ---- for the layers above: the endpoint, the shared map, recordings and invariants ----

    pub(crate) fn knowledge(&self) -> &Knowledge {
        &self.knowledge
    }

    pub(crate) fn exchanges(&self) -> &Exchanges {
        &self.exchanges
    }

    pub(crate) fn tidings(&self) -> Option<&Tidings> {
        self.tidings.as_deref()
    }

    pub(crate) fn datagrams(&self) -> &Datagrams {
        &self.datagrams
    }

    pub(crate) fn caller_clock(&self) -> &CallerClock {
        &self.caller_clock
    }

    pub(crate) fn caller_clock_mut(&mut self) -> &mut CallerClock {
        &mut self.caller_clock
    }

    /// Returns the node's time of the last input.
    pub(crate) fn last_input(&self) -> Instant {
        self.now
    }

    /// Like [`NodeIo::poll_timeout`], in the node's time.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.next_deadline(self.now)
    }

    /// For reserving keys. A write must go through [`Node::set`], or no peer hears of it.
    pub(crate) fn own_mut(&mut self) -> &mut OwnState {
        &mut self.knowledge.own
    }

    /// Lets the tests of `record` corrupt the state.
    #[cfg(all(test, feature = "record"))]
    pub(crate) fn knowledge_mut(&mut self) -> &mut Knowledge {
        &mut self.knowledge
    }

    /// Exposes the undrained transmits to `record`.
    #[cfg(feature = "record")]
    pub(crate) fn transmits(&self) -> &VecDeque<(ExchangeId, Transmit)> {
        &self.transmits
    }

    // ---- wiring ----

    /// Advances the time to the caller's `now`, and runs `act` as an input.
    fn input<T>(&mut self, now: Instant, act: impl FnOnce(&mut Node, Moment) -> T) -> T {
        let at = self.observe(now);
        self.input_at(at, act)
    }

    /// Runs `act`. Then updates the fingerprint and the news with the members that `act` has changed, and opens the
    /// queued dials that the pacer allows. One input may run within another.
    fn input_at<T>(&mut self, at: Moment, act: impl FnOnce(&mut Node, Moment) -> T) -> T {
        let done = act(self, at);
        self.follow_and_dial();
        self.pass_over_hanging(at);
        done
    }

    /// Converts the caller's time to the node's, and advances to it.
    fn observe(&mut self, now: Instant) -> Moment {
        let now = self.caller_clock.observe(now);
        self.advance_time(now)
    }

    /// Advances the node's time, never backwards, and detects a pause of this process.
    pub(crate) fn advance_time(&mut self, now: Instant) -> Moment {
        let before = self.now;
        // Time stops just before its end, so that a timer set for later is never due at once.
        self.now = self.now.max(now).min(Instant::FAR_FUTURE - Duration::from_nanos(1));
        self.input_gaps.input(before, self.now);
        let tolerance = self.knowledge.config.gossip_interval.max(MIN_PAUSE);
        // Of several inputs after a stall, only the first is late.
        let least = LocalHealth::least_lateness(&self.knowledge.config).unwrap_or(tolerance);
        if self.now >= before + least
            && let Some(deadline) = self.next_deadline(before)
        {
            self.note_delay(before, deadline.max(before), tolerance);
        }
        self.last_moment()
    }

    /// Accounts for an input that may have come later than `expected`. The previous one came at `before`.
    ///
    /// Local health decides whether the delay slows the pacer, and whether it postpones verdicts. Beyond `tolerance` it
    /// is also a pause, which the active clock leaves out.
    fn note_delay(&mut self, before: Instant, expected: Instant, tolerance: Duration) {
        self.note_lateness(self.now.saturating_duration_since(expected));
        let concerns_detector = self.knowledge.health.note_stall(expected, self.now, &self.knowledge.config);

        let stopped_at = Moment { now: before, active: self.clock.at(before) };
        if self.clock.notice(self.now, expected, tolerance) {
            self.knowledge.stats.pauses += 1;
            self.input_gaps.paused(before, self.now);
            // Delay exchange timeouts: answers may be waiting in sockets, which are read only after the timers run.
            self.exchanges.extend_deadlines_to(self.clock.at(self.now) + MIN_PAUSE);
            let at = self.last_moment();
            if concerns_detector && let Some(tidings) = &mut self.tidings {
                tidings.woke(&mut self.knowledge, at, stopped_at);
            }
        }
    }

    /// Returns the node's time for a read at the caller's `now`. It is never before the last input.
    fn time_of_read(&self, now: Instant) -> Instant {
        self.caller_clock.node_time(now).max(self.now)
    }

    /// Returns the time of the last input.
    fn last_moment(&self) -> Moment {
        Moment { now: self.now, active: self.clock.at(self.now) }
    }

    /// Returns the longest time that this input may have waited for this process.
    fn longest_wait(&self, at: Moment) -> Duration {
        self.input_gaps.longest_wait(at.now, self.knowledge.policy(at.now).inputs_may_wait_since())
    }

    /// Accepts an exchange that the peer opened up to `may_have_waited` ago. Returns `None` if no slot is free; idle
    /// connections of the pool hold slots too. Raises the heartbeat in either case.
    fn accept_after(&mut self, at: Moment, from: IpAddr, may_have_waited: Duration) -> Option<ExchangeId> {
        let limits = &self.knowledge.config.limits;
        let (held, held_by_ip) = self.knowledge.pool.held_slots(from);
        let max = limits.max_accepted_exchanges.saturating_sub(held);
        let max_per_ip = limits.max_accepted_exchanges_per_ip.saturating_sub(held_by_ip);
        self.knowledge.own.heartbeat += 1;
        let accepted =
            self.exchanges.accept(timing(&self.knowledge.config, at), may_have_waited, from, max, max_per_ip);
        match accepted {
            Some(_) => self.knowledge.stats.exchanges_accepted += 1,
            None => self.knowledge.stats.exchanges_refused += 1,
        }
        accepted
    }

    /// Ends an exchange, and removes its connection from the pool. It does not ask the caller to cut that connection.
    fn close(&mut self, exchange: ExchangeId, outcome: Outcome) {
        // A proxy or NAT may have dropped a reused connection, so its failure is no evidence against the peer.
        let outcome = if self.knowledge.pool.is_asking(exchange) { Outcome::Cancelled } else { outcome };
        self.forget_pooled(exchange);
        self.end_exchange(exchange, outcome);
    }

    /// Ends an exchange. If it was a dial that failed, records that for the member, hurries the search for seeds, backs
    /// off from the address, lowers this node's health, and lets the prober start probing.
    fn end_exchange(&mut self, exchange: ExchangeId, outcome: Outcome) {
        self.end_transfer(exchange, outcome);

        let carrier = self.datagrams.carrier(exchange);
        self.datagrams.close(exchange, self.exchanges.peer(exchange), outcome);
        let Some(closed) = self.exchanges.close(exchange) else { return };
        let Closed { stage, measures_reach, unanswered, has_returned, pending } = closed;

        if let Some(address) = &unanswered {
            let was_counted = pending.is_some_and(|pending| pending.is_late && !pending.purpose.is_worth_waiting());
            if !(was_counted && outcome == Outcome::TimedOut) {
                self.miss_answer(address, outcome, carrier);
            }
            if !has_returned {
                self.own_seeds.failed(self.now, address, outcome);
            }
            if outcome == Outcome::KeyRefused {
                self.hear_refusal_of_key(address);
            }
            self.seed_search.hurry(self.now);
        }
        if let Some(address) = unanswered
            && !self.seeds.contains(&address)
            && !self.failure_opens_case(&address)
        {
            let Knowledge { config, random, .. } = &mut self.knowledge;
            self.backoff.failed(self.now, &address, config.gossip_interval, random);
        }

        if measures_reach {
            self.knowledge.health.note_heartbeat_exchange(outcome);
        }

        let at = self.last_moment();
        if let Some(tidings) = &mut self.tidings
            && let Some(pending) = pending
            && !pending.is_late
        {
            tidings.prober(&mut self.knowledge, at).failed(pending, Some(outcome));
        }

        let acknowledged = match stage {
            Stage::Close { completed: true, acknowledged } if outcome == Outcome::Done => {
                self.knowledge.stats.exchanges_completed += 1;
                acknowledged
            }
            _ => {
                self.knowledge.stats.exchanges_failed += 1;
                None
            }
        };
        self.go_on_with_farewell(acknowledged);
    }

    /// Stops waiting for an answer, without counting a failure against the peer. Used when the opening message was not
    /// sent, or the peer did not read it. A delivery of user messages is retried.
    fn forget_answer(&mut self, at: Moment, exchange: ExchangeId) {
        if let Some(Pending { purpose: Purpose::Deliver(to), .. }) = self.exchanges.take_pending(exchange) {
            self.knowledge.messages.outbox.exchange_over(at.now, to);
        }
    }

    /// Records a failed dial for the member at `address`, where no valid answer arrived. A cancelled dial does not
    /// count.
    fn miss_answer(&mut self, address: &Address, outcome: Outcome, carrier: Carrier) {
        let outcome = match outcome {
            Outcome::Cancelled => return,
            Outcome::TimedOut if !self.knowledge.policy(self.now).records_timeouts() => return,
            // The exchange ended normally, but none of the peer's packets was accepted.
            Outcome::Done => Outcome::Rejected,
            _ => outcome,
        };

        if carrier == Carrier::Connection {
            self.knowledge.members.missing.note_failure(address, outcome);
        }
        // An unanswered datagram must not overwrite the record of a refused connection, which is stronger evidence.
        if let Some((id, peer)) = self.peer_at(address)
            && (carrier == Carrier::Connection || peer.refused_at().is_none())
            && !peer.keeps_stored_cause(outcome)
        {
            let id = id.clone();
            self.knowledge.members.failed(&id, self.now, outcome);
            if carrier == Carrier::Connection {
                self.knowledge.members.connected(&id, self.now, Some(outcome));
            }
        }
    }

    /// Closes the exchanges whose deadline has passed as timed out, and has the caller cut their connections.
    fn end_overdue(&mut self, at: Moment) {
        for exchange in self.exchanges.overdue(at.active) {
            if self.withdraw(exchange) {
                self.exchanges.abort(exchange);
            }
            self.close(exchange, Outcome::TimedOut);
        }
    }

    /// Has the caller cut a connection that this node no longer needs.
    fn give_up_connection(&mut self, exchange: ExchangeId) {
        if self.withdraw(exchange) {
            self.exchanges.supersede(exchange);
        }
    }

    /// Withdraws an exchange's transmit if the caller has not polled it yet. Returns whether the caller has a connection
    /// for the exchange.
    fn withdraw(&mut self, exchange: ExchangeId) -> bool {
        let position = self.transmits.iter().position(|(_, transmit)| transmit.exchange == exchange);
        if let Some(position) = position {
            self.transmits.remove(position);
        }
        let was_polled = position.is_none();
        (was_polled && !self.datagrams.carry(exchange)) || self.is_reusable(exchange)
    }
}

/// Omits the state, which has the secret behind address tokens, and the seeds of hashes and random numbers.
impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("id", self.id())
            .field("run", &self.run())
            .field("members", &self.knowledge.members.len())
            .finish_non_exhaustive()
    }
}

fn timing(config: &Config, at: Moment) -> Timing<'_> {
    Timing { now: at.now, active: at.active, timeouts: &config.exchange_timeouts }
}

mod admission;
mod agreement;
mod aiocluster;
mod caller_clock;
mod connections;
mod io;
mod isolation;
mod leave;
mod messages;
mod missing;
mod packet;
mod read;
mod replication;
mod round;
pub(crate) mod seeds;
pub(crate) mod streams;
mod tidings;
pub(crate) mod write;

pub use io::{Carriers, NodeIo};
pub use seeds::dial::DialError;

#[cfg(test)]
mod tests;
