//! The stored rows in memory, and what has become of them since. This module does no I/O.
//!
//! While the agent runs, lifetimes follow the monotonic clock. A row is stored again whenever its expiry by the wall
//! clock disagrees with that: after a renewal, a slow commit, or a step of the wall clock.
//!
//! A lapsed instance keeps its row with a lifetime of zero, which every version takes for expired.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use tidings_services::internal::keys::{is_drain, is_instance};
use tidings_tokio::Lifetime;
use tracing::info;

use super::SYNC_INTERVAL;
use super::store::{Changes, Row};
use crate::agent::Settings;
use crate::agent::start::Stored;

/// By how much a stored expiry may differ from the true one.
const TOLERANCE_MS: u64 = 100;

/// A reading of both clocks.
#[derive(Clone, Copy)]
pub(super) struct Now {
    instant: Instant,
    unix_ms: i64,
}

pub(super) struct Table {
    /// The entries that may need a commit without a write. The background visits only these.
    watched: BTreeMap<String, Entry>,
    /// The others: they have no lifetime, and the store is up to date on them.
    settled: BTreeMap<String, Entry>,
    /// The key-values in the settings.
    configured: BTreeMap<String, String>,
    /// From when a write takes the pending changes along again.
    next_scan: Instant,
}

pub(super) struct Entry {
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
        let entries = rows.into_iter().map(|row| {
            // If the clock was set back, at most the whole lifetime is left.
            let left = row.expires_ms.map(|expires| expires.saturating_sub(now.unix_ms.max(row.written_ms)));
            let deadline = left.map(|left| now.instant + duration(left));
            (row.key.clone(), Entry::new(row, deadline))
        });
        let (settled, watched) = entries.partition(|(_, entry)| entry.is_settled());
        Table { watched, settled, configured: BTreeMap::new(), next_scan: now.instant }
    }

    /// Adopts the settings. They override the writes to keys that were edited, or that now belong to a check. But a
    /// drain stays unless the settings now have another mode.
    pub(super) fn configure(&mut self, settings: &Settings, now: Now) {
        self.configured = settings.node.key_values.iter().cloned().collect();
        for (key, entry) in self.watched.iter_mut().chain(&mut self.settled).filter(|(_, entry)| !entry.is_overridden) {
            let is_checked = settings.checks.iter().any(|check| check.writes(key));
            let setting = self.configured.get(key);
            let drains = |value: &str| is_drain(key, value);
            if entry.value(now).is_some_and(drains) && setting.is_none_or(|setting| drains(setting)) {
                entry.setting = setting.cloned();
            }
            if is_checked || entry.setting.as_ref() != setting {
                info!(key, "the settings of this key were edited, so its stored change no longer applies");
                entry.is_overridden = true;
            }
        }
        self.watched.extend(self.settled.extract_if(.., |_, entry| !entry.is_settled()));
    }

    /// Returns whether any row sets a key or hides a setting.
    pub(super) fn has_keys(&self, now: Now) -> bool {
        self.entries().any(|(_, entry)| entry.value(now).is_some() || entry.stored.setting.is_some())
    }

    pub(super) fn has_overridden(&self) -> bool {
        self.watched.values().any(|entry| entry.is_overridden || entry.setting != entry.stored.setting)
    }

    /// Returns the writes that still apply, in the order of their keys.
    pub(super) fn restore(&self, now: Now) -> Vec<(String, Stored)> {
        let applying = self.entries().filter(|(_, entry)| !entry.is_overridden);
        let stored = |entry: &Entry| match entry.value(now) {
            Some(value) => Stored::Value(value.to_owned()),
            None if entry.is_missed() => Stored::Lapsed,
            None => Stored::Deleted,
        };
        let mut writes: Vec<_> = applying.map(|(key, entry)| (key.clone(), stored(entry))).collect();
        writes.sort_by(|(a, _), (b, _)| a.cmp(b));
        writes
    }

    pub(super) fn review_lapses(&mut self, is_expected: impl Fn(&str) -> bool, now: Now) {
        for (key, entry) in self.watched.iter_mut().filter(|(_, entry)| entry.value(now).is_none()) {
            entry.is_unmissed = !is_expected(key);
        }
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = (&str, Instant)> {
        let applying = self.watched.iter().filter(|(_, entry)| !entry.is_overridden);
        applying.filter_map(|(key, entry)| Some((key.as_str(), entry.deadline?)))
    }

    pub(super) fn stored(&self, key: &str) -> Option<&Row> {
        self.watched.get(key).or_else(|| self.settled.get(key)).map(|entry| &entry.stored)
    }

    /// Returns the entry that this write would only renew. It may have expired.
    pub(super) fn matching(&mut self, key: &str, value: &str, lifetime: Lifetime) -> Option<&mut Entry> {
        self.watched.get_mut(key).or_else(|| self.settled.get_mut(key)).filter(|entry| {
            !entry.is_overridden
                && entry.stored.value.as_deref() == Some(value)
                && entry.lifetime_ms() == lifetime_ms(lifetime)
        })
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
        self.watched.remove(key);
        self.settled.remove(key);
        if let Some(stored) = row {
            let mut entry = Entry::new(stored, None);
            entry.renew(now);
            self.insert(key.to_owned(), entry);
        }
    }

    /// Returns the changes that would bring the store up to date.
    pub(super) fn pending(&self, now: Now) -> Changes {
        let mut changes = Changes::new();
        for (key, entry) in &self.watched {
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
        changes
    }

    /// Returns the pending changes that a write takes along, since steady writes would keep them waiting. Finding them
    /// visits all watched rows, so only one write in each [`SYNC_INTERVAL`] gets any.
    pub(super) fn pending_for_write(&mut self, now: Now) -> Changes {
        if now.instant < self.next_scan {
            return Changes::new();
        }
        self.next_scan = now.instant + SYNC_INTERVAL;
        self.pending(now)
    }

    /// Notes that changes from [`pending`](Table::pending) are on the disk.
    pub(super) fn committed(&mut self, changes: Changes, now: Now) {
        for (key, row) in changes {
            let Some(mut entry) = self.watched.remove(&key) else { unreachable!("only a commit ends a watch") };
            match row {
                Some(row) if row.value.is_some() && row.expires_ms != Some(row.written_ms) => entry.stored = row,
                // The key was renewed while its expiry was being stored, so it is pending again.
                _ if entry.value(now).is_some() => {}
                Some(lapse) if lapse.value.is_some() => entry.stored = lapse,
                Some(deletion) => (entry.stored, entry.deadline) = (deletion, None),
                None => continue,
            }
            self.insert(key, entry);
        }
    }

    fn entries(&self) -> impl Iterator<Item = (&String, &Entry)> {
        self.watched.iter().chain(&self.settled)
    }

    fn insert(&mut self, key: String, entry: Entry) {
        let entries = if entry.is_settled() { &mut self.settled } else { &mut self.watched };
        entries.insert(key, entry);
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

    /// Starts the lifetime again.
    pub(super) fn renew(&mut self, now: Now) {
        self.is_unmissed = false;
        self.deadline = self.lifetime_ms().map(|lifetime| now.instant + duration(lifetime));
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

    const LIFETIME: Lifetime = Lifetime::For(Duration::from_secs(3));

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
    fn one_write_a_second_takes_the_pending_changes_along() {
        let (mut table, now) = start(5_000);
        table.matching("k", "v", LIFETIME).unwrap().renew(after(now, 500));
        let taken = [500, 501, 1_499, 1_500].map(|ms| table.pending_for_write(after(now, ms)).len());
        assert_eq!(taken, [1, 0, 0, 1]);
    }

    #[test]
    fn only_keys_with_a_lifetime_are_watched() {
        let now = Now { instant: Instant::now(), unix_ms: 5_000 };
        let lasting = Row { key: "a".into(), expires_ms: None, ..row(5_000) };
        let mut table = Table::new(vec![lasting, Row { setting: Some("s".into()), ..row(5_000) }], now);
        table.configured.insert("k".into(), "s".into());
        let watched = |table: &Table| table.watched.keys().cloned().collect::<Vec<_>>();
        assert_eq!(watched(&table), ["k"]);
        assert!(table.restore(now).iter().map(|(key, _)| key).eq(["a", "k"]));

        for (lifetime, expected) in [(LIFETIME, &["a", "k"][..]), (Lifetime::Forever, &["k"])] {
            table.replace("a", table.row_for("a", Some("v"), lifetime, now), now);
            assert_eq!(watched(&table), expected);
            assert!(table.matching("a", "v", lifetime).is_some());
            assert_eq!(table.restore(now).len(), 2);
        }

        // The expired key stays as a deletion, which hides its setting.
        let later = after(now, 4_000);
        table.committed(table.pending(later), later);
        assert!(watched(&table).is_empty());
        assert_eq!(table.stored("k").unwrap().value, None);
    }

    #[test]
    fn renewal_during_a_commit_is_stored_by_the_next() {
        // The commit stores an earlier renewal, or the expiry.
        for begins in [2_000, 4_500] {
            let (mut table, now) = start(5_000);
            table.matching("k", "v", LIFETIME).unwrap().renew(after(now, 1_000));
            let changes = table.pending(after(now, begins));

            let later = after(now, 5_000);
            table.matching("k", "v", LIFETIME).unwrap().renew(later);
            table.committed(changes, later);
            assert_eq!(table.pending(later)["k"], Some(row(10_000)));
        }
    }
}
