//! Counts the work done for inputs. Unlike time, it is the same on every machine, so tests can bound it.
//!
//! Protocol: `work`.

use core::ops::{AddAssign, Sub};

/// The work that a node has done, in machine-independent steps.
///
/// An input of `n` bytes with an answer of `m` bytes has a [`total`](Work::total) of at most 256 KiB plus
/// `16 * (n + m)`, however much the node knows. This does not apply to timeouts, because each round looks at many
/// members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct Work {
    /// Entries visited: members, digest entries and key-values.
    pub visited: u64,
    /// Bytes read, written, copied or measured one by one.
    pub bytes: u64,
}

impl Work {
    /// The weight of a visited entry in bytes. A visit costs about one memory access, which loads a cache line of 64
    /// bytes.
    #[doc(hidden)]
    pub const VISIT_WEIGHT: u64 = 64;

    /// The fixed part of the work allowed for an input.
    #[doc(hidden)]
    pub const MAX_PER_INPUT: u64 = 256 << 10;

    /// The work allowed for each byte of an input and its answer.
    #[doc(hidden)]
    pub const MAX_PER_BYTE: u64 = 16;

    /// Visits and bytes combined into one number.
    #[must_use]
    pub fn total(self) -> u64 {
        self.visited.saturating_mul(Work::VISIT_WEIGHT).saturating_add(self.bytes)
    }

    /// The highest [`total`](Work::total) allowed for an input that has `bytes` bytes together with its answer.
    #[must_use]
    #[doc(hidden)]
    pub fn allowed(bytes: usize) -> u64 {
        Work::MAX_PER_INPUT.saturating_add(Work::MAX_PER_BYTE.saturating_mul(bytes as u64))
    }

    /// Counts visited entries.
    pub(crate) fn visit(&mut self, entries: usize) {
        self.visited += entries as u64;
    }

    /// Counts bytes that were read, written, copied or measured.
    pub(crate) fn touch(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }
}

impl AddAssign for Work {
    fn add_assign(&mut self, other: Work) {
        self.visited += other.visited;
        self.bytes += other.bytes;
    }
}

/// Returns the work done since `before`.
impl Sub for Work {
    type Output = Work;

    fn sub(self, before: Work) -> Work {
        Work { visited: self.visited.saturating_sub(before.visited), bytes: self.bytes.saturating_sub(before.bytes) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_counters_add_and_subtract() {
        let mut work = Work::default();
        work.visit(3);
        let before = work;
        work.visit(2);
        work.touch(10);
        let done = work - before;
        assert_eq!((done.visited, done.bytes, done.total()), (2, 10, 138));
        work += done;
        assert_eq!((work.visited, work.bytes), (7, 20));
        assert_eq!(Work::allowed(1_000), Work::MAX_PER_INPUT + 16_000);
    }
}
