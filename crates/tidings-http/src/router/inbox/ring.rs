//! The latest messages by their sequence numbers, and all direct ones that no listener has read.

use std::collections::{BTreeMap, VecDeque};
use std::mem::take;
use std::time::Duration;

use axum::body::Bytes;
use tidings_tokio::Message;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The number of latest messages that are kept, and of unread direct ones from which further ones are refused.
const MAX_MESSAGES: usize = 4_096;
/// The same for the total size of their bodies.
const MAX_BYTES: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Ring {
    /// The messages with the sequence numbers from `dropped + 1` on.
    entries: VecDeque<Entry>,
    dropped: u64,
    bytes: usize,
    /// The unread direct messages that later ones have pushed out of `entries`.
    older: BTreeMap<u64, Entry>,
    unread: usize,
    unread_bytes: usize,
    pub(super) query_listeners: usize,
    pub(super) has_ended: bool,
}

pub(super) struct Entry {
    pub(super) from: String,
    pub(super) body: Bytes,
    pub(super) at_ms: u64,
    pub(super) kind: Kind,
}

pub(crate) enum Kind {
    Broadcast,
    /// Its sender was told that it arrived, so it waits for a listener until one has read it.
    Direct {
        is_read: bool,
    },
    /// `asker` is `None` once the query is answered.
    Query {
        until: Instant,
        asker: Option<Asker>,
    },
}

/// Where the answer to a query goes.
pub(crate) enum Asker {
    Member(Message),
    ThisNode(mpsc::Sender<Bytes>),
}

impl Kind {
    pub(crate) const NAMES: [&str; 3] = ["broadcast", "direct", "query"];

    pub(crate) fn query(time_left: Duration, asker: Asker) -> Kind {
        Kind::Query { until: Instant::now() + time_left, asker: Some(asker) }
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Kind::Broadcast => "broadcast",
            Kind::Direct { .. } => "direct",
            Kind::Query { .. } => "query",
        }
    }

    fn is_unread(&self) -> bool {
        matches!(self, Kind::Direct { is_read: false })
    }
}

impl Ring {
    pub(super) fn newest(&self) -> u64 {
        self.dropped + self.entries.len() as u64
    }

    /// Returns the number of direct messages that no listener has read.
    pub(super) fn unread(&self) -> usize {
        self.unread
    }

    /// Returns whether further direct messages must be refused.
    pub(super) fn is_full(&self) -> bool {
        self.unread >= MAX_MESSAGES || self.unread_bytes >= MAX_BYTES
    }

    pub(super) fn get(&mut self, sequence: u64) -> Option<&mut Entry> {
        match sequence.checked_sub(self.dropped + 1) {
            Some(index) => self.entries.get_mut(usize::try_from(index).ok()?),
            None => self.older.get_mut(&sequence),
        }
    }

    /// Returns the last of the dropped messages that directly follow `sequence`, or `sequence` if there is none.
    pub(super) fn gap_after(&self, sequence: u64) -> u64 {
        self.older.range(sequence + 1..).next().map_or(self.dropped.max(sequence), |(kept, _)| kept - 1)
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.bytes += entry.body.len();
        if entry.kind.is_unread() {
            self.unread += 1;
            self.unread_bytes += entry.body.len();
        }
        self.entries.push_back(entry);

        while (self.entries.len() > MAX_MESSAGES || self.bytes > MAX_BYTES)
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.body.len();
            self.dropped += 1;
            if oldest.kind.is_unread() {
                self.older.insert(self.dropped, oldest);
            }
        }
    }

    /// Empties the ring, and returns the unread direct messages, oldest first.
    pub(super) fn take_unread(&mut self) -> impl Iterator<Item = Entry> + use<> {
        (self.dropped, self.bytes, self.unread, self.unread_bytes) = (self.newest(), 0, 0, 0);
        take(&mut self.older).into_values().chain(take(&mut self.entries)).filter(|entry| entry.kind.is_unread())
    }

    /// Returns whether this was an unread direct message.
    pub(super) fn mark_read(&mut self, sequence: u64) -> bool {
        let Some(entry) = self.get(sequence).filter(|entry| entry.kind.is_unread()) else { return false };
        entry.kind = Kind::Direct { is_read: true };
        self.unread_bytes -= entry.body.len();
        self.unread -= 1;
        self.older.remove(&sequence);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(ring: &mut Ring, kind: Kind) {
        ring.push(Entry { from: "a".to_owned(), body: Bytes::from_static(b"body"), at_ms: 0, kind });
    }

    #[test]
    fn broadcasts_push_out_no_unread_message_and_do_not_fill_the_ring() {
        let mut ring = Ring::default();
        push(&mut ring, Kind::Broadcast);
        push(&mut ring, Kind::Direct { is_read: false });
        (0..MAX_MESSAGES + 2).for_each(|_| push(&mut ring, Kind::Broadcast));
        assert!(!ring.is_full() && ring.get(2).is_some());
        assert_eq!([0, 1, 2, 4, 5].map(|sequence| ring.gap_after(sequence)), [1, 1, 4, 4, 5]);

        assert_eq!([ring.mark_read(2), ring.mark_read(2), ring.mark_read(5)], [true, false, false]);
        assert_eq!((ring.gap_after(0), ring.unread, ring.unread_bytes), (4, 0, 0));
    }

    #[test]
    fn ring_is_full_of_unread_messages_until_one_is_read() {
        let mut ring = Ring::default();
        for _ in 0..MAX_MESSAGES {
            assert!(!ring.is_full());
            push(&mut ring, Kind::Direct { is_read: false });
        }
        assert!(ring.is_full() && ring.mark_read(1) && !ring.is_full());
    }
}
