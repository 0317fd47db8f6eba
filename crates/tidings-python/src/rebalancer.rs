//! The native halves of a rebalancer and of its transfers.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use pyo3::prelude::*;

use crate::group::Placement;

/// A shard key, which Python gets back with the type that it had.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, FromPyObject, IntoPyObject)]
enum Key {
    Text(String),
    Bytes(Vec<u8>),
}

impl AsRef<[u8]> for Key {
    fn as_ref(&self) -> &[u8] {
        match self {
            Key::Text(text) => text.as_bytes(),
            Key::Bytes(bytes) => bytes,
        }
    }
}

/// No Python code runs under its lock, and the GIL is held throughout, so a fork never finds it locked.
#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Rebalancer(Mutex<tidings_tokio::Rebalancer<Key>>);

#[pymethods]
impl Rebalancer {
    #[new]
    fn new(batch: usize) -> Rebalancer {
        Rebalancer(Mutex::new(tidings_tokio::Rebalancer::new(batch)))
    }

    fn arrived(&self, key: Key, is_new: bool) {
        lock(&self.0).arrived(key, is_new);
    }

    fn remove(&self, key: Key) {
        lock(&self.0).remove(&key);
    }

    /// Returns each transfer with the name of its recipient, and its keys.
    fn poll(&self, placement: &Placement) -> Vec<(Transfer, String, Vec<Key>)> {
        let row = |transfer: tidings_tokio::Transfer<Key>| {
            let (recipient, keys) = (transfer.recipient().name().to_owned(), transfer.keys().to_vec());
            (Transfer(Mutex::new(Some(transfer))), recipient, keys)
        };
        lock(&self.0).poll(Instant::now(), &placement.0).into_iter().map(row).collect()
    }

    /// Returns the keys to drop, or `None` if the transfer has ended already.
    fn confirm(&self, transfer: &Transfer) -> Option<Vec<Key>> {
        let (transfer, mut dropped) = (lock(&transfer.0).take()?, Vec::new());
        lock(&self.0).confirm(transfer, |key| dropped.push(key.clone()));
        Some(dropped)
    }

    fn pending(&self) -> Vec<Key> {
        lock(&self.0).pending().cloned().collect()
    }

    fn is_handed_over(&self) -> bool {
        lock(&self.0).is_handed_over()
    }
}

#[pyclass(frozen, module = "tidings._native")]
pub(crate) struct Transfer(Mutex<Option<tidings_tokio::Transfer<Key>>>);

#[pymethods]
impl Transfer {
    /// Lets it fail, unless it was confirmed.
    fn end(&self) {
        lock(&self.0).take();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
