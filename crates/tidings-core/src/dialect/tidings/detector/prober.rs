//! The part of the detector that acts. It reads the members and queues news, while those read only the detector's state.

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
