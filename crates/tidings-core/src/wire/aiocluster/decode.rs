//! Decodes and validates packets.

use crate::config::limits::DecodeLimits;
use crate::config::settings::ReportedSettings;
use crate::wire::DecodeError;
use crate::wire::aiocluster::entry::{DeltaReader, DigestReader, KnownIds};
use crate::wire::aiocluster::{Message, Packet, tag};
use crate::wire::aiocluster::{Subject, Subjects};
use crate::wire::claim::DialectClaim;
use crate::wire::reader::{Value, read_fields, read_packet, uint32};

/// A decoded packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// The packet, without invalid entries.
    #[doc(hidden)]
    pub packet: Packet,
    /// The number of skipped digest entries, node deltas and key-values, which were invalid or exceeded a limit.
    pub skipped_entries: usize,
}

/// Decodes a packet without its length prefix.
///
/// # Errors
///
/// Returns an error if the packet as a whole is invalid; ignore it then. Invalid entries are not errors, but are
/// skipped and counted. An entry is invalid if it has no node id, no advertised address, an empty name or host, a
/// port outside 1 to 65,535, a version or heartbeat above `i64::MAX`, an unknown status, a
/// value that exceeds a limit, or a node that already occurred in the digest.
///
/// A node delta ends before its first invalid key-value, for example one whose version does not increase. It then has
/// no `max_version`, because it may be incomplete. A digest that exceeds its limit is truncated and marked as
/// partial.
pub fn decode(bytes: &[u8], limits: &DecodeLimits) -> Result<Decoded, DecodeError> {
    decode_known(bytes, limits, &|_| None).map(|(decoded, _)| decoded)
}

/// Decodes a packet like [`decode`], and also returns the nodes that the digest's entries describe.
///
/// `known` looks up ids by their encoded form. Nearly all ids in a digest are already known, and so need not be built
/// again.
pub(crate) fn decode_known(
    bytes: &[u8],
    limits: &DecodeLimits,
    known: KnownIds<'_>,
) -> Result<(Decoded, Subjects), DecodeError> {
    let mut protocol_revision = 0;
    let mut settings = ReportedSettings::default();
    let mut dialect_changes = None;
    let mut aiocluster_heard_ms = None;
    let mut body: Option<Body> = None;

    let cluster_id = read_packet("PacketPb", bytes, limits, |tag, value| {
        match (tag, value) {
            (arm @ tag::packet::SYN..=tag::packet::BAD_CLUSTER, Value::Bytes(bytes)) => {
                // Protobuf's rule: the last arm of a oneof wins, and repeats of the same arm are merged.
                let merged = body.take().filter(|body| body.arm == arm);
                body.insert(merged.unwrap_or_else(|| Body::new(arm))).read(bytes, limits, known)?;
            }
            (tag::packet::PROTOCOL_REVISION, Value::Varint(revision)) => protocol_revision = uint32(revision),
            (tag::packet::GOSSIP_INTERVAL_MS, Value::Varint(millis)) => settings.gossip_interval_ms = uint32(millis),
            (tag::packet::SUSPICION_MS, Value::Varint(millis)) => settings.suspicion_ms = uint32(millis),
            (tag::packet::DEAD_NODE_GRACE_PERIOD_MS, Value::Varint(millis)) => settings.grace_ms = millis,
            (tag::packet::DIALECT_CHANGES, Value::Varint(changes)) => dialect_changes = Some(uint32(changes)),
            (tag::packet::AIOCLUSTER_HEARD_MS, Value::Varint(millis)) => aiocluster_heard_ms = Some(millis),
            _ => {}
        }
        Ok(())
    })?;

    let (message, subjects, skipped_entries) = body.ok_or(DecodeError::NoMessage)?.finish()?;
    let dialect = dialect_changes.map(|changes| DialectClaim { changes, aiocluster_heard_ms });
    let packet = Packet { cluster_id, protocol_revision, settings, dialect, message };
    Ok((Decoded { packet, skipped_entries }, subjects))
}

/// The part of the oneof's message that has been read so far.
struct Body {
    arm: u32,
    digest: DigestReader,
    delta: DeltaReader,
}

impl Body {
    fn new(arm: u32) -> Body {
        Body { arm, digest: DigestReader::default(), delta: DeltaReader::default() }
    }

    fn read(&mut self, bytes: &[u8], limits: &DecodeLimits, known: KnownIds<'_>) -> Result<(), DecodeError> {
        let (name, has_digest, has_delta) = match self.arm {
            tag::packet::SYN => ("SynPb", true, false),
            tag::packet::SYNACK => ("SynAckPb", true, true),
            tag::packet::ACK => ("AckPb", false, true),
            _ => ("BadClusterPb", false, false),
        };
        read_fields(name, bytes, |tag, value| {
            match (tag, value) {
                (tag::message::DIGEST, Value::Bytes(digest)) if has_digest => {
                    self.digest.read(digest, limits, known)?
                }
                (tag::message::DELTA, Value::Bytes(delta)) if has_delta => {
                    // The delta names the same strangers as the digest, so reuse their ids.
                    let in_digest = |encoded: &[u8]| Some((self.digest.stranger(encoded)?, Subject::Stranger));
                    self.delta.read(delta, limits, &|encoded| in_digest(encoded).or_else(|| known(encoded)))?;
                }
                _ => {}
            }
            Ok(())
        })
    }

    fn finish(self) -> Result<(Message, Subjects, usize), DecodeError> {
        let (delta, skipped_from_delta) = self.delta.finish();
        if self.arm == tag::packet::ACK {
            return Ok((Message::Ack { delta }, Subjects::default(), skipped_from_delta));
        }
        if self.arm == tag::packet::BAD_CLUSTER {
            return Ok((Message::BadCluster, Subjects::default(), 0));
        }
        let (digest, subjects, skipped_from_digest) = self.digest.finish()?;
        let message = match self.arm {
            tag::packet::SYN => Message::Syn { digest },
            _ => Message::SynAck { digest, delta },
        };
        Ok((message, subjects, skipped_from_digest + skipped_from_delta))
    }
}
