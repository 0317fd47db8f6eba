//! The list of nodes whose ports refuse connections. It is a field of the packet, outside the message. Older nodes skip
//! it.

use alloc::vec::Vec;

use crate::protobuf::Sink;
use crate::wire::reader::{Value, read_fields};
use crate::wire::tidings::{NodeHash, tag};

/// The maximum number of nodes in the list. Any further nodes are judged by their silence.
const MOST: usize = 8;

/// The list in one packet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Refusing<'a>(&'a [u8]);

impl<'a> Refusing<'a> {
    /// Finds the list in a packet that has been decoded.
    pub(crate) fn of(packet: &'a [u8]) -> Refusing<'a> {
        let mut found = Refusing::default();
        let _ = read_fields("TidingsPacketPb", packet, |tag, value| {
            if let (tag::REFUSING, Value::Bytes(hashes)) = (tag, value) {
                found = Refusing(hashes);
            }
            Ok(())
        });
        found
    }

    pub(crate) fn contains(self, node: NodeHash) -> bool {
        self.0.chunks_exact(8).take(MOST).any(|hash| hash == node.0.to_le_bytes())
    }

    pub(super) fn put(packet: &mut Vec<u8>, nodes: &[NodeHash]) {
        packet.packed(tag::REFUSING, nodes.iter().take(MOST).map(|node| node.0.to_le_bytes()));
    }
}
