//! The members of this node's previous run that it has not found again.
//!
//! Each is *missing* until it is listed. One that does not answer is listed as dead, like a [fetched](super::fetched)
//! member, if its id is known and it ended within `fetch_ended_within`. Any peer's word replaces that entry.
//!
//! Protocol: `remembered-dead`.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use crate::basics::id::{Address, NodeId, Run};
use crate::basics::time::{Instant, LastSeen};
use crate::exchange::Outcome;
use crate::members::{Env, Members, NodeReport, Peer, Provenance, ReportedVersions};
use crate::status::snapshot::Liveness;
use crate::suspicion::evidence::Evidence;

/// What a node passes on to its next run about a member that has not left.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RememberedMember {
    /// Where it is dialled.
    pub address: Address,
    /// `None` if only the address was stored.
    pub id: Option<NodeId>,
    /// `None` also for an aiocluster node.
    pub run: Option<Run>,
    /// How long ago it was last known to run. `None` stands for the end of the previous run, whenever that was.
    pub silent_for: Option<Duration>,
    /// Whether it was declared dead.
    pub is_dead: bool,
    /// See [`Evidence::port_refuses`].
    pub port_refuses: bool,
    /// How the last dial failed.
    pub last_dial: Option<Outcome>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Absentee {
    address: Address,
    id: Option<NodeId>,
    run: Option<Run>,
    seen: LastSeen,
    is_dead: bool,
    port_refuses: bool,
    last_dial: Option<Outcome>,
}

impl Absentee {
    fn refuses(&self) -> bool {
        self.port_refuses || self.last_dial == Some(Outcome::Refused)
    }
}

/// Returns whether a failed dial explains a remembered death better. Any but a refusal may be this node's own trouble.
fn replaces_stored_cause(outcome: Outcome, has_cause: bool) -> bool {
    outcome == Outcome::Refused || !has_cause
}

/// The missing members.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Missing {
    absentees: Vec<Absentee>,
    since: Instant,
    /// Whether a process has run all through this node's downtime. It knows what has become of the others.
    has_witness: bool,
    /// Whether those that were not dead have had their time to answer.
    is_overdue: bool,
}

impl Missing {
    pub(crate) fn new(now: Instant, members: Vec<RememberedMember>) -> Missing {
        let absentee = |RememberedMember { address, id, run, silent_for, is_dead, port_refuses, last_dial }| {
            let seen = LastSeen::reported(now, silent_for.unwrap_or_default());
            Absentee { address, id, run, seen, is_dead, port_refuses, last_dial }
        };
        Missing { absentees: members.into_iter().map(absentee).collect(), since: now, ..Missing::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.absentees.is_empty()
    }

    /// Returns whether any of them may be running behind a cut.
    pub(crate) fn has_vanished(&self) -> bool {
        !self.absentees.iter().all(Absentee::refuses)
    }

    /// Returns all of them, or only those that are dead or have had their time to answer.
    pub(crate) fn list(&self, now: Instant, only_overdue: bool) -> impl Iterator<Item = RememberedMember> {
        let wanted = self.absentees.iter().filter(move |it| it.is_dead || self.is_overdue || !only_overdue);
        wanted.cloned().map(move |Absentee { address, id, run, seen, is_dead, port_refuses, last_dial }| {
            RememberedMember { address, id, run, silent_for: Some(seen.silence(now)), is_dead, port_refuses, last_dial }
        })
    }

    pub(crate) fn note_failure(&mut self, address: &Address, outcome: Outcome) {
        for it in self.absentees.iter_mut().filter(|it| it.address == *address) {
            if !it.is_dead || replaces_stored_cause(outcome, it.last_dial.is_some()) {
                it.last_dial = Some(outcome);
            }
        }
    }

    /// Stops missing the member with this name, or the one without an id at this address. Returns whether there was one.
    pub(super) fn forget(&mut self, name: &str) -> bool {
        let before = self.absentees.len();
        self.absentees
            .retain(|it| it.id.as_ref().map_or_else(|| it.address.to_string() != name, |id| id.name() != name));
        self.absentees.len() < before
    }
}

impl Members {
    /// Drops the missing members that have turned up, and lists as dead those that may be. Returns the latter.
    ///
    /// `is_overdue` says that all have had their time to answer. Only those seen `since` are listed.
    pub(crate) fn review_missing(
        &mut self,
        env: &mut Env<'_>,
        is_overdue: bool,
        since: Option<LastSeen>,
    ) -> Vec<NodeId> {
        let mut absentees = mem::take(&mut self.missing.absentees);
        let is_witness = |it: &Absentee| {
            let peer = it.id.as_ref().and_then(|id| self.get(id));
            peer.is_some_and(|peer| peer.liveness() == Liveness::Live && peer.run() == it.run)
        };
        let has_witness = self.missing.has_witness || absentees.iter().any(is_witness);
        let is_overdue = self.missing.is_overdue || is_overdue;

        let grace = env.config.failure_detector.dead_node_grace_period;
        let has_peers = self.live_len() > 0;
        let mut listed = Vec::new();
        absentees.retain(|it| {
            // This node's own downtime says nothing about a member that was live.
            let missed_since = if it.is_dead { it.seen } else { LastSeen::at(self.missing.since) };
            if self.has_turned_up(env, it) || missed_since.silence(env.now) >= grace {
                return false;
            }
            if !it.is_dead && !is_overdue {
                return true;
            }

            // Peers may have seen it leave, longer ago than they tell.
            let is_vouched_for = !it.is_dead && has_peers;
            let id = it.id.as_ref().filter(|_| it.run.is_some() && since.is_some_and(|since| it.seen >= since));
            match id {
                _ if is_vouched_for && (has_witness || id.is_none()) => false,
                Some(id) if self.list_as_dead(env, id, it) => {
                    listed.push(id.clone());
                    false
                }
                _ => true,
            }
        });
        self.missing = Missing { absentees, has_witness, is_overdue, since: self.missing.since };
        listed
    }

    /// Takes a name's current run off the list if only this node's memory says that it is dead, since a peer knows of `id`.
    pub(crate) fn yield_remembered(&mut self, id: &NodeId) {
        let Some(position) = self.current_run_of(id) else { return };
        let yields =
            |(listed, peer): (&NodeId, &Peer)| peer.is_remembered() && listed.generation_id() <= id.generation_id();
        if self.peers.at(position).is_some_and(yields) {
            self.remove(position);
        }
    }

    fn has_turned_up(&self, env: &Env<'_>, absentee: &Absentee) -> bool {
        let own = &env.config.node_id;
        let is_named =
            absentee.id.as_ref().is_some_and(|id| id.name() == own.name() || self.current_run_of(id).is_some());
        let is_replaced = absentee.address == *own.gossip_advertise_addr()
            || self.at(&absentee.address).any(|(_, peer)| absentee.id.is_none() || peer.liveness() == Liveness::Live);
        is_named || (is_replaced && !absentee.is_dead)
    }

    fn list_as_dead(&mut self, env: &mut Env<'_>, id: &NodeId, absentee: &Absentee) -> bool {
        let silent_for = absentee.seen.silence(env.now);
        let report = NodeReport {
            id,
            run: absentee.run,
            provenance: Provenance::Relay,
            written: env.now,
            silence: Some(silent_for),
            allowance: Duration::ZERO,
            is_declared_live: false,
            heartbeat: 0,
            versions: ReportedVersions::default(),
        };
        if !self.admit_ended(env, &report, absentee.seen) {
            return false;
        }

        let evidence = Evidence::new(silent_for, env.config.node_id.clone(), None);
        self.change_by_id(id, |peer| {
            peer.cold_mut().evidence = Some(Evidence { port_refuses: absentee.refuses(), ..evidence })
        });
        if let Some(outcome) = absentee.last_dial {
            self.failed(id, env.now, outcome);
        }
        true
    }
}

impl Peer {
    /// Returns whether the peer is listed as dead from this node's memory alone. Other fetched members have no evidence.
    pub(crate) fn is_remembered(&self) -> bool {
        self.is_fetched() && self.evidence().is_some() && !self.keys_reported
    }

    /// Returns whether a dial with this outcome leaves the peer the cause of death that this node has remembered.
    pub(crate) fn keeps_stored_cause(&self, outcome: Outcome) -> bool {
        self.is_fetched() && self.evidence().is_some() && !replaces_stored_cause(outcome, self.has_failed())
    }

    /// Returns whether the peer was declared dead without a sign that its process has ended.
    pub(crate) fn has_vanished(&self) -> bool {
        let is_unexplained = self.evidence().is_some_and(|evidence| !evidence.port_refuses);
        self.liveness() == Liveness::Dead && is_unexplained && self.refused_at().is_none()
    }

    /// Returns what to remember of a peer that is live or has died.
    pub(crate) fn to_remember(&self, id: &NodeId, now: Instant) -> Option<RememberedMember> {
        let is_dead = self.liveness() == Liveness::Dead && self.has_ended();
        (is_dead || self.liveness() == Liveness::Live).then(|| RememberedMember {
            address: id.gossip_advertise_addr().clone(),
            id: Some(id.clone()),
            run: self.run(),
            silent_for: is_dead.then(|| self.gone_for(now)),
            is_dead,
            port_refuses: is_dead && self.evidence().is_some_and(|evidence| evidence.port_refuses),
            last_dial: is_dead.then(|| self.contact(now).failure).flatten().map(|failure| failure.outcome),
        })
    }
}
