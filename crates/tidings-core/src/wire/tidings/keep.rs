//! The field with which two nodes keep a connection for further exchanges.

use core::time::Duration;

use bytes::Bytes;

use crate::basics::protobuf::Sink;
use crate::wire::reader::{Value, read_fields};
use crate::wire::tidings::tag;

/// Returns `packet` with the field. `idle` is the time since the sender last read a packet from the connection.
pub(crate) fn with_keep_field(packet: &[u8], idle: Duration) -> Bytes {
    let mut packet = packet.to_vec();
    packet.uint(tag::KEEP, u64::try_from(idle.as_millis()).unwrap_or(u64::MAX).saturating_add(1));
    packet.into()
}

/// Returns the idle time in a packet's field, if it has the field.
pub(crate) fn keep_field(packet: &[u8]) -> Option<Duration> {
    let mut idle = None;
    let _ = read_fields("TidingsPacketPb", packet, |tag, value| {
        if let (tag::KEEP, Value::Varint(value)) = (tag, value) {
            idle = value.checked_sub(1).map(Duration::from_millis);
        }
        Ok(())
    });
    idle
}
