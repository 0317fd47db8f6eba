//! A simulated host with its process, its clock and its faults.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::ops::{Add, Sub};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::record::Recorder;
use tidings_core::wire::tidings::{decode, encode};
use tidings_core::{DecodeLimits, Instant, PeerIdentity};

use crate::clock::Clock;
use crate::forgery::Forged;
use crate::queue::SimEvent;
use crate::stranger::Actor;

/// The state of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Process {
    /// Running.
    Running,
    /// Paused. Packets and timers wait until it continues.
    Paused,
    /// Ended. The host refuses connections.
    Crashed,
    /// The host itself is gone, so connections hang.
    Gone,
}

/// What turns connections to a running process away; see [`World::set_refuser`](crate::World::set_refuser).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refuser {
    /// Refuses all connections, and lets datagrams pass: a proxy or a mesh, or a full backlog on Windows.
    Proxy,
    /// Ignores all connections, and lets datagrams pass: a full backlog on Linux.
    FullBacklog,
    /// Refuses the connections of these hosts, and drops their datagrams: a firewall, or a NAT without hairpinning.
    Firewall(Vec<usize>),
}

/// What stands in front of a host and ends its idle connections; see
/// [`World::set_middlebox`](crate::World::set_middlebox).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Middlebox {
    /// Closes both ends of a connection.
    Proxy {
        /// The time without a packet after which it does so.
        idle: Duration,
    },
    /// Forgets a connection, and drops its packets without telling either end.
    Nat {
        /// The time without a packet after which it does so.
        idle: Duration,
    },
}

/// What runs on a host.
#[derive(Debug)]
pub(crate) enum Program {
    /// A node: what the process is, or was when it ended.
    Node(Box<Recorder>),
    /// What makes packets of its own.
    Stranger(Box<Actor>),
    /// Nothing, for good.
    Nothing,
}

#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) program: Program,
    /// Its address in the network.
    pub(crate) ip: IpAddr,
    /// What its connections prove it to be.
    pub(crate) identity: PeerIdentity,
    /// What was recorded of it; `None`: it is not recorded.
    pub(crate) recording: Option<Vec<u8>>,
    pub(crate) process: Process,
    /// Counts the processes there have been.
    pub(crate) run: u64,
    pub(crate) clock: Clock,
    /// What came while the process was paused, or waited for its processor.
    pub(crate) backlog: VecDeque<SimEvent>,
    /// When the process last went on after a pause.
    pub(crate) resumed_at: Instant,
    /// When the process wakes, in the world's time, and which setting of the timer that is.
    pub(crate) armed: Option<Instant>,
    pub(crate) setting: u64,
    /// No packet passes in or out before this.
    pub(crate) stalled_until: Instant,
    /// What it says falsely of another node, as soon as it can.
    pub(crate) forged: Option<Forged>,
    /// The bytes that it has sent.
    pub(crate) bytes_sent: u64,
    /// How much longer every packet takes, in and out.
    pub(crate) delay: Duration,
    /// By how much every timer is late.
    pub(crate) timers_late_by: Duration,
    /// What stands behind each packet that it sends.
    pub(crate) adds: Bytes,
    pub(crate) refuser: Option<Refuser>,
    /// The number of its processor; `None`: it gets one of its own when it needs one.
    pub(crate) processor: Option<usize>,
    /// How much of the backlog is handled before the timer that is due.
    pub(crate) ahead_of_timer: Option<usize>,
    /// How many TLS tickets the process has, by the host and run that gave them.
    pub(crate) tickets: BTreeMap<(usize, u64), u8>,
    pub(crate) spent: Spent,
}

/// What a realistic host has spent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spent {
    pub(crate) time: Duration,
    pub(crate) connections: u64,
    pub(crate) full_handshakes: u64,
    pub(crate) wire_bytes: u64,
    pub(crate) wire_packets: u64,
}

impl Add for Spent {
    type Output = Spent;

    fn add(self, other: Spent) -> Spent {
        Spent {
            time: self.time + other.time,
            connections: self.connections + other.connections,
            full_handshakes: self.full_handshakes + other.full_handshakes,
            wire_bytes: self.wire_bytes + other.wire_bytes,
            wire_packets: self.wire_packets + other.wire_packets,
        }
    }
}

impl Sub for Spent {
    type Output = Spent;

    fn sub(self, earlier: Spent) -> Spent {
        Spent {
            time: self.time - earlier.time,
            connections: self.connections - earlier.connections,
            full_handshakes: self.full_handshakes - earlier.full_handshakes,
            wire_bytes: self.wire_bytes - earlier.wire_bytes,
            wire_packets: self.wire_packets - earlier.wire_packets,
        }
    }
}

impl Host {
    /// A host at `ip` on which this begins to run now.
    pub(crate) fn new(now: Instant, program: Program, ip: IpAddr) -> Host {
        Host {
            program,
            ip,
            identity: PeerIdentity::Plaintext,
            recording: None,
            process: Process::Running,
            run: 0,
            clock: Clock::started_at(now),
            backlog: VecDeque::new(),
            resumed_at: Instant::ZERO,
            armed: None,
            setting: 0,
            stalled_until: Instant::ZERO,
            forged: None,
            bytes_sent: 0,
            delay: Duration::ZERO,
            timers_late_by: Duration::ZERO,
            adds: Bytes::new(),
            refuser: None,
            processor: None,
            ahead_of_timer: None,
            tickets: BTreeMap::new(),
            spent: Spent::default(),
        }
    }

    /// Whether its system accepts a connection from that host, or refuses it. `None`: it does not answer.
    pub(crate) fn listens_to(&self, host: usize) -> Option<bool> {
        match (self.process, &self.refuser) {
            (Process::Gone, _) => None,
            (Process::Crashed, _) | (_, Some(Refuser::Proxy)) => Some(false),
            (_, Some(Refuser::FullBacklog)) => None,
            _ => Some(!self.is_walled_from(host)),
        }
    }

    /// Whether a firewall keeps that host out.
    pub(crate) fn is_walled_from(&self, host: usize) -> bool {
        matches!(&self.refuser, Some(Refuser::Firewall(hosts)) if hosts.contains(&host))
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process == Process::Running
    }

    pub(crate) fn node(&self) -> Option<&Recorder> {
        match &self.program {
            Program::Node(node) => Some(node),
            Program::Stranger(_) | Program::Nothing => None,
        }
    }

    pub(crate) fn node_mut(&mut self) -> Option<&mut Recorder> {
        match &mut self.program {
            Program::Node(node) => Some(node),
            Program::Stranger(_) | Program::Nothing => None,
        }
    }

    pub(crate) fn stranger(&self) -> Option<&Actor> {
        match &self.program {
            Program::Stranger(stranger) => Some(stranger),
            Program::Node(_) | Program::Nothing => None,
        }
    }

    /// Puts the false claim into a packet that can hold it.
    pub(crate) fn forge(&mut self, packet: Bytes) -> Bytes {
        if self.forged.is_none() {
            return packet;
        }
        let Ok(mut decoded) = decode(&packet, &DecodeLimits::default()) else { return packet };
        let message = &mut decoded.packet.message;
        let Some(forged) = self.forged.take_if(|forged| forged.fits(message.kind)) else { return packet };
        forged.put_into(message);
        encode(&decoded.packet)
    }

    /// When a packet that is there at `at` gets through the host.
    pub(crate) fn passes(&self, at: Instant) -> Instant {
        at.max(self.stalled_until) + self.delay
    }
}
