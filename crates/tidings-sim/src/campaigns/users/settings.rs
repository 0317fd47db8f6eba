//! The settings of a seed's cluster, and the habits of each program in it.

use std::time::{Duration, SystemTime};

use tidings_core::{Address, Channels, Config, EndpointConfig, Limits, NodeId};
use tidings_driver::Transport;

use super::{millis, one_of, secs};
use crate::net::{Latency, LinkConfig};
use crate::random::Random;
use crate::runtime::{Builder, Cluster};

/// The name that leads to all running members.
pub(super) const SERVICE: &str = "members";
/// The bandwidth of a thin link in bytes per second, which is 400 kbit/s.
pub(super) const THIN: u64 = 50_000;
/// The length of the longest values.
pub(super) const LONG: usize = 60_000;
/// The size of an inbox while room is short, in bytes.
pub(super) const SMALL_INBOX: usize = 16_000;
const KEY: &str = "8d4f1c7a0b93e6d25f81a4c09e37b6d1f2a85c403b7e9d16c0f4a2e8b5d7139c";

/// What all members of a cluster have in common.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    /// The number of members at the cold start.
    pub(super) members: usize,
    pub(super) seeds: Seeds,
    pub(super) shortage: Shortage,
    pub(super) tombstone_grace: Duration,
    pub(super) dead_grace: Duration,
    pub(super) remembers_members: bool,
    /// Whether most members take part in the shared map.
    pub(super) has_map: bool,
    has_wrong_clocks: bool,
    has_key: bool,
    transport: Transport,
    latency: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seeds {
    /// One name for all members, and for this many neighbouring addresses at which nothing answers.
    Service { silent: usize },
    /// One address that leads to any member, the caller included.
    Balancer { is_round_robin: bool },
    /// The first hosts, by their own names.
    Hosts(usize),
}

/// What the cluster is short of throughout the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortage {
    None,
    /// The limits have room for the live members' key-values, but not for one member more.
    RoomForEnded,
    /// Not even the live members' key-values fit.
    RoomForLive,
    /// All links are thin.
    Bandwidth,
}

impl Settings {
    pub(super) fn draw(seed: u64, random: &mut Random) -> Settings {
        let shortage = match random.below(16) {
            0 | 1 => Shortage::RoomForEnded,
            2 => Shortage::RoomForLive,
            3 => Shortage::Bandwidth,
            _ => Shortage::None,
        };
        let members = match shortage {
            Shortage::None => one_of(random, [2, 2, 3, 3, 3, 4, 4, 5, 6, 7]),
            Shortage::RoomForEnded | Shortage::RoomForLive => one_of(random, [2, 3, 4]),
            Shortage::Bandwidth => 2,
        };
        let seeds = match random.below(8) {
            0 => Seeds::Service { silent: 0 },
            1 => Seeds::Service { silent: one_of(random, [1, 6, 20]) },
            kind @ (2 | 3) => Seeds::Balancer { is_round_robin: kind == 2 },
            4 | 5 => Seeds::Hosts(1),
            _ => Seeds::Hosts(2),
        };
        Settings {
            members,
            seeds,
            shortage,
            tombstone_grace: secs(one_of(random, [20, 60, 7_200])),
            dead_grace: secs(one_of(random, [30, 90, 3_600, 3_600])),
            remembers_members: random.chance(0.25),
            has_map: seed % 3 == 2 && shortage == Shortage::None,
            has_wrong_clocks: seed % 6 == 5,
            has_key: random.chance(0.25),
            transport: one_of(random, [Transport::Auto, Transport::Auto, Transport::Tcp]),
            latency: millis(one_of(random, [1, 5, 20])),
        }
    }

    pub(super) fn links(&self) -> LinkConfig {
        let latency = Latency { min: self.latency / 10, max: self.latency, tail: 0.0 };
        let bandwidth = if self.shortage == Shortage::Bandwidth { THIN } else { 0 };
        LinkConfig { latency, bandwidth, ..LinkConfig::default() }
    }

    pub(super) fn limits(&self) -> Limits {
        const PER_NODE: usize = LONG + 12_000;
        let max_state_bytes = match self.shortage {
            Shortage::None | Shortage::Bandwidth => return Limits::default(),
            Shortage::RoomForEnded => PER_NODE * (self.members - 1),
            Shortage::RoomForLive => PER_NODE,
        };
        let mut limits = Limits::default();
        limits.max_state_bytes = max_state_bytes;
        limits.max_state_bytes_per_node = PER_NODE;
        limits.max_keys_per_node = 40;
        limits.max_queued_message_bytes = SMALL_INBOX;
        limits
    }

    pub(super) fn is_short_of_room(&self) -> bool {
        matches!(self.shortage, Shortage::RoomForEnded | Shortage::RoomForLive)
    }

    pub(super) fn is_participant(&self, process: usize) -> bool {
        self.has_map && process % 5 != 4
    }

    /// Returns the wall clock of a member. Its error goes with the name, so that a restart has a higher generation.
    pub(super) fn wall_clock(&self, name: &str, right: SystemTime) -> SystemTime {
        match name.bytes().last().filter(|_| self.has_wrong_clocks) {
            Some(b'1' | b'6') => right + secs(2 * 86_400),
            Some(b'2' | b'7') => right - secs(2 * 86_400),
            Some(b'4') => right + secs(3),
            _ => right,
        }
    }

    pub(super) fn is_seed(&self, host: usize) -> bool {
        match self.seeds {
            Seeds::Service { .. } | Seeds::Balancer { .. } => true,
            Seeds::Hosts(count) => host < count,
        }
    }

    pub(super) fn builder(&self, name: &str) -> Builder {
        let settings = self.clone();
        let builder = Cluster::builder(name)
            .listen("0.0.0.0:7000")
            .advertise("interface:eth0")
            .seeds(self.seed_names())
            .transport(self.transport)
            .config(move |config| settings.configure(config));
        if self.has_key { builder.keys(KEY.parse().expect("a valid key")) } else { builder }
    }

    pub(super) fn endpoint_config(&self, id: NodeId) -> EndpointConfig {
        let mut config = EndpointConfig::new(Config::new(id));
        self.configure(&mut config.node);
        config.node.seeds = self.seed_names().into_iter().map(|name| Address::new(name, 7000)).collect();
        config.allow_plaintext = true;
        config.keys = self.has_key.then(|| KEY.parse().expect("a valid key"));
        if self.transport == Transport::Tcp {
            config.channels = Channels::Streams;
        }
        config
    }

    fn seed_names(&self) -> Vec<String> {
        match self.seeds {
            Seeds::Service { .. } | Seeds::Balancer { .. } => vec![SERVICE.to_owned()],
            Seeds::Hosts(count) => (0..count).map(host_name).collect(),
        }
    }

    fn configure(&self, config: &mut Config) {
        config.marked_for_deletion_grace_period = self.tombstone_grace;
        config.failure_detector.dead_node_grace_period = self.dead_grace;
        config.limits = self.limits();
    }
}

/// Returns the setting `fetch_ended_within` of the process with this index.
pub(super) fn ended_window(process: usize) -> Duration {
    secs([600, 0, 20][process % 3])
}

pub(super) fn host_name(host: usize) -> String {
    format!("host{host}")
}

/// How one program uses its node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Habits {
    /// The number and length of the values that it starts with.
    pub(super) initial: (usize, usize),
    /// The longest time between two writes.
    pub(super) write_gap: Duration,
    /// Whether it leaves a new tombstone every second.
    pub(super) churns: bool,
    pub(super) reader: Reader,
    pub(super) event_buffer: usize,
    /// Whether it embeds an `Endpoint`, which cannot remember members. Of the other habits, only `initial` then applies.
    pub(super) is_endpoint: bool,
}

/// How a program reads its events, changes, watches and messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    Prompt,
    Slow,
    /// It subscribes, and never reads.
    Absent,
}

impl Habits {
    /// Draws the habits of a program that starts beside `running` others. Large clusters write less, to keep seeds cheap.
    pub(super) fn draw(random: &mut Random, settings: &Settings, running: usize) -> Habits {
        let initial = match settings.shortage {
            Shortage::RoomForEnded | Shortage::RoomForLive => (1, LONG),
            Shortage::Bandwidth => (3, LONG),
            Shortage::None if running < 2 && random.chance(0.05) => (24, LONG),
            Shortage::None if running > 4 => (1, 10),
            Shortage::None => one_of(random, [(0, 0), (1, 10), (1, 10), (3, 50), (2, 5_000), (10, 10_000)]),
        };
        Habits {
            initial,
            write_gap: secs(one_of(random, [if running < 3 { 2 } else { 60 }, 10, 30, 60, 600])),
            churns: running < 2 && random.chance(if settings.shortage == Shortage::Bandwidth { 0.7 } else { 0.05 }),
            reader: one_of(random, [Reader::Prompt, Reader::Prompt, Reader::Slow, Reader::Absent]),
            event_buffer: one_of(random, [16, 1_024, 1_024]),
            is_endpoint: !settings.remembers_members && random.chance(0.2),
        }
    }
}
