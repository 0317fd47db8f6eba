//! What the prober remembers between inputs: whom its dials have reached, and which dials it still owes.

mod answerers;
mod one_way;
mod reach;

use alloc::collections::VecDeque;

use crate::basics::time::{Instant, Timers};
use crate::wire::tidings::NodeHash;

use answerers::Answerers;
use one_way::OneWay;
pub(super) use one_way::Overdue;
use reach::Reach;

/// The prober's state. The rest of the detector may read it, and drop a member from it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Records {
    pub(super) answerers: Answerers,
    pub(super) one_way: OneWay,
    pub(super) reach: Reach,
    /// When to check whether each of these members has restarted.
    pub(super) restarts: Timers<NodeHash>,
    pub(super) undelivered: VecDeque<Undelivered>,
}

/// The result of an indirect probe whose requester was unreachable. It is delivered when the requester dials this node.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Undelivered {
    pub(super) to: NodeHash,
    pub(super) target: NodeHash,
    pub(super) is_alive: bool,
    pub(super) at: Instant,
}

impl Records {
    pub(crate) fn answerers(&self) -> &Answerers {
        &self.answerers
    }

    pub(crate) fn one_way(&self) -> &OneWay {
        &self.one_way
    }

    pub(crate) fn reach(&self) -> &Reach {
        &self.reach
    }

    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.restarts.next()
    }

    /// Drops the dials that concern a run that has ended.
    pub(crate) fn dismiss(&mut self, member: NodeHash) {
        self.reach.forget(member);
        self.restarts.cancel(&member);
    }

    /// Drops whether a run that is no member any more could be dialled.
    pub(crate) fn forget(&mut self, member: NodeHash) {
        self.one_way.forget(member);
    }
}
