//! Encodes a digest entry by entry, as long as there is space.

use crate::wire::aiocluster::encode::Writer;
use crate::wire::aiocluster::{Digest, NodeDigest};
use crate::wire::aiocluster::{size, tag};

/// The encoded entries of a digest, starting with the sender's own.
#[derive(Clone, Debug)]
pub(crate) struct EncodedDigest {
    entries: Writer,
    count: usize,
    partial: bool,
}

/// An estimate of how many bytes longer than the sender's own entry another entry may be.
const MAX_NUMBER_LEN: usize = 10;

impl EncodedDigest {
    /// Creates a digest with the sender's own entry. Reserves memory for `others` more entries, but for little more
    /// than `room` bytes.
    pub(crate) fn new(own: &NodeDigest, others: usize, room: usize) -> EncodedDigest {
        let len = size::node_digest_len(own) + MAX_NUMBER_LEN;
        let entries = Writer::with_capacity((len * (others + 1)).min(room + len));
        let mut digest = EncodedDigest { entries, count: 0, partial: false };
        digest.push(own);
        digest
    }

    pub(crate) fn push(&mut self, entry: &NodeDigest) {
        self.entries.node_digest(entry);
        self.count += 1;
    }

    /// Adds an entry if the digest then still fits in `budget` bytes. Returns whether it was added.
    pub(crate) fn push_within(&mut self, entry: &NodeDigest, budget: usize) -> bool {
        let fits = self.len() + size::node_digest_len(entry) <= budget;
        if fits {
            self.push(entry);
        }
        fits
    }

    /// Returns the number of entries.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Marks the digest as partial: the reader must not assume that the sender lacks the nodes missing from it.
    pub(crate) fn into_partial(self) -> EncodedDigest {
        EncodedDigest { partial: true, ..self }
    }

    /// Returns the length of the digest's body in bytes.
    pub(crate) fn len(&self) -> usize {
        size::digest_len(self.entries.len(), self.partial)
    }

    /// Writes the digest as a field: its entries, then the `partial` flag.
    pub(super) fn write_to(&self, out: &mut Writer) {
        out.nested(tag::message::DIGEST, self.len());
        out.copy(&self.entries, 0..self.entries.len());
        out.uint(tag::digest::PARTIAL, self.partial.into());
    }
}

impl From<&Digest> for EncodedDigest {
    fn from(digest: &Digest) -> EncodedDigest {
        let entries = Writer::with_capacity(digest.entries.iter().map(size::node_digest_len).sum());
        let mut encoded = EncodedDigest { entries, count: 0, partial: digest.partial };
        digest.entries.iter().for_each(|entry| encoded.push(entry));
        encoded
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;
    use crate::testing::{entry, id};
    use crate::wire::aiocluster::{self as wire, Envelope, Message, Outgoing};
    use alloc::vec::Vec;

    #[test]
    fn an_entry_longer_than_one_byte_can_say_has_a_longer_length() {
        for len in [60, 120, 130, 20_000] {
            let long = entry(&id(&"n".repeat(len / 2), 1), 1);
            let digest = Digest { entries: Vec::from([long.clone(), entry(&id("b", 1), 1)]), partial: false };
            let encoded = EncodedDigest::from(&digest);
            assert_eq!(encoded.len(), digest.entries.iter().map(size::node_digest_len).sum::<usize>());
            let envelope =
                Envelope { cluster_id: "c", protocol_revision: 1, settings: Settings::default(), dialect: None };
            let bytes = wire::encode_outgoing(envelope, Outgoing::Syn(&encoded));
            let limits = crate::DecodeLimits { max_name_bytes: len, ..Default::default() };
            assert_eq!(wire::decode(&bytes, &limits).unwrap().packet.message, Message::Syn { digest });
        }
    }
}
