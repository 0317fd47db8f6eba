//! Encodes packets.

use bytes::Bytes;

use crate::basics::id::Run;
use crate::basics::protobuf::{Fields, Sink};
use crate::config::settings::ReportedSettings;
use crate::reconcile::{Delta, NodeDelta};
use crate::state::ValueStatus;
use crate::wire::aiocluster::{Digest, EncodedDigest, Message, MessageKind, NodeDigest, Packet, tag};
use crate::wire::claim::DialectClaim;

/// Encodes a packet, without the length prefix used on streams (see [`frame`](crate::wire::frame)).
///
/// Fields are written in order of their numbers, as Python's protobuf does. The output is allocated once, with
/// exactly [`Packet::encoded_len`] bytes.
#[must_use]
pub fn encode(packet: &Packet) -> Bytes {
    Envelope::of(packet).to_vec().into()
}

/// A message to send. A node encodes its digest beforehand.
pub(crate) enum Outgoing<'a, D = EncodedDigest> {
    Syn(&'a D),
    SynAck(&'a D, &'a Delta),
    Ack(&'a Delta),
    BadCluster,
}

impl<D> Outgoing<'_, D> {
    pub(crate) fn kind(&self) -> MessageKind {
        match self {
            Outgoing::Syn(_) => MessageKind::Syn,
            Outgoing::SynAck(..) => MessageKind::SynAck,
            Outgoing::Ack(_) => MessageKind::Ack,
            Outgoing::BadCluster => MessageKind::BadCluster,
        }
    }
}

/// A packet to send: a message, and the fields about its sender.
pub(crate) struct Envelope<'a, D = EncodedDigest> {
    pub(crate) cluster_id: &'a str,
    pub(crate) message: Outgoing<'a, D>,
    pub(crate) protocol_revision: u32,
    pub(crate) settings: ReportedSettings,
    pub(crate) dialect: Option<DialectClaim>,
}

impl Envelope<'_, Digest> {
    pub(super) fn of(packet: &Packet) -> Envelope<'_, Digest> {
        let Packet { ref cluster_id, protocol_revision, settings, dialect, ref message } = *packet;
        let message = match message {
            Message::Syn { digest } => Outgoing::Syn(digest),
            Message::SynAck { digest, delta } => Outgoing::SynAck(digest, delta),
            Message::Ack { delta } => Outgoing::Ack(delta),
            Message::BadCluster => Outgoing::BadCluster,
        };
        Envelope { cluster_id, message, protocol_revision, settings, dialect }
    }
}

impl<D: Fields> Fields for Envelope<'_, D> {
    fn write(&self, out: &mut impl Sink) {
        let Envelope { cluster_id, ref message, protocol_revision, settings, dialect } = *self;
        let arm = match message {
            Outgoing::Syn(_) => tag::packet::SYN,
            Outgoing::SynAck(..) => tag::packet::SYNACK,
            Outgoing::Ack(_) => tag::packet::ACK,
            Outgoing::BadCluster => tag::packet::BAD_CLUSTER,
        };

        out.bytes(tag::packet::CLUSTER_ID, cluster_id.as_bytes());
        out.nested(arm, message);
        out.uint(tag::packet::PROTOCOL_REVISION, protocol_revision);
        out.uint(tag::packet::GOSSIP_INTERVAL_MS, settings.gossip_interval_ms);
        out.uint(tag::packet::SUSPICION_MS, settings.suspicion_ms);
        out.uint(tag::packet::DEAD_NODE_GRACE_PERIOD_MS, settings.grace_ms);
        out.optional(tag::packet::DIALECT_CHANGES, dialect.map(|dialect| dialect.changes.into()));
        out.optional(tag::packet::AIOCLUSTER_HEARD_MS, dialect.and_then(|dialect| dialect.aiocluster_heard_ms));
    }
}

impl<D: Fields> Fields for Outgoing<'_, D> {
    fn write(&self, out: &mut impl Sink) {
        if let Outgoing::Syn(digest) | Outgoing::SynAck(digest, _) = *self {
            out.nested(tag::message::DIGEST, digest);
        }
        if let Outgoing::SynAck(_, delta) | Outgoing::Ack(delta) = *self {
            out.nested(tag::message::DELTA, delta);
        }
    }
}

impl Fields for Digest {
    fn write(&self, out: &mut impl Sink) {
        for entry in &self.entries {
            out.nested(tag::digest::NODE_DIGESTS, entry);
        }
        out.uint(tag::digest::PARTIAL, self.partial);
    }
}

impl Fields for NodeDigest {
    #[inline]
    fn write(&self, out: &mut impl Sink) {
        out.raw(self.node_id.encoded_field());
        out.uint(tag::node_digest::HEARTBEAT, self.heartbeat);
        out.uint(tag::node_digest::LAST_GC_VERSION, self.last_gc_version);
        out.uint(tag::node_digest::MAX_VERSION, self.max_version);
        out.optional(tag::node_digest::COMPLETE_VERSION, self.complete_version);
        out.uint(tag::node_digest::RUN, self.run.map_or(0, Run::number));
        out.optional(tag::node_digest::RELEASED_VERSION, self.released_version);
        out.optional(tag::node_digest::SILENCE_MS, self.silence_ms);
    }
}

impl Fields for Delta {
    fn write(&self, out: &mut impl Sink) {
        for node_delta in &self.node_deltas {
            out.nested(tag::delta::NODE_DELTAS, node_delta);
        }
    }
}

impl Fields for NodeDelta {
    fn write(&self, out: &mut impl Sink) {
        let updates = self.key_values.iter();
        let key_values =
            updates.map(|of| KeyValue { key: &of.key, value: &of.value, version: of.version, status: of.status });
        write_node_delta(self, key_values, out);
    }
}

/// Writes a node delta with these key-values instead of its own.
pub(super) fn write_node_delta<'a>(
    delta: &NodeDelta,
    key_values: impl Iterator<Item = KeyValue<'a>>,
    out: &mut impl Sink,
) {
    out.raw(delta.node_id.encoded_field());
    out.uint(tag::node_delta::FROM_VERSION_EXCLUDED, delta.from_version_excluded);
    out.uint(tag::node_delta::LAST_GC_VERSION, delta.last_gc_version);
    for key_value in key_values {
        out.nested(tag::node_delta::KEY_VALUES, &key_value);
    }
    out.optional(tag::node_delta::MAX_VERSION, delta.max_version);
    out.optional(tag::node_delta::SENDER_COMPLETE_VERSION, delta.sender_complete_version);
    out.uint(tag::node_delta::RUN, delta.run.map_or(0, Run::number));
}

/// A borrowed key-value.
pub(super) struct KeyValue<'a> {
    pub(super) key: &'a str,
    pub(super) value: &'a str,
    pub(super) version: u64,
    pub(super) status: ValueStatus,
}

impl Fields for KeyValue<'_> {
    #[inline]
    fn write(&self, out: &mut impl Sink) {
        let status: u64 = match self.status {
            ValueStatus::Set => 0,
            ValueStatus::Deleted => 1,
            ValueStatus::DeleteAfterTtl => 2,
        };
        out.bytes(tag::key_value::KEY, self.key.as_bytes());
        out.bytes(tag::key_value::VALUE, self.value.as_bytes());
        out.uint(tag::key_value::VERSION, self.version);
        out.uint(tag::key_value::STATUS, status);
    }
}
