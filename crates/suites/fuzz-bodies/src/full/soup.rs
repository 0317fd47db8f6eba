//! Generates protobuf messages that no encoder would write: any fields of any type, in any order, possibly repeated.
//!
//! Two decoders differ on such messages. Raw fuzzer bytes seldom get that far, because changing one length makes them
//! invalid protobuf.

use prost::Message;
use prost::encoding::encode_varint;

use super::generated::{AddressPb, NodeIdPb};

/// The deepest nesting of messages in the schema.
const MAX_DEPTH: usize = 7;

/// The numbers of the schema's fields.
const TAGS: [u8; 35] = [
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 100, 101,
    102, 103, 104, 105, 110,
];

/// Builds a protobuf message from `data`: two bytes select the next field and its type, and the following bytes give
/// its content.
pub(crate) fn soup(data: &[u8]) -> Vec<u8> {
    let mut open: Vec<(u8, Vec<u8>)> = vec![(0, Vec::new())];
    let mut rest = data;
    while let [tag, kind, behind @ ..] = rest {
        rest = behind;
        let tag = TAGS[usize::from(*tag) % TAGS.len()];
        let depth = open.len();
        let Some((_, message)) = open.last_mut() else { break };
        let argument = usize::from(kind >> 3);
        match kind & 7 {
            0 => varint(message, tag, argument as u64),
            1 => varint(message, tag, number(take(&mut rest, 8))),
            2 => {
                key(message, tag, 1);
                message.extend(number(take(&mut rest, argument % 9)).to_le_bytes());
            }
            3 => bytes(message, tag, take(&mut rest, argument)),
            4 => bytes(message, tag, &vec![tag; 32 * argument]),
            5 if depth < MAX_DEPTH => open.push((tag, Vec::new())),
            // Insert a valid node id, which random bytes would rarely form.
            6 => bytes(message, tag, &node_id(argument)),
            _ => close(&mut open),
        }
    }
    while open.len() > 1 {
        close(&mut open);
    }
    open.remove(0).1
}

fn close(open: &mut Vec<(u8, Vec<u8>)>) {
    if open.len() > 1
        && let Some((tag, body)) = open.pop()
        && let Some((_, message)) = open.last_mut()
    {
        bytes(message, tag, &body);
    }
}

fn take<'a>(rest: &mut &'a [u8], len: usize) -> &'a [u8] {
    let (taken, behind) = rest.split_at(len.min(rest.len()));
    *rest = behind;
    taken
}

fn number(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

fn node_id(number: usize) -> Vec<u8> {
    let gossip_advertise_addr = Some(AddressPb { host: "h".into(), port: 1 });
    NodeIdPb { name: format!("n{number}"), gossip_advertise_addr, ..NodeIdPb::default() }.encode_to_vec()
}

fn key(message: &mut Vec<u8>, tag: u8, wire_type: u64) {
    encode_varint(u64::from(tag) << 3 | wire_type, message);
}

fn varint(message: &mut Vec<u8>, tag: u8, value: u64) {
    key(message, tag, 0);
    encode_varint(value, message);
}

fn bytes(message: &mut Vec<u8>, tag: u8, value: &[u8]) {
    key(message, tag, 2);
    encode_varint(value.len() as u64, message);
    message.extend(value);
}
