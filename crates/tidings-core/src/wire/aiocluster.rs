//! The messages of the aiocluster dialect, with their encoding.
//!
//! [`decode`] validates each packet once, and nothing after it checks again. An invalid packet is a
//! [`DecodeError`](super::DecodeError). Invalid entries are skipped and counted in [`Decoded::skipped_entries`],
//! because the peer may only be relaying them. Nothing here panics, and what is allocated stays in proportion to the
//! packet.
//!
//! The schema is `proto/tidings.proto`. It contains aiocluster's messages, with additional fields from number 100 on,
//! which aiocluster ignores.

use alloc::sync::Arc;

use crate::basics::protobuf::Fields;
use crate::config::settings::ReportedSettings;
use crate::reconcile::Delta;
use crate::wire::claim::DialectClaim;

mod decode;
mod digest;
mod encode;
mod encoded_digest;
pub(in crate::wire) mod entry;
pub(crate) mod size;
mod subjects;
mod tag;

pub(crate) use decode::decode_known;
pub use decode::{Decoded, decode};
#[doc(hidden)]
pub use digest::{Digest, FRESH_MS, NodeDigest};
#[doc(hidden)]
pub use encode::encode;
pub(crate) use encode::{Envelope, Outgoing};
pub(crate) use encoded_digest::EncodedDigest;
pub(crate) use entry::{KnownIds, MIN_KEY_VALUE_LEN, has_long_name};
pub(crate) use subjects::{Subject, Subjects};

/// A message between two nodes, with general information about the sender.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Packet {
    /// The cluster's id. Clusters with different ids never exchange data.
    pub cluster_id: Arc<str>,
    /// The revision of tidings' rules that the sender follows. 0 means that the sender is unmarked, that is, an
    /// aiocluster node.
    pub protocol_revision: u32,
    /// The sender's settings, in a Syn or SynAck.
    pub settings: ReportedSettings,
    /// The sender's claim about the cluster's dialect, in a Syn or SynAck. `None` if the sender speaks only this
    /// dialect.
    pub dialect: Option<DialectClaim>,
    /// The message.
    pub message: Message,
}

impl Packet {
    /// The exact length of the output of [`encode`] in bytes.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        Envelope::of(self).body_len()
    }
}

/// The messages of an exchange. A Syn is answered with SynAck or BadCluster, and a SynAck with Ack.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Message {
    /// Opens an exchange, with the initiator's digest.
    Syn {
        /// The digest, which starts with the initiator's own entry.
        digest: Digest,
    },
    /// Answers a Syn, with the responder's digest and the key-values that the initiator lacks.
    SynAck {
        /// The digest, which starts with the responder's own entry.
        digest: Digest,
        /// The key-values that the initiator lacks according to its digest.
        delta: Delta,
    },
    /// Ends an exchange, with the key-values that the responder lacks.
    Ack {
        /// The key-values that the responder lacks according to its digest.
        delta: Delta,
    },
    /// Answers a Syn from another cluster.
    BadCluster,
}

/// The kind of a message, without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageKind {
    Syn,
    SynAck,
    Ack,
    BadCluster,
}

impl MessageKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            MessageKind::Syn => "Syn",
            MessageKind::SynAck => "SynAck",
            MessageKind::Ack => "Ack",
            MessageKind::BadCluster => "BadCluster",
        }
    }
}

impl Message {
    pub(crate) fn kind(&self) -> MessageKind {
        match self {
            Message::Syn { .. } => MessageKind::Syn,
            Message::SynAck { .. } => MessageKind::SynAck,
            Message::Ack { .. } => MessageKind::Ack,
            Message::BadCluster => MessageKind::BadCluster,
        }
    }
}

#[cfg(test)]
pub(in crate::wire) mod arbitrary;
#[cfg(test)]
mod tests;
