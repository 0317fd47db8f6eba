//! Makes the users send and read messages.

use std::time::Duration;

use tidings_core::{Dialect, Message, NodeId, Response};

use super::Simulation;
use super::users::most_missed;
use crate::check::{Rule, Violation};
use crate::scenario::Checks;

/// The time within which a message arrives or its sender gets an error, with a margin for slow clocks.
const LONGEST: Duration = Duration::from_secs(15);

impl Simulation<'_> {
    /// Whether users send messages. There are none in aiocluster's dialect.
    fn has_messages(&self) -> bool {
        self.scenario.workload.messages_per_s > 0.0 && self.scenario.protocol.dialect == Dialect::Tidings
    }

    pub(super) fn schedule_message(&mut self) {
        if self.has_messages() {
            let mean = Duration::from_secs_f64(1.0 / self.scenario.workload.messages_per_s);
            self.next_message = self.world.now() + self.senders.duration(Duration::from_nanos(1), mean * 2);
        }
    }

    /// Makes a random user send a message to one member or to all. Then all users read their inboxes.
    pub(super) fn send(&mut self) -> Result<(), Violation> {
        let running: Vec<usize> = self.awake().filter(|index| !self.is_clone(*index)).collect();
        if let Some(index) = self.senders.choose(&running).copied() {
            let is_for_all = self.senders.chance(0.3);
            self.send_from(index, is_for_all);
        }
        self.read_all()?;
        self.news()
    }

    fn send_from(&mut self, index: usize, is_for_all: bool) {
        let Some(node) = self.world.node(index) else { return };
        let (from, live) = (node.id().clone(), node.live_nodes());
        let text = self.checker.messages.len().to_string();
        let to = self.senders.choose(&live).filter(|_| !is_for_all);
        let sent = match to {
            Some(to) => self.world.send(index, to, text.as_bytes()),
            None => self.world.broadcast(index, text.as_bytes()),
        };
        // Sending fails if the node has left or has sent too many messages.
        if let Some(Ok(message)) = sent {
            self.checker.messages.sent(index, &from, to, message);
        }
    }

    /// Returns the running nodes that are not stalled by a quota.
    fn awake(&self) -> impl Iterator<Item = usize> {
        self.world.running().filter(|index| !self.world.is_stalled(*index))
    }

    fn read_all(&mut self) -> Result<(), Violation> {
        let running: Vec<usize> = self.awake().collect();
        running.into_iter().try_for_each(|index| self.read(index))
    }

    fn read(&mut self, index: usize) -> Result<(), Violation> {
        while self.world.node(index).is_some_and(|node| node.unread_messages() > 0)
            && let Some(message) = self.world.receive(index)
        {
            self.judge_message(index, &message)?;
        }
        Ok(())
    }

    fn judge_message(&mut self, index: usize, message: &Message) -> Result<(), Violation> {
        let Some(reader) = self.world.node(index).map(|node| node.id()) else { return Ok(()) };
        let read = self.checker.messages.read(index, reader, message);
        // Two processes with one id may both read the same message.
        let is_doubtful = [reader, &message.from].into_iter().any(|id| self.checker.history.is_doubtful(id));
        if is_doubtful { Ok(()) } else { read.or_else(|what| self.wrong_message(index, &what)) }
    }

    /// Checks the delivery results that the senders have received.
    pub(super) fn responses(&mut self) -> Result<(), Violation> {
        for (index, response) in self.world.take_responses() {
            let Response::Sent { message, result } = response else { continue };
            let Some((number, to)) = self.checker.messages.answered(index, message) else {
                self.wrong_message(index, &format!("got a duplicate or unexpected result for {message:?}"))?;
                continue;
            };
            match result {
                Ok(()) => self.arrived(number, &to)?,
                // The last packets of a run may introduce it to a node after the others have agreed without it.
                Err(error) if number >= self.must_arrive && self.checker.runs.is_running(&to) => {
                    self.wrong_message(
                        index,
                        &format!("message {number} to {to} failed although there is no fault: {error}"),
                    )?;
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Checks that a confirmed message has reached its recipient, unless the recipient has ended since.
    fn arrived(&mut self, number: usize, to: &NodeId) -> Result<(), Violation> {
        let reader = self.world.running().find(|index| self.world.node(*index).is_some_and(|node| node.id() == to));
        let Some(reader) = reader else { return Ok(()) };
        self.read(reader)?;
        if self.checker.messages.has_read(reader, to, number) || self.checker.history.is_doubtful(to) {
            return Ok(());
        }
        self.wrong_message(reader, &format!("never received message {number}, but its delivery was confirmed"))
    }

    /// Checks after healing that every direct message arrives, and that a broadcast reaches nearly all nodes.
    pub(super) fn last_messages(&mut self) -> Result<(), Violation> {
        if !self.has_messages() || self.scenario.has_undialable() {
            return Ok(());
        }
        self.must_arrive = self.checker.messages.len();
        let running: Vec<usize> = self.world.running().collect();
        running.iter().for_each(|index| self.send_from(*index, false));
        let for_all = self.checker.messages.len();
        let Some((sender, others)) = running.split_first() else { return Ok(()) };
        self.send_from(*sender, true);
        self.advance(self.world.now() + LONGEST)?;
        self.read_all()?;
        if let Some(number) = self.checker.messages.unanswered(self.must_arrive) {
            return self.wrong_message(*sender, &format!("no delivery result was reported for message {number}"));
        }
        if for_all == self.checker.messages.len() {
            return Ok(());
        }
        let cluster = self.scenario.cluster_of(*sender);
        let lacks = |index: &usize| {
            let reader = self.world.node(*index).map(|node| node.id());
            self.scenario.cluster_of(*index) == cluster
                && reader.is_some_and(|reader| !self.checker.messages.has_read(*index, reader, for_all))
        };
        let lacking: Vec<usize> = others.iter().copied().filter(lacks).collect();
        if lacking.len() <= most_missed(running.len()) {
            return Ok(());
        }
        self.wrong_message(*sender, &format!("broadcast {for_all} did not reach nodes {lacking:?}"))
    }

    fn wrong_message(&self, index: usize, what: &str) -> Result<(), Violation> {
        if self.scenario.checks == Checks::Off {
            return Ok(());
        }
        Err(Violation { at: self.world.now(), rule: Rule::Messages, message: format!("node {index}: {what}") })
    }
}
