//! The inbox: received messages that the user has not read yet.
//!
//! Protocol: `inbox`.

use alloc::collections::VecDeque;

use litemap::LiteMap;

use super::{Message, MessageKind, weight};
use crate::basics::id::NodeId;
use crate::basics::map_names::TAG;
use crate::config::limits::Limits;

/// Unread messages in order of arrival. One member may fill half of the inbox.
///
/// The shared map's messages queue ahead of the application's, and have twice the limits. So they pass an inbox that the
/// application does not read.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Inbox {
    queue: VecDeque<Message>,
    bytes: usize,
    #[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))]
    bytes_by_sender: LiteMap<NodeId, usize>,
    /// Whether the reader has no room for the application's direct messages.
    pub(super) refuses_direct: bool,
}

fn bytes_of(message: &Message) -> usize {
    weight(&message.body) + message.from.bytes()
}

fn is_for_map(message: &Message) -> bool {
    message.kind == MessageKind::Direct && message.body.starts_with(TAG)
}

fn max_bytes(for_map: bool, limits: &Limits) -> usize {
    limits.max_queued_message_bytes.saturating_mul(if for_map { 2 } else { 1 })
}

impl Inbox {
    /// Returns whether, with `message`, the inbox stays within its limit and the sender within half of it. The map's
    /// only message may have any size, and so may the application's.
    pub(super) fn has_room_for(&self, message: &Message, limits: &Limits) -> bool {
        let added = bytes_of(message);
        let for_map = is_for_map(message);
        if self.refuses_direct && message.kind == MessageKind::Direct && !for_map {
            return false;
        }
        let is_only = if for_map { !self.has_map_message() } else { self.queue.back().is_none_or(is_for_map) };

        let max = max_bytes(for_map, limits);
        let of_sender = self.bytes_by_sender.get(&message.from).copied().unwrap_or(0);
        is_only || (self.bytes + added <= max && of_sender + added <= max / 2)
    }

    pub(super) fn push(&mut self, message: Message) {
        let added = bytes_of(&message);
        self.bytes += added;
        *self.bytes_by_sender.entry(message.from.clone()).or_default() += added;

        let position = if is_for_map(&message) { self.queue.partition_point(is_for_map) } else { self.queue.len() };
        self.queue.insert(position, message);
    }

    pub(super) fn has_map_message(&self) -> bool {
        self.queue.front().is_some_and(is_for_map)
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

        let is_within = [false, true].into_iter().all(|for_map| {
            let sizes = self.queue.iter().filter(|message| is_for_map(message) == for_map).map(bytes_of);
            sizes.clone().count() <= 1 || sizes.sum::<usize>() <= max_bytes(for_map, limits)
        });
        if is_within { Ok(()) } else { Err("the inbox is over its limit") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::id;

    #[test]
    fn refusal_concerns_only_the_applications_direct_messages() {
        let inbox = Inbox { refuses_direct: true, ..Inbox::default() };
        let has_room = |(kind, body): (MessageKind, &'static [u8])| {
            inbox.has_room_for(&Message { from: id("a", 1), body: body.into(), kind }, &Limits::default())
        };
        let messages =
            [(MessageKind::Direct, &b"text"[..]), (MessageKind::Direct, TAG), (MessageKind::Broadcast, b"text")];
        assert_eq!(messages.map(has_room), [false, true, true]);
    }
}
