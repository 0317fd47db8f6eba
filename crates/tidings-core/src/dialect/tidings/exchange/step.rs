//! What the node and the dialect tell each other about the steps of an exchange.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::Instant;
use crate::exchange::Purpose;
use crate::wire::tidings::{Lists, Message, NodeHash, Versions};

/// An exchange that this node is about to open.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opened {
    pub(crate) purpose: Purpose,
    /// Whether the peer probably knows this node by its hash.
    pub(crate) is_known: bool,
    /// The longest time that the opening message can be under way.
    pub(crate) void_after: Duration,
    /// Whether a round's exchange only carries news, and compares no tables.
    pub(crate) is_brief: bool,
    /// Since when this node has surely listed the process that it dials, if it does.
    pub(crate) listed_since: Option<Instant>,
}

/// The state of an exchange that this node opened, when a message arrives in it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    pub(crate) purpose: Option<Purpose>,
    /// Whether the message is the first answer.
    pub(crate) is_first: bool,
    /// Whether the opening message announced that more would follow.
    pub(crate) was_announced: bool,
    /// The hash from which this node's last message asked for the peer's table, if it did.
    pub(crate) table_request: Option<NodeHash>,
}

/// The part of a message that this node had asked for. Entries in it are not passed on as news: other nodes ask for
/// themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Asked {
    Nothing,
    /// The whole message: it is a piece of the sender's table, or follows the answer.
    All,
    /// The sender's own short key-values. The sender may have skipped longer ones before them.
    ShortKeys,
    /// Nothing, but the news travels along the tree, so this node starts no rumour or offer.
    Tree,
}

/// The next step of an exchange: the message to send, if any, and whether to wait for another.
pub(crate) struct Step {
    pub(crate) message: Option<Message>,
    pub(crate) versions: Versions,
    /// The further datagrams of the message.
    pub(crate) parts: Vec<Lists>,
    pub(crate) reads_on: bool,
    /// Whether a piece of a transfer has just arrived, or is sent.
    pub(crate) is_transfer: bool,
}

impl Step {
    /// Sends nothing, and ends the exchange.
    pub(super) const END: Step =
        Step { message: None, versions: Versions::NONE, parts: Vec::new(), reads_on: false, is_transfer: false };

    pub(in super::super) fn new(message: Message, reads_on: bool) -> Step {
        Step { message: Some(message), reads_on, ..Step::END }
    }

    /// Sends `message`, and ends the exchange.
    pub(in super::super) fn last(message: Message) -> Step {
        Step::new(message, false)
    }
}
