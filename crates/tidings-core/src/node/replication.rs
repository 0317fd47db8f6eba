//! How far replication has come.

use alloc::vec::Vec;

use super::Node;
use crate::basics::protobuf::Fields;
use crate::basics::time::{Instant, Moment};
use crate::config::Dialect;
use crate::exchange::{ExchangeId, Outcome, Purpose};
use crate::knowledge::EventRoom;
use crate::knowledge::confirmation::MAX_COPIES;
use crate::members::KeptOut;
use crate::status::snapshot::Liveness;
use crate::wire::tidings::{Lists, Versions};

impl Node {
    /// Whether this node is synced and has finished [fetching ended members](crate::Config::fetch_ended_within): each live member
    /// that it can dial, up to 16, has listed its ended members, and their key-values have arrived as far as a member
    /// serves them and they fit. It asks one member in each round.
    #[must_use]
    pub fn has_fetched_ended(&self) -> bool {
        let tidings = self.tidings.as_ref().filter(|_| self.knowledge.dialect() == Dialect::Tidings);
        self.is_synced() && tidings.is_none_or(|tidings| !tidings.is_fetching_ended(&self.knowledge))
    }

    /// Reports how many more events the caller can queue for their readers, or `None`, the default, for any number. Call
    /// it before an input if that has changed.
    ///
    /// The node then pulls large states no faster than these readers read, but at least 120 KiB a round. Leave out
    /// readers that have stopped or have lost events, because waiting does not help them.
    pub fn set_event_room(&mut self, now: Instant, room: Option<EventRoom>) {
        self.input(now, |node, _| node.knowledge.event_room = room);
    }

    /// Whether this node holds, of each live member, the version that a synced member held when this node joined. Once a
    /// node has joined and is synced, it stays so.
    ///
    /// Nodes that find no synced member through their seeds within two rounds form a cluster, and sync with each other.
    /// A node that no peer answers is not synced, unless it is the [first](Node::set_first). An owner that falls silent
    /// is awaited for 60 s after its death. In [`Dialect::Aiocluster`](crate::Dialect), every peer counts as synced.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.knowledge.catch_up.is_synced()
    }

    /// Declares whether this node has no other node to join, and so is synced at once. This has no effect once it has
    /// found its cluster.
    ///
    /// [`Endpoint::new`](crate::Endpoint::new) and [`Node::set_seeds`] assume so if there is no seed but the advertised address. Call this if you
    /// know better: a seed's name may resolve only to this node, or you may remember members of an earlier run.
    pub fn set_first(&mut self, now: Instant, is_first: bool) {
        self.input(now, |node, _| node.knowledge.catch_up.set_first(is_first));
    }

    /// The version of this node's latest change of its own key-values.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.knowledge.own.state().max_version()
    }

    /// The highest version of this node's own key-values that three live members have shown to hold, or all of them if
    /// there are fewer. It is 0 while this node is not synced, or is [isolated](crate::EventKind::Isolated) from members
    /// whose ports do not refuse connections. With no live member it is 0 too, unless this node has no seed but itself, and
    /// misses nobody: then it is [`Node::version`].
    #[must_use]
    pub fn replicated_version(&self) -> u64 {
        let has_other_seeds = || self.seeds.iter().any(|seed| seed != self.id().gossip_advertise_addr());
        // The last member may have died since the round that last looked for isolation.
        let is_meant_alone = || self.isolation.is_alone() && (self.knowledge.catch_up.is_first() || !has_other_seeds());
        let is_connected = (self.knowledge.members.live_len() > 0 || is_meant_alone()) && !self.may_be_cut_off();
        if is_connected && self.is_synced() { self.knowledge.replicated_version() } else { 0 }
    }

    /// The number of other live members that have shown a copy of this node's key-values that is complete up to
    /// `version`. It is at most [`MAX_COPIES`], and may stay below the true number without [`Node::ask_for_copies`].
    #[must_use]
    pub fn copies(&self, version: u64) -> usize {
        self.knowledge.holders_of(version).count()
    }

    /// Asks members whether they hold `version` of this node's key-values, until [`Node::copies`] reaches `count` or 2 s
    /// have passed. Call it again every second while you wait. A count above [`MAX_COPIES`] means that number.
    ///
    /// It has no effect in [`Dialect::Aiocluster`](crate::Dialect), where every exchange shows what the peer holds.
    pub fn ask_for_copies(&mut self, now: Instant, version: u64, count: usize) {
        self.input(now, |node, at| {
            let written = version.min(node.version());
            if let Some(tidings) = &mut node.tidings {
                tidings.replication.want_copies(at.now, written, count.min(MAX_COPIES));
            }
        });
    }

    /// The live members whose key-values are incomplete here because they exceed one of this node's limits, in order of
    /// id.
    #[must_use]
    pub fn kept_out(&self, now: Instant) -> Vec<KeptOut> {
        self.knowledge.members.kept_out(self.time_of_read(now)).collect()
    }

    /// The number of versions that live members have reportedly written and this node does not hold yet. Takes time in
    /// proportion to the number of members.
    #[must_use]
    pub fn versions_behind(&self) -> u64 {
        let live = self.knowledge.members.with_liveness(Liveness::Live);
        live.map(|(_, peer)| peer.heard_version.saturating_sub(peer.complete_version)).fold(0, u64::saturating_add)
    }

    /// The highest version that the live member `name` has reportedly written, if this node still waits for it. It waits
    /// for no key-values that its limits keep out.
    #[doc(hidden)]
    #[must_use]
    pub fn awaited_version(&self, name: &str) -> Option<u64> {
        let members = &self.knowledge.members;
        let (id, peer) = members.get_full(members.current_run(name)?)?;
        let is_behind = peer.liveness() == Liveness::Live && peer.heard_version > peer.complete_version;
        (is_behind && !members.waits_for_capacity(id)).then_some(peer.heard_version)
    }

    /// Called for every exchange that is about to be closed. Releases what a transfer holds on either side; after a
    /// timeout, the next pieces are shorter. If another dial timed out once connected, a joining node may ask for a
    /// shorter member table.
    pub(super) fn end_transfer(&mut self, exchange: ExchangeId, outcome: Outcome) {
        let at = self.last_moment();
        let Some(tidings) = &mut self.tidings else { return };
        match self.exchanges.purpose(exchange) {
            Some((Purpose::Transfer(server), _)) if !self.exchanges.is_complete(exchange) => {
                tidings.replicator(&mut self.knowledge, at).end_transfer(server, outcome == Outcome::TimedOut);
            }
            Some((purpose, _)) if outcome == Outcome::TimedOut && !self.exchanges.is_connecting(exchange) => {
                tidings.membership.note_timeout(&self.knowledge, purpose);
            }
            _ => tidings.replication.stop_serving(exchange),
        }
    }

    /// Sends the further datagrams of a reply.
    pub(super) fn send_parts(&mut self, exchange: ExchangeId, parts: &[Lists]) {
        for part in parts {
            let body = part.to_vec();
            self.knowledge.stats.bytes_sent += body.len() as u64;
            self.datagrams.send_part(exchange, &body);
        }
    }

    /// Handles a further datagram of a reply, if this node awaits any under this number.
    pub(super) fn take_part(&mut self, at: Moment, number: u32, body: &[u8]) {
        let Some(giver) = self.datagrams.parts.take(at.now, number) else { return };
        let Some(tidings) = &mut self.tidings else { return };
        let stats = &mut self.knowledge.stats;
        stats.bytes_received += body.len() as u64;
        stats.work.touch(body.len());
        match Versions::decode(body, &self.knowledge.config.limits.decode) {
            Ok((Versions { lists: Some(lists), .. }, skipped)) => {
                stats.entries_skipped += skipped as u64;
                tidings.hear_part(&mut self.knowledge, at, giver, &lists);
            }
            _ => stats.rejected.malformed += 1,
        }
    }
}
