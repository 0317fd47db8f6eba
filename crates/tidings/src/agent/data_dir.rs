//! The data directory: the members, the keys that were set or deleted through the API, and the shared keys, which
//! [`MapStore`] takes care of.
//!
//! A changed value is on the disk before it is published. Renewals, expiries and edited settings change only the
//! [`Table`] in memory, and the [`Store`] catches up in the background, so a full or slow disk withdraws no key.

mod database;
mod error;
mod former;
mod health;
mod history_file;
mod journal;
mod location;
mod map_file;
mod map_lost;
mod map_origin;
mod map_store;
mod ownership;
mod store;
mod table;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tidings_http::internal::{Diagnostics, MetricsOutput};
use tidings_services::internal::Warning;
use tidings_services::internal::registry::Registrations;
use tidings_tokio::Lifetime;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

pub(crate) use self::error::{DataError, OpenError};
use self::health::Health;
use self::history_file::HistoryFile;
use self::map_origin::MapOrigin;
pub(super) use self::map_store::MapStore;
use self::store::{Changes, Owner, Store};
use self::table::{Now, Table};
use super::Settings;
use super::start::Stored;
use super::writer::lock;

/// How often the store catches up, unless a key expires sooner.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);
/// The bounds of the pause between two commits in the background.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(10);
/// How long [`DataDir::flush`] waits for the disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// An open data directory. No other process can write to it meanwhile.
pub(super) struct DataDir {
    directory: Arc<Directory>,
    /// `None` if the agent has no shared keys. Their file is then left alone.
    map_store: Option<Arc<MapStore>>,
}

struct Directory {
    path: PathBuf,
    /// Locked before `table`, and from the choice of changes until the table knows of their commit. So an earlier
    /// state never overwrites a later one.
    store: Mutex<Store>,
    /// Locked while a key is published, and never during I/O.
    table: Mutex<Table>,
    health: Health,
    map_origin: MapOrigin,
    has_new_seeds: AtomicBool,
    /// The members of the last run are not expected back. See [`former::give_up_if_abandoned`].
    was_abandoned: bool,
    keys_left_behind: Option<Warning>,
}

fn owner(settings: &Settings) -> Owner {
    Owner { name: settings.node.name.clone(), cluster_id: settings.node.protocol.cluster_id.clone() }
}

impl DataDir {
    /// Opens the directory that the settings name, or the default one, and reads it. Changes no stored key.
    pub(super) fn open(settings: &Settings) -> Result<DataDir, OpenError> {
        let default_of = settings.data_dir.is_none().then(|| owner(settings));
        let refusal = |path, source| OpenError { path, default_of: default_of.clone(), source };

        let path = settings.data_dir.clone().map_or_else(|| location::default_for(&owner(settings)), Ok);
        let path = path.map_err(|error| refusal(None, error.into()))?;
        match (ownership::foreign_file(&path), DataDir::open_at(&path, settings)) {
            (Some(cause), Err(DataError::Io(_))) => Err(refusal(Some(path), DataError::OtherUser(cause))),
            (cause, opened) => {
                cause.inspect(|cause| warn!("data_dir {}: {cause}", path.display()));
                opened.map_err(|error| refusal(Some(path), error))
            }
        }
    }

    fn open_at(path: &Path, settings: &Settings) -> Result<DataDir, DataError> {
        let is_default = settings.data_dir.is_none();
        let under_other_ids = if is_default { location::under_other_ids(path) } else { Vec::new() };
        let is_new = !path.join(store::KEYS).exists();
        // Opening touches the lock.
        let idle_for = former::idle_for(path).filter(|_| is_default);
        let (store, rows) = Store::open(path, owner(settings))?;
        let now = Now::read();
        let mut table = Table::new(rows, now);

        // A node keeps its own keys when only its cluster id changes.
        if let Some(other) = store.other_owner().filter(|other| other.name != settings.node.name && table.has_keys(now))
        {
            return Err(DataError::OtherNode(other.clone()));
        }
        former::take_over(path, &store, &owner(settings))?;
        let was_abandoned = former::give_up_if_abandoned(path, idle_for);
        info!(path = %path.display(), "the agent keeps its state in data_dir");

        table.configure(settings, now);
        let health = Health::of_own_keys();
        let map_origin = MapOrigin::read(path);
        let directory = Arc::new(Directory {
            path: path.to_owned(),
            store: store.into(),
            table: table.into(),
            health,
            map_origin,
            has_new_seeds: false.into(),
            was_abandoned,
            keys_left_behind: is_new.then(|| former::keys_left_behind(&under_other_ids)).flatten(),
        });

        let open_map = || MapStore::open(Arc::clone(&directory), &settings.node.protocol.cluster_id, &under_other_ids);
        Ok(DataDir { map_store: settings.node.has_shared_map.then(open_map), directory })
    }

    /// Returns the file in which the node remembers its members.
    pub(super) fn members_file(&self) -> PathBuf {
        self.directory.path.join(store::MEMBERS)
    }

    /// Returns the file with the last instances of each service.
    pub(super) fn services_file(&self) -> PathBuf {
        self.directory.path.join(store::SERVICES)
    }

    pub(super) fn history_file(&self, settings: &Settings) -> Arc<HistoryFile> {
        HistoryFile::new(Arc::clone(&self.directory), owner(settings))
    }

    pub(super) fn map_store(&self) -> Option<Arc<MapStore>> {
        self.map_store.clone()
    }

    /// Returns the rule for `Builder::withhold_shared_map`. An agent without shared keys needs it too, since it may get
    /// them back after a move.
    pub(super) fn withhold_rule(&self) -> impl FnOnce(bool) -> bool + use<> {
        let directory = Arc::clone(&self.directory);
        move |has_new_seeds| {
            directory.has_new_seeds.store(has_new_seeds, Ordering::SeqCst);
            if has_new_seeds {
                directory.map_origin.mark_unverified();
            }
            directory.map_origin.is_unverified()
        }
    }

    /// Returns whether the node has started with none of its former seeds or members as a seed.
    pub(super) fn has_new_seeds(&self) -> bool {
        self.directory.has_new_seeds.load(Ordering::SeqCst)
    }

    pub(super) fn diagnostics(&self) -> &dyn Diagnostics {
        self
    }

    /// Returns the health of each file that the agent writes.
    fn health(&self) -> Vec<&Health> {
        let of_shared_keys = self.map_store.iter().map(|store| &store.health);
        [&self.directory.health].into_iter().chain(of_shared_keys).collect()
    }

    /// Returns the stored writes that still apply.
    pub(super) fn restore(&self) -> Vec<(String, Stored)> {
        lock(&self.directory.table).restore(Now::read())
    }

    /// Gives the restored keys what is left of their lifetimes.
    pub(super) fn resume(&self, registrations: &Registrations) {
        for (key, deadline) in lock(&self.directory.table).deadlines() {
            let Some(value) = registrations.get(key) else { continue };
            // The key may have expired since `restore`, and a lifetime cannot be zero.
            let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
            if let Err(error) = registrations.set(key, &value, Lifetime::For(left)) {
                warn!(key, %error, "cannot restore the TTL of a key");
            }
        }
    }

    /// Calls `publish` if this value is stored with a lifetime of this duration. Never waits for the disk.
    pub(super) fn renew<T, E>(
        &self,
        key: &str,
        value: &str,
        lifetime: Lifetime,
        publish: impl FnOnce() -> Result<T, E>,
    ) -> Option<Result<T, E>> {
        let mut table = lock(&self.directory.table);
        let entry = table.matching(key, value, lifetime)?;
        let now = Now::read();
        Some(publish().inspect(|_| entry.renew(now)))
    }

    /// Stores a new value, or a deletion, and then calls `publish`. So no member sees a change that a crash could
    /// undo. If `publish` fails, the stored change is taken back.
    pub(super) fn write<T, E>(
        &self,
        key: &str,
        value: Option<&str>,
        lifetime: Lifetime,
        publish: impl FnOnce() -> Result<T, E>,
    ) -> Result<Result<T, E>, DataError> {
        let mut store = lock(&self.directory.store);
        let mut table = lock(&self.directory.table);
        let previous = table.stored(key).cloned();
        let written = Now::read();

        // A row names the key's setting, so it is stored again if a reload has changed that during the commit.
        let mut stored = previous.clone();
        loop {
            let row = table.row_for(key, value, lifetime, written);
            if row == stored {
                break;
            }

            let mut changes = table.pending_for_write(Now::read());
            changes.insert(key.to_owned(), row.clone());
            drop(table);
            self.directory.health.observe(|| store.commit(&changes))?;

            changes.remove(key);
            table = lock(&self.directory.table);
            table.committed(changes, Now::read());
            stored = row;
        }

        let now = Now::read();
        let published = publish();
        if published.is_ok() {
            table.replace(key, stored, now);
        } else if stored != previous {
            drop(table);
            self.directory.health.observe(|| store.commit(&Changes::from([(key.to_owned(), previous)])))?;
        }
        Ok(published)
    }

    /// Calls `publish`, and adopts the settings if it succeeds. Never waits for the disk.
    pub(super) fn reconfigure<E>(&self, settings: &Settings, publish: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let mut table = lock(&self.directory.table);
        publish()?;
        table.configure(settings, Now::read());
        Ok(())
    }

    /// Lets the store catch up, again and again.
    pub(super) async fn keep_stored(&self, registrations: &Registrations) {
        loop {
            self.review_lapses(registrations);
            let began = Instant::now();
            // Regular jobs would keep the pool's threads from ending.
            if !self.is_current() || self.directory.health.needs_probe() {
                self.sync().await;
            }

            // Leave a slow disk to the writes for half of the time.
            let pause = began.elapsed().clamp(MIN_PAUSE, MAX_PAUSE);
            let next_expiry = lock(&self.directory.table).deadlines().map(|(_, at)| at).filter(|at| *at > began).min();
            let until_expiry = next_expiry.map_or(Duration::MAX, |at| at.saturating_duration_since(Instant::now()));
            sleep(until_expiry.min(SYNC_INTERVAL).max(pause)).await;
        }
    }

    /// Lets go of the lapsed instances that nobody misses. The others stay stored, so that a restart does not hide them.
    pub(super) fn review_lapses(&self, registrations: &Registrations) {
        lock(&self.directory.table).review_lapses(|key| registrations.is_expected(key), Now::read());
    }

    /// Flushes if edited settings have overridden a stored write, which would otherwise return with the old settings.
    pub(super) async fn settle(&self) {
        if lock(&self.directory.table).has_overridden() {
            self.flush().await;
        }
    }

    /// Stores the pending changes now, unless the disk is too slow.
    pub(super) async fn flush(&self) {
        if !self.is_current() && timeout(FLUSH_TIMEOUT, self.sync()).await.is_err() {
            warn!("data_dir has not caught up within {FLUSH_TIMEOUT:?}; the agent does not wait for it");
        }
    }

    fn is_current(&self) -> bool {
        lock(&self.directory.table).pending(Now::read()).is_empty()
    }

    async fn sync(&self) {
        let directory = Arc::clone(&self.directory);
        // A panic has been reported already.
        let _ = spawn_blocking(move || directory.sync()).await;
    }
}

impl Diagnostics for DataDir {
    fn notices(&self) -> Vec<Warning> {
        let of_files = self.health().into_iter().filter_map(Health::warning).chain(self.directory.map_origin.warning());
        of_files.chain(self.directory.keys_left_behind.clone()).collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        health::metrics(&self.health(), out)
    }
}

impl Directory {
    fn sync(&self) {
        let mut store = lock(&self.store);
        let changes = lock(&self.table).pending(Now::read());
        if changes.is_empty() && !self.health.needs_probe() {
            return;
        }

        // After a failure, the changes are still pending.
        if self.health.observe(|| store.commit(&changes)).is_ok() {
            lock(&self.table).committed(changes, Now::read());
        }
    }
}
