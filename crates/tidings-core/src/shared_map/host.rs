//! What the map needs of the node that it runs on.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::iter;

use super::{MapError, SharedEntry};
use crate::basics::id::{Address, NodeId};
use crate::basics::time::Instant;
use crate::config::Dialect;
use crate::messages::{Message, MessageError, MessageId};
use crate::node::Node;
use crate::state::{Lifetime, SetError};

/// The smallest `max_payload_size` that has room for a page of entries.
pub(crate) const MIN_PAYLOAD_SIZE: usize = 24_000;

/// A [`Node`], or a wrapper that must see each of its inputs.
pub trait MapHost {
    /// The node.
    fn node(&self) -> &Node;
    /// See [`Node::set`].
    fn set(&mut self, now: Instant, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, SetError>;
    /// See [`Node::send`].
    fn send(&mut self, now: Instant, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError>;
    /// See [`Node::receive`].
    fn receive(&mut self, now: Instant) -> Option<Message>;
    /// See [`Node::dial`]. A failure need not be reported.
    fn dial(&mut self, now: Instant, address: &Address);
    /// Notifies the peers, as [`Node::leave`] does without a map.
    fn leave(&mut self, now: Instant);
}

// The trait is in `internal`. An implementation has no name to list there, so it is hidden here.
#[doc(hidden)]
impl MapHost for Node {
    fn node(&self) -> &Node {
        self
    }

    fn set(&mut self, now: Instant, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, SetError> {
        Node::set(self, now, key, value, lifetime)
    }

    fn send(&mut self, now: Instant, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError> {
        Node::send(self, now, to, body)
    }

    fn receive(&mut self, now: Instant) -> Option<Message> {
        Node::receive(self, now)
    }

    fn dial(&mut self, now: Instant, address: &Address) {
        let _ = Node::dial(self, now, address);
    }

    fn leave(&mut self, now: Instant) {
        self.say_farewell(now);
    }
}

/// Why a node cannot start a map.
#[derive(Debug)]
pub enum Obstacle {
    /// It speaks aiocluster's dialect.
    Dialect,
    /// Its `max_payload_size` is only this.
    PayloadSize(usize),
    /// The saved entry for this key is invalid.
    Entry(Arc<str>),
}

/// Checks that the node can have a map with these entries.
pub fn check_start(node: &Node, saved: &[SharedEntry]) -> Result<(), Obstacle> {
    check_dialect(node).map_err(|_| Obstacle::Dialect)?;
    if node.config().max_payload_size < MIN_PAYLOAD_SIZE {
        return Err(Obstacle::PayloadSize(node.config().max_payload_size));
    }

    let invalid = saved.iter().find(|entry| entry.check().is_err());
    invalid.map_or(Ok(()), |entry| Err(Obstacle::Entry(Arc::clone(&entry.key))))
}

/// Checks that the node's present dialect has messages.
pub fn check_dialect(node: &Node) -> Result<(), MapError> {
    if node.dialect() == Dialect::Tidings { Ok(()) } else { Err(MapError::OtherDialect) }
}

/// Returns whether the node's inbox has a message for the map.
#[must_use]
pub fn has_message(node: &Node) -> bool {
    node.knowledge().messages.has_map_message()
}

/// Takes the map's messages out of the inbox. Until the next input, [`Node::receive`] returns only the application's.
pub fn take_messages(host: &mut dyn MapHost, now: Instant) -> Vec<Message> {
    iter::from_fn(|| if has_message(host.node()) { host.receive(now) } else { None }).collect()
}
