//! The part of the detector that acts: it reads the membership and queues news. Those two modules read only
//! `Detection`, so the imports form no cycle.

use crate::basics::time::Moment;
use crate::dialect::tidings::{membership::Membership, news::NewsQueue, view::View};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::Dial;
use crate::wire::tidings::NodeHash;

use super::{Detection, pace::Pace};

/// The detector during one input: its state, and all that it reads and changes.
pub(crate) struct Prober<'a> {
    pub(crate) detection: &'a mut Detection,
    pub(crate) membership: &'a Membership,
    pub(crate) news: &'a mut NewsQueue,
    pub(crate) knowledge: &'a mut Knowledge,
    pub(crate) at: Moment,
}

impl Prober<'_> {
    pub(super) fn view(&self) -> View<'_> {
        View { membership: self.membership, detection: self.detection }
    }

    pub(super) fn peer(&self, member: NodeHash) -> Option<&Peer> {
        self.membership.peer(self.knowledge, member)
    }

    pub(super) fn pace(&self, member: Option<NodeHash>) -> Pace {
        self.detection.pace(self.knowledge, self.at.now, member)
    }

    pub(super) fn want(&mut self, dial: Dial) {
        self.knowledge.pacer.want(self.at.now, dial);
    }
}
