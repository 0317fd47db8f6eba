//! Encodes a digest entry by entry, as long as there is space.

use alloc::vec::Vec;

use crate::basics::protobuf::{Fields, Sink};
use crate::wire::aiocluster::{NodeDigest, size, tag};

/// The encoded entries of a digest, starting with the sender's own.
#[derive(Clone, Debug, Default)]
pub(crate) struct EncodedDigest {
    entries: Vec<u8>,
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
        let entries = Vec::with_capacity((len * (others + 1)).min(room + len));
        let mut digest = EncodedDigest { entries, count: 0, partial: false };
        digest.push(own);
        digest
    }

    #[inline]
    pub(crate) fn push(&mut self, entry: &NodeDigest) {
        // Nearly every entry has a length prefix of one byte. Filling that in afterwards saves measuring the entry.
        let begin = self.entries.len();
        self.entries.head(tag::digest::NODE_DIGESTS, 0);
        let body = self.entries.len();
        entry.write(&mut self.entries);
        match u8::try_from(self.entries.len() - body) {
            Ok(len @ ..0x80) => self.entries[body - 1] = len,
            _ => {
                self.entries.truncate(begin);
                self.entries.nested(tag::digest::NODE_DIGESTS, entry);
            }
        }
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
        self.body_len()
    }
}

impl Fields for EncodedDigest {
    fn write(&self, out: &mut impl Sink) {
        out.raw(&self.entries);
        out.uint(tag::digest::PARTIAL, self.partial);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{entry, id};
    use crate::wire::aiocluster::Digest;

    #[test]
    fn cached_digest_entries_match_the_full_encoding() {
        // The id holds the name twice, and the heartbeat takes one byte or two.
        let entries =
            (1..200).chain([10_000]).flat_map(|len| [1, 200].map(|beat| entry(&id(&"n".repeat(len), 1), beat)));
        let digest = Digest { entries: entries.collect(), partial: true };
        for len in [127, 128, 255, 256] {
            assert!(digest.entries.iter().any(|entry| entry.body_len() == len), "no entry of {len} bytes");
        }
        let mut encoded = EncodedDigest::default().into_partial();
        digest.entries.iter().for_each(|entry| encoded.push(entry));
        assert_eq!((encoded.len(), encoded.to_vec()), (digest.body_len(), digest.to_vec()));
    }
}
