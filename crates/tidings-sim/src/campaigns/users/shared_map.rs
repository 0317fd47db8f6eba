//! How programs use the shared map.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use tidings_driver::{SharedEntry, SharedError, SharedMap};

use super::check::PATIENCE;
use super::client::{Client, unique_value};
use super::handle::SharedEndpoint;
use super::{Guarantee, one_of, secs};
use crate::random::Random;
use crate::runtime::{Runtime, Simulated, elapsed};

/// The map of a process, as the checks read it.
pub(super) enum MapHandle {
    Cluster(SharedMap),
    Endpoint(SharedEndpoint),
}

impl MapHandle {
    pub(super) fn entries(&self) -> Vec<SharedEntry> {
        match self {
            MapHandle::Cluster(map) => map.entries(),
            MapHandle::Endpoint(endpoint) => endpoint.lock().shared_map().expect("it participates").entries(),
        }
    }

    pub(super) fn entry(&self, key: &str) -> Option<SharedEntry> {
        match self {
            MapHandle::Cluster(map) => map.entry(key),
            MapHandle::Endpoint(endpoint) => endpoint.lock().shared_map().expect("it participates").entry(key),
        }
    }

    pub(super) fn is_alone(&self) -> bool {
        match self {
            MapHandle::Cluster(map) => tidings_driver::internal::is_map_alone(map),
            MapHandle::Endpoint(endpoint) => endpoint.lock().shared_map().expect("it participates").replica.is_alone(),
        }
    }

    pub(super) fn set_aside(&self) -> Vec<SharedEntry> {
        match self {
            MapHandle::Cluster(map) => map.set_aside(),
            MapHandle::Endpoint(endpoint) => endpoint.lock().shared_map().expect("it participates").set_aside(),
        }
    }
}

/// A write that a program is about to make.
pub(super) struct SharedWrite {
    pub(super) key: String,
    /// `None` for a deletion.
    pub(super) value: Option<String>,
    pub(super) own_stamp: Option<u64>,
    /// The writer's wall clock.
    pub(super) unix_time: Duration,
    /// How many copies to wait for.
    pub(super) copies: Option<usize>,
}

impl SharedWrite {
    pub(super) fn draw(random: &mut Random, me: usize, number: u64) -> SharedWrite {
        let unix_time = Simulated::wall_clock().duration_since(UNIX_EPOCH).expect("the clock starts in 2026");
        let key = format!("key/{}", random.below(8));
        let value = Some(unique_value(me, number, one_of(random, [10, 10, 10, 5_000])));

        let (key, value, own_stamp) = match random.below(12) {
            0..4 => (key, None, None),
            4 | 5 => ("position".to_owned(), value, Some(random.below(elapsed().as_secs() + 1))),
            6 => ("key/0".to_owned(), value, Some(unix_time.as_secs() * 1_000_000)),
            _ => (key, value, None),
        };
        let copies = random.chance(0.5).then(|| one_of(random, [1, 1, 2, 3]));
        SharedWrite { key, value, own_stamp, unix_time, copies }
    }
}

pub(super) fn spawn(client: &mut Client) {
    let Ok(map) = client.node.shared_map() else { return };
    client.history.lock().note_participant(client.me, MapHandle::Cluster(map.clone()));
    Simulated::spawn(client.fork().keep_sharing(map.clone()));
    Simulated::spawn(client.fork().read_shared_changes(map));
}

impl Client {
    async fn keep_sharing(mut self, map: SharedMap) {
        if map.wait_until_open(Duration::MAX).await.is_err() {
            return;
        }
        self.history.lock().check_opened(self.me);

        for number in 0.. {
            self.sleep_up_to(self.habits.write_gap.min(secs(30))).await;
            let write = SharedWrite::draw(&mut self.random, self.me, number);
            if self.history.lock().is_too_close_to_flood(&write) {
                continue;
            }
            let held = map.entry(&write.key);
            let result = match (&write.value, write.own_stamp) {
                (None, _) => map.delete(&write.key),
                (Some(value), None) => map.set(&write.key, value),
                (Some(value), Some(stamp)) => map.set_stamped(&write.key, value, stamp),
            };
            let entry = match result {
                Ok(entry) => entry,
                Err(SharedError::Stopped) => return,
                Err(error) => return self.violate(Guarantee::SharedKeys, format_args!("cannot write: {error}")),
            };

            self.history.lock().check_shared_write(self.me, &write, held, &entry);
            if let Some(count) = write.copies {
                let began = elapsed();
                let result = map.wait_for_copies(&entry, count, PATIENCE).await;
                self.history.lock().check_shared_copies(self.me, began, entry, count, result);
            }
        }
    }

    async fn read_shared_changes(mut self, map: SharedMap) {
        let mut changes = map.changes("");
        let mut values = BTreeMap::new();
        loop {
            self.work().await;
            self.history.lock().note_shared_reading(self.me, Some(values.clone()));
            let change = changes.next().await;
            self.history.lock().note_shared_reading(self.me, None);

            let Some(change) = change else { return };
            match change.value {
                Some(value) => values.insert(change.key, value),
                None => values.remove(&change.key),
            };
        }
    }
}
