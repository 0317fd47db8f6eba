//! Takes back the verdicts from a cut all at once, instead of with one probe for each.
//!
//! No table refutes such a verdict, because in a large cluster most of its signs of life are older than the cut. But if a
//! sample of the verdicts proves false, this node was cut off, and a member from the other side knows better. This node
//! then fetches the table of such a *referee*.
//!
//! A wrong table does no lasting harm. The accusation returns with the next comparison of tables, and is verified as usual.
//!
//! Protocol: `retrial`.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::compact;
use crate::basics::time::Instant;
use crate::dialect::tidings::membership::Sender;
use crate::dialect::tidings::view::{View, subject_of};
use crate::exchange::Purpose;
use crate::knowledge::Knowledge;
use crate::pacer::Dial;
use crate::wire::tidings::{Entry, Message, NodeHash, Status};

use super::doubts::Timer;
use super::verification::FEW_ACCUSATIONS;
use super::{Detection, Prober};

/// The number of verdicts in the sample.
const SAMPLE: usize = 16;

/// Up to this many verdicts are just probed. The sample would be most of the work.
const FEW_VERDICTS: usize = 2 * SAMPLE;

/// The most verdicts of the sample that may stand. Some members really die during a cut.
const MAX_UPHELD: usize = 3;

/// The time that a referee gets for each piece of its table, before this node asks another.
const PATIENCE: Duration = Duration::from_secs(2);

/// After this many requests in a row that bring no piece, the verdicts are left to their probes.
const MAX_REQUESTS: u8 = 3;

/// The review of the verdicts that this node doubts. It lasts while accusations keep proving false.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Retrial {
    /// The members that are probed first. They are fixed beforehand, since any count of refutations sees only the living.
    sample: Vec<NodeHash>,
    /// Accusations from after this time do not stem from the cut, and no table ends them.
    doubted_at: Instant,
    /// The hash at which the table continues.
    cursor: NodeHash,
    asks_at: Instant,
    requests_left: u8,
}

impl Detection {
    /// Begins a retrial if the `doubted` members include many dead ones, and moves the probes of its sample to the front.
    ///
    /// The sample is the first in hash order. So nodes that were cut off together choose much the same one, and share
    /// the results as news.
    pub(super) fn begin_retrial(&mut self, now: Instant, doubted: &[NodeHash]) {
        let dead = doubted.iter().copied().filter(|member| self.doubts.verdict_at(*member).is_some());
        if self.retrial.is_none() && dead.clone().count() > FEW_VERDICTS {
            let sample = dead.take(SAMPLE).collect();
            let requests_left = MAX_REQUESTS;
            self.retrial = Some(Retrial { sample, doubted_at: now, cursor: NodeHash(0), asks_at: now, requests_left });
        }

        let Some(retrial) = &mut self.retrial else { return };
        retrial.doubted_at = now;
        for member in &retrial.sample {
            self.doubts.set(Timer::Verify, *member, now);
        }
    }

    /// Ends the retrial once accusations have stopped proving false. Called once per round.
    pub(crate) fn expire_retrial(&mut self, now: Instant) {
        self.retrial.take_if(|_| self.reach.distrusts_until <= now);
    }

    /// Returns whether a member is dead here, and this node is about to probe it again.
    pub(super) fn doubts_verdict(&self, member: NodeHash) -> bool {
        self.doubts.verdict_at(member).is_some() && self.doubts.suspicion(member).is_some_and(|it| it.is_withheld())
    }

    /// Returns whether the sender of a message may serve as a referee. Call this before the message revives its sender.
    pub(crate) fn may_referee(&self, from: Sender<'_>) -> bool {
        self.retrial.is_some()
            && from.extras.is_informed
            && !from.is_dialler
            && from.is_proved()
            && self.doubts_verdict(from.hash)
    }
}

impl View<'_> {
    /// Returns whether this node would know of recent deaths: it has the table, and was neither paused nor cut off. A
    /// cluster that is too small for a retrial saves the bytes.
    pub(crate) fn is_informed(&self, knowledge: &Knowledge) -> bool {
        knowledge.members.len() > FEW_VERDICTS
            && self.membership.has_joined()
            && !knowledge.members.outages.is_recovering()
            && !self.detection.reach.is_minority()
    }
}

impl Prober<'_> {
    /// Asks a member that has just returned for its table, if the sample has proved false and many verdicts are left.
    /// Probes go out in random order, so the nodes of a rack ask different members. The sample is the same for all of
    /// them, so none of its members is asked: it would soon have spent its budget for tables.
    pub(crate) fn ask_referee(&mut self, referee: Sender<'_>) {
        let detection = &*self.detection;
        let Some(retrial) = detection.retrial.as_ref().filter(|it| !it.sample.contains(&referee.hash)) else { return };
        let upheld = retrial.sample.iter().filter(|member| !self.membership.table.is_live(**member)).count();
        if upheld > MAX_UPHELD || self.at.now < retrial.asks_at || retrial.requests_left == 0 {
            return;
        }
        if detection.doubts.accused().filter(|member| detection.doubts_verdict(*member)).nth(FEW_ACCUSATIONS).is_none()
        {
            return;
        }

        let Some(retrial) = &mut self.detection.retrial else { return };
        retrial.requests_left -= 1;
        retrial.asks_at = self.at.now + PATIENCE;
        let purpose = Purpose::Retrial { referee: referee.hash, from: retrial.cursor };
        self.want(Dial::to(referee.id, purpose));
    }

    /// Handles a piece of the referee's table that begins at `first`. Returns where to ask for another one.
    pub(crate) fn hear_referee(&mut self, first: NodeHash, piece: &Message) -> Option<NodeHash> {
        let retrial = self.detection.retrial.as_mut()?;
        if piece.next.is_some_and(|next| next <= first) {
            // The referee has spent its budget for tables.
            retrial.asks_at = self.at.now;
            return None;
        }

        let doubted_at = retrial.doubted_at;
        if let Some(next) = piece.next {
            retrial.cursor = retrial.cursor.max(next);
            retrial.asks_at = self.at.now + PATIENCE;
            retrial.requests_left = MAX_REQUESTS;
        } else {
            self.detection.retrial = None;
        }

        // A table lists a suspect twice, the first time as live.
        let others = piece.rumours.iter().filter(|entry| !matches!(entry.status, Status::Live { .. }));
        let contested: BTreeSet<NodeHash> = compact::collect(others.map(|entry| subject_of(self.knowledge, entry)));
        for entry in &piece.rumours {
            let member = subject_of(self.knowledge, entry);
            if !contested.contains(&member) {
                self.acquit(member, entry, doubted_at);
            }
        }
        piece.next
    }

    /// Drops the accusation of a member that the referee lists as live, if this node has doubted it since `doubted_at`.
    /// That is no news, because it rests on no sign of life.
    fn acquit(&mut self, member: NodeHash, listed: &Entry, doubted_at: Instant) {
        let Some(suspect) = self.suspect(member) else { return };
        let is_from_cut = suspect.suspicion.is_withheld() && suspect.suspicion.heard_at <= doubted_at;
        let is_current = suspect.peer.run() == Some(listed.run) && suspect.peer.incarnation <= listed.incarnation;
        if !is_from_cut || !is_current || suspect.peer.account().is_replaced() {
            return;
        }

        let id = suspect.id.clone();
        self.detection.trust(member);
        let (members, mut env) = self.knowledge.members(self.at);
        members.acquit(&mut env, &id);
    }
}
