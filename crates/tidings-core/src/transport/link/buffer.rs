//! A queue of bytes that can be read into.

use alloc::vec::Vec;

/// The bytes in `storage[start..end]`. The rest of the storage stays initialised, so it is not cleared for each read.
#[derive(Default)]
pub(super) struct Buffer {
    storage: Vec<u8>,
    start: usize,
    end: usize,
}

impl Buffer {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.storage[self.start..self.end]
    }

    /// Returns room for `len` more bytes.
    pub(super) fn space(&mut self, len: usize) -> &mut [u8] {
        if self.start > 0 {
            self.storage.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.storage.len() < self.end + len {
            self.storage.resize(self.end + len, 0);
        }
        &mut self.storage[self.end..self.end + len]
    }

    /// Allocates room for `len` more bytes, and no more than that.
    pub(super) fn reserve(&mut self, len: usize) {
        self.storage.reserve_exact((self.bytes().len() + len).saturating_sub(self.storage.len()));
    }

    /// Like [`Buffer::space`], but allocates no more than it returns.
    pub(super) fn exact_space(&mut self, len: usize) -> &mut [u8] {
        self.reserve(len);
        self.space(len)
    }

    /// The number of bytes that fit without an allocation.
    pub(super) fn capacity(&self) -> usize {
        self.storage.len()
    }

    /// Appends the first `count` bytes of [`Buffer::space`].
    pub(super) fn advance(&mut self, count: usize) {
        self.end = self.end.saturating_add(count).min(self.storage.len());
    }

    pub(super) fn extend(&mut self, bytes: &[u8]) {
        self.space(bytes.len()).copy_from_slice(bytes);
        self.advance(bytes.len());
    }

    pub(super) fn consume(&mut self, count: usize) {
        debug_assert!(count <= self.bytes().len());
        self.start += count;
    }

    /// Moves as many bytes as fit to `target`, and returns their number.
    pub(super) fn move_to(&mut self, target: &mut [u8]) -> usize {
        let count = target.len().min(self.bytes().len());
        target[..count].copy_from_slice(&self.bytes()[..count]);
        self.consume(count);
        count
    }

    /// Frees the storage if it is unused and longer than `max_len` bytes.
    pub(super) fn shrink(&mut self, max_len: usize) {
        if self.bytes().is_empty() && self.storage.len() > max_len {
            *self = Buffer::default();
        }
    }
}
