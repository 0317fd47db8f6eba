//! A load generator for the sharded store, which records acknowledged writes and failed calls.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use tidings_examples::sharded::Client;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

/// The number of keys that are written only once, before any fault, so that a later write cannot hide their loss.
const OLD_KEYS: usize = 400;
const WORKERS: usize = 4;

#[derive(Default)]
pub(crate) struct Record {
    pub(crate) calls: usize,
    /// The end time and error of each failed call. A stale read counts as a failure.
    pub(crate) failures: Vec<(Instant, String)>,
    stored: BTreeMap<String, String>,
}

pub(crate) struct Load {
    client: Client,
    record: Arc<Mutex<Record>>,
    running: watch::Sender<()>,
    workers: Vec<JoinHandle<()>>,
}

impl Load {
    pub(crate) async fn start(client: &Client) -> Load {
        let (record, (running, is_running)) = (Arc::<Mutex<Record>>::default(), watch::channel(()));
        for first in (0..OLD_KEYS).step_by(50) {
            join_all((first..first + 50).map(|key| write(client, &record, format!("old-{key}"), key))).await;
        }
        let worker = |worker| {
            let (client, record, is_running) = (client.clone(), Arc::clone(&record), is_running.clone());
            tokio::spawn(async move {
                for turn in (0..).take_while(|_| is_running.has_changed().is_ok()) {
                    let key = format!("new-{worker}-{}", turn % 100);
                    write(&client, &record, key.clone(), turn).await;
                    read(&client, &record, key).await;
                    read(&client, &record, format!("old-{}", (turn * WORKERS + worker) % OLD_KEYS)).await;
                    sleep(Duration::from_millis(20)).await;
                }
            })
        };
        let workers = (0..WORKERS).map(worker).collect();
        Load { client: client.clone(), record, running, workers }
    }

    /// Stops the load, and asserts that the store holds the last acknowledged value of every key.
    pub(crate) async fn finish(self) -> Record {
        drop(self.running);
        join_all(self.workers).await.into_iter().for_each(Result::unwrap);
        let record = std::mem::take(&mut *self.record.lock().unwrap());
        assert!(record.stored.len() >= OLD_KEYS, "only {} keys were stored", record.stored.len());
        for stored in Vec::from_iter(&record.stored).chunks(50) {
            let found = join_all(stored.iter().map(|(key, _)| self.client.get(key))).await;
            for ((key, value), found) in stored.iter().zip(found) {
                assert_eq!(found.unwrap().as_ref(), Some(*value), "{key} is lost");
            }
        }
        record
    }
}

async fn write(client: &Client, record: &Mutex<Record>, key: String, value: usize) {
    let result = client.put(&key, &value.to_string()).await;
    let mut record = record.lock().unwrap();
    record.calls += 1;
    match result {
        Ok(()) => _ = record.stored.insert(key, value.to_string()),
        Err(status) => {
            // The key may now have either value.
            record.stored.remove(&key);
            record.failures.push((Instant::now(), format!("put {key}: {status}")));
        }
    }
}

async fn read(client: &Client, record: &Mutex<Record>, key: String) {
    let result = client.get(&key).await;
    let mut record = record.lock().unwrap();
    record.calls += 1;
    match result {
        Ok(found) if record.stored.get(&key).is_none_or(|stored| Some(stored) == found.as_ref()) => {}
        wrong => record.failures.push((Instant::now(), format!("get {key}: {wrong:?}"))),
    }
}
