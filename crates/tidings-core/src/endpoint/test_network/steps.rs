//! Single steps, with which this crate's tests and the fuzzer play a wrong clock, an odd driver or a stranger.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use super::{Flight, Input, TestNetwork};
use crate::basics::identity::PeerIdentity;
use crate::basics::time::Instant;
use crate::endpoint::ConnectionId;

// These are methods because `run_for` and `run_until` are built from them, on the network's private state. They are hidden
// because they expose the order of delivery, which any release may change.
#[doc(hidden)]
impl TestNetwork {
    /// Advances to the next flight or timer, or to `end`. Returns `false` if nothing was left to do.
    pub fn step(&mut self, end: Instant) -> bool {
        self.collect();
        let timer = self.next_timer();
        if self.land(timer.min(end)) {
            return true;
        }
        if self.now >= end && (timer > end || timer == Instant::FAR_FUTURE) {
            return false;
        }
        self.tick(end);
        true
    }

    /// Advances to the next timer, or to `end`, and delivers nothing.
    pub fn tick(&mut self, end: Instant) {
        self.collect();
        self.now = self.next_timer().min(end);
        for host in 0..self.hosts.len() {
            if self.hosts[host].is_awake() && self.hosts[host].timer <= Some(self.now) {
                self.note(host, b'T', &[]);
                let now = self.clock(host);
                self[host].handle_timeout(now);
            }
        }
        self.collect();
    }

    /// Lets time pass while no host runs.
    pub fn stall(&mut self, duration: Duration) {
        self.now += duration;
    }

    /// All that is on its way, in the order of arrival.
    pub fn flights(&mut self) -> &mut VecDeque<Flight> {
        self.collect();
        &mut self.flights
    }

    /// Delivers a flight now, in spite of loss and partitions.
    pub fn deliver(&mut self, flight: Flight) {
        match &flight.input {
            Input::Datagram(bytes) => self.note(flight.to, b'D', bytes),
            Input::Dialled(..) => self.note(flight.to, b'C', &[]),
            Input::Read(_, bytes) => self.note(flight.to, b'R', bytes),
            Input::Written(_) => {}
        }
        self.hand_over(flight);
        self.collect();
    }

    /// Opens a connection to a host. What the host writes to it goes nowhere.
    pub fn accept(&mut self, host: usize, from: SocketAddr) -> Option<ConnectionId> {
        let now = self.clock(host);
        let connection = self[host].accept(now, from)?;
        self.hosts[host].open(connection);
        Some(connection)
    }

    /// The open connections of a host.
    pub fn connections(&mut self, host: usize) -> Vec<ConnectionId> {
        self.collect();
        self.hosts[host].sockets.keys().copied().collect()
    }

    /// The time on a host's clock.
    #[must_use]
    pub fn clock(&self, host: usize) -> Instant {
        self.now - self.hosts[host].lag
    }

    /// Sets how far a host's clock is behind. A timer that is already set keeps its length.
    pub fn set_lag(&mut self, host: usize, lag: Duration) {
        self.hosts[host].lag = lag;
    }

    /// Replaces a host's certificate.
    pub fn set_identity(&mut self, host: usize, identity: PeerIdentity) {
        self.hosts[host].identity = identity;
    }
}
