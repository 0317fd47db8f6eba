//! The stored own keys, as the rest of the agent sees them. [`thread`] does the work.
//!
//! A changed value is on the disk before it is published. Renewals, expiries and edited settings change only the [`Table`] in
//! memory, and the file catches up in the background, so a full or slow disk withdraws no key.

mod thread;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use tidings_http::internal::Problem;
use tidings_tokio::internal::has_fetched_ended;
use tidings_tokio::{Cluster, Lifetime};
use tokio::sync::oneshot;
use tracing::{info, warn};

use self::thread::{KeyThread, Request};
use super::health::Health;
use super::keys_aside::{KeysAside, OldWrite};
use super::run::{Owner, Recorder};
use super::set_aside::{Aside, Reason};
use super::table::{Now, Table};
use super::writer::{self, FileWriter};
use crate::agent::Settings;
use crate::agent::writer::{Boxed, Publisher, Write, Written, lock};

/// What the file holds after its first commit.
pub(super) struct LoadedKeys {
    pub(super) file: FileWriter,
    pub(super) owner: Owner,
    pub(super) recorder: Recorder,
    pub(super) table: Table,
    pub(super) aside: KeysAside,
}

pub(super) struct KeyStore {
    shared: Arc<Shared>,
    queue: Sender<Request>,
}

struct Shared {
    publisher: Arc<Publisher>,
    /// Locked while a key is published, and never during I/O.
    memory: Mutex<Memory>,
    health: Health,
}

struct Memory {
    table: Table,
    aside: KeysAside,
    /// How many writes of each key wait for the disk. A renewal that overtook a deletion would be lost when that lands.
    waiting: BTreeMap<String, usize>,
    /// The keys of which the file may hold a write that was refused.
    in_doubt: BTreeSet<String>,
    /// Whether the node has learned of the cluster's members, including those that are stopped.
    knows_members: bool,
}

impl Memory {
    /// Publishes a write if the file needs no change for it. A lease is renewed even in doubt, or a full disk would end it.
    fn renew(&mut self, write: &Write, publisher: &Publisher) -> Option<Written> {
        let Write { key, value, lifetime } = write;
        let is_safe = *lifetime != Lifetime::Forever || !self.in_doubt.contains(key);
        (is_safe && self.table.is_renewal(key, value.as_deref()?, *lifetime)).then(|| {
            let now = Now::read();
            publisher.publish(write).inspect(|_| self.table.renew(key, now))
        })
    }

    /// Drops the keys of other directories whose agents turn out to be other members, and so no earlier runs of this one.
    fn drop_others_keys(&mut self, cluster: &Cluster) {
        self.knows_members = self.knows_members || has_fetched_ended(cluster);
        let own = cluster.id();
        let is_other = |name: &str| cluster.member(name).is_some_and(|it| it.address() != own.gossip_advertise_addr());
        let mut others = BTreeSet::from_iter(self.aside.iter().map(|(_, write)| &write.why));
        others.retain(|why| matches!(why, Reason::OtherDirectory { name, .. } if is_other(name)));
        let others = Vec::from_iter(others.into_iter().cloned());
        self.aside.remove(|write| others.contains(&write.why));
    }
}

impl KeyStore {
    pub(super) fn start(loaded: LoadedKeys, publisher: Arc<Publisher>) -> io::Result<KeyStore> {
        let LoadedKeys { file, owner, recorder, table, aside } = loaded;
        resume_lifetimes(&table, &publisher);

        let memory = Memory { table, aside, waiting: BTreeMap::new(), in_doubt: BTreeSet::new(), knows_members: false };
        let shared = Arc::new(Shared { publisher, memory: memory.into(), health: Health::of_own_keys() });
        let queue = writer::spawn("own-keys", KeyThread::new(Arc::clone(&shared), file, owner, recorder))?;
        Ok(KeyStore { shared, queue })
    }

    pub(super) fn health(&self) -> &Health {
        &self.shared.health
    }

    /// Stores a write, and then publishes it. So no member sees a change that a crash could undo. A renewal waits only for
    /// earlier writes of its key.
    pub(super) fn write(&self, write: Write) -> Boxed<Written> {
        let mut memory = lock(&self.shared.memory);
        if !memory.waiting.contains_key(&write.key)
            && let Some(renewed) = memory.renew(&write, &self.shared.publisher)
        {
            return Box::pin(async { renewed });
        }

        *memory.waiting.entry(write.key.clone()).or_default() += 1;
        let (answer, answered) = oneshot::channel();
        // If the thread has ended, this drops `answer`.
        let _ = self.queue.send(Request::Write(write, answer));
        Box::pin(async {
            let detail = "the writer of data_dir has ended; this is a defect, please report it";
            answered.await.unwrap_or_else(|_| Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "defect", detail)))
        })
    }

    /// Calls `publish`, and adopts the settings if it succeeds. Never waits for the disk.
    pub(super) fn reconfigure<E>(&self, settings: &Settings, publish: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let mut memory = lock(&self.shared.memory);
        publish()?;
        memory.table.configure(settings, Now::read());
        Ok(())
    }

    /// Returns whether edited settings have overridden a stored write, which would return with the old settings.
    pub(super) fn has_overridden(&self) -> bool {
        lock(&self.shared.memory).table.has_overridden()
    }

    /// Returns once the file has all that memory has, or with the reason why it has not.
    pub(super) async fn flush(&self) -> Result<(), String> {
        let (answer, answered) = oneshot::channel();
        let _ = self.queue.send(Request::Flush(answer));
        answered.await.unwrap_or_else(|_| Err("its writer has ended".to_owned()))
    }

    pub(super) fn set_aside(&self) -> Vec<Aside> {
        self.undecided(|key, write, _| Some(write.listed(key)))
    }

    /// Writes again what is set aside for these keys, or else for all that have no later write. Returns what it has restored.
    pub(super) async fn restore(&self, keys: Option<&BTreeSet<String>>) -> Result<Vec<Aside>, String> {
        let mut chosen = self.undecided(|key, write, table| {
            let is_latest = || table.stored(key).is_none_or(|row| row.written_ms < write.written_ms);
            keys.map_or_else(is_latest, |keys| keys.contains(key)).then(|| (write.listed(key), write.expires_ms))
        });
        chosen.sort_by(|(a, _), (b, _)| (&a.key, b.stamp).cmp(&(&b.key, a.stamp)));
        chosen.dedup_by(|(a, _), (b, _)| a.key == b.key);

        let now = Now::read();
        let write = |(aside, expires_ms): (Aside, Option<i64>)| {
            let left =
                |at: i64| Lifetime::For(Duration::from_millis(at.saturating_sub(now.unix_ms).max(1).unsigned_abs()));
            let lifetime = expires_ms.map_or(Lifetime::Forever, left);
            (self.write(Write { key: aside.key.clone(), value: aside.value.clone(), lifetime }), aside)
        };
        let (mut restored, mut refusal) = (Vec::new(), None);
        for (written, aside) in Vec::from_iter(chosen.into_iter().map(write)) {
            match written.await {
                Ok(_) => {
                    lock(&self.shared.memory).aside.note_write(&aside.key, aside.value.as_deref());
                    restored.push(aside);
                }
                Err(problem) => {
                    _ = refusal.get_or_insert_with(|| format!("{:?} was not: {}", aside.key, problem.detail()))
                }
            }
        }

        info!(values = restored.len(), "restored own keys on request");
        self.store_decision().await?;
        refusal.map_or(Ok(restored), |refusal| Err(format!("what is no longer listed was restored, but {refusal}")))
    }

    /// Drops all that is set aside, and returns it.
    pub(super) async fn discard(&self) -> Result<Vec<Aside>, String> {
        let discarded = self.set_aside();
        lock(&self.shared.memory).aside.remove(|_| true);
        info!(values = discarded.len(), "discarded stored own keys on request");
        self.store_decision().await.map(|()| discarded)
    }

    async fn store_decision(&self) -> Result<(), String> {
        self.flush().await.map_err(|cause| format!("the decision stands, but is not on the disk: {cause}"))
    }

    /// Visits the writes that are set aside. Whether those of other directories count is known only in the cluster.
    fn undecided<T>(&self, choose: impl Fn(&str, &OldWrite, &Table) -> Option<T>) -> Vec<T> {
        let mut memory = lock(&self.shared.memory);
        memory.drop_others_keys(&self.shared.publisher.cluster);

        let known = memory
            .aside
            .iter()
            .filter(|(_, it)| memory.knows_members || !matches!(it.why, Reason::OtherDirectory { .. }));
        known.filter_map(|(key, write)| choose(key, write, &memory.table)).collect()
    }
}

/// Gives the restored keys what is left of their lifetimes.
fn resume_lifetimes(table: &Table, Publisher { registrations, .. }: &Publisher) {
    for (key, deadline) in table.deadlines() {
        let Some(value) = registrations.get(key) else { continue };
        // The key may have expired since the node has started, and a lifetime cannot be zero.
        let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        if let Err(error) = registrations.set(key, &value, Lifetime::For(left)) {
            warn!(key, %error, "cannot restore the TTL of a key");
        }
    }
}
