//! Actions of a node's user.

use std::fmt;
use std::time::Duration;

use tidings_core::internal::record::Recorder;
use tidings_core::{ForgetError, Instant, Lifetime, Message, MessageError, MessageId, NodeId, Response, SetError};

use super::World;
use super::trace::Note;

impl World {
    /// Sets a key on a running node. Returns `None` if the node is not running.
    ///
    /// # Errors
    /// The same as for [`Node::set`](tidings_core::Node::set).
    pub fn set(&mut self, index: usize, key: &str, value: &str, lifetime: Lifetime) -> Option<Result<u64, SetError>> {
        self.command(index, format_args!("set {key:?} to {value:?}, {lifetime:?}"), |node, now| {
            node.set(now, key, value, lifetime)
        })
    }

    /// Deletes a key on a running node. Returns `None` if the node is not running.
    ///
    /// # Errors
    /// The same as for [`Node::delete`](tidings_core::Node::delete).
    pub fn delete(&mut self, index: usize, key: &str) -> Option<Result<Option<u64>, SetError>> {
        self.command(index, format_args!("delete {key:?}"), |node, now| node.delete(now, key))
    }

    /// Schedules a key on a running node for deletion after the grace period. Returns `None` if the node is not
    /// running.
    ///
    /// # Errors
    /// The same as for [`Node::delete_after_ttl`](tidings_core::Node::delete_after_ttl).
    pub fn delete_after_ttl(&mut self, index: usize, key: &str) -> Option<Result<Option<u64>, SetError>> {
        self.command(index, format_args!("delete {key:?} after its grace period"), |node, now| {
            node.delete_after_ttl(now, key)
        })
    }

    /// Makes a running node leave gracefully.
    pub fn leave(&mut self, index: usize) {
        self.command(index, format_args!("leave"), Recorder::leave);
    }

    /// Makes a running node forget the run `id` and release its name. Returns `None` if the node is not running.
    ///
    /// # Errors
    /// The same as for [`Node::forget`](tidings_core::Node::forget).
    pub fn forget(&mut self, index: usize, id: &NodeId) -> Option<Result<(), ForgetError>> {
        self.command(index, format_args!("forget {id}"), |node, now| node.forget(now, id))
    }

    /// Sends a message from a running node to a member. Returns `None` if the node is not running.
    ///
    /// # Errors
    /// The same as for [`Node::send`](tidings_core::Node::send).
    pub fn send(&mut self, index: usize, to: &NodeId, body: &[u8]) -> Option<Result<MessageId, MessageError>> {
        self.command(index, format_args!("send {} bytes to {to}", body.len()), |node, now| node.send(now, to, body))
    }

    /// Sends a message from a running node to all others. Returns `None` if the node is not running.
    ///
    /// # Errors
    /// The same as for [`Node::broadcast`](tidings_core::Node::broadcast).
    pub fn broadcast(&mut self, index: usize, body: &[u8]) -> Option<Result<MessageId, MessageError>> {
        self.command(index, format_args!("send {} bytes to all", body.len()), |node, now| node.broadcast(now, body))
    }

    /// Sends a query from a running node to all others. Returns `None` if the node is not running.
    ///
    /// # Errors
    /// The same as for [`Node::query`](tidings_core::Node::query).
    pub fn query(&mut self, index: usize, body: &[u8], timeout: Duration) -> Option<Result<MessageId, MessageError>> {
        self.command(index, format_args!("ask all with {} bytes for {timeout:?}", body.len()), |node, now| {
            node.query(now, body, timeout)
        })
    }

    /// Makes a running node answer a query that it has received. Returns `None` if the node is not running.
    ///
    /// # Errors
    /// The same as for [`Node::answer`](tidings_core::Node::answer).
    pub fn answer(&mut self, index: usize, query: &Message, body: &[u8]) -> Option<Result<(), MessageError>> {
        self.command(index, format_args!("answer {} with {} bytes", query.from, body.len()), |node, now| {
            node.answer(now, query, body)
        })
    }

    /// Takes the next message out of a running node's inbox.
    pub fn receive(&mut self, index: usize) -> Option<Message> {
        self.command(index, format_args!("receive a message"), Recorder::receive)?
    }

    /// Takes the results of all nodes' messages and queries since the last call, in order.
    pub fn take_responses(&mut self) -> Vec<(usize, Response)> {
        std::mem::take(&mut self.responses)
    }

    fn command<T>(
        &mut self,
        index: usize,
        what: fmt::Arguments<'_>,
        act: impl FnOnce(&mut Recorder, Instant) -> T,
    ) -> Option<T> {
        let host = self.hosts.get_mut(index).filter(|host| host.is_running())?;
        self.trace.note(self.now, index, Note::Command { what: &what });
        let now = host.clock.read(self.now);
        let done = act(host.node_mut()?, now);
        self.drain(index);
        Some(done)
    }
}
