//! Applies faults to hosts and processes, and informs the checkers.

use std::sync::Arc;

use tidings_core::{Address, CertificateNames, Config, Instant, Lifetime, Node, NodeId, PeerIdentity};

use super::Simulation;
use crate::check::Violation;
use crate::scenario::fault::Generation;
use crate::scenario::plan::Action;
use crate::world::forgery::Forgery;
use crate::world::{World, address};

/// The first index from which the new addresses of moved nodes are derived.
const FIRST_NEW_PLACE: usize = 1 << 20;

/// The wall clock at the start, in nanoseconds since 1970. Generations are derived from it.
const WALL_CLOCK: u64 = 1_750_000_000_000_000_000;

impl Simulation<'_> {
    /// Returns the config of a node on this run's hosts.
    pub(super) fn config(&self, index: usize, generation: u64) -> Config {
        let mut config = self.scenario.config(index, generation);
        if let Some(hosts) = self.hosts {
            config.reuse_connections = hosts.reuse_connections;
        }
        config
    }

    pub(super) fn wall_clock(&self) -> u64 {
        WALL_CLOCK + self.world.now().as_nanos()
    }

    pub(super) fn boot(&mut self, index: usize) -> Result<(), Violation> {
        let config = self.config(index, self.wall_clock());
        let id = config.node_id.clone();
        self.begin(index, &id, None);
        // The config was validated with the scenario.
        if self.world.add(config).is_err() {
            return Ok(());
        }
        self.certify(index);
        if self.recorded == Some(index) {
            self.world.record(index);
        }
        self.set_first_keys(index)
    }

    /// Records the start of a process in the checks and measurements. `before` is the host's previous process.
    pub(super) fn begin(&mut self, index: usize, id: &NodeId, before: Option<Node>) {
        self.days.starts += 1;
        self.checker.begin(index, id, before);
        self.measure.begin(index, id);
    }

    /// Gives a host a certificate for its node's TLS name, if the node has one.
    pub(super) fn certify(&mut self, index: usize) {
        let tls_name = self.world.node(index).and_then(|node| node.id().tls_name().map(str::to_string));
        if let Some(tls_name) = tls_name {
            self.world.set_identity(index, certificate(tls_name));
        }
    }

    pub(super) fn set_first_keys(&mut self, index: usize) -> Result<(), Violation> {
        for key in 0..self.scenario.workload.keys {
            self.set(index, key, Lifetime::Forever)?;
        }
        self.news()
    }

    pub(super) fn act(&mut self, action: Action) -> Result<(), Violation> {
        if matches!(action, Action::Separate(_, 0) | Action::Resume(_)) {
            self.measure.repaired(self.world.now());
        }

        match action {
            Action::Crash(index) => self.crash(index, World::crash),
            Action::PowerOff(index) => self.crash(index, World::power_off),
            Action::Restart(index, generation) => self.restart(index, generation)?,
            Action::Leave(index) => {
                if self.world.running().any(|running| running == index) && self.leaving.insert(index) {
                    self.world.leave(index);
                    if let Some(node) = self.world.node(index) {
                        self.checker.history.leave(node.id(), self.world.local_now(index));
                    }
                }
            }
            Action::Move(index) => self.move_host(index),
            Action::Undialable(index) => {
                let id = self.world.last_node(index).map(|node| node.id().clone());
                if let Some(id) = id {
                    self.world.route(id.gossip_advertise_addr().clone(), &[]);
                }
            }
            Action::Refuse(index, refuser) => self.world.set_refuser(index, refuser),
            Action::BreakConnections(index) => self.world.break_connections(index),
            Action::Quota(index, quota) => self.world.set_quota(index, quota),
            Action::Pause(index) => self.world.pause(index),
            Action::Resume(index) => self.world.resume(index),
            Action::Stall(index, duration) => {
                let until = self.world.now() + duration;
                self.world.stall(index, until);
            }
            Action::Slow(index, delay) => self.world.slow_down(index, delay),
            Action::Separate(nodes, side) => self.world.network().separate(&nodes, side),
            Action::Deaf(index, is_deaf) => self.world.network().set_deaf(index, is_deaf),
            Action::Cut(from, to, true) => self.world.network().cut(from, to),
            Action::Cut(from, to, false) => self.world.network().mend(from, to),
            Action::Silence(share, number) => self.world.network().silence(share, number),
            Action::Forge(index, about, claim) => self.forge(index, &about, &claim),
            Action::Loss(index, loss) => self.world.network().set_loss(index, loss),
            Action::ClockJump(index, by) => self.world.jump_clock(index, by),
            Action::ClockBack(index, by) => self.world.step_clock_back(index, by),
            Action::Fence(index, is_fenced) => self.world.network().set_fenced(index, is_fenced),
            Action::Replace(index) => self.replace(index)?,
            Action::ClockSkew(index, rate_ppm) => self.world.skew_clock(index, rate_ppm),
            Action::Arrive(guest, is_once) => self.arrive(guest, is_once)?,
            Action::Depart(guest, leaves) => self.depart(guest, leaves)?,
            Action::Clone(guest, index, listens) => self.start_clone(guest, index, listens),
            Action::Rival(guest, index, generation) => self.start_rival(guest, index, generation)?,
            Action::Lie(guest, about) => self.start_stranger(guest, &about),
        }
        self.news()
    }

    /// Makes the node `index` forge a claim about a random running node from `about`.
    fn forge(&mut self, index: usize, about: &[usize], claim: &Forgery) {
        let others: Vec<usize> =
            self.world.running().filter(|other| *other != index && about.contains(other)).collect();
        let Some(victim) = self.random.choose(&others).copied() else { return };
        if claim.raises_numbers() {
            self.checker.history.slander(&self.scenario.name(victim));
        }
        self.world.forge(index, victim, claim);
    }

    fn crash(&mut self, index: usize, end: impl FnOnce(&mut World, usize)) {
        if let Some(meter) = &mut self.meter {
            meter.crash(&self.world, &self.measure, index);
        }
        self.end(index, end);
    }

    pub(super) fn end(&mut self, index: usize, end: impl FnOnce(&mut World, usize)) {
        self.leaving.remove(&index);
        if let Some(id) = self.world.node(index).map(|node| node.id().clone()) {
            self.measure.end(self.world.now(), &id);
            self.checker.end(self.world.now(), &id);
            if let Some(containment) = &mut self.containment {
                containment.end(self.world.now(), &id);
            }
            if let Some(departure) = &mut self.departure {
                departure.end(self.world.now(), &id);
            }
        }
        end(&mut self.world, index);
    }

    /// Moves a running node to an address that has never been used.
    fn move_host(&mut self, index: usize) {
        let is_running = self.world.running().any(|running| running == index);
        let Some(before) = self.world.node(index).cloned().filter(|_| is_running) else { return };
        let address = self.unused_address();
        let old = before.id().clone();
        let Some(Ok(new)) = self.world.set_advertise_addr(index, address) else { return };
        self.checker.moved(self.world.now(), index, before, &new);
        self.measure.moved(self.world.now(), index, &old, &new);
    }

    fn unused_address(&mut self) -> Address {
        self.moves += 1;
        address(FIRST_NEW_PLACE + self.moves)
    }

    /// Restarts a node at an address that has never been used.
    fn replace(&mut self, index: usize) -> Result<(), Violation> {
        let Some(before) = self.world.last_node(index).cloned() else { return Ok(()) };
        self.end(index, World::power_off);
        let old = before.id();
        let generation = self.generation(Generation::New, old.generation_id());
        let id =
            NodeId::with_tls_name(old.name(), generation, self.unused_address(), old.tls_name().map(str::to_string));
        self.start_again(index, id, before)
    }

    pub(super) fn restart(&mut self, index: usize, generation: Generation) -> Result<(), Violation> {
        let Some(before) = self.world.last_node(index).cloned() else { return Ok(()) };
        let old = before.id().generation_id();
        self.end(index, World::crash);
        let generation = match generation {
            Generation::Same if !self.is_earlier_run_known(before.id()) => self.generation(Generation::New, old),
            _ => self.generation(generation, old),
        };
        self.start_again(index, with_generation(before.id(), generation), before)
    }

    fn start_again(&mut self, index: usize, id: NodeId, before: Node) -> Result<(), Violation> {
        self.begin(index, &id, Some(before));
        if self.world.restart_as(index, id).is_err() {
            return Ok(());
        }
        self.set_first_keys(index)
    }

    /// Returns the generation number of a run whose predecessor had `old`.
    pub(super) fn generation(&self, generation: Generation, old: u64) -> u64 {
        const HOUR: u64 = 3_600_000_000_000;
        let now = self.wall_clock();
        match generation {
            // The previous run may have started with its clock in the future.
            Generation::New if old > now => now,
            Generation::New => now.max(old + 1),
            Generation::Same | Generation::Reused => old,
            Generation::Lower => old.saturating_sub(HOUR),
            Generation::Future => now + 24 * HOUR,
        }
    }

    /// Returns whether a second run of `id` can detect the first: all peers that know `id` have seen a higher heartbeat
    /// than the second run can reach before the faults end. Inbound exchanges, about four a round, also raise it.
    pub(super) fn is_earlier_run_known(&self, id: &NodeId) -> bool {
        const BEATS_A_ROUND: f64 = 5.0;
        let left = (Instant::ZERO + self.scenario.duration).saturating_duration_since(self.world.now());
        let beats = BEATS_A_ROUND * (left.as_secs_f64() / self.scenario.protocol.interval.as_secs_f64() + 10.0);
        let heard = (0..self.world.len()).filter_map(|index| {
            let (node, now) = (self.world.node(index)?, self.world.local_now(index));
            Some(node.snapshot(now).get(id)?.heartbeat)
        });
        heard.min().is_some_and(|heard| heard as f64 > beats)
    }
}

/// Returns `id` with another generation.
pub(super) fn with_generation(id: &NodeId, generation: u64) -> NodeId {
    let tls_name = id.tls_name().map(str::to_string);
    NodeId::with_tls_name(id.name(), generation, id.gossip_advertise_addr().clone(), tls_name)
}

/// Returns the identity of a host with a certificate for `tls_name`.
pub(super) fn certificate(tls_name: String) -> PeerIdentity {
    PeerIdentity::RequiredCertificate(Arc::new(CertificateNames::new(vec![tls_name], Vec::new())))
}
