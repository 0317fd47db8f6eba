//! Deadlines: one for each key, found by key and in order of time.

use alloc::collections::{BTreeMap, BTreeSet};
use core::borrow::Borrow;
use core::time::Duration;

use crate::basics::compact;
use crate::basics::time::Instant;

/// A set of deadlines, at most one per key.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "record", serde(from = "BTreeMap<K, Instant>", into = "BTreeMap<K, Instant>"))]
pub(crate) struct Timers<K: Ord + Clone> {
    by_key: BTreeMap<K, Instant>,
    by_time: BTreeSet<(Instant, K)>,
}

impl<K: Ord + Clone> Default for Timers<K> {
    fn default() -> Timers<K> {
        Timers { by_key: BTreeMap::new(), by_time: BTreeSet::new() }
    }
}

impl<K: Ord + Clone> Timers<K> {
    /// Sets the key's deadline, replacing any previous one.
    pub(crate) fn set(&mut self, key: K, at: Instant) {
        if self.get(&key) != Some(at) {
            self.cancel(&key);
            self.by_time.insert((at, key.clone()));
            self.by_key.insert(key, at);
        }
    }

    /// Removes the key's deadline.
    pub(crate) fn cancel<Q: Ord + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        if let Some((key, at)) = self.by_key.remove_entry(key) {
            self.by_time.remove(&(at, key));
        }
    }

    /// Returns the key's deadline.
    pub(crate) fn get(&self, key: &K) -> Option<Instant> {
        self.by_key.get(key).copied()
    }

    /// Returns the earliest deadline and its key.
    pub(crate) fn first(&self) -> Option<&(Instant, K)> {
        self.by_time.first()
    }

    /// Returns the earliest deadline.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.first().map(|(at, _)| *at)
    }

    /// Removes and returns the earliest deadline and its key, if it is due by `now`.
    pub(crate) fn pop(&mut self, now: Instant) -> Option<(Instant, K)> {
        if self.next()? > now {
            return None;
        }
        let (at, key) = self.by_time.pop_first()?;
        self.by_key.remove(&key);
        Some((at, key))
    }

    /// Returns all deadlines with their keys, earliest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &(Instant, K)> {
        self.by_time.iter()
    }

    /// Makes all deadlines later by `time`.
    pub(crate) fn postpone(&mut self, time: Duration) {
        for at in self.by_key.values_mut() {
            *at += time;
        }
        self.by_time = compact::collect(self.by_key.iter().map(|(key, at)| (*at, key.clone())));
    }

    pub(crate) fn len(&self) -> usize {
        self.by_key.len()
    }
}

#[cfg(feature = "record")]
impl<K: Ord + Clone> From<BTreeMap<K, Instant>> for Timers<K> {
    fn from(by_key: BTreeMap<K, Instant>) -> Timers<K> {
        Timers { by_time: compact::collect(by_key.iter().map(|(key, at)| (*at, key.clone()))), by_key }
    }
}

#[cfg(feature = "record")]
impl<K: Ord + Clone> From<Timers<K>> for BTreeMap<K, Instant> {
    fn from(timers: Timers<K>) -> BTreeMap<K, Instant> {
        timers.by_key
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;

    #[test]
    fn timer_fires_once_at_its_latest_set_deadline() {
        let mut timers = Timers::default();
        for (key, at) in [("a", 5), ("b", 3), ("a", 2), ("c", 4), ("b", 3)] {
            timers.set(key, secs(at));
        }
        timers.cancel("c");
        assert_eq!((timers.len(), timers.next(), timers.get(&"b")), (2, Some(secs(2)), Some(secs(3))));
        assert_eq!(timers.pop(secs(1)), None);
        assert_eq!(
            [timers.pop(secs(9)), timers.pop(secs(9)), timers.pop(secs(9))],
            [Some((secs(2), "a")), Some((secs(3), "b")), None]
        );
    }
}
