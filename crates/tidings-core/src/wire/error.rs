//! Errors in received packets.

use core::fmt;

/// Why data is not a valid packet. The packet has been ignored completely; close the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeError {
    /// The packet exceeds the limit. If it is legitimate, raise
    /// [`DecodeLimits::max_packet_bytes`](crate::DecodeLimits::max_packet_bytes).
    TooLong {
        /// The packet's length in bytes.
        len: usize,
        /// [`DecodeLimits::max_packet_bytes`](crate::DecodeLimits::max_packet_bytes).
        limit: usize,
    },
    /// The data is not protobuf, is truncated, or contains a string that is not UTF-8.
    /// The sender is not a node.
    NotProtobuf {
        /// The name of the invalid message in the schema.
        message: &'static str,
    },
    /// The cluster id exceeds the limit. If it is legitimate, raise
    /// [`DecodeLimits::max_name_bytes`](crate::DecodeLimits::max_name_bytes).
    ClusterIdTooLong {
        /// The cluster id's length in bytes.
        len: usize,
        /// [`DecodeLimits::max_name_bytes`](crate::DecodeLimits::max_name_bytes).
        limit: usize,
    },
    /// The cluster id contains a character that names must not contain: a control, invisible or bidirectional
    /// formatting character. No tidings node can be configured like this.
    ClusterIdRefused {
        /// The first invalid character.
        character: char,
    },
    /// The packet contains none of the four messages. It may come from a later version of the protocol.
    NoMessage,
    /// The sender does not support this node's revision of the dialect, or the other way round. Upgrade clusters one
    /// revision at a time.
    OtherRevision {
        /// The lowest revision that the sender supports.
        lowest: u32,
        /// The sender's current revision.
        highest: u32,
        /// This node's current revision.
        own: u32,
    },
    /// The digest's first entry, which must identify the sender, is missing or invalid. In the tidings dialect, the
    /// sender's hash, run or counter is.
    NoSender,
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecodeError::TooLong { len, limit } => write!(
                f,
                "a packet of {len} bytes is over the limit of {limit}; it was ignored; raise max_packet_bytes if it is \
                 legitimate"
            ),
            DecodeError::NotProtobuf { message } => write!(
                f,
                "the packet's {message} is not protobuf or is truncated; the packet was ignored; check that the sender \
                 is a tidings or aiocluster node, with TLS on both sides or on neither"
            ),
            DecodeError::ClusterIdTooLong { len, limit } => write!(
                f,
                "a cluster_id of {len} bytes is over the limit of {limit}; the packet was ignored; raise \
                 max_name_bytes if it is legitimate"
            ),
            DecodeError::ClusterIdRefused { character } => write!(
                f,
                "the cluster_id contains {character:?}, but names must not contain control, invisible or bidirectional \
                 formatting characters; the packet was ignored; rename the sender's cluster"
            ),
            DecodeError::NoMessage => f.write_str(
                "the packet contains no syn, synack, ack or bad_cluster; it was ignored; the sender may use a newer \
                 protocol",
            ),
            DecodeError::OtherRevision { lowest, highest, own } => write!(
                f,
                "the sender supports revisions {lowest} to {highest} of the dialect, and this node revision {own}; the \
                 packet was ignored; upgrade the older node, one release at a time"
            ),
            DecodeError::NoSender => f.write_str(
                "the digest's first entry does not identify the sender, or has a value out of range; the packet was \
                 ignored; the first entry must describe the sender, with a name, a host and a port (in the tidings \
                 dialect, the message needs the sender's hash, run and counter)",
            ),
        }
    }
}

impl core::error::Error for DecodeError {}
