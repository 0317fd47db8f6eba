//! Counters of a node's activity.

use crate::basics::work::Work;
use crate::wire::aiocluster::MessageKind;

/// A node's counters since its start. They only grow, so use differences for rates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct Stats {
    /// Gossip rounds.
    pub rounds: u64,
    /// Exchanges that a round skipped, because `max_concurrent_gossip` exchanges were open, or because an earlier one
    /// with the same address was still waiting for its answer.
    pub exchanges_not_opened: u64,
    /// Exchanges that this node opened.
    pub exchanges_opened: u64,
    /// Exchanges opened to addresses that only other members have reported: nobody has answered there yet, and the node
    /// has not dialled from there. Seeds are not counted.
    pub dials_unproven: u64,
    /// Addresses that rounds skipped because earlier attempts failed and the next is not due yet. This includes
    /// addresses known only by second-hand reports, which are skipped when too many of them have failed.
    pub dials_deferred: u64,
    /// Addresses that were not dialled because `dial_allowed` excludes them, or the node has to stay on loopback.
    pub dials_refused: u64,
    /// Exchanges that this node accepted.
    pub exchanges_accepted: u64,
    /// Connections refused in `accept`, because a limit on accepted exchanges was reached.
    pub exchanges_refused: u64,
    /// Exchanges in either direction that ran to their regular end.
    pub exchanges_completed: u64,
    /// Exchanges in either direction that ended early: refused, timed out, rejected or aborted.
    pub exchanges_failed: u64,
    /// Packets sent in [`Dialect::Aiocluster`](crate::Dialect), by kind.
    pub packets_sent: PacketCounts,
    /// Valid packets received in [`Dialect::Aiocluster`](crate::Dialect), by kind.
    pub packets_received: PacketCounts,
    /// Bytes sent in packets, without length prefixes.
    pub bytes_sent: u64,
    /// Bytes received in packets, including rejected ones, without length prefixes.
    pub bytes_received: u64,
    /// The size of the largest packet sent, in bytes.
    pub max_packet_bytes_sent: u64,
    /// Rejected packets, by reason.
    pub rejected: RejectedCounts,
    /// Entries of valid packets that were skipped because they were malformed or exceeded a limit.
    pub entries_skipped: u64,
    /// Implausible versions and heartbeats that were ignored, because no node can have reached them.
    pub versions_refused: u64,
    /// New nodes that were ignored because `limits.max_nodes` was reached.
    pub nodes_refused: u64,
    /// Reports of new nodes that were ignored because these nodes had already ended.
    pub departed_ignored: u64,
    /// Packets from, or reports of, a node whose name belongs to another certificate.
    pub names_refused: u64,
    /// Reports of forgotten nodes that did not prove that the node is live.
    pub forgotten_ignored: u64,
    /// Key-values of this node that peers sent back to it. They are never applied.
    pub own_deltas_rejected: u64,
    /// Deltas that were ignored because they were out of date, or left a gap to the stored version.
    pub deltas_ignored: u64,
    /// Key-values applied from deltas.
    pub key_values_applied: u64,
    /// Times that a node's key-values were replaced completely, because tombstones since the stored version had been
    /// collected.
    pub resets: u64,
    /// Digests that were truncated to fit in a packet.
    pub digests_truncated: u64,
    /// Deltas of single nodes that were truncated for lack of space.
    pub deltas_truncated: u64,
    /// Times that this node gave its keys new versions, because peers held higher versions than it did.
    pub republished: u64,
    /// Writes of this node that another node has confirmed. Of writes in quick succession, only some are counted.
    pub writes_confirmed: u64,
    /// The total time from these writes to their confirmation, in microseconds.
    pub confirmation_micros: u64,
    /// Exchanges opened to check a node that did not answer, directly or through other nodes. Only in
    /// [`Dialect::Tidings`](crate::Dialect).
    pub probes: u64,
    /// Suspicions that this node raised itself. Only in [`Dialect::Tidings`](crate::Dialect).
    pub accusations: u64,
    /// Datagrams received.
    pub datagrams_received: u64,
    /// Questions in datagrams that were not answered, although the node at that address answered over a connection.
    pub datagrams_unanswered: u64,
    /// Detected pauses of this process.
    pub pauses: u64,
    /// Timers that ran at least 50 ms late. Only with [`Config::detect_lateness`](crate::Config::detect_lateness).
    pub timers_late: u64,
    /// Dials that were dropped after waiting for seconds: because this node was CPU-starved, because of
    /// `detection.probe_budget`, or because the member had not answered an earlier connection.
    pub dials_shed: u64,
    /// Connections that this node did not open because a link seemed full, and too many dials were unanswered. See
    /// [`Node::throttled_since`](crate::Node::throttled_since).
    pub dials_dropped: u64,
    /// Connections that this node asked its caller to open.
    pub connections_opened: u64,
    /// Exchanges that this node opened on a connection that it had kept.
    pub connections_reused: u64,
    /// Events emitted.
    pub events: u64,
    /// Events dropped, oldest first, because they were not drained in time.
    pub events_dropped: u64,
    /// Broadcasts and queries that were dropped because the inbox was full, or because too many came in their author's
    /// name. Each copy of the latter counts.
    pub broadcasts_dropped: u64,
    /// The work done for all inputs.
    pub work: Work,
    /// Ids that were ignored because they exceed `limits.decode.max_name_bytes`.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) long_names: u64,
    /// Connections and datagrams that were dropped because the node has to stay on loopback.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) sources_off_loopback: u64,
}

/// Packets by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct PacketCounts {
    /// Syn packets.
    pub syn: u64,
    /// SynAck packets.
    pub syn_ack: u64,
    /// Ack packets.
    pub ack: u64,
    /// BadCluster packets.
    pub bad_cluster: u64,
}

impl PacketCounts {
    pub(crate) fn count(&mut self, kind: MessageKind) {
        let count = match kind {
            MessageKind::Syn => &mut self.syn,
            MessageKind::SynAck => &mut self.syn_ack,
            MessageKind::Ack => &mut self.ack,
            MessageKind::BadCluster => &mut self.bad_cluster,
        };
        *count += 1;
    }

    /// The sum of all kinds.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.syn + self.syn_ack + self.ack + self.bad_cluster
    }
}

/// Rejected packets by reason; see [`Rejected`](crate::Rejected).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct RejectedCounts {
    /// The data was not a packet.
    pub malformed: u64,
    /// The packet belonged to another cluster.
    pub other_cluster: u64,
    /// The exchange expected a different message.
    pub unexpected_message: u64,
    /// The exchange was not open.
    pub unknown_exchange: u64,
    /// A different node answered than the one that was dialled.
    pub wrong_peer: u64,
    /// This node had dialled itself.
    pub own_packet: u64,
    /// The certificate did not match the node that the peer claimed to be, or the node's name was not its to use.
    pub wrong_name: u64,
}

impl RejectedCounts {
    /// The sum of all reasons.
    #[must_use]
    pub fn total(&self) -> u64 {
        let RejectedCounts {
            malformed,
            other_cluster,
            unexpected_message,
            unknown_exchange,
            wrong_peer,
            own_packet,
            wrong_name,
        } = *self;
        malformed + other_cluster + unexpected_message + unknown_exchange + wrong_peer + own_packet + wrong_name
    }
}
