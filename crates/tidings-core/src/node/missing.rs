//! Misses the members of the previous run, and tells whether this node may be cut off.

use alloc::vec::Vec;
use core::time::Duration;

use super::Node;
use crate::basics::id::NodeId;
use crate::basics::time::{Instant, Moment};
use crate::members::{Missing, Peer, RememberedMember};

/// How long after its start a node waits for the members that were live. They may be starting too.
const TIME_TO_ANSWER: Duration = Duration::from_secs(10);

// For the async driver, which stores the members.
#[doc(hidden)]
impl Node {
    /// Expects the members that [`Node::members_to_remember`] returned in an earlier run. Call it before any input.
    pub fn remember(&mut self, now: Instant, members: Vec<RememberedMember>) {
        self.input(now, |node, at| {
            node.knowledge.members.missing = Missing::new(at.now, members);
            node.review_missing(at);
        });
    }

    /// The other members that are live, dead or missing.
    #[must_use]
    pub fn members_to_remember(&self, now: Instant) -> Vec<RememberedMember> {
        let (members, now) = (&self.knowledge.members, self.time_of_read(now));
        let listed = members.iter_sorted().filter_map(|(id, peer)| peer.to_remember(id, now));
        listed.chain(members.missing.list(now, false)).collect()
    }

    /// The remembered members that have not answered, and cannot be listed as dead: their ids are unknown, or they did not
    /// end within `fetch_ended_within`.
    #[must_use]
    pub fn missing_members(&self, now: Instant) -> Vec<RememberedMember> {
        self.knowledge.members.missing.list(self.time_of_read(now), true).collect()
    }

    /// Whether a remembered member is not listed, even if it may still answer.
    #[must_use]
    pub fn misses_members(&self) -> bool {
        !self.knowledge.members.missing.is_empty()
    }

    /// Whether this member had ended before this node learned of it.
    #[must_use]
    pub fn is_fetched(&self, id: &NodeId) -> bool {
        self.knowledge.members.get(id).is_some_and(Peer::is_fetched)
    }

    /// Whether members may be running where this node cannot reach them, and outnumber those that it reaches. A member
    /// whose port refuses connections is taken to have ended.
    ///
    /// Protocol: `may-be-cut-off`.
    #[must_use]
    pub fn may_be_cut_off(&self) -> bool {
        let members = &self.knowledge.members;
        let mut vanished = members.iter().filter(|(_, peer)| peer.has_vanished());
        if members.live_len() == 0 {
            return members.missing.has_vanished() || vanished.next().is_some();
        }
        self.isolation.is_isolated() && self.isolation.is_outnumbered(members.live_len(), vanished.count())
    }
}

impl Node {
    /// Lists the missing members that are due as dead. Called once per round.
    pub(super) fn review_missing(&mut self, at: Moment) {
        if !self.misses_members() {
            return;
        }
        let has_asked_all = self.knowledge.members.live_len() == 0 || self.has_fetched_ended();
        let is_overdue = has_asked_all && self.knowledge.started_at + TIME_TO_ANSWER <= at.now;
        let since = self.knowledge.ended_since().filter(|_| self.tidings.is_some());

        let (members, mut env) = self.knowledge.members(at);
        for id in members.review_missing(&mut env, is_overdue, since) {
            if let Some(tidings) = &mut self.tidings {
                tidings.enter_ended(&self.knowledge, &id);
            }
        }
    }
}
