//! Why the node rejects a packet.

use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;

use crate::basics::id::{Address, NodeId};
use crate::basics::identity::CertificateNames;
use crate::wire::DecodeError;

/// Why a packet was rejected. Apart from counters, nothing has changed. The exchange has ended, so close the
/// connection.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rejected {
    /// The data is not a packet, or it exceeds `limits.decode.max_packet_bytes`.
    Malformed(DecodeError),
    /// The packet belongs to another cluster. If it was a Syn, the node answers with BadCluster.
    OtherCluster {
        /// The cluster id in the packet.
        cluster_id: Arc<str>,
    },
    /// The exchange expected a different message, for example an Ack came before a Syn.
    UnexpectedMessage {
        /// The message received: `Syn`, `SynAck`, `Ack` or `BadCluster`, or in the tidings dialect `Open`, `Probe`,
        /// `Answer` or `More`.
        got: &'static str,
    },
    /// The exchange is not open.
    UnknownExchange,
    /// A different node answered than the one that was dialled.
    WrongPeer {
        /// The address that was dialled.
        dialled: Address,
        /// The node that answered.
        got: NodeId,
    },
    /// This node dialled one of its own addresses. It answers a Syn, so that the dialling side notices, too. The node
    /// retries an IP address after some rounds, because it may also lead to others. For a host name, the caller
    /// should leave out the address that led here and may use the rest.
    OwnPacket,
    /// The peer's certificate does not contain the `tls_name` of the node that it claims to be.
    WrongName {
        /// The node that the peer claims to be.
        claimed_id: NodeId,
        /// The names in the certificate.
        held: Arc<CertificateNames>,
    },
    /// The peer's certificate matches its `tls_name`, but the node's name belongs to another certificate.
    NameTaken {
        /// The node that the peer claims to be.
        claimed_id: NodeId,
        /// The `tls_name` that owns the node's name.
        belongs_to: String,
    },
    /// The peer's name differs from its `tls_name`, and [`strict_node_names`](crate::Config::strict_node_names) is
    /// set.
    NodeNameMismatch {
        /// The node that the peer claims to be.
        claimed_id: NodeId,
    },
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Rejected::Malformed(error) => write!(f, "not a packet: {error}"),
            Rejected::OtherCluster { cluster_id } => write!(f, "the packet belongs to another cluster, {cluster_id:?}"),
            Rejected::UnexpectedMessage { got } => write!(f, "unexpected {got}"),
            Rejected::UnknownExchange => write!(f, "the exchange is not open"),
            Rejected::WrongPeer { dialled, got } => write!(f, "{got} answered at {dialled}"),
            Rejected::OwnPacket => write!(f, "this node dialled itself"),
            Rejected::WrongName { claimed_id, held } => match claimed_id.tls_name() {
                Some(tls_name) => write!(
                    f,
                    "the peer claims to be {claimed_id} with the tls_name {tls_name:?}, but its certificate holds {held}; issue \
                     a certificate with that name, or correct the node's tls_name"
                ),
                None => write!(
                    f,
                    "the peer claims to be {claimed_id} without a tls_name, which this cluster requires; its certificate \
                     holds {held}: set tls_name to one of these"
                ),
            },
            Rejected::NameTaken { claimed_id, belongs_to } => write!(
                f,
                "the peer claims to be {claimed_id} with the tls_name {:?}, but the node's name belongs to the certificate \
                 of {belongs_to:?}; rename the node, or forget the previous owner of the name",
                claimed_id.tls_name().unwrap_or_default()
            ),
            Rejected::NodeNameMismatch { claimed_id } => write!(
                f,
                "the peer claims to be {claimed_id} with the tls_name {:?}, but strict_node_names requires both names to be \
                 equal; rename the node",
                claimed_id.tls_name().unwrap_or_default()
            ),
        }
    }
}

impl core::error::Error for Rejected {}
