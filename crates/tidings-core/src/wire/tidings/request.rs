//! What a message asks of its reader.
//!
//! The wire has a single message type with optional fields. This is the only code that tells the request from them.

use crate::state::LastHeld;
use crate::wire::tidings::{Kind, Message, Named, NodeHash};

/// What a dialler asks for in the message that opens an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// A sign of life. With `keeps`, the dialler wants to keep the connection open.
    Probe { keeps: bool },
    /// The reader's own short key-values above the last one that the dialler holds. The message's only entry carries that
    /// version, in the field that otherwise means a complete copy.
    ShortKeys { above: LastHeld },
    /// A piece of the reader's table.
    Table { from: NodeHash },
    /// The sums of the reader's buckets, if the fingerprints differ.
    Sums,
    /// Only the reader's news.
    News,
}

/// What either side asks for in a later message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FollowUp {
    /// The reader's full id, because the sender does not know the reader.
    Introduction,
    /// A piece of the reader's table. Only diallers ask for this.
    Table {
        from: NodeHash,
    },
    /// The differences between the message's ranges and the reader's table. Only diallers ask for this.
    Comparison,
    /// The reader's entries in the buckets whose sums differ. Only acceptors ask for this.
    Ranges,
    /// The entries and key-values of the nodes in `wants`. Only acceptors ask for this.
    Entries,
    /// Any reply, as a fresh sign of life. Only acceptors ask for this.
    Reply,
    Nothing,
}

impl Message {
    /// Returns the request of a message that opens an exchange with the node `reader`.
    pub(crate) fn request(&self, reader: NodeHash) -> Request {
        match (self.kind, self.known, self.cursor) {
            (Kind::Probe, ..) => Request::Probe { keeps: self.more },
            (_, 0, _) if *self.wants == [reader] => {
                let held = self.rumours.iter().find(|entry| matches!(entry.node, Named::Hash(hash) if hash == reader));
                Request::ShortKeys { above: LastHeld(held.map_or(0, |entry| entry.max_version)) }
            }
            (_, 0, _) => Request::News,
            (_, _, Some(from)) => Request::Table { from },
            (_, _, None) => Request::Sums,
        }
    }

    /// Returns the request of a dialler's later message.
    pub(crate) fn follow_up_of_dialler(&self) -> FollowUp {
        match self.cursor {
            _ if self.who => FollowUp::Introduction,
            Some(from) => FollowUp::Table { from },
            None if !self.ranges.is_empty() => FollowUp::Comparison,
            None => FollowUp::Nothing,
        }
    }

    /// Returns the request of an acceptor's message.
    pub(crate) fn follow_up_of_acceptor(&self) -> FollowUp {
        if self.who {
            FollowUp::Introduction
        } else if !self.sums.is_empty() {
            FollowUp::Ranges
        } else if !self.wants.is_empty() {
            FollowUp::Entries
        } else if self.more {
            FollowUp::Reply
        } else {
            FollowUp::Nothing
        }
    }
}
