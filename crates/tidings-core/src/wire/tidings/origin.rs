//! Who wrote the packet in a datagram, and when. The node checks this before it reads the rest.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::basics::id::Run;
use crate::basics::protobuf::{FIXED32, Sink};
use crate::basics::time::Instant;
use crate::wire::reader::{Value, read_fields, uint32};
use crate::wire::tidings::{Kind, Message, NodeHash, Packet, encode, tag};

/// The bytes that [`with_clock`] adds.
pub(crate) const CLOCK_LEN: usize = 6;

/// The fields of a packet that tell its sender and its age.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) sender: NodeHash,
    pub(crate) run: Run,
    pub(crate) counter: u64,
    /// For how long an opening message may be used.
    pub(crate) void_after: Duration,
    /// The sender's clock when it sent a question. Without it, only a token can date the question.
    pub(crate) clock_ms: Option<u32>,
}

impl Origin {
    /// Reads the fields without decoding the rest. Returns `None` if the packet is malformed, or has no sender or run.
    ///
    /// Revisions are not checked. A [bare packet](Origin::bare_packet) is never handled, so it may state any.
    pub(crate) fn of(packet: &[u8]) -> Option<Origin> {
        let mut sender = None;
        let mut run = None;
        let mut counter = 0;
        let mut void_after_ms = 0;
        let mut clock_ms = None;

        read_fields("TidingsPacketPb", packet, |tag, value| match (tag, value) {
            (tag::TIDINGS, Value::Bytes(body)) => read_fields("TidingsPb", body, |tag, value| {
                match (tag, value) {
                    (tag::message::SENDER, Value::Fixed64(hash)) => sender = Some(NodeHash(hash)),
                    (tag::message::RUN, Value::Varint(number)) => run = Run::new(uint32(number)),
                    (tag::message::COUNTER, Value::Varint(number)) => counter = number,
                    (tag::message::VOID_AFTER_MS, Value::Varint(ms)) => void_after_ms = uint32(ms),
                    _ => {}
                }
                Ok(())
            }),
            (tag::CLOCK_MS, Value::Fixed32(ms)) => {
                clock_ms = Some(ms);
                Ok(())
            }
            _ => Ok(()),
        })
        .ok()?;

        let void_after = Duration::from_millis(void_after_ms.into());
        Some(Origin { sender: sender?, run: run?, counter, void_after, clock_ms })
    }

    /// Returns the shortest packet with this sender and counter.
    pub(crate) fn bare_packet(self) -> Bytes {
        let message = Message::new(Kind::Probe, self.sender, self.run, self.counter);
        encode(&Packet { cluster_id: Default::default(), message })
    }
}

/// Returns `packet` with the sender's clock behind it.
pub(crate) fn with_clock(packet: &[u8], now: Instant) -> Vec<u8> {
    let mut stamped = Vec::with_capacity(packet.len() + CLOCK_LEN);
    let [a, b, c, d, ..] = now.as_millis().to_le_bytes();
    stamped.raw(packet);
    stamped.varint(u64::from(tag::CLOCK_MS) << 3 | FIXED32);
    stamped.raw(&[a, b, c, d]);
    stamped
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::tidings::{OutgoingExtras, Versions, encode_with};

    #[test]
    fn bare_packet_may_state_an_unsupported_revision() {
        let message =
            Message { revision: 1, lowest_revision: 1, ..Message::new(Kind::Probe, NodeHash(3), Run::FIRST, 9) };
        let origin = Origin::of(&encode(&Packet { cluster_id: "".into(), message }));
        assert_eq!(origin.map(|origin| (origin.sender, origin.counter)), Some((NodeHash(3), 9)));
    }

    #[test]
    fn trailing_clock_field_decodes_and_wraps() {
        let run = Run::new(7).unwrap();
        let message = Message { void_after_ms: 5_000, ..Message::new(Kind::Open, NodeHash(3), run, 9) };
        let packet =
            encode_with(&Packet { cluster_id: "".into(), message }, &Versions::NONE, &OutgoingExtras::default(), 0);
        let origin =
            Origin { sender: NodeHash(3), run, counter: 9, void_after: Duration::from_secs(5), clock_ms: None };
        assert_eq!(Origin::of(&packet), Some(origin));
        let stamped = with_clock(&packet, Instant::from_millis((1 << 32) + 12));
        assert_eq!(stamped.len(), packet.len() + CLOCK_LEN);
        assert_eq!(Origin::of(&stamped), Some(Origin { clock_ms: Some(12), ..origin }));
    }
}
