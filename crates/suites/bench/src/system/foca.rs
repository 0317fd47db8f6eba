//! foca: its core, which does no IO, in the simulator's event queue and over its links.

use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use anyhow::{Context as _, bail};
use chacha20::ChaCha8Rng;
use chacha20::rand_core::SeedableRng;
use foca::{AccumulatingRuntime, Foca, NoCustomBroadcast, OwnedNotification, PeriodicParams, PostcardCodec, Timer};
use serde::{Deserialize, Serialize};
use tidings_core::Instant;
use tidings_sim::{Queue, Random, Scenario, Traffic};
use xxhash_rust::xxh3::Xxh3;

use super::{Change, GENERATION, News, System, index_of, socket_address};
use crate::links::{Deliveries, Links};

/// A node's identity, as in foca's own example: an address, and a number that grows each time the node rejoins after
/// being declared dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Id {
    pub(crate) address: SocketAddr,
    bump: u64,
}

impl Id {
    pub(crate) fn of(index: usize) -> Id {
        Id { address: socket_address(index), bump: GENERATION / 1_000_000_000 }
    }
}

impl foca::Identity for Id {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Id> {
        Some(Id { address: self.address, bump: self.bump + 1 })
    }

    fn addr(&self) -> SocketAddr {
        self.address
    }

    fn win_addr_conflict(&self, adversary: &Id) -> bool {
        self.bump > adversary.bump
    }
}

type Node = Foca<Id, PostcardCodec, ChaCha8Rng, NoCustomBroadcast>;

enum SimEvent {
    Timer {
        node: usize,
        timer: Timer<Id>,
    },
    Packet {
        node: usize,
        sent: Instant,
        data: Vec<u8>,
    },
    /// The node announces itself to the seed, if it knows no members.
    Announce {
        node: usize,
    },
}

pub(super) struct Cluster {
    config: foca::Config,
    interval: Duration,
    random: Random,
    now: Instant,
    nodes: Vec<Option<Node>>,
    queue: Queue<SimEvent>,
    links: Links,
    runtime: AccumulatingRuntime<Id>,
    news: Vec<News>,
    hash: Xxh3,
}

impl Cluster {
    pub(super) fn new(scenario: Scenario, mut random: Random) -> anyhow::Result<Cluster> {
        let nodes = u32::try_from(scenario.nodes).ok().and_then(NonZeroU32::new);
        let nodes = nodes.with_context(|| format!("nodes is {}, allowed: 1 or more", scenario.nodes))?;
        let interval = scenario.protocol.interval;
        Ok(Cluster {
            config: config(nodes, interval),
            interval,
            now: Instant::ZERO,
            nodes: Vec::new(),
            queue: Queue::default(),
            links: Links::new(scenario.link, random.fork()),
            random,
            runtime: AccumulatingRuntime::new(),
            news: Vec::new(),
            hash: Xxh3::new(),
        })
    }

    fn happen(&mut self, event: SimEvent) -> anyhow::Result<()> {
        let (index, data) = match &event {
            SimEvent::Timer { node, .. } | SimEvent::Announce { node } => (*node, &[][..]),
            SimEvent::Packet { node, data, .. } => (*node, &data[..]),
        };
        let Some(node) = self.nodes.get_mut(index).and_then(Option::as_mut) else { return Ok(()) };
        self.hash.update(&self.now.as_nanos().to_le_bytes());
        self.hash.update(&(index as u64).to_le_bytes());
        self.hash.update(data);
        let outcome = match event {
            SimEvent::Timer { timer, .. } => node.handle_timer(timer, &mut self.runtime),
            SimEvent::Packet { sent, data, .. } => {
                self.links.arrived(sent, self.now);
                node.handle_data(&data, &mut self.runtime)
            }
            SimEvent::Announce { .. } => {
                self.queue.push(self.now + self.interval, SimEvent::Announce { node: index });
                if node.num_members() > 0 { Ok(()) } else { node.announce(Id::of(0), &mut self.runtime) }
            }
        };
        match outcome {
            Ok(()) => {}
            Err(error) => bail!("foca: node {index} at {:?}: {error}", self.now),
        }
        self.drain(index);
        Ok(())
    }

    /// Processes the packets, timers and events that the node at `index` has produced.
    fn drain(&mut self, index: usize) {
        while let Some((after, timer)) = self.runtime.to_schedule() {
            self.queue.push(self.now + after, SimEvent::Timer { node: index, timer });
        }
        while let Some((to, data)) = self.runtime.to_send() {
            let Some(to) = index_of(to.address) else { continue };
            for at in self.links.send(self.now, index, to, data.len()).into_iter().flatten() {
                self.queue.push(at, SimEvent::Packet { node: to, sent: self.now, data: data.to_vec() });
            }
        }
        while let Some(notification) = self.runtime.to_notify() {
            if let Some((subject, change)) = news(&notification) {
                self.news.push(News { at: self.now, observer: index, subject, change });
            }
        }
    }
}

/// Converts a foca notification into a node index and a change, if it is a join or a death.
pub(crate) fn news(notification: &OwnedNotification<Id>) -> Option<(usize, Change)> {
    // `Rename` is skipped: a member gets a new identity only when it was, or will be, reported down.
    let (id, change) = match notification {
        OwnedNotification::MemberUp(id) => (id, Change::Joined),
        OwnedNotification::MemberDown(id) => (id, Change::Died),
        _ => return None,
    };
    Some((index_of(id.address)?, change))
}

/// Returns foca's LAN settings for this cluster size, with all times scaled so that it probes once per `interval`. An
/// interval of one second leaves the defaults.
pub(crate) fn config(nodes: NonZeroU32, interval: Duration) -> foca::Config {
    let mut config = foca::Config::new_lan(nodes);
    let factor = interval.as_secs_f64() / config.probe_period.as_secs_f64();
    let scale = |time: &mut Duration| *time = time.mul_f64(factor);
    scale(&mut config.probe_period);
    scale(&mut config.probe_rtt);
    scale(&mut config.suspect_to_down_after);
    let periodic =
        [&mut config.periodic_announce, &mut config.periodic_announce_to_down_members, &mut config.periodic_gossip];
    for PeriodicParams { frequency, .. } in periodic.into_iter().flatten() {
        scale(frequency);
    }
    config
}

impl System for Cluster {
    fn spawn(&mut self) -> anyhow::Result<()> {
        let index = self.nodes.len();
        let random = ChaCha8Rng::from_seed(self.random.seed());
        self.nodes.push(Some(Foca::new(Id::of(index), self.config.clone(), random, PostcardCodec)));
        if index > 0 {
            self.queue.push(self.now, SimEvent::Announce { node: index });
        }
        Ok(())
    }

    fn run_until(&mut self, until: Instant) -> anyhow::Result<()> {
        while let Some((at, event)) = self.queue.pop(until) {
            self.now = at;
            self.happen(event)?;
        }
        self.now = until;
        Ok(())
    }

    fn crash(&mut self, index: usize) {
        if let Some(node) = self.nodes.get_mut(index) {
            *node = None;
        }
    }

    fn take_events(&mut self) -> Vec<News> {
        std::mem::take(&mut self.news)
    }

    fn live(&self, observer: usize) -> Vec<usize> {
        let Some(node) = self.nodes.get(observer).and_then(Option::as_ref) else { return Vec::new() };
        let mut live: Vec<usize> = node.iter_members().filter_map(|member| index_of(member.id().address)).collect();
        live.sort_unstable();
        live
    }

    fn has_all_key_values(&self, _running: &[usize]) -> bool {
        true
    }

    fn traffic(&self) -> Traffic {
        self.links.traffic()
    }

    fn deliveries(&self) -> Option<Deliveries> {
        Some(self.links.deliveries())
    }

    fn trace_hash(&self) -> Option<u64> {
        Some(self.hash.digest())
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "foca::Cluster {{ now: {:?}, nodes: {} }}", self.now, self.nodes.len())
    }
}
