//! A simulated host with its process, its clock and its faults.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::ops::{Add, Sub};
use std::time::Duration;

use bytes::Bytes;
use tidings_core::internal::record::Recorder;
use tidings_core::wire::tidings::{decode, encode};
use tidings_core::{DecodeLimits, Instant, PeerIdentity};

use super::clock::Clock;
use super::event::SimEvent;
use super::forgery::Forged;
use super::stranger::Actor;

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

/// An obstacle that blocks connections to a running process; see [`World::set_refuser`](crate::World::set_refuser).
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

/// A device in front of a host that ends idle connections; see [`World::set_middlebox`](crate::World::set_middlebox).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Middlebox {
    /// Closes both ends of a connection.
    Proxy {
        /// The time without a packet after which the proxy closes a connection.
        idle: Duration,
    },
    /// Forgets a connection, and drops its packets without notifying either end.
    Nat {
        /// The time without a packet after which the NAT forgets a connection.
        idle: Duration,
    },
}

/// The software that runs on a host.
#[derive(Debug)]
pub(crate) enum Program {
    /// A node. Its last state is kept after the process ends.
    Node(Box<Recorder>),
    /// A stranger, which builds its own packets.
    Stranger(Box<Actor>),
    /// No software: the host has been retired.
    Nothing,
}

#[derive(Debug)]
pub(crate) struct Host {
    pub(crate) program: Program,
    pub(crate) ip: IpAddr,
    /// The identity that the host's connections prove to peers.
    pub(crate) identity: PeerIdentity,
    /// The recording so far. `None` if the node is not being recorded.
    pub(crate) recording: Option<Vec<u8>>,
    pub(crate) process: Process,
    /// The number of restarts, which distinguishes the host's successive processes.
    pub(crate) run: u64,
    pub(crate) clock: Clock,
    /// The inputs that arrived while the process was paused or waiting for its processor.
    pub(crate) backlog: VecDeque<SimEvent>,
    /// When the process last resumed after a pause.
    pub(crate) resumed_at: Instant,
    /// When the timer fires, in the world's time. `setting` counts changes of the timer, to detect stale events.
    pub(crate) armed: Option<Instant>,
    pub(crate) setting: u64,
    /// All packets from and to the host are held back until this time.
    pub(crate) stalled_until: Instant,
    /// A false claim to put into the next suitable message.
    pub(crate) forged: Option<Forged>,
    pub(crate) bytes_sent: u64,
    /// The extra delay of every packet from and to the host.
    pub(crate) delay: Duration,
    pub(crate) timers_late_by: Duration,
    /// Bytes that are appended to every packet that the host sends.
    pub(crate) adds: Bytes,
    pub(crate) refuser: Option<Refuser>,
    /// The index of the host's processor. If `None`, a dedicated one is created on first use.
    pub(crate) processor: Option<usize>,
    /// The number of backlog inputs still to handle before the overdue timer.
    pub(crate) ahead_of_timer: Option<usize>,
    /// The number of TLS session tickets that the process holds, by the host and run that issued them.
    pub(crate) tickets: BTreeMap<(usize, u64), u8>,
    pub(crate) spent: Spent,
}

/// The processor time and network resources that a realistic host has used.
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
    /// Creates a host at `ip` that starts running `program` at `now`.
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

    /// Returns whether the kernel accepts a connection from `host`, or `None` if it does not answer at all.
    pub(crate) fn listens_to(&self, host: usize) -> Option<bool> {
        match (self.process, &self.refuser) {
            (Process::Gone, _) => None,
            (Process::Crashed, _) | (_, Some(Refuser::Proxy)) => Some(false),
            (_, Some(Refuser::FullBacklog)) => None,
            _ => Some(!self.is_walled_from(host)),
        }
    }

    /// Returns whether this host's firewall blocks `host`.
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

    /// Puts the pending false claim into `packet`, if the packet can carry it.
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

    /// Returns when a packet that is ready at `at` passes the host, after any stall and delay.
    pub(crate) fn passes(&self, at: Instant) -> Instant {
        at.max(self.stalled_until) + self.delay
    }
}
