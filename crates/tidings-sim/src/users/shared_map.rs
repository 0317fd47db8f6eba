//! The tasks of a program that use the shared map.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_driver::{SharedError, SharedMap};

use super::check::PATIENCE;
use super::client::{Client, unique_value};
use super::{Guarantee, one_of, secs};
use crate::runtime::{Runtime, Simulated, elapsed};

pub(super) fn spawn(client: &mut Client) {
    let Ok(map) = client.node.shared_map() else { return };
    client.history.lock().note_participant(client.me, map.clone());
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
            let key = format!("key/{}", self.random.below(8));
            let value = unique_value(self.me, number, one_of(&mut self.random, [10, 10, 10, 5_000]));
            let held = map.entry(&key);
            let (result, is_automatic) = match self.random.below(6) {
                0 | 1 => (map.delete(&key), true),
                2 => (map.set_stamped("position", &value, self.random.below(elapsed().as_secs() + 1)), false),
                _ => (map.set(&key, &value), true),
            };
            let entry = match result {
                Ok(entry) => entry,
                Err(SharedError::Stopped) => return,
                Err(error) => return self.violate(Guarantee::SharedKeys, format_args!("cannot write: {error}")),
            };

            if is_automatic && held.is_some_and(|held| held.stamp >= entry.stamp) {
                self.violate(Guarantee::SharedKeys, format_args!("did not overwrite {key:?}"));
            }
            self.history.lock().note_shared_write(self.me, &entry);
            if self.random.chance(0.5) {
                let (began, count) = (elapsed(), one_of(&mut self.random, [1, 1, 2, 3]));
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
