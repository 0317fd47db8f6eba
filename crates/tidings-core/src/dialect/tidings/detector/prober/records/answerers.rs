//! Remembers which members have answered lately. They are the best ones to ask for an indirect probe.

use alloc::collections::VecDeque;

use crate::basics::time::Instant;
use crate::wire::tidings::NodeHash;

use super::super::constants::{ANSWER_TTL, MAX_ANSWERERS};

/// The members that have answered, with the time of each one's last answer, the oldest first.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Answerers(VecDeque<(Instant, NodeHash)>);

impl Answerers {
    pub(crate) fn add(&mut self, now: Instant, member: NodeHash) {
        while self.0.front().is_some_and(|(at, _)| *at + ANSWER_TTL <= now) || self.0.len() >= MAX_ANSWERERS {
            self.0.pop_front();
        }
        self.0.retain(|(_, other)| *other != member);
        self.0.push_back((now, member));
    }

    pub(crate) fn recent(&self, now: Instant) -> impl Iterator<Item = NodeHash> {
        self.0.iter().filter(move |(at, _)| *at + ANSWER_TTL > now).map(|(_, member)| *member)
    }
}
