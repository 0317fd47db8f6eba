//! The members of a list. They are stored in chunks, so that a list with one newer member shares most of the old one.

use std::fmt;
use std::ops::{Index, Range};
use std::sync::Arc;

use tidings_core::Member;

/// A new list copies one chunk, and a pointer to each. This length makes both equal at about 1,000 members.
const CHUNK: usize = 32;

#[derive(Clone, Default)]
pub(super) struct Members {
    chunks: Box<[Arc<[Arc<Member>]>]>,
    len: usize,
}

impl Members {
    pub(super) fn new(members: &[Arc<Member>]) -> Members {
        Members { chunks: members.chunks(CHUNK).map(Arc::from).collect(), len: members.len() }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn replace(&mut self, position: usize, member: Arc<Member>) {
        Arc::make_mut(&mut self.chunks[position / CHUNK])[position % CHUNK] = member;
    }

    #[inline]
    pub(super) fn iter(&self) -> MemberIter<'_> {
        MemberIter { members: self, positions: 0..self.len }
    }

    /// Returns each chunk with the position of its first member.
    #[inline]
    pub(super) fn chunks(&self) -> impl Iterator<Item = (usize, &[Arc<Member>])> {
        self.chunks.iter().enumerate().map(|(number, chunk)| (number * CHUNK, &**chunk))
    }
}

impl Index<usize> for Members {
    type Output = Member;

    #[inline]
    fn index(&self, position: usize) -> &Member {
        let member = self.chunks.get(position / CHUNK).and_then(|chunk| chunk.get(position % CHUNK));
        member.unwrap_or_else(|| out_of_bounds(position, self.len))
    }
}

#[cold]
fn out_of_bounds(position: usize, len: usize) -> ! {
    panic!("index out of bounds: the len is {len} but the index is {position}")
}

/// An iterator over members of a [`MemberList`](crate::MemberList).
#[derive(Clone)]
#[must_use = "an iterator that is dropped reads nothing"]
pub struct MemberIter<'a> {
    members: &'a Members,
    positions: Range<usize>,
}

impl<'a> Iterator for MemberIter<'a> {
    type Item = &'a Member;

    #[inline]
    fn next(&mut self) -> Option<&'a Member> {
        Some(&self.members[self.positions.next()?])
    }

    #[inline]
    fn nth(&mut self, position: usize) -> Option<&'a Member> {
        Some(&self.members[self.positions.nth(position)?])
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.positions.size_hint()
    }
}

impl DoubleEndedIterator for MemberIter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        Some(&self.members[self.positions.next_back()?])
    }
}

impl ExactSizeIterator for MemberIter<'_> {}

impl fmt::Debug for MemberIter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.clone()).finish()
    }
}
