//! The I/O of a node: what an endpoint, the async driver and the simulator call to run it.

use core::net::{IpAddr, SocketAddr};

use super::{Node, timing};
use crate::basics::id::{Address, NodeId};
use crate::basics::identity::PeerIdentity;
use crate::basics::time::Instant;
use crate::exchange::{Abort, ExchangeId, Outcome, Rejected, Reply, Transmit, Via};
use crate::messages::Response;
use crate::pacer::Handshake;
use crate::status::event::Event;
use crate::transport::datagrams::{Carried, Datagram};
use crate::transport::link::Keeping;

/// What carries a node's packets at its start. It has no default, because it changes how the node gossips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Carriers {
    /// See [`NodeIo::set_handshake`].
    pub handshake: Handshake,
    /// See [`NodeIo::set_max_datagram_bytes`].
    pub max_datagram_bytes: usize,
}

impl Carriers {
    /// Connections without encryption, and no datagrams.
    pub const PLAIN_TCP: Carriers = Carriers { handshake: Handshake::None, max_datagram_bytes: 0 };
}

/// Passes the time and whole packets to a [`Node`], and takes its packets and events. These methods are in a trait so
/// that users of [`Endpoint::node_mut`](crate::Endpoint::node_mut) do not get them.
///
#[doc = include_str!("contract.md")]
pub trait NodeIo {
    // ---- inputs ----

    /// Accepts a connection from a peer at `from`. Returns `None` if a limit is reached; close the connection then.
    ///
    /// This raises the heartbeat, as in aiocluster.
    fn accept(&mut self, now: Instant, from: IpAddr) -> Option<ExchangeId>;

    /// Reports that the peer's host has accepted the connection of a dialled exchange, before the handshake. Optional,
    /// and only of use with a handshake: a stalled process never completes one, and the node then opens no second
    /// connection to it for the same purpose. If several handshakes hang, a link may be full, and the node sends less.
    fn handle_established(&mut self, now: Instant, exchange: ExchangeId);

    /// Reports that the connection of a dialled exchange is established, including TLS. Returns `true` if the packet
    /// of the [`Transmit`] should be sent. The timeout for the first packet starts now.
    ///
    /// Returns `false` if the exchange has ended, or if its packet is out of date because this process was paused. In
    /// that case, close the connection without sending anything, and call [`NodeIo::handle_closed`] with
    /// [`Outcome::Failed`].
    #[must_use]
    fn handle_connected(&mut self, now: Instant, exchange: ExchangeId) -> bool;

    /// Handles a packet on an open exchange. `peer` is what the connection proves about the peer's identity. Do what
    /// the reply says.
    fn handle_packet(&mut self, now: Instant, via: Via, packet: &[u8], peer: &PeerIdentity) -> Reply;

    /// Reports that the peer's packet exceeds `limits.decode.max_packet_bytes`, as [`Link`](crate::internal::Link) says with
    /// [`FrameError::TooLong`](crate::wire::frame::FrameError::TooLong). Then close the connection as usual.
    ///
    /// The node stops asking for what does not fit, and lists its owner in [`Node::kept_out`]. Without this call, it
    /// asks for ever.
    fn handle_too_long(&mut self, now: Instant, exchange: ExchangeId);

    /// Reports that an exchange has ended, because its connection is closed or was never established. Call this
    /// exactly once per exchange. After an [`Abort`] it has no effect.
    fn handle_closed(&mut self, now: Instant, exchange: ExchangeId, outcome: Outcome);

    /// Handles a datagram that came from `from`. Returns why the packet in it was rejected, if it was. Log this.
    fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) -> Option<Rejected>;

    /// Reports that the node at `address`, to which the name of `seed` resolves, has accepted or refused this node's
    /// encryption key. Report this node's own address as accepting. A report counts for 30 rounds.
    ///
    /// While a seed refuses its key, a node founds a cluster only if more addresses of seeds accept it. Without this
    /// call, a name counts as one address, with the outcome of its last dial.
    fn handle_seed_verdict(&mut self, now: Instant, seed: &Address, address: SocketAddr, accepts: bool);

    /// Call this at the time that [`NodeIo::poll_timeout`] returned. Earlier calls have no effect.
    fn handle_timeout(&mut self, now: Instant);

    /// Declares what the caller's connections need before their first packet. A CPU-starved node
    /// uses this to weigh connections against datagrams.
    fn set_handshake(&mut self, now: Instant, handshake: Handshake);

    /// Declares that the caller sends and receives datagrams of up to `max_bytes` from now on, or none if that is 0.
    ///
    /// Datagrams prove nothing about a peer's identity, so don't use them in a cluster with TLS.
    fn set_max_datagram_bytes(&mut self, now: Instant, max_bytes: usize);

    // ---- outputs ----

    /// Returns the next exchange to open. Drain it after every input and command.
    fn poll_transmit(&mut self) -> Option<Transmit>;

    /// Returns the next exchange whose connection must be closed. Drain it after every input and command, after
    /// [`NodeIo::poll_transmit`].
    fn poll_abort(&mut self) -> Option<Abort>;

    /// Returns the next datagram to send. Drain it after every input and command. Datagrams may get lost, so ignore
    /// errors.
    fn poll_datagram(&mut self) -> Option<Datagram>;

    /// Returns the next exchange that ran entirely in datagrams and has ended, for logs and statistics. If this is not
    /// drained, the oldest are dropped.
    fn poll_carried(&mut self) -> Option<Carried>;

    /// Returns the next event. Drain it after every input and command.
    fn poll_event(&mut self) -> Option<Event>;

    /// Returns the next result of a message or query. Drain it after every input and command.
    fn poll_response(&mut self) -> Option<Response>;

    /// When to call [`NodeIo::handle_timeout`] next. Currently always `Some`. This changes with every input and command.
    ///
    /// The time has a resolution of nanoseconds. **Round it up** for a coarser timer or clock, or it never comes.
    #[must_use]
    fn poll_timeout(&self) -> Option<Instant>;

    // ---- connections ----

    /// Returns whether this exchange is complete and its connection stays open; see [`Config::detect_refusals`](crate::Config::detect_refusals) and
    /// [`Config::reuse_connections`](crate::Config::reuse_connections). A shutdown need not wait for it.
    #[must_use]
    fn is_kept(&self, exchange: ExchangeId) -> bool;

    /// Returns whether further exchanges may follow this one on its connection; see [`Config::reuse_connections`](crate::Config::reuse_connections). The
    /// packet that opens the next one can then arrive right behind the last packet of this one.
    #[must_use]
    fn is_reusable(&self, exchange: ExchangeId) -> bool;

    /// Returns what [`Link::reply`](crate::internal::Link::reply) needs to know about the connection of this exchange.
    #[must_use]
    fn keeping(&self, exchange: ExchangeId) -> Keeping;

    /// The peer of an open exchange, once a packet from it has been accepted. Call this before
    /// [`NodeIo::handle_closed`].
    #[must_use]
    fn exchange_peer(&self, exchange: ExchangeId) -> Option<&NodeId>;
}

impl NodeIo for Node {
    fn accept(&mut self, now: Instant, from: IpAddr) -> Option<ExchangeId> {
        self.input(now, |node, at| {
            if node.admits_source(from) { node.accept_after(at, from, node.longest_wait(at)) } else { None }
        })
    }

    fn handle_established(&mut self, now: Instant, exchange: ExchangeId) {
        self.input(now, |node, at| node.note_established(at.now, exchange));
    }

    fn handle_connected(&mut self, now: Instant, exchange: ExchangeId) -> bool {
        self.input(now, |node, at| {
            let mut timeouts = node.tidings_timeouts();
            if !node.knowledge.pool.mark_sent(exchange) {
                node.note_established(at.now, exchange);
            } else if let Some(timeouts) = &mut timeouts {
                // The pool decides how long a connection that is used again may be silent.
                timeouts.packet = timeouts.total;
            }

            let timing = timing(&node.knowledge.config, at);
            let timing = timeouts.as_ref().map_or(timing, |timeouts| timing.with(timeouts));
            let is_to_be_sent = node.exchanges.connected(timing, exchange);
            if !is_to_be_sent {
                node.forget_pooled(exchange);
                node.forget_answer(at, exchange);
            }
            is_to_be_sent
        })
    }

    fn handle_packet(&mut self, now: Instant, via: Via, packet: &[u8], peer: &PeerIdentity) -> Reply {
        let at = self.observe(now);
        self.handle_packet_at(at, via, packet, peer)
    }

    fn handle_too_long(&mut self, now: Instant, exchange: ExchangeId) {
        self.explain_too_long(now, exchange);
    }

    fn handle_closed(&mut self, now: Instant, exchange: ExchangeId, outcome: Outcome) {
        let at = self.observe(now);
        self.handle_closed_at(at, exchange, outcome);
    }

    fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) -> Option<Rejected> {
        self.input(now, |node, at| node.take_datagram(at, from, datagram))
    }

    fn handle_seed_verdict(&mut self, now: Instant, seed: &Address, address: SocketAddr, accepts: bool) {
        self.input(now, |node, _| node.note_verdict(seed, &address.into(), accepts));
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.caller_clock.observe_timer(now);
        let deadline = self.next_due().unwrap_or(Instant::FAR_FUTURE);
        self.input(now, |node, at| {
            node.clock.timer_came(at.now, deadline, node.knowledge.config.shortest_suspicion() / 4);

            // Where a datagram or a reused connection has brought no answer, ask again on a new connection. Then end the
            // exchanges and the own key-values whose time is up.
            node.fall_back_to_connections(at);
            node.redial_slow_exchanges(at);
            node.end_overdue(at);
            node.knowledge.change_own(at, |own, changes| own.expire_lifetimes(at.now, changes));

            if at.now >= node.next_round {
                // Once per gossip interval: close unneeded connections, gossip, renew the connection whose end reveals a
                // killed neighbour, and check whether this node is cut off.
                node.maintain_pool(at);
                node.run_round(at);
                node.renew_watch_connection(at);
                node.update_isolation();
            } else {
                // A member whose heartbeats have stopped may time out between two rounds.
                node.knowledge.refresh_due(at);
            }

            node.search_seeds(at);
            node.redial_seeds(at);

            // Count late answers as failures, and act on the probes, verdicts and news that are due.
            node.run_tidings_timers(at);
            node.finish_farewell_if_over();
        });
    }

    fn set_handshake(&mut self, now: Instant, handshake: Handshake) {
        self.input(now, |node, _| node.knowledge.pacer.handshake = handshake);
    }

    fn set_max_datagram_bytes(&mut self, now: Instant, max_bytes: usize) {
        self.input(now, |node, _| node.datagrams.set_max_bytes(max_bytes));
    }

    fn poll_transmit(&mut self) -> Option<Transmit> {
        self.transmits.pop_front().map(|(_, transmit)| transmit)
    }

    fn poll_abort(&mut self) -> Option<Abort> {
        self.exchanges.next_abort()
    }

    fn poll_datagram(&mut self) -> Option<Datagram> {
        self.datagrams.next()
    }

    fn poll_carried(&mut self) -> Option<Carried> {
        let carried = self.datagrams.next_ended()?;
        Some(Carried { began: self.caller_clock.caller_time(carried.began), ..carried })
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.knowledge.events.pop()
    }

    fn poll_response(&mut self) -> Option<Response> {
        self.knowledge.messages.next_response()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.next_due().map(|deadline| self.caller_clock.timer_for(deadline))
    }

    fn is_kept(&self, exchange: ExchangeId) -> bool {
        self.knowledge.pool.idle_peer(exchange).is_some()
    }

    fn is_reusable(&self, exchange: ExchangeId) -> bool {
        self.knowledge.pool.has(exchange)
    }

    fn keeping(&self, exchange: ExchangeId) -> Keeping {
        Keeping { is_kept: self.is_kept(exchange), is_reusable: self.is_reusable(exchange) }
    }

    fn exchange_peer(&self, exchange: ExchangeId) -> Option<&NodeId> {
        self.exchanges.peer(exchange).or_else(|| self.knowledge.pool.idle_peer(exchange))
    }
}
