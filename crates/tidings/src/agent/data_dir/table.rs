//! The stored rows in memory, and what has become of them since. This module does no I/O.
//!
//! While the agent runs, lifetimes follow the monotonic clock. A row is stored again whenever its expiry by the wall
//! clock disagrees with that: after a renewal, a slow commit, or a step of the wall clock.
//!
//! A lapsed instance keeps its row with a lifetime of zero, which every version takes for expired.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use tidings_services::internal::keys::{is_drain, is_instance};
use tidings_tokio::Lifetime;
use tracing::info;

use super::keys_file::{Changes, Row};
use crate::agent::Settings;
use crate::agent::start::Stored;

/// By how much a stored expiry may differ from the true one.
const TOLERANCE_MS: u64 = 100;

/// A reading of both clocks.
#[derive(Clone, Copy)]
pub(super) struct Now {
    instant: Instant,
    pub(super) unix_ms: i64,
}

/// The background visits only the keys that were touched, and those whose lifetimes have ended.
pub(super) struct Table {
    entries: BTreeMap<Arc<str>, Entry>,
    /// The keys whose rows may need a commit without a write.
    touched: BTreeSet<Arc<str>>,
    /// The keys that have a lifetime, by its end.
    deadlines: BTreeSet<(Instant, Arc<str>)>,
    /// How the two clocks stood when all stored expiries were last checked.
    clocks: Now,
    /// The key-values in the settings.
    configured: BTreeMap<String, String>,
}

struct Entry {
    stored: Row,
    /// The end of the key's lifetime, if it has one.
    deadline: Option<Instant>,
    /// Whether the key's settings were edited after this write.
    is_overridden: bool,
    /// The setting that this write overrides. It differs from the stored one when a drain has outlasted an edit.
    setting: Option<String>,
    /// Whether its lifetime has ended, and the registry does not miss an instance by this key.
    is_unmissed: bool,
}

impl Now {
    pub(super) fn read() -> Now {
        Now { instant: Instant::now(), unix_ms: millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()) }
    }
}

impl Table {
    pub(super) fn new(rows: Vec<Row>, now: Now) -> Table {
        let (entries, touched, deadlines, configured) = Default::default();
        let mut table = Table { entries, touched, deadlines, clocks: now, configured };
        for row in rows {
            // If the clock was set back, at most the whole lifetime is left.
            let left = row.expires_ms.map(|expires| expires.saturating_sub(now.unix_ms.max(row.written_ms)));
            table.insert(Entry::new(row, left.map(|left| now.instant + duration(left))));
        }
        table
    }

    /// Adopts the settings. They override the writes to keys that were edited, or that now belong to a check. But a
    /// drain stays unless the settings now have another mode.
    pub(super) fn configure(&mut self, settings: &Settings, now: Now) {
        self.configured = settings.node.key_values.iter().cloned().collect();
        for (key, entry) in self.entries.iter_mut().filter(|(_, entry)| !entry.is_overridden) {
            let is_checked = settings.checks.iter().any(|check| check.writes(key));
            let setting = self.configured.get(&**key);
            let drains = |value: &str| is_drain(key, value);
            if entry.value(now).is_some_and(drains) && setting.is_none_or(|setting| drains(setting)) {
                entry.setting = setting.cloned();
            }
            if is_checked || entry.setting.as_ref() != setting {
                info!(key = &**key, "the settings of this key were edited, so its stored change no longer applies");
                entry.is_overridden = true;
            }
            if entry.is_overridden || entry.setting != entry.stored.setting {
                self.touched.insert(Arc::clone(key));
            }
        }
    }

    /// Returns the rows that set a key or hide a setting.
    pub(super) fn in_force(&self, now: Now) -> impl Iterator<Item = &Row> {
        self.entries.values().filter(move |entry| entry.is_in_force(now)).map(|entry| &entry.stored)
    }

    /// Removes the rows that are not `kept`, and returns those of them that were in force.
    pub(super) fn take_all_but(&mut self, is_kept: impl Fn(&Row) -> bool, now: Now) -> Vec<Row> {
        let keys =
            Vec::from_iter(self.entries.iter().filter(|(_, it)| !is_kept(&it.stored)).map(|(key, _)| Arc::clone(key)));
        let taken = keys.iter().filter_map(|key| self.remove(key));
        taken.filter(|entry| entry.is_in_force(now)).map(|entry| entry.stored).collect()
    }

    pub(super) fn has_overridden(&self) -> bool {
        let mut touched = self.touched.iter().filter_map(|key| self.entries.get(key));
        touched.any(|entry| entry.is_overridden || entry.setting != entry.stored.setting)
    }

    /// Returns the writes that still apply, in the order of their keys.
    pub(super) fn restore(&self, now: Now) -> Vec<(String, Stored)> {
        let applying = self.entries.iter().filter(|(_, entry)| !entry.is_overridden);
        let stored = |entry: &Entry| match entry.value(now) {
            Some(value) => Stored::Value(value.to_owned()),
            None if entry.is_missed() => Stored::Lapsed,
            None => Stored::Deleted,
        };
        applying.map(|(key, entry)| (key.to_string(), stored(entry))).collect()
    }

    /// Lets go of the lapsed instances that nobody misses. The others stay stored, so that a restart does not hide them.
    pub(super) fn review_lapses(&mut self, is_expected: impl Fn(&str) -> bool, now: Now) {
        for (_, key) in self.deadlines.iter().take_while(|(at, _)| *at <= now.instant) {
            self.entries.get_mut(key).into_iter().for_each(|entry| entry.is_unmissed = !is_expected(key));
        }
    }

    /// Returns the keys that have a lifetime with its end, earliest first.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = (&str, Instant)> {
        self.deadlines.iter().filter(|(_, key)| !self.entries[key].is_overridden).map(|(at, key)| (&**key, *at))
    }

    pub(super) fn stored(&self, key: &str) -> Option<&Row> {
        self.entries.get(key).map(|entry| &entry.stored)
    }

    /// Returns all rows as they were last stored.
    pub(super) fn rows(&self) -> Changes {
        self.entries.iter().map(|(key, entry)| (key.to_string(), Some(entry.stored.clone()))).collect()
    }

    /// Returns whether this write would only renew its key, which may have expired.
    pub(super) fn is_renewal(&self, key: &str, value: &str, lifetime: Lifetime) -> bool {
        self.entries.get(key).is_some_and(|entry| {
            !entry.is_overridden
                && entry.stored.value.as_deref() == Some(value)
                && entry.lifetime_ms() == lifetime_ms(lifetime)
        })
    }

    /// Starts a key's lifetime again.
    pub(super) fn renew(&mut self, key: &str, now: Now) {
        let Some(mut entry) = self.remove(key) else { return };
        entry.is_unmissed = false;
        entry.deadline = entry.lifetime_ms().map(|lifetime| now.instant + duration(lifetime));
        self.insert(entry);
    }

    /// Returns the row that stores a write. A deletion needs one only to hide a value in the settings.
    pub(super) fn row_for(&self, key: &str, value: Option<&str>, lifetime: Lifetime, now: Now) -> Option<Row> {
        let setting = self.configured.get(key).cloned();
        (value.is_some() || setting.is_some()).then(|| Row {
            key: key.to_owned(),
            value: value.map(str::to_owned),
            setting,
            written_ms: now.unix_ms,
            expires_ms: lifetime_ms(lifetime).map(|lifetime| now.unix_ms.saturating_add(lifetime)),
        })
    }

    /// Notes a write that is stored, and that was published at `now`.
    pub(super) fn replace(&mut self, key: &str, row: Option<Row>, now: Now) {
        self.remove(key);
        if let Some(stored) = row {
            self.insert(Entry::new(stored, None));
            self.renew(key, now);
        }
    }

    /// Returns the changes that would bring the store up to date.
    pub(super) fn pending(&mut self, now: Now) -> Changes {
        let expected_ms = self.clocks.unix_ms.saturating_add(millis(now.instant - self.clocks.instant));
        let has_stepped = expected_ms.abs_diff(now.unix_ms) > TOLERANCE_MS / 2;
        if has_stepped {
            self.clocks = now;
        }
        let due = self.deadlines.iter().take_while(|(at, _)| has_stepped || *at <= now.instant);
        self.touched.extend(due.map(|(_, key)| Arc::clone(key)));

        let mut changes = Changes::new();
        for entry in self.touched.iter().filter_map(|key| self.entries.get(key)) {
            let key = &entry.stored.key;
            if entry.is_overridden {
                changes.insert(key.clone(), None);
                continue;
            }
            let current = || Row { setting: entry.setting.clone(), ..entry.stored.clone() };
            if entry.setting != entry.stored.setting {
                changes.insert(key.clone(), Some(current()));
            }
            let (Some(deadline), Some(stored_ms)) = (entry.deadline, entry.stored.expires_ms) else { continue };

            let left = deadline.saturating_duration_since(now.instant);
            let expires_ms = now.unix_ms.saturating_add(millis(left));
            if left.is_zero() && entry.is_missed() {
                if entry.stored.written_ms != stored_ms {
                    changes.insert(key.clone(), Some(Row { written_ms: stored_ms, ..current() }));
                }
            } else if left.is_zero() {
                // As a deletion, the expiry holds whatever the clock says at the next start.
                changes.insert(key.clone(), self.row_for(key, None, Lifetime::Forever, now));
            } else if expires_ms.abs_diff(stored_ms) > TOLERANCE_MS {
                let written_ms = entry.stored.written_ms.saturating_add(expires_ms.saturating_sub(stored_ms));
                let row = Row { written_ms, expires_ms: Some(expires_ms), ..current() };
                changes.insert(key.clone(), Some(row));
            }
        }
        self.touched.retain(|key| changes.contains_key(&**key));
        changes
    }

    /// Notes that changes from [`pending`](Table::pending) are on the disk.
    pub(super) fn committed(&mut self, changes: Changes, now: Now) {
        for (key, row) in changes {
            let Some(mut entry) = self.remove(&key) else { continue };
            match row {
                Some(row) if row.value.is_some() && row.expires_ms != Some(row.written_ms) => entry.stored = row,
                // The key was renewed while its expiry was being stored, so it is pending again.
                _ if entry.value(now).is_some() => {}
                Some(lapse) if lapse.value.is_some() => entry.stored = lapse,
                Some(deletion) => (entry.stored, entry.deadline) = (deletion, None),
                None => continue,
            }
            self.insert(entry);
        }
    }

    fn insert(&mut self, entry: Entry) {
        self.remove(&entry.stored.key);
        let key: Arc<str> = entry.stored.key.as_str().into();
        self.deadlines.extend(entry.deadline.map(|at| (at, Arc::clone(&key))));
        if !entry.is_settled() {
            self.touched.insert(Arc::clone(&key));
        }
        self.entries.insert(key, entry);
    }

    fn remove(&mut self, key: &str) -> Option<Entry> {
        let (key, entry) = self.entries.remove_entry(key)?;
        self.touched.remove(&key);
        entry.deadline.inspect(|at| _ = self.deadlines.remove(&(*at, key)));
        Some(entry)
    }
}

impl Entry {
    fn new(stored: Row, deadline: Option<Instant>) -> Entry {
        Entry { setting: stored.setting.clone(), stored, deadline, is_overridden: false, is_unmissed: false }
    }

    fn is_settled(&self) -> bool {
        self.deadline.is_none() && !self.is_overridden && self.setting == self.stored.setting
    }

    /// Returns whether the end of its lifetime is the lapse of an instance.
    fn is_missed(&self) -> bool {
        !self.is_unmissed && self.stored.value.as_ref().is_some_and(|value| is_instance(&self.stored.key, value))
    }

    fn is_in_force(&self, now: Now) -> bool {
        self.value(now).is_some() || (!self.is_overridden && self.stored.value.is_none())
    }

    fn lifetime_ms(&self) -> Option<i64> {
        Some(self.stored.expires_ms?.saturating_sub(self.stored.written_ms))
    }

    fn value(&self, now: Now) -> Option<&str> {
        let applies = !self.is_overridden && self.deadline.is_none_or(|deadline| deadline > now.instant);
        self.stored.value.as_deref().filter(|_| applies)
    }
}

fn lifetime_ms(lifetime: Lifetime) -> Option<i64> {
    match lifetime {
        Lifetime::For(time) => Some(millis(time)),
        Lifetime::Forever | Lifetime::GracePeriod => None,
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

fn duration(millis: i64) -> Duration {
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(written_ms: i64) -> Row {
        Row {
            key: "k".into(),
            value: Some("v".into()),
            setting: None,
            written_ms,
            expires_ms: Some(written_ms + 3_000),
        }
    }

    fn start(unix_ms: i64) -> (Table, Now) {
        let now = Now { instant: Instant::now(), unix_ms };
        (Table::new(vec![row(5_000)], now), now)
    }

    fn after(now: Now, ms: i64) -> Now {
        Now { instant: now.instant + duration(ms), unix_ms: now.unix_ms + ms }
    }

    #[test]
    fn clock_set_back_never_exceeds_the_full_key_lifetime() {
        let left = [0, 6_000, 9_000].map(start).map(|(table, now)| table.deadlines().next().unwrap().1 - now.instant);
        assert_eq!(left.map(millis), [3_000, 2_000, 0]);
    }

    #[test]
    fn stored_expiry_follows_a_step_of_the_wall_clock() {
        for unix_ms in [0, 3_600_000] {
            let (mut table, now) = start(5_000);
            assert!(table.pending(after(now, 1_000)).is_empty());

            let stepped = Now { unix_ms, ..now };
            let changes = table.pending(stepped);
            assert_eq!(changes["k"], Some(row(unix_ms)));
            table.committed(changes, stepped);
            assert!(table.pending(stepped).is_empty());
        }
    }

    #[test]
    fn background_visits_only_the_keys_that_were_renewed_or_have_expired() {
        let now = Now { instant: Instant::now(), unix_ms: 5_000 };
        let long = |number| Row { key: format!("long-{number}"), expires_ms: Some(99_000), ..row(5_000) };
        let short = Row { setting: Some("s".into()), ..row(5_000) };
        let mut table = Table::new((0..1_000).map(long).chain([short]).collect(), now);
        table.configured.insert("k".into(), "s".into());
        assert!(table.pending(now).is_empty() && table.touched.is_empty());

        table.renew("long-7", after(now, 1_000));
        assert_eq!(table.touched.len(), 1);
        let later = after(now, 4_000);
        table.review_lapses(|key| key == "k" || panic!("{key} was visited"), later);
        let changes = table.pending(later);
        assert!(changes.keys().eq(["k", "long-7"]));

        // The expired key stays as a deletion, which hides its setting.
        table.committed(changes, later);
        assert!(table.pending(later).is_empty() && table.touched.is_empty());
        assert_eq!((&table.stored("k").unwrap().value, table.deadlines().count()), (&None, 1_000));
    }

    #[test]
    fn renewal_during_a_commit_is_stored_by_the_next() {
        // The commit stores an earlier renewal, or the expiry.
        for begins in [2_000, 4_500] {
            let (mut table, now) = start(5_000);
            table.renew("k", after(now, 1_000));
            let changes = table.pending(after(now, begins));

            let later = after(now, 5_000);
            table.renew("k", later);
            table.committed(changes, later);
            assert_eq!(table.pending(later)["k"], Some(row(10_000)));
        }
    }
}
