//! The state of failure detection. [`prober`](super::prober) acts on it.

use alloc::collections::VecDeque;

use crate::basics::time::{Instant, LastSeen, Moment};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::status::snapshot::Liveness;
use crate::suspicion::{Accuser, Cases, MemberStatus, ReachSample, Stalls, Suspects, Unverified};
use crate::wire::tidings::{NodeHash, Report};

use super::busy::Busy;
use super::one_way::OneWay;
use super::refusals::Refusals;
use super::round_trips::RoundTrips;

/// The evidence against members, and what this node knows of its links.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Detection {
    pub(super) cases: Cases,
    pub(super) suspects: Suspects,
    pub(super) unverified: Unverified,
    /// Until this time, new accusations are withheld, because others have proved false.
    pub(super) withholds_until: Instant,
    pub(super) reach: ReachSample,
    pub(crate) busy: Busy,
    pub(crate) stalls: Stalls,
    pub(super) refusals: Refusals,
    /// How long answers take on each carrier. They are measured apart, because TCP's retransmissions say nothing about the
    /// time that a datagram needs.
    pub(super) in_datagrams: RoundTrips,
    pub(super) over_connections: RoundTrips,
    pub(super) over_reused: RoundTrips,
    pub(super) is_isolated: bool,
    pub(super) one_way: OneWay,
    /// The count of unanswered round and news exchanges. Each answer halves it.
    pub(super) unanswered: u8,
    /// Results of relayed probes whose requester was unreachable. They are delivered when the requester dials this
    /// node.
    pub(super) undelivered: VecDeque<Undelivered>,
}

/// The result of a relayed probe whose requester was unreachable.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Undelivered {
    pub(super) to: NodeHash,
    pub(super) target: NodeHash,
    pub(super) is_alive: bool,
    pub(super) at: Instant,
}

/// An accusation that no longer stands.
#[derive(Clone, Copy)]
pub(super) struct Refuted {
    pub(super) failed_at: LastSeen,
    /// Whether it had led to a verdict. The member may then be back from a cut, however busy it is.
    pub(super) was_dead: bool,
}

impl Detection {
    /// Returns whether there is a case or an accusation against a member.
    pub(crate) fn is_in_doubt(&self, hash: NodeHash) -> bool {
        self.cases.is_open(hash) || self.suspects.is_suspected(hash)
    }

    /// Returns the number of open cases plus suspects that await a verdict.
    pub(super) fn undecided_len(&self) -> usize {
        self.cases.len() + self.suspects.awaiting_verdict_len()
    }

    /// Drops the case and the suspicion against a run that has ended.
    pub(super) fn dismiss(&mut self, hash: NodeHash) {
        self.suspects.forget(&mut self.cases, hash);
        self.unverified.remove(hash);
        self.reach.forget(hash);
    }

    /// Returns whether a member's questions count only with a fresh token, which shows that it also hears. A suspect is
    /// spared that round trip while loss or lateness may explain its silence. A busy node would read the token too late.
    ///
    /// Protocol: `deaf-member`.
    pub(crate) fn may_be_deaf(&self, knowledge: &Knowledge, now: Instant, hash: NodeHash) -> bool {
        if !self.suspects.is_suspected(hash) || knowledge.pacer.is_busy(now) {
            return false;
        }
        let is_excused = self.loses_much() || self.busy.is_awaited(now, hash) || self.unverified.contains(hash);
        self.suspects.has_verdict(hash) || !is_excused
    }

    /// Returns whether this node may tell its peers of an accusation against a member.
    pub(super) fn may_spread(&self, hash: NodeHash) -> bool {
        !self.suspects.is_lone(hash) && !self.unverified.is_withheld(hash)
    }

    /// Opens a case for a member that cannot be dialled and has stopped calling, unless it is accused already.
    pub(super) fn open_missing(&mut self, now: Instant, hash: NodeHash, called_at: Instant) {
        if !self.suspects.is_suspected(hash) {
            self.cases.open_missing(now, hash, called_at);
        }
    }

    /// Updates the case and the suspicion from a member's account, and returns whether that is news. `by` is the accuser,
    /// if the account brings a new accusation.
    #[must_use]
    pub(super) fn follow_account(
        &mut self,
        knowledge: &Knowledge,
        at: Moment,
        hash: NodeHash,
        peer: &Peer,
        by: Option<Accuser<'_>>,
    ) -> bool {
        let status = MemberStatus { account: &peer.account(), is_dead: peer.liveness() == Liveness::Dead };
        let mut is_news = false;
        if peer.liveness() == Liveness::Left || peer.is_fetched() {
            self.dismiss(hash);
        } else {
            let config = &knowledge.config;
            let failed_at = self.suspects.failed_at(hash);
            let was_dead = self.suspects.has_verdict(hash);
            let has_failed = by.is_some_and(|by| *by.id == config.node_id || self.cases.unanswered(hash) > 1);
            if failed_at.is_some() && status.account.standing().is_none() {
                self.cases.links.congestion.refuted(at.now);
                if let Some(failed_at) = failed_at
                    && !self.unverified.contains(hash)
                {
                    self.cases.links.congestion.lost(failed_at.instant());
                }
                if self.seems_cut_off(knowledge, at.now) {
                    self.suspects.cut_off_until = at.now;
                }
            }
            is_news = self.suspects.follow(&mut self.cases, at.now, hash, status, by, config);

            match (failed_at, self.suspects.is_suspected(hash)) {
                (None, true) => self.begin_verification(config, at.now, hash, by, has_failed),
                (Some(failed_at), false) => {
                    self.doubt_accusations(knowledge, at.now, hash, peer.account(), Refuted { failed_at, was_dead });
                    self.unverified.remove(hash);
                }
                _ => {}
            }
        }
        if !self.suspects.is_suspected(hash) {
            self.refusals.forget(hash);
        }
        is_news && !self.unverified.is_withheld(hash)
    }

    /// Returns whether many of this node's exchanges with members that are not busy fail.
    pub(crate) fn loses_much(&self) -> bool {
        const HEAVY_LOSS: f64 = 0.2;
        self.cases.links.failure_ratio() > HEAVY_LOSS
    }

    /// Returns whether gossip seems to overfill a link.
    pub(super) fn is_congested(&self, now: Instant) -> bool {
        self.cases.links.congestion.is_present(now)
    }

    /// Returns whether no peer answers this node.
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_isolated
    }

    /// Removes and returns a stored probe result for the requester `to`, which was unreachable.
    pub(super) fn take_undelivered(&mut self, to: NodeHash, now: Instant) -> Option<Report> {
        let position = self.undelivered.iter().position(|report| report.to == to)?;
        let Undelivered { target, is_alive, at, .. } = self.undelivered.remove(position)?;
        Some(Report::of(target, is_alive, at, now))
    }
}
