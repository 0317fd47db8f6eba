//! Why a node cannot listen for streams, or open one.

use std::{error, fmt, io};

use tidings_core::internal::streams::MAX_STREAM_NAME_BYTES;
use tidings_core::{NodeId, Outcome};

/// Why [`listen`](crate::Cluster::listen) or [`connect`](crate::Cluster::connect) has failed. No byte of your program was
/// sent, so it is safe to try again. No failure counts against the member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamError {
    /// The name is empty, or longer than 255 bytes.
    InvalidName {
        /// Its length in bytes.
        len: usize,
    },
    /// This node already has a listener with the name.
    NameInUse {
        /// The name.
        name: String,
    },
    /// The member is not live, or another process has answered at its address.
    NotLive {
        /// The member.
        node: NodeId,
    },
    /// The member has no listener with the name.
    NotListening {
        /// The member.
        node: NodeId,
        /// The name.
        name: String,
    },
    /// 128 streams wait for the member's program to accept them.
    BacklogFull {
        /// The member.
        node: NodeId,
        /// The listener's name.
        name: String,
    },
    /// This node or the member has reached its [`max_streams`](crate::Builder::max_streams).
    TooMany {
        /// The one that has.
        node: NodeId,
    },
    /// The member runs a version of tidings without streams, or is an `Endpoint`.
    Unsupported {
        /// The member.
        node: NodeId,
    },
    /// The member is an aiocluster node.
    Aiocluster {
        /// The member.
        node: NodeId,
    },
    /// The connection or its handshake has failed, or has taken too long.
    Failed {
        /// The member.
        node: NodeId,
        /// The kind of failure.
        outcome: Outcome,
        /// Its description.
        reason: String,
    },
    /// This node has stopped, or is shutting down.
    Stopped,
}

impl fmt::Display for StreamError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StreamError::InvalidName { len } => {
                write!(f, "the stream's name has {len} bytes; use 1 to {MAX_STREAM_NAME_BYTES}")
            }
            StreamError::NameInUse { name } => {
                write!(f, "this node already listens to {name:?}; drop that listener, or choose another name")
            }
            StreamError::NotLive { node } => write!(f, "{node} is not a live member; look the member up again"),
            StreamError::NotListening { node, name } => {
                write!(f, "{} does not listen to {name:?}; its program must call listen first", node.name())
            }
            StreamError::BacklogFull { node, name } => {
                write!(f, "{} has not accepted its earlier streams for {name:?}; try again later", node.name())
            }
            StreamError::TooMany { node } => {
                write!(f, "{} has reached its limit of open streams; close some, or raise max_streams", node.name())
            }
            StreamError::Unsupported { node } => {
                write!(f, "{} has no streams: it is an Endpoint, or runs an older tidings; upgrade it", node.name())
            }
            StreamError::Aiocluster { node } => {
                write!(f, "{} is an aiocluster node, which has no streams", node.name())
            }
            StreamError::Failed { node, reason, .. } => {
                write!(f, "cannot open a stream to {} at {}: {reason}", node.name(), node.gossip_advertise_addr())
            }
            StreamError::Stopped => f.write_str("this node has stopped"),
        }
    }
}

impl error::Error for StreamError {}

/// For `?` in functions that also read and write. `io::Error::downcast` returns the original.
impl From<StreamError> for io::Error {
    fn from(error: StreamError) -> io::Error {
        let kind = match &error {
            StreamError::InvalidName { .. } => io::ErrorKind::InvalidInput,
            StreamError::NameInUse { .. } => io::ErrorKind::AddrInUse,
            StreamError::Unsupported { .. } | StreamError::Aiocluster { .. } => io::ErrorKind::Unsupported,
            StreamError::Failed { outcome: Outcome::TimedOut, .. } => io::ErrorKind::TimedOut,
            StreamError::NotListening { .. }
            | StreamError::BacklogFull { .. }
            | StreamError::TooMany { .. }
            | StreamError::Failed { outcome: Outcome::Refused, .. } => io::ErrorKind::ConnectionRefused,
            StreamError::NotLive { .. } | StreamError::Failed { .. } | StreamError::Stopped => {
                io::ErrorKind::NotConnected
            }
        };
        io::Error::new(kind, error)
    }
}
