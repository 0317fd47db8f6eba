//! Clusters with default settings, whose faults tempt them to keep the dead or to keep a storm going.

use std::time::Duration;

use super::{count, once};
use crate::net::uplink::Uplink;
use crate::net::{Latency, LinkConfig};
use crate::random::Random;
use crate::run::setup::Setup;
use crate::scenario::fault::{Fault, FaultKind};
use crate::scenario::host_fault::{HostFault, HostFaultKind};
use crate::scenario::hosts::Hosts;
use crate::scenario::{Scenario, Workload};
use crate::text::Who;

/// When the first fault begins. The quiet level has been measured by then.
const START: Duration = Duration::from_secs(55);

/// How long a fault lasts if a crash has to be found in spite of it.
const LASTING: Duration = Duration::from_secs(115);

/// How long a run continues after its last fault: until calm has had to return, and has been measured.
const AFTERMATH: Duration = Duration::from_secs(95);

pub(super) fn setup(seed: u64) -> Setup {
    let mut random = Random::from_seed(seed.rotate_left(32) ^ 0xca1e);
    let sizes: &[(u64, u64)] = if seed % 10 == 9 { &[(60, 200)] } else { &[(2, 4), (5, 12), (13, 30), (20, 60)] };
    let nodes = count(&mut random, sizes);
    let tls = random.chance(0.2);
    let hosts = Hosts { key: !tls, ..Hosts::default() };
    let mut draw = Draw { random, nodes, faults: Vec::new(), hosts };

    let kinds = [Draw::thin_link, Draw::stalls, Draw::deafness, Draw::cut, Draw::loss, Draw::clock, Draw::replacement];
    let number = count(&mut draw.random, &[(1, 1), (1, 2)]);
    let mut end = draw.crash();
    for kind in draw.random.sample(kinds.len(), number) {
        let at = START + draw.seconds(0, 10);
        end = end.max(at + kinds[kind](&mut draw, at));
    }

    let latency = Latency { min: Duration::from_micros(200), max: Duration::from_millis(2), tail: 0.0 };
    let scenario = Scenario {
        name: format!("recovery swarm {seed}"),
        seed,
        nodes,
        formed: true,
        duration: end + AFTERMATH,
        heal: true,
        tls,
        link: LinkConfig { latency, ..LinkConfig::default() },
        workload: Workload { keys: 1, ..Workload::default() },
        faults: draw.faults,
        ..Scenario::default()
    };
    Setup { scenario, hosts: Some(draw.hosts) }
}

/// The faults that have been drawn so far. Each method that adds one at a given time returns its length.
struct Draw {
    random: Random,
    nodes: usize,
    faults: Vec<Fault>,
    hosts: Hosts,
}

impl Draw {
    fn seconds(&mut self, low: u64, high: u64) -> Duration {
        Duration::from_millis(self.random.between(low * 1_000, high * 1_000))
    }

    /// Returns about this many nodes. Node 0 is spared, so that restarted nodes find their seed.
    fn some(&mut self, low: usize, high: usize) -> Vec<usize> {
        let number = count(&mut self.random, &[(low as u64, high.max(low) as u64)]).clamp(1, self.nodes - 1);
        let mut who: Vec<usize> = self.random.sample(self.nodes - 1, number).iter().map(|node| node + 1).collect();
        who.sort_unstable();
        who
    }

    /// Stops one or two nodes, and returns when.
    fn crash(&mut self) -> Duration {
        let at = START + self.seconds(0, 20);
        let who = self.some(1, (self.nodes / 4).min(2));
        self.faults.push(once(at, who, FaultKind::Crash { power: self.random.chance(0.7) }));
        at
    }

    /// Puts a zone behind a link of three to eight times its quiet use, and cuts that link.
    fn thin_link(&mut self, at: Duration) -> Duration {
        let zone = self.some(self.nodes / 4, self.nodes / 2);
        self.hosts.uplink = Some(Uplink {
            who: Who::Nodes(zone.clone()),
            at: START,
            rate: Uplink::quiet_rate(zone.len(), self.nodes, !self.hosts.key) * self.random.between(3, 8),
            queue: Duration::from_millis([50, 200, 200, 500, 2_000][self.random.index(5)]),
            delay: Duration::from_millis(self.random.between(0, 18)),
        });
        self.cut_off(at, zone)
    }

    fn cut(&mut self, at: Duration) -> Duration {
        let who = self.some(1, self.nodes / 2);
        self.cut_off(at, who)
    }

    fn cut_off(&mut self, at: Duration, who: Vec<usize>) -> Duration {
        let duration = if self.random.chance(0.7) { self.seconds(2, 8) } else { self.seconds(8, 40) };
        if self.random.chance(0.4) {
            self.hosts.faults.push(HostFault { at, who: Who::Nodes(who), kind: HostFaultKind::Reject { duration } });
        } else {
            self.faults.push(once(at, who, FaultKind::Partition { duration }));
        }
        duration
    }

    /// Stalls all nodes again and again, together or in turn. They run for at least a third of the time.
    fn stalls(&mut self, at: Duration) -> Duration {
        let duration = self.seconds(1, 10);
        let every = duration * [3, 4, 6][self.random.index(3)] / 2;
        let times = u32::try_from(LASTING.as_millis().div_ceil(every.as_millis())).unwrap_or(1);
        let spread = if self.random.chance(0.7) { every } else { Duration::ZERO };
        let stagger = spread / u32::try_from(self.nodes).unwrap_or(1);
        let stall = once(at, (0..self.nodes).collect(), FaultKind::Pause { duration });
        self.faults.push(Fault { times, every, stagger, ..stall });
        every * times + spread
    }

    fn deafness(&mut self, at: Duration) -> Duration {
        let who = self.some(1, (self.nodes / 4).min(3));
        let duration = self.seconds(35, 140);
        self.faults.push(once(at, who, FaultKind::Deaf { duration }));
        duration
    }

    fn loss(&mut self, at: Duration) -> Duration {
        let who = self.some(1, self.nodes);
        let loss = self.random.between(5, 50) as f64 / 100.0;
        self.faults.push(once(at, who, FaultKind::Loss { loss, duration: LASTING }));
        LASTING
    }

    fn clock(&mut self, at: Duration) -> Duration {
        let who = Who::Nodes(self.some(1, 2));
        let by = if self.random.chance(0.7) { at } else { self.seconds(0, 10) };
        self.hosts.faults.push(HostFault { at, who, kind: HostFaultKind::ClockBack { by } });
        Duration::ZERO
    }

    fn replacement(&mut self, at: Duration) -> Duration {
        let who = Who::Nodes(self.some(1, self.nodes));
        let down = self.seconds(0, 10);
        self.hosts.faults.push(HostFault { at, who, kind: HostFaultKind::Replace { down } });
        down
    }
}
