//! Paused processes, and what their kernel keeps for them.

use alloc::collections::VecDeque;
use core::net::SocketAddr;

use super::{Flight, Input, TestNetwork};
use crate::basics::identity::PeerIdentity;
use crate::endpoint::ConnectionId;

/// The most datagrams that wait for a paused process.
const MAX_DATAGRAMS: usize = 256;
/// The most connections that wait to be accepted.
const MAX_CONNECTIONS: usize = 128;

/// The inputs that wait for a paused process, oldest first.
#[derive(Default)]
pub(super) struct Backlog(VecDeque<Held>);

pub(super) enum Held {
    Flight(Flight),
    /// A peer has connected from this address. The socket has a provisional id.
    Connection(ConnectionId, SocketAddr),
    /// The handshake of a dialled connection has proved this identity.
    Secured(ConnectionId, PeerIdentity),
}

impl Backlog {
    pub(super) fn push(&mut self, input: Held) {
        let is_datagram = |held: &&Held| matches!(held, Held::Flight(Flight { input: Input::Datagram(_), .. }));
        if !is_datagram(&&input) || self.0.iter().filter(is_datagram).count() < MAX_DATAGRAMS {
            self.0.push_back(input);
        }
    }

    pub(super) fn ignores_dials(&self) -> bool {
        self.0.iter().filter(|held| matches!(held, Held::Connection(..))).count() >= MAX_CONNECTIONS
    }

    fn flights(&mut self) -> impl Iterator<Item = &mut Flight> {
        self.0.iter_mut().filter_map(|held| if let Held::Flight(flight) = held { Some(flight) } else { None })
    }
}

impl TestNetwork {
    /// Stops the process on a host until [`resume`](Self::resume), as a long garbage collection or `SIGSTOP` does. Its
    /// endpoint gets no input, and its outputs wait. Meanwhile the host accepts up to 128 connections, and keeps their bytes
    /// and up to 256 datagrams. A [crash](Self::crash) or a [restart](Self::add) ends the pause.
    pub fn pause(&mut self, host: usize) {
        if self.hosts[host].is_awake() {
            self.hosts[host].backlog = Some(Backlog::default());
        }
    }

    /// Resumes a [paused](Self::pause) process. It reads what has arrived, and then serves its overdue timers.
    pub fn resume(&mut self, host: usize) {
        let Some(mut backlog) = self.hosts[host].backlog.take() else { return };
        while let Some(held) = backlog.0.pop_front() {
            match held {
                Held::Flight(flight) => self.hand_over(flight),
                Held::Connection(provisional, from) => self.accept_held(host, provisional, from, &mut backlog),
                Held::Secured(connection, identity) => {
                    let now = self.clock(host);
                    self[host].handle_secured(now, connection, identity);
                }
            }
            self.collect();
        }
    }

    /// Opens a socket for a peer's connection. If the process is paused, it accepts the connection when it resumes.
    pub(super) fn accept_or_hold(&mut self, host: usize, from: SocketAddr) -> Option<ConnectionId> {
        if self.hosts[host].is_awake() {
            return self.accept(host, from);
        }
        let provisional = self.hosts[host].open_unaccepted();
        self.hosts[host].backlog.as_mut()?.push(Held::Connection(provisional, from));
        Some(provisional)
    }

    /// Lets the endpoint accept a connection that has waited, and replaces the provisional id everywhere.
    fn accept_held(&mut self, host: usize, provisional: ConnectionId, from: SocketAddr, backlog: &mut Backlog) {
        let Some(accepted) = self.accept(host, from) else { return self.close(host, provisional) };

        for flight in backlog.flights().chain(&mut self.flights).filter(|it| it.is_read_of(host, provisional)) {
            if let Input::Read(connection, _) = &mut flight.input {
                *connection = accepted;
            }
        }
        let far_end = self.hosts[host].sockets.remove(&provisional).and_then(|socket| socket.far_end);
        if let Some((dialler, dialled)) = far_end {
            self.hosts[host].socket(accepted).far_end = far_end;
            self.hosts[dialler].socket(dialled).far_end = Some((host, accepted));
            self.secure((dialler, dialled), (host, accepted));
        }
    }
}
