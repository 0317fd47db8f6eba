//! Faults and other changes of hosts and their processes.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::record::Recorder;
use tidings_core::{Address, Config, ConfigError, Instant, Node, NodeId, PeerIdentity};

use super::clock::Clock;
use super::forgery::Forgery;
use super::host::{Host, Process, Program};
use super::stranger::{Actor, Stranger};
use super::trace::Note;
use super::{Listens, World, ip};
use crate::net::LinkConfig;

impl World {
    /// Starts a node on a new host at the address that `config` advertises, and returns its index.
    ///
    /// # Errors
    /// Returns an error if the config is invalid.
    pub fn add(&mut self, config: Config) -> Result<usize, ConfigError> {
        self.add_node(config, Listens::TakesOver)
    }

    /// Starts a second process with the same config as this node, including its id and generation, on a new host.
    /// Returns its index, or `None` if there is no such node.
    ///
    /// # Errors
    /// Returns an error if the config is invalid.
    pub fn add_clone(&mut self, index: usize, listens: Listens) -> Result<Option<usize>, ConfigError> {
        let config = self.last_node(index).map(|node| node.config().clone());
        config.map(|config| self.add_node(config, listens)).transpose()
    }

    fn add_node(&mut self, config: Config, listens: Listens) -> Result<usize, ConfigError> {
        let (index, id) = (self.hosts.len(), config.node_id.clone());
        let node = self.new_node(config, index)?;
        self.trace.note(self.now, index, Note::Started { generation: id.generation_id() });
        let address = id.gossip_advertise_addr().clone();
        let advertised = address.host().parse().ok().filter(|_| listens != Listens::Elsewhere);
        self.listeners.add(address, index, listens);
        let program = Program::Node(Box::new(Recorder::new(node)));
        self.hosts.push(Host::new(self.now, program, advertised.unwrap_or_else(|| ip(index))));
        self.drain(index);
        Ok(index)
    }

    /// Creates the node for the host `index`, which need not exist yet.
    fn new_node(&mut self, config: Config, index: usize) -> Result<Node, ConfigError> {
        Node::new(config, self.carriers(index), Instant::ZERO, self.random.seed())
    }

    /// Starts a stranger on a new host at the address in its id, and returns its index.
    #[doc(hidden)]
    pub fn add_stranger(&mut self, stranger: Stranger) -> usize {
        let index = self.hosts.len();
        self.trace.note(self.now, index, Note::Started { generation: stranger.id.generation_id() });
        let stranger = Actor::new(self.now, stranger, self.random.fork());
        let ip = stranger.address().host().parse().unwrap_or_else(|_| ip(index));
        self.listeners.add(stranger.address().clone(), index, Listens::TakesOver);
        // A stranger's clock shows the world's time, because `Stranger::until` is given in that time.
        self.hosts.push(Host::new(Instant::ZERO, Program::Stranger(Box::new(stranger)), ip));
        self.arm(index);
        index
    }

    /// Sets the identity that a host's connections prove. By default, they prove nothing. Hosts with a certificate
    /// cannot exchange packets with hosts without one, and a node rejects a dialled peer without the expected name.
    #[doc(hidden)]
    pub fn set_identity(&mut self, index: usize, identity: PeerIdentity) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.identity = identity;
            self.declare_carriers(index);
        }
    }

    /// Appends these bytes to every packet that a host sends from now on, for example to add fields of a later
    /// protocol revision.
    #[doc(hidden)]
    pub fn add_to_packets(&mut self, index: usize, bytes: impl Into<Bytes>) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.adds = bytes.into();
        }
    }

    /// Removes a host for good, with all data about it. Its index stays unused.
    pub fn retire(&mut self, index: usize) {
        self.power_off(index);
        self.listeners.remove(index);
        self.network.forget(index);
        if let Some(host) = self.hosts.get_mut(index) {
            host.program = Program::Nothing;
            host.recording = None;
        }
    }

    /// Sets the hosts that are reached at an address. If there are several, each connection goes to a random one, as
    /// with a virtual IP. If there are none, the address is unreachable, as behind a firewall.
    #[doc(hidden)]
    pub fn route(&mut self, address: Address, to: &[usize]) {
        self.listeners.route(address, to);
    }

    /// Kills a process. Its host closes the connections and refuses new ones.
    pub fn crash(&mut self, index: usize) {
        self.stop(index, Process::Crashed);
    }

    /// Removes a host at once, as in a power failure. Connections to it hang.
    pub fn power_off(&mut self, index: usize) {
        self.stop(index, Process::Gone);
    }

    fn stop(&mut self, index: usize, process: Process) {
        let Some(host) = self.hosts.get_mut(index) else { return };
        if matches!(host.process, Process::Crashed | Process::Gone) {
            host.process = process;
            return;
        }
        host.process = process;
        host.backlog.clear();
        host.tickets.clear();
        host.armed = None;
        self.trace.note(self.now, index, Note::Crashed);
        for (id, side) in self.connections.at(index) {
            if let Some(connection) = self.connections.get_mut(id) {
                connection.end_mut(side).is_open = false;
            }
            if process == Process::Crashed {
                self.tell_peer_of_close(id, side);
            }
            self.connections.tidy(id);
        }
    }

    /// Gives a host a new address, which its node then advertises. Open connections stay open. Returns `None` if no
    /// node is running there.
    ///
    /// # Errors
    /// Returns an error if the address is invalid.
    pub fn set_advertise_addr(&mut self, index: usize, address: Address) -> Option<Result<NodeId, ConfigError>> {
        let host = self.hosts.get_mut(index).filter(|host| host.is_running())?;
        let now = host.clock.read(self.now);
        let id = match host.node_mut()?.set_advertise_addr(now, address.clone()) {
            Ok(id) => id,
            Err(error) => return Some(Err(error)),
        };
        host.ip = address.host().parse().unwrap_or(host.ip);
        self.listeners.move_to(address, index);
        self.drain(index);
        Some(Ok(id))
    }

    /// Restarts a crashed process with only its config and this generation.
    ///
    /// # Errors
    /// Returns an error if the config is invalid.
    pub fn restart(&mut self, index: usize, generation: u64) -> Result<(), ConfigError> {
        self.crash(index);
        let Some(old) = self.last_node(index).map(Node::id) else { return Ok(()) };
        let address = old.gossip_advertise_addr().clone();
        self.restart_as(
            index,
            NodeId::with_tls_name(old.name(), generation, address, old.tls_name().map(str::to_string)),
        )
    }

    /// Restarts a process that has ended, with only its config and this id. If the id has a new address, the old one stays
    /// silent.
    pub(crate) fn restart_as(&mut self, index: usize, id: NodeId) -> Result<(), ConfigError> {
        let Some(mut config) = self.last_node(index).map(|node| node.config().clone()) else { return Ok(()) };
        let (old, new) = (config.node_id.gossip_advertise_addr(), id.gossip_advertise_addr());
        if old != new {
            self.listeners.move_to(new.clone(), index);
            self.listeners.add(old.clone(), self.hosts.len(), Listens::TakesOver);
            let old_ip = self.hosts[index].ip;
            self.hosts[index].ip = new.host().parse().unwrap_or(old_ip);
            self.hosts.push(Host { process: Process::Gone, ..Host::new(self.now, Program::Nothing, old_ip) });
            self.connections.forget_all_of(index);
        }

        let generation = id.generation_id();
        config.node_id = id;
        let mut recorder = Recorder::new(self.new_node(config, index)?);
        let host = &mut self.hosts[index];
        host.recording = host.recording.take().and_then(|_| recorder.begin(usize::MAX).encode());
        host.program = Program::Node(Box::new(recorder));
        host.process = Process::Running;
        host.run += 1;
        host.clock = Clock::started_at(self.now);
        self.trace.note(self.now, index, Note::Started { generation });
        self.drain(index);
        Ok(())
    }

    /// Pauses a process. Its host keeps accepting connections for it.
    pub fn pause(&mut self, index: usize) {
        let Some(host) = self.hosts.get_mut(index) else { return };
        if host.is_running() {
            host.process = Process::Paused;
            self.trace.note(self.now, index, Note::Paused);
        }
    }

    /// Resumes a paused process, which then receives everything that arrived in the meantime.
    pub fn resume(&mut self, index: usize) {
        let Some(host) = self.hosts.get_mut(index) else { return };
        if host.process != Process::Paused {
            return;
        }
        host.process = Process::Running;
        host.resumed_at = self.now;
        if self.is_realistic {
            self.ask_for_turn(index);
        } else {
            for event in std::mem::take(&mut host.backlog) {
                self.queue.push(self.now, event);
            }
        }
        self.trace.note(self.now, index, Note::Resumed);
        self.arm(index);
    }

    /// Holds back all packets from and to a node until `until`, while its timers continue.
    pub fn stall(&mut self, index: usize, until: Instant) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.stalled_until = host.stalled_until.max(until);
        }
    }

    /// Delays every packet from and to a node by `delay`.
    pub fn slow_down(&mut self, index: usize, delay: Duration) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.delay = delay;
        }
    }

    /// Makes a node put a false claim about another one into the next suitable message. Only in
    /// [`Dialect::Tidings`](tidings_core::Dialect).
    #[doc(hidden)]
    pub fn forge(&mut self, index: usize, victim: usize, forgery: &Forgery) {
        let forged = self.node(victim).zip(self.node(index)).map(|(victim, liar)| forgery.about(victim, liar));
        if let Some(host) = self.hosts.get_mut(index) {
            host.forged = forged;
        }
    }

    /// Delays all timers of a node, as on an overloaded machine.
    pub fn delay_timers(&mut self, index: usize, by: Duration) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.timers_late_by = by;
        }
    }

    /// Makes a node's clock jump ahead.
    pub fn jump_clock(&mut self, index: usize, by: Duration) {
        let now = self.now;
        if let Some(host) = self.hosts.get_mut(index) {
            host.clock.jump(now, by);
            self.arm(index);
        }
    }

    /// Makes a node's clock step back. Its timer still fires after the wait for which it was set.
    pub(crate) fn step_clock_back(&mut self, index: usize, by: Duration) {
        if let Some(host) = self.hosts.get_mut(index) {
            host.clock.step_back(self.now, by);
        }
    }

    /// Makes a node's clock run `rate_ppm` millionths too fast, or too slow if negative.
    pub fn skew_clock(&mut self, index: usize, rate_ppm: i32) {
        let now = self.now;
        if let Some(host) = self.hosts.get_mut(index) {
            host.clock.set_rate(now, rate_ppm);
            self.arm(index);
        }
    }

    /// Ends all cuts, partitions, stalls, delays, pauses, quotas, refusals and lies, and corrects the speed of all
    /// clocks. Crashed processes stay down.
    pub fn heal(&mut self, links: LinkConfig) {
        self.network.configure(links);
        self.network.heal();
        for index in 0..self.hosts.len() {
            self.hosts[index].stalled_until = self.hosts[index].stalled_until.min(self.now);
            self.hosts[index].delay = Duration::ZERO;
            self.hosts[index].timers_late_by = Duration::ZERO;
            self.hosts[index].forged = None;
            self.hosts[index].refuser = None;
            self.set_quota(index, None);
            self.skew_clock(index, 0);
            self.resume(index);
        }
    }
}
