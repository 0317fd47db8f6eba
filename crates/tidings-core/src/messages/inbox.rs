//! The inbox: received messages that the user has not read yet.
//!
//! Protocol: `inbox`.

use alloc::collections::{BTreeMap, VecDeque};

use super::{Message, weight};
use crate::basics::id::NodeId;
use crate::config::limits::Limits;

/// Unread messages in order of arrival. One member may fill half of the inbox.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Inbox {
    queue: VecDeque<Message>,
    bytes: usize,
    bytes_by_sender: BTreeMap<NodeId, usize>,
}

fn bytes_of(message: &Message) -> usize {
    weight(&message.body) + message.from.bytes()
}

impl Inbox {
    /// Returns whether, with `message`, the inbox stays within its limit and the sender within half of it. An empty
    /// inbox takes a message of any size.
    pub(super) fn has_room_for(&self, message: &Message, limits: &Limits) -> bool {
        let added = bytes_of(message);
        let max = limits.max_queued_message_bytes;
        let of_sender = self.bytes_by_sender.get(&message.from).copied().unwrap_or(0);
        self.queue.is_empty() || (self.bytes + added <= max && of_sender + added <= max / 2)
    }

    pub(super) fn push(&mut self, message: Message) {
        let added = bytes_of(&message);
        self.bytes += added;
        *self.bytes_by_sender.entry(message.from.clone()).or_default() += added;
        self.queue.push_back(message);
    }

    pub(super) fn pop(&mut self) -> Option<Message> {
        let message = self.queue.pop_front()?;
        let freed = bytes_of(&message);
        debug_assert!(freed <= self.bytes, "every queued message is counted");
        self.bytes = self.bytes.saturating_sub(freed);
        match self.bytes_by_sender.get_mut(&message.from) {
            Some(bytes) if *bytes > freed => *bytes -= freed,
            _ => drop(self.bytes_by_sender.remove(&message.from)),
        }
        Some(message)
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn check(&self, limits: &Limits) -> Result<(), &'static str> {
        let bytes: usize = self.queue.iter().map(bytes_of).sum();
        if bytes != self.bytes || self.bytes_by_sender.values().copied().fold(0, usize::saturating_add) != bytes {
            return Err("the inbox does not match its counters");
        }
        let is_within = self.queue.len() <= 1 || bytes <= limits.max_queued_message_bytes;
        if is_within { Ok(()) } else { Err("the inbox is over its limit") }
    }
}
