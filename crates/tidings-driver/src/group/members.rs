//! The members of a list. They are stored in chunks, so that a list with one newer member shares most of the old one.

use std::ops::{Index, Range};
use std::sync::Arc;
use std::{fmt, mem, slice};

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
        MemberIter { front: [].iter(), rest: 0..self.len, members: self }
    }

    /// Returns the first of these positions that share a chunk.
    fn run(&self, positions: Range<usize>) -> &[Arc<Member>] {
        let Some(chunk) = self.chunks.get(positions.start / CHUNK) else { return &[] };
        let run = &chunk[positions.start % CHUNK..];
        &run[..run.len().min(positions.len())]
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
    /// The members before `rest`. Walking a slice is cheaper than finding each member's chunk.
    front: slice::Iter<'a, Arc<Member>>,
    rest: Range<usize>,
    members: &'a Members,
}

impl<'a> Iterator for MemberIter<'a> {
    type Item = &'a Member;

    #[inline]
    fn next(&mut self) -> Option<&'a Member> {
        if let Some(member) = self.front.next() {
            return Some(member);
        }
        self.front = self.members.run(self.rest.clone()).iter();
        self.rest.start += self.front.len();
        self.front.next().map(Arc::as_ref)
    }

    #[inline]
    fn nth(&mut self, position: usize) -> Option<&'a Member> {
        if position < self.front.len() {
            return self.front.nth(position).map(Arc::as_ref);
        }
        let skipped = mem::take(&mut self.front).len();
        Some(&self.members[self.rest.nth(position - skipped)?])
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        let len = self.front.len() + self.rest.len();
        (len, Some(len))
    }
}

impl DoubleEndedIterator for MemberIter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        match self.rest.next_back() {
            Some(position) => Some(&self.members[position]),
            None => self.front.next_back().map(Arc::as_ref),
        }
    }
}

impl ExactSizeIterator for MemberIter<'_> {}

impl fmt::Debug for MemberIter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.clone()).finish()
    }
}
