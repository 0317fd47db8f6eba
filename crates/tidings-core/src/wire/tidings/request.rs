//! What a message asks of its reader.
//!
//! The wire has a single message type with optional fields. This is the only code that tells the request from them.
//!
//! An offer of versions is not among the requests, because it accompanies one: [`Request::Sums`] in a round, and
//! otherwise [`Request::News`].

use crate::state::LastHeld;
use crate::wire::tidings::{BroadcastPull, Ended, Kind, Message, Named, NodeHash, PieceSize, Versions};

/// What a dialler asks for in the message that opens an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request<'a> {
    /// A sign of life. See also [`Message::asks_to_watch`].
    Probe,
    /// The first piece of a transfer: key-values of the nodes in `wants`.
    Piece { size: PieceSize },
    /// The reader's own short key-values above the last one that the dialler holds. The message's only entry carries that
    /// version, in the field that otherwise means a complete copy.
    ShortKeys { above: LastHeld },
    /// A piece of the reader's table.
    Table { from: NodeHash },
    /// The sums of the reader's buckets, if the fingerprints differ.
    Sums,
    /// What the reader holds of members that have ended.
    Ended(&'a Ended),
    /// The first page of the broadcasts that the dialler lacks.
    Broadcasts(&'a BroadcastPull),
    /// Only the reader's news.
    News,
}

/// What either side asks for in a later message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FollowUp<'a> {
    /// The reader's full id, because the sender does not know the reader.
    Introduction,
    /// A piece of the reader's table. Only diallers ask for this.
    Table {
        from: NodeHash,
    },
    /// The next piece of a transfer. Only diallers ask for this.
    Piece {
        size: PieceSize,
    },
    /// The next page of the broadcasts that the sender lacks. Only diallers ask for this.
    Broadcasts(&'a BroadcastPull),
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
    pub(crate) fn request<'a>(&self, versions: &'a Versions, reader: NodeHash) -> Request<'a> {
        if let Some(size) = versions.pull {
            return Request::Piece { size };
        }
        if let Some(question) = &versions.ended {
            return Request::Ended(question);
        }
        if let Some(pull) = &versions.broadcasts {
            return Request::Broadcasts(pull);
        }
        if self.kind == Kind::Probe {
            return Request::Probe;
        }

        // Only a dialler that compares tables says how many members it knows.
        if self.known > 0 {
            return match self.cursor {
                Some(from) => Request::Table { from },
                None => Request::Sums,
            };
        }
        if *self.wants == [reader] {
            let held = self.rumours.iter().find(|entry| entry.node == Named::Hash(reader));
            return Request::ShortKeys { above: LastHeld(held.map_or(0, |entry| entry.max_version)) };
        }
        Request::News
    }

    /// Returns whether this is the probe of a watcher, which wants to keep the connection open.
    pub(crate) fn asks_to_watch(&self) -> bool {
        self.kind == Kind::Probe && self.more
    }

    /// Returns the request of a dialler's later message.
    pub(crate) fn follow_up_of_dialler<'a>(&self, versions: &'a Versions) -> FollowUp<'a> {
        if let Some(size) = versions.pull {
            FollowUp::Piece { size }
        } else if let Some(pull) = &versions.broadcasts {
            FollowUp::Broadcasts(pull)
        } else if self.who {
            FollowUp::Introduction
        } else if let Some(from) = self.cursor {
            FollowUp::Table { from }
        } else if !self.ranges.is_empty() {
            FollowUp::Comparison
        } else {
            FollowUp::Nothing
        }
    }

    /// Returns the request of an acceptor's message.
    pub(crate) fn follow_up_of_acceptor(&self) -> FollowUp<'_> {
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
