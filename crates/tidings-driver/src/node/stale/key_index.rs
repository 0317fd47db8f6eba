//! Which members have published which keys, so that a group for one key need not read all members.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use tidings_core::Member;

/// The index is rebuilt when it has doubled, but not before it has grown by this many entries.
const MIN_GROWTH: usize = 1024;

/// The publishers of the keys under some prefixes.
///
/// An entry outlives the key's deletion and the member's restart, since a group that holds must see what became of a
/// former member. Only a rebuild drops entries.
#[derive(Default)]
pub(super) struct KeyIndex {
    /// The prefixes for which no entry is missing.
    prefixes: BTreeSet<String>,
    by_key: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    by_member: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    len: usize,
    rebuilt_len: usize,
}

impl KeyIndex {
    pub(super) fn covers(&self, key: &str) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }

    /// Stops indexing until the next rebuild.
    pub(super) fn invalidate(&mut self) {
        self.prefixes.clear();
    }

    pub(super) fn is_overgrown(&self) -> bool {
        !self.prefixes.is_empty() && self.len > self.rebuilt_len + self.rebuilt_len.max(MIN_GROWTH)
    }

    pub(super) fn insert(&mut self, member: &str, key: &str) {
        if !self.covers(key) || self.contains(member, key) {
            return;
        }
        let (member, key) = (Arc::<str>::from(member), Arc::<str>::from(key));
        self.by_key.entry(Arc::clone(&key)).or_default().insert(Arc::clone(&member));
        self.by_member.entry(member).or_default().insert(key);
        self.len += 1;
    }

    /// Indexes the keys and tombstones of `members`, and those of their former keys that are still observed.
    pub(super) fn rebuild(
        &mut self,
        prefixes: BTreeSet<String>,
        members: &[Member],
        is_observed: impl Fn(&str) -> bool,
    ) {
        let old = mem::replace(self, KeyIndex { prefixes, ..KeyIndex::default() });
        for member in members {
            let former = old.keys(member.name()).filter(|key| is_observed(key));
            for key in member.state.iter_all().map(|(key, _)| key).chain(former) {
                self.insert(member.name(), key);
            }
        }
        self.rebuilt_len = self.len;
    }

    pub(super) fn contains(&self, member: &str, key: &str) -> bool {
        self.by_member.get(member).is_some_and(|keys| keys.contains(key))
    }

    pub(super) fn keys(&self, member: &str) -> impl Iterator<Item = &str> {
        self.by_member.get(member).into_iter().flatten().map(|key| &**key)
    }

    pub(super) fn publishers(&self, key: &str) -> impl Iterator<Item = &Arc<str>> {
        self.by_key.get(key).into_iter().flatten()
    }
}
