//! The queue of the exchanges that this node wants to open.

use alloc::collections::VecDeque;

use crate::exchange::Purpose;
use crate::id::{Address, NodeId};

/// A request to open an exchange.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Dial {
    pub(crate) to: Address,
    pub(crate) purpose: Purpose,
}

impl Dial {
    pub(crate) fn to(member: &NodeId, purpose: Purpose) -> Dial {
        Dial { to: member.gossip_advertise_addr().clone(), purpose }
    }
}

/// The dials that wait, oldest first.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Pacer(VecDeque<Dial>);

impl Pacer {
    pub(crate) fn want(&mut self, dial: Dial) {
        self.0.push_back(dial);
    }

    pub(crate) fn extend(&mut self, dial: Option<Dial>) {
        self.0.extend(dial);
    }

    pub(crate) fn next(&mut self) -> Option<Dial> {
        self.0.pop_front()
    }
}
