//! Matches the entries of a received digest with known nodes.

use alloc::vec::Vec;

use super::digest::{Digest, NodeDigest};

/// The node that a digest entry describes, from the reader's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// The node that reads the digest.
    Reader,
    /// The peer at this position in the reader's member table.
    Peer(usize),
    /// A node that the reader does not know.
    Stranger,
}

impl Subject {
    /// Returns the position in the member table, if the subject is a peer.
    pub(crate) fn position(self) -> Option<usize> {
        match self {
            Subject::Peer(position) => Some(position),
            Subject::Reader | Subject::Stranger => None,
        }
    }
}

/// The nodes that the entries of a digest describe. They are looked up once, while the digest is decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subjects {
    /// One subject per entry, in the digest's order.
    of_entries: Vec<Subject>,
    /// The index of the entry about the reader.
    reader: Option<usize>,
    /// One bit per peer, indexed by position. It is set if the digest has an entry for that peer.
    peers: Vec<u64>,
}

impl Subjects {
    pub(crate) fn reserve(&mut self, entries: usize) {
        self.of_entries.reserve(entries);
    }

    /// Records the subject of the next entry, unless an earlier entry describes the same node. Returns whether it is
    /// new. Strangers have no position to compare, so they always count as new.
    #[inline]
    pub(crate) fn push(&mut self, subject: Subject) -> bool {
        let number = self.of_entries.len();
        let is_new = match subject {
            Subject::Reader => {
                let is_new = self.reader.is_none();
                self.reader = self.reader.or(Some(number));
                is_new
            }
            Subject::Peer(position) => self.mark(position),
            Subject::Stranger => true,
        };
        if is_new {
            self.of_entries.push(subject);
        }
        is_new
    }

    /// Returns the size of the contents in bytes.
    pub(crate) fn bytes(&self) -> usize {
        size_of_val(&self.of_entries[..]) + size_of_val(&self.peers[..])
    }

    /// Sets the bit of the peer at this position. Returns `false` if it was already set.
    fn mark(&mut self, position: usize) -> bool {
        let word = position / 64;
        let bit = 1 << (position % 64);
        if self.peers.len() <= word {
            self.peers.resize(word + 1, 0);
        }
        let is_new = self.peers[word] & bit == 0;
        self.peers[word] |= bit;
        is_new
    }

    /// Returns whether the digest has an entry for the peer at this position.
    pub(crate) fn has_peer(&self, position: usize) -> bool {
        self.peers.get(position / 64).is_some_and(|word| word & (1 << (position % 64)) != 0)
    }

    /// Returns the number of entries about strangers.
    pub(crate) fn strangers(&self) -> usize {
        self.of_entries.iter().filter(|subject| **subject == Subject::Stranger).count()
    }

    /// Returns the subject of the entry at this index.
    pub(crate) fn of_entry(&self, number: usize) -> Subject {
        self.of_entries.get(number).copied().unwrap_or(Subject::Stranger)
    }

    /// Records that the stranger of entry `number` was added to the member table at `position`.
    pub(crate) fn admitted(&mut self, number: usize, position: usize) {
        self.mark(position);
        if let Some(subject) = self.of_entries.get_mut(number) {
            *subject = Subject::Peer(position);
        }
    }

    /// Returns the entry about the reader.
    pub(crate) fn entry_of_reader<'a>(&self, digest: &'a Digest) -> Option<&'a NodeDigest> {
        digest.entries.get(self.reader?)
    }
}
