//! The part of the detector that acts.
//!
//! It turns the outcomes of exchanges and the reports of peers into inputs of [`Suspicions`](super::suspicions) and
//! [local health](crate::health). It then queues the dials and the news that those two call for, and marks members as
//! dead.
//!
//! A file calls only the files below it or to its right. `tests/arrows.rs` checks that.
//!
//! ```text
//!     inputs      schedule  outcomes
//!     tasks       relay  recovery  restarts  sampling  unreachable  verification  probing  early_verdict
//!     decisions   accusing  verdicts  reports
//!     tools       dials  refusals
//! ```
//!
//! What the prober remembers between inputs is in [`records`], and its thresholds are in [`constants`].

mod accusing;
mod constants;
mod dials;
mod early_verdict;
mod outcomes;
mod probing;
pub(super) mod records;
mod recovery;
mod refusals;
mod relay;
mod reports;
mod restarts;
mod sampling;
mod schedule;
mod unreachable;
mod verdicts;
mod verification;

use crate::basics::time::Moment;
use crate::dialect::tidings::{membership::Membership, news::NewsQueue, view::View};
use crate::health::Policy;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::wire::tidings::NodeHash;

use super::Detector;
use super::suspicions::Member;

/// The detector during one input: its state, and all that it reads and changes.
pub(crate) struct Prober<'a> {
    detector: &'a mut Detector,
    membership: &'a Membership,
    news: &'a mut NewsQueue,
    knowledge: &'a mut Knowledge,
    at: Moment,
}

impl<'a> Prober<'a> {
    pub(in crate::dialect::tidings) fn new(
        detector: &'a mut Detector,
        membership: &'a Membership,
        news: &'a mut NewsQueue,
        knowledge: &'a mut Knowledge,
        at: Moment,
    ) -> Prober<'a> {
        Prober { detector, membership, news, knowledge, at }
    }

    fn view(&self) -> View<'_> {
        View { membership: self.membership, detector: self.detector }
    }

    fn policy(&self) -> Policy<'_> {
        self.knowledge.policy(self.at.now)
    }

    fn peer(&self, member: NodeHash) -> Option<&Peer> {
        self.membership.peer(self.knowledge, member)
    }

    fn member(&self, hash: NodeHash) -> Option<Member<'_>> {
        find(self.membership, self.knowledge, hash)
    }
}

/// Looks a member up without borrowing the detector.
fn find<'a>(membership: &Membership, knowledge: &'a Knowledge, hash: NodeHash) -> Option<Member<'a>> {
    membership.member(knowledge, hash).map(|(id, peer)| Member { hash, id, peer })
}

#[cfg(test)]
mod tests;
