//! A cluster that forms from its seeds and lives through a day, with a supervisor that restarts its members.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::internal::Handshake;
use tidings_core::{CertificateNames, Config, EventKind, Instant, Lifetime, Node, NodeId, PeerIdentity, invariants};

use super::changes::{Changes, Conditions};
use super::day::{Day, FORMED, SEEDS, SHORT_VALUE, Step};
use crate::random::Random;
use crate::world::host::Process;
use crate::world::{World, address};

/// The first members start within this time.
const BOOT_TIME: Duration = Duration::from_secs(2);

/// Within this time, a control has declared its vanished hosts dead.
const MOURNING: Duration = Duration::from_secs(30);

/// The key that every member has, and writes.
const KEY: &str = "load";

/// What happened to a process, or what a member reported of one.
#[derive(Clone, Debug)]
pub(super) enum Entry {
    Started(NodeId),
    BeganToLeave(NodeId),
    Killed(NodeId),
    /// A pause or a cut began or ended.
    Fault,
    ReportedLeft(NodeId),
    ReportedDead(NodeId),
}

pub(super) struct Cluster {
    pub(super) world: World,
    handshake: Handshake,
    /// The host of each member that has started.
    hosts: BTreeMap<usize, usize>,
    /// The hosts whose processes are leaving, each with the gap before its restart, if it has one.
    leaving: BTreeMap<usize, Option<Duration>>,
    /// When the supervisor starts a process again, by host.
    restarts: BTreeMap<usize, Instant>,
    writes: u64,
    log: Vec<(Instant, Entry)>,
}

impl Cluster {
    /// Returns the cluster right after the last event of `day`.
    pub(super) fn after_events(day: &Day, trace: Option<Box<dyn Write + Send>>) -> Cluster {
        let mut cluster = Cluster::formed(day, trace);
        for (at, step) in &day.steps {
            cluster.run_until(*at);
            cluster.take(step, day.value_len);
        }
        while !cluster.leaving.is_empty() || !cluster.restarts.is_empty() {
            cluster.pass(Duration::from_millis(10));
        }
        cluster
    }

    /// Returns a quiet cluster of the members that `day` ends with. Each `number` above 0 gives another.
    pub(super) fn control(day: &Day, number: u64) -> Cluster {
        let mut cluster = Cluster::new(day, number);
        cluster.form(day.last_members.iter().copied().collect());
        cluster
    }

    /// Returns the first members of `day` right after the last of `changes`.
    pub(super) fn after_changes(day: &Day, changes: &Changes, trace: Option<Box<dyn Write + Send>>) -> Cluster {
        let mut cluster = Cluster::formed(day, trace);
        for (at, conditions) in &changes.steps {
            cluster.run_until(*at);
            cluster.set_links(day, &changes.zone, conditions);
            for member in 0..day.first_members {
                if conditions.frozen.contains(&member) {
                    cluster.world.pause(member);
                } else {
                    cluster.world.resume(member);
                }
            }
        }
        cluster
    }

    /// Returns a quiet cluster whose network has always been as `changes` leave it. The hosts of the frozen members have
    /// vanished. Each `number` above 0 gives another.
    pub(super) fn control_of_changes(day: &Day, changes: &Changes, number: u64) -> Cluster {
        let (mut cluster, conditions) = (Cluster::new(day, number), changes.last());
        cluster.set_links(day, &changes.zone, &conditions);
        cluster.form((0..day.first_members).collect());
        if !conditions.frozen.is_empty() {
            conditions.frozen.iter().for_each(|member| cluster.world.power_off(*member));
            cluster.pass(MOURNING);
        }
        cluster
    }

    fn formed(day: &Day, trace: Option<Box<dyn Write + Send>>) -> Cluster {
        let mut cluster = Cluster::new(day, 0);
        if let Some(sink) = trace {
            cluster.world.write_trace_to(sink);
        }
        cluster.form((0..day.first_members).collect());
        cluster
    }

    fn set_links(&mut self, day: &Day, zone: &[usize], conditions: &Conditions) {
        let network = self.world.network();
        network.configure(conditions.link(day.link));
        network.uplink = Some(conditions.uplink(zone.to_vec()));
    }

    fn new(day: &Day, number: u64) -> Cluster {
        let mut world = World::new(Random::from_seed(day.seed).below(u64::MAX) ^ number, day.link);
        world.use_realistic_hosts(day.handshake == Handshake::Key);
        if day.handshake == Handshake::Tls {
            world.set_max_datagram_bytes(0);
        }

        let (hosts, leaving, restarts) = Default::default();
        Cluster { world, handshake: day.handshake, hosts, leaving, restarts, writes: 0, log: Vec::new() }
    }

    fn form(&mut self, members: Vec<usize>) {
        let apart = BOOT_TIME / u32::try_from(members.len()).unwrap_or(u32::MAX);
        for member in members {
            self.start(member);
            self.pass(apart);
        }
        self.run_until(FORMED);
    }

    // ---- time ----

    pub(super) fn pass(&mut self, time: Duration) {
        self.run_until(self.world.now() + time);
    }

    fn run_until(&mut self, until: Instant) {
        loop {
            let restart = self.restarts.iter().map(|(host, at)| (*at, *host)).min().filter(|(at, _)| *at <= until);
            let has_stepped = self.world.step(restart.map_or(until, |(at, _)| at)).is_some();
            self.read_events();
            match restart {
                _ if has_stepped => {}
                Some((_, host)) => self.restart(host),
                None => return,
            }
        }
    }

    fn read_events(&mut self) {
        for (host, event) in self.world.take_events() {
            match event.kind {
                EventKind::NodeLeft { node } => self.note(Entry::ReportedLeft(node)),
                EventKind::NodeDied { node, .. } | EventKind::NodeRestarted { old: node, .. } => {
                    self.note(Entry::ReportedDead(node));
                }
                EventKind::LeaveFinished { .. } => {
                    let gap = self.leaving.remove(&host).flatten();
                    self.stop(host, gap);
                }
                _ => {}
            }
        }
    }

    // ---- steps ----

    fn take(&mut self, step: &Step, value_len: usize) {
        match *step {
            Step::Start(member) => self.start(member),
            Step::Pause(member) => self.disturb(|world| world.pause(member)),
            Step::Resume(member) => self.disturb(|world| world.resume(member)),
            Step::Cut(ref side) => self.disturb(|world| world.network().separate(side, 1)),
            Step::Mend(ref side) => self.disturb(|world| world.network().separate(side, 0)),
            Step::Write(member) => _ = self.write_value(member, value_len),
            Step::Leave { member, gap } => {
                self.write_value(member, value_len);
                self.leave(member, gap);
            }
            Step::Kill { member, gap } => {
                self.write_value(member, value_len);
                self.kill(member, gap);
            }
        }
    }

    fn disturb(&mut self, fault: impl FnOnce(&mut World)) {
        fault(&mut self.world);
        self.note(Entry::Fault);
    }

    fn start(&mut self, member: usize) {
        let tls_name = (self.handshake == Handshake::Tls).then(|| format!("node{member}.example"));
        let id = NodeId::with_tls_name(format!("node{member}"), self.generation(), address(member), tls_name.clone());
        let mut config = Config::new(id);
        config.seeds = (0..SEEDS).map(address).collect();
        let Ok(host) = self.world.add(config) else { return };

        if let Some(name) = tls_name {
            let names = CertificateNames::new(vec![name], Vec::new());
            self.world.set_identity(host, PeerIdentity::RequiredCertificate(Arc::new(names)));
        }
        self.hosts.insert(member, host);
        self.greet(host);
    }

    fn restart(&mut self, host: usize) {
        self.restarts.remove(&host);
        if self.world.restart(host, self.generation()).is_ok() {
            self.greet(host);
        }
    }

    /// Gives a new process its key.
    fn greet(&mut self, host: usize) {
        self.write(host);
        self.note_of(host, Entry::Started);
    }

    /// The supervisor lets a paused process run again first, and lets a leave in progress finish.
    fn leave(&mut self, host: usize, gap: Option<Duration>) {
        if let Some(planned) = self.leaving.get_mut(&host) {
            *planned = planned.and(gap);
        } else if self.world.node(host).is_some() {
            self.world.resume(host);
            self.note_of(host, Entry::BeganToLeave);
            self.leaving.insert(host, gap);
            self.world.leave(host);
        } else if gap.is_none() {
            self.restarts.remove(&host);
        }
    }

    fn kill(&mut self, host: usize, gap: Duration) {
        if self.world.node(host).is_some() && !self.leaving.contains_key(&host) {
            self.note_of(host, Entry::Killed);
            self.stop(host, Some(gap));
        }
    }

    fn stop(&mut self, host: usize, gap: Option<Duration>) {
        self.world.crash(host);
        self.restarts.extend(gap.map(|gap| (host, self.world.now() + gap)));
    }

    /// Gives the key of the process on `host` a new short value, and returns its version.
    pub(super) fn write(&mut self, host: usize) -> Option<u64> {
        self.write_value(host, SHORT_VALUE)
    }

    fn write_value(&mut self, host: usize, len: usize) -> Option<u64> {
        self.writes += 1;
        self.world.set(host, KEY, &format!("{:0len$}", self.writes), Lifetime::Forever)?.ok()
    }

    /// Returns a generation as a wall clock gives it.
    fn generation(&self) -> u64 {
        1_750_000_000_000_000_000 + self.world.now().as_nanos()
    }

    // ---- what has happened ----

    fn note(&mut self, entry: Entry) {
        self.log.push((self.world.now(), entry));
    }

    fn note_of(&mut self, host: usize, entry: fn(NodeId) -> Entry) {
        if let Some(node) = self.world.node(host) {
            self.note(entry(node.id().clone()));
        }
    }

    pub(super) fn log(&self) -> &[(Instant, Entry)] {
        &self.log
    }

    /// Returns the host of a member. Only in a control can the two numbers differ.
    pub(super) fn host(&self, member: usize) -> Option<usize> {
        self.hosts.get(&member).copied().filter(|host| self.world.process(*host) == Some(Process::Running))
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.world.running().filter_map(|host| self.world.node(host))
    }

    pub(super) fn broken_invariant(&self) -> Option<String> {
        self.nodes().find_map(|node| invariants::check(node).err()).map(|violation| violation.to_string())
    }
}
