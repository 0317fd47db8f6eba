//! The message rule: each message arrives at most once, and only at its recipient. A message that is confirmed to its
//! sender has arrived.

use std::collections::{BTreeMap, BTreeSet};

use tidings_core::{Message, MessageId, NodeId};

/// The messages that users have sent. The body of each message is its number.
#[derive(Debug, Default)]
pub(crate) struct SentMessages {
    /// The sender's name and the recipient of each message. The recipient is `None` for a broadcast.
    sent: Vec<(String, Option<NodeId>)>,
    /// The numbers of the direct messages that still await a result, by sender and message id.
    open: BTreeMap<(usize, MessageId), usize>,
    /// The messages read so far, as the reader's index, the reader's id and the message number.
    read: BTreeSet<(usize, NodeId, usize)>,
}

impl SentMessages {
    /// Returns the number of messages sent so far, which is also the number of the next message.
    pub(crate) fn len(&self) -> usize {
        self.sent.len()
    }

    /// Records that the node `from`, at `index`, has sent the next message.
    pub(crate) fn sent(&mut self, index: usize, from: &NodeId, to: Option<&NodeId>, message: MessageId) {
        if to.is_some() {
            self.open.insert((index, message), self.sent.len());
        }
        self.sent.push((from.name().to_string(), to.cloned()));
    }

    /// Records that a user has read a message.
    ///
    /// # Errors
    /// Returns an error if the message was not sent to this reader, or was read before.
    pub(crate) fn read(&mut self, index: usize, reader: &NodeId, message: &Message) -> Result<(), String> {
        let number = std::str::from_utf8(&message.body).ok().and_then(|text| text.parse().ok()).unwrap_or(usize::MAX);
        let from = &message.from;
        let is_sent = self.sent.get(number).is_some_and(|(sender, to)| {
            sender == from.name() && to.as_ref().is_none_or(|to| to.name() == reader.name())
        });
        if !is_sent {
            return Err(format!("read message {number} from {from}, which was never sent to this node"));
        }
        if !self.read.insert((index, reader.clone(), number)) {
            return Err(format!("read message {number} from {from} twice"));
        }
        Ok(())
    }

    /// Records that the sender has received the result of a message. Returns the message's number and recipient.
    pub(crate) fn answered(&mut self, index: usize, message: MessageId) -> Option<(usize, NodeId)> {
        let number = self.open.remove(&(index, message))?;
        Some((number, self.sent.get(number)?.1.clone()?))
    }

    /// Returns a message numbered `from` or higher that still awaits its result.
    pub(crate) fn unanswered(&self, from: usize) -> Option<usize> {
        self.open.values().copied().find(|number| *number >= from)
    }

    pub(crate) fn has_read(&self, index: usize, reader: &NodeId, number: usize) -> bool {
        self.read.contains(&(index, reader.clone(), number))
    }
}
