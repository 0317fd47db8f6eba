//! Runs one exchange after another on the same connection.
//!
//! A firewall or a proxy may forget a connection, so its failure says nothing about the peer. The exchange then moves to a
//! new connection, and only that one's failure counts.

use core::time::Duration;

use crate::basics::id::{Address, NodeId};
use crate::basics::time::{Instant, Moment};
use crate::exchange::{ExchangeId, Next, Outcome, Priority, Purpose, Reply, Stage, Transmit, Via};
use crate::node::{Node, NodeIo, timing};
use crate::pacer::{Carrier, Dial};
use crate::transport::pool::{LIFETIME, Route};
use crate::wire::tidings::{keep_field, with_keep_field};

/// How an opening packet uses the pool.
pub(in crate::node) struct Pooled {
    pub(in crate::node) route: Route,
    pub(in crate::node) peer: NodeId,
    /// The wait until the exchange is slow.
    pub(in crate::node) patience: Duration,
}

impl Node {
    /// Returns what carries most exchanges.
    pub(in crate::node) fn usual_carrier(&self) -> Carrier {
        if self.knowledge.pool.partners.are_used() { Carrier::Reused } else { self.datagrams.usual_carrier() }
    }

    /// Decides whether this round's random exchanges go to partners, and closes the connections that are no longer needed.
    pub(in crate::node) fn maintain_pool(&mut self, at: Moment) {
        let needs_partners = self.needs_partners(at.now);
        self.knowledge.pool.partners.begin_round(needs_partners, self.knowledge.members.live_len().saturating_add(1));
        let is_on = self.knowledge.config.reuse_connections && self.tidings.is_some();
        let spare = self.knowledge.pool.spare(
            at.now,
            self.knowledge.config.gossip_interval,
            |caller| is_on && self.knowledge.members.is_live(caller),
            |member| is_on && self.is_worth_keeping(at.now, member, member.gossip_advertise_addr()),
        );
        for connection in spare {
            self.close_idle(connection);
        }
    }

    /// Returns whether connections are reused, and datagrams do not reach this node's successor.
    fn needs_partners(&self, now: Instant) -> bool {
        let Some(tidings) = &self.tidings else { return false };
        if !self.knowledge.config.reuse_connections {
            return false;
        }
        if !self.datagrams.is_used() {
            return true;
        }
        let successor = tidings.view().successor(&self.knowledge);
        successor.is_some_and(|(_, id)| !self.datagrams.may_reach(now, id.gossip_advertise_addr()))
    }

    /// Returns whether this node dials `member` often, and datagrams do not reach it at `address`.
    fn is_worth_keeping(&self, now: Instant, member: &NodeId, address: &Address) -> bool {
        let Some(tidings) = &self.tidings else { return false };
        !self.datagrams.may_reach(now, address)
            && tidings.dials_often(&self.knowledge, now, self.knowledge.hash_of(member))
    }

    fn close_idle(&mut self, connection: ExchangeId) {
        self.knowledge.pool.remove(connection);
        self.exchanges.abort_idle(connection, LIFETIME);
    }

    // ---- exchanges that this node opens ----

    /// Returns how a dial to a live member that no datagram carries uses the pool, if it does.
    pub(in crate::node) fn route(&self, now: Instant, dial: &Dial, member: &NodeId) -> Option<Route> {
        if self.tidings.is_none() || !dial.purpose.may_share_connection() {
            return None;
        }
        let is_wanted = || self.knowledge.config.reuse_connections && self.is_worth_keeping(now, member, &dial.to);
        self.knowledge.pool.route(now, member, is_wanted)
    }

    /// Sends an opening packet on an idle connection, or on a new one that it offers to keep.
    pub(super) fn send_pooled(&mut self, at: Moment, transmit: Transmit, pooled: Pooled, priority: Priority) {
        let Pooled { route, peer, patience } = pooled;
        let slow_at = at.now + patience;
        let max_bytes = self.knowledge.config.max_payload_size;
        // The time since the last packet is not known yet, so allow for the longest.
        if with_keep_field(&transmit.packet, LIFETIME).len() > max_bytes {
            return self.request_connection(at, transmit, priority);
        }
        let Route::Reuse(connection) = route else { return self.offer(at, transmit, peer, slow_at, priority) };
        self.exchanges.move_to(transmit.exchange, connection);
        let idle = self.knowledge.pool.ask(at.now, connection, transmit.clone(), slow_at);
        self.knowledge.pacer.charge(at.now, priority, Carrier::Reused, &self.knowledge.config);
        self.knowledge.stats.connections_reused += 1;
        let packet = self.with_keep_field(&transmit.packet, idle);
        self.queue_transmit(Transmit { exchange: connection, packet, ..transmit });
    }

    /// Sends an opening packet on a new connection, and offers to keep that.
    fn offer(&mut self, at: Moment, transmit: Transmit, peer: NodeId, slow_at: Instant, priority: Priority) {
        self.knowledge.pool.offer(at.now, transmit.exchange, peer, slow_at);
        let packet = self.with_keep_field(&transmit.packet, Duration::ZERO);
        self.request_connection(at, Transmit { packet, ..transmit }, priority);
    }

    /// Appends the field `keep` to a packet whose other bytes are already counted as sent.
    fn with_keep_field(&mut self, packet: &[u8], idle: Duration) -> bytes::Bytes {
        let longer = with_keep_field(packet, idle);
        self.knowledge.stats.bytes_sent += (longer.len() - packet.len()) as u64;
        longer
    }

    /// Dials again for the exchanges that a connection has left unanswered for too long. Whichever answer comes first is
    /// used.
    pub(in crate::node) fn redial_slow_exchanges(&mut self, at: Moment) {
        while let Some(connection) = self.knowledge.pool.pop_slow(at.now) {
            let was_sent = !self.is_kept(connection);
            if self.redial(at, connection) && !was_sent {
                self.withdraw(connection);
                self.close_idle(connection);
            }
        }
    }

    /// Moves an exchange that waits for its first answer on a reused connection to a new one. Returns whether there was
    /// such an exchange. The pacer is charged but not asked: without the dial, the exchange could prove nothing.
    ///
    /// Protocol: `redial`.
    fn redial(&mut self, at: Moment, connection: ExchangeId) -> bool {
        let Some((peer, transmit)) = self.knowledge.pool.fallback(connection) else { return false };
        let peer = peer.clone();
        let transmit = transmit.clone();

        let timeouts = self.tidings_timeouts().unwrap_or_else(|| self.knowledge.config.exchange_timeouts.clone());
        let timing = timing(&self.knowledge.config, at).with(&timeouts);
        let priority = self.exchanges.purpose(connection).map_or(Priority::Repair, |(_, priority)| priority);
        let Some(exchange) = self.exchanges.redial(timing, connection, false) else { return false };
        self.knowledge.pool.overtake(connection, exchange);

        let transmit = Transmit { exchange, connect_timeout: timeouts.connect, ..transmit };
        if self.knowledge.pool.has_room() {
            self.offer(at, transmit, peer, at.now, priority);
        } else {
            self.request_connection(at, transmit, priority);
        }
        true
    }

    /// Handles the end of a connection, before its exchange is closed. An exchange that still waits for its first
    /// answer on a reused connection moves to a new one. If the watched member has hung up its newest connection to
    /// this node, dials it to see whether its process has ended.
    ///
    /// Protocol: `shared-watch`.
    pub(in crate::node) fn lose_pooled(&mut self, at: Moment, connection: ExchangeId, outcome: Outcome) {
        if self.redial(at, connection) {
            self.withdraw(connection);
        }

        let Some(caller) = self.knowledge.pool.caller(connection) else { return };
        // A member that has a newer connection has closed this one on purpose.
        let is_replaced = self.knowledge.pool.newest_from(caller) != Some(connection);
        if is_replaced || outcome == Outcome::Cancelled || !self.knowledge.members.is_live(caller) {
            return;
        }

        let hash = self.knowledge.hash_of(caller);
        if self.knowledge.pool.watch.watches(hash)
            && let Some(tidings) = &mut self.tidings
        {
            let dial = Dial::to(caller, Purpose::Keep(hash)).with(Priority::Vital);
            tidings.prober(&mut self.knowledge, at).note_hangup(hash);
            self.want(Dial { expects_refusal: true, ..dial });
        }
    }

    /// Removes a connection whose exchange has ended for good, and cuts the connection that it has overtaken.
    pub(in crate::node) fn forget_pooled(&mut self, connection: ExchangeId) {
        self.knowledge.pool.remove(connection);
        self.cut_overtaken(connection);
    }

    /// Cuts the slow connection whose exchange has moved to `by`, if there is one.
    fn cut_overtaken(&mut self, by: ExchangeId) {
        if let Some(old) = self.knowledge.pool.overtaken_by(by) {
            self.knowledge.pool.remove(old);
            self.exchanges.supersede(old);
        }
    }

    // ---- packets ----

    /// Prepares for a packet that may be on a connection of the pool. If this node dialled two connections for the
    /// exchange, this one wins and the other is cut. On a kept one that it accepted, the packet may begin the next
    /// exchange. Returns whether the packet is the first on an accepted connection and offers to keep it.
    pub(in crate::node) fn before_packet(&mut self, at: Moment, via: Via, packet: &[u8]) -> bool {
        let connection = via.exchange();
        if !self.knowledge.config.reuse_connections && !self.knowledge.pool.has(connection) {
            return false;
        }

        match via {
            Via::Dialled(_) => {
                self.cut_overtaken(connection);
                if let Some(new) = self.knowledge.pool.overtaker(connection) {
                    self.give_up_connection(new);
                    self.knowledge.pool.remove(new);
                    self.exchanges.return_to(timing(&self.knowledge.config, at), new, connection);
                }
                false
            }
            Via::Accepted(_) if self.datagrams.carry(connection) => false,
            Via::Accepted(_) => {
                let Some(idle) = keep_field(packet) else { return false };
                if self.knowledge.pool.caller(connection).is_none() {
                    return self.exchanges.awaits_opening(connection);
                }
                self.accept_again(at, connection, idle);
                false
            }
        }
    }

    /// Begins the next exchange on an accepted connection, which was `idle` for so long at the peer.
    ///
    /// Protocol: `idle-time`.
    fn accept_again(&mut self, at: Moment, connection: ExchangeId, idle: Duration) {
        // The peer may have ended the previous exchange without the packet that this node expected.
        self.end_exchange(connection, Outcome::Failed);
        let Some((from, wrote_at)) = self.knowledge.pool.resume(connection) else { return };
        // The peer wrote the packet `idle` after it had read this node's last one. TCP may have taken minutes.
        let may_have_waited = at.now.saturating_duration_since(wrote_at + idle);
        let stage = Stage::Syn { accepted_at: at.now, may_have_waited };
        self.exchanges.accept_again(timing(&self.knowledge.config, at), connection, from, stage);
        self.knowledge.stats.exchanges_accepted += 1;
    }

    /// Follows up on `packet` and its `reply`: agrees to an offer, and keeps the connection when its exchange is complete.
    ///
    /// Protocol: `keep-field`.
    pub(in crate::node) fn after_packet(
        &mut self,
        at: Moment,
        via: Via,
        packet: &[u8],
        is_offer: bool,
        mut reply: Reply,
    ) -> Reply {
        let connection = via.exchange();
        self.knowledge.pool.note_packet(at.now, connection, || keep_field(packet).is_some());

        let is_pooled = is_offer || self.knowledge.pool.has(connection);
        if !is_pooled || reply.rejected.is_some() || self.tidings.is_none() {
            return reply;
        }
        let Some(peer) = self.exchanges.peer(connection).cloned() else { return reply };

        if let Some(answer) = reply.packet.take() {
            let agrees = is_offer && self.agree(at, via, &peer, &answer);
            reply.packet = Some(if agrees { self.with_keep_field(&answer, Duration::ZERO) } else { answer });
            self.knowledge.pool.wrote(at.now, connection);
        }

        if reply.next == Next::Close && self.knowledge.pool.rest(connection, &peer) {
            self.end_exchange(connection, Outcome::Done);
            reply.next = Next::Read;
        }
        reply
    }

    /// Keeps the connection that `peer` offers if `peer` is live, the pool has a slot, and `answer` has room to say
    /// so. Returns whether it is kept. In either case, closes the surplus idle connections from `peer`.
    fn agree(&mut self, at: Moment, via: Via, peer: &NodeId, answer: &[u8]) -> bool {
        let config = &self.knowledge.config;
        let connection = via.exchange();
        let fits = with_keep_field(answer, Duration::ZERO).len() <= config.max_payload_size;
        let slots = (config.limits.max_accepted_exchanges, config.limits.max_accepted_exchanges_per_ip);

        let mut agrees = false;
        if fits
            && self.knowledge.config.reuse_connections
            && self.knowledge.members.is_live(peer)
            && let Some(from) = self.exchanges.accepted_from(via)
        {
            agrees = self.knowledge.pool.agree(at.now, connection, peer, from, slots);
        }

        for lost in self.knowledge.pool.surplus(peer) {
            self.close_idle(lost);
        }
        agrees
    }
}
