//! The application's messages on a node with the shared map.
//!
//! The core has one queue for all messages. To reach the map's, the driver takes out all, and keeps the others here.

use std::collections::VecDeque;

use tidings_core::{Message, MessageKind};

/// The bytes that a message counts for besides its body, as in the core.
const OVERHEAD: usize = 128;

#[derive(Debug, Default)]
pub(super) struct Inbox {
    queue: VecDeque<Message>,
    bytes: usize,
    max_bytes: usize,
    /// Whether the application has ever asked for a message.
    pub(super) has_reader: bool,
    pub(super) dropped: u64,
}

impl Inbox {
    pub(super) fn new(max_bytes: usize) -> Inbox {
        Inbox { max_bytes, ..Inbox::default() }
    }

    /// Returns whether further messages must stay in the core, whose senders then find its inbox full.
    pub(super) fn is_blocked(&self) -> bool {
        self.has_reader && self.bytes > self.max_bytes
    }

    /// Queues a message. If the inbox is full, it is dropped, unless its sender was told that it has arrived and the
    /// application may want it.
    pub(super) fn push(&mut self, message: Message) {
        let bytes = self.bytes + message.body.len() + OVERHEAD;
        let must_keep = self.has_reader && message.kind == MessageKind::Direct;
        if bytes <= self.max_bytes || self.queue.is_empty() || must_keep {
            self.bytes = bytes;
            self.queue.push_back(message);
        } else {
            self.dropped += 1;
        }
    }

    pub(super) fn pop(&mut self) -> Option<Message> {
        let message = self.queue.pop_front()?;
        self.bytes -= message.body.len() + OVERHEAD;
        Some(message)
    }
}
