//! A Python function as the condition of a group or a stream of changes.
//!
//! The gossip thread never calls it. Readers do, and for groups and holds also the runtime's pool of blocking threads.

use std::mem;
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};
use std::task::Waker;

use pyo3::prelude::*;
use tidings_tokio::Member;

use crate::background::locked;
use crate::convert::{self, Zero};
use crate::owned::Owned;

/// The conditions that a node's own threads may call. Locked only under the GIL, and so never during a fork.
static POOLED: Mutex<Vec<Owned<Weak<Condition>>>> = Mutex::new(Vec::new());

/// Waits for the calls of pooled conditions that are under way, and prevents further ones.
pub(crate) fn close_all(py: Python<'_>) {
    let pooled = mem::take(&mut *locked(&POOLED));
    py.detach(|| {
        for condition in pooled.into_iter().filter_map(|condition| condition.into_inner()?.upgrade()) {
            *condition.is_open.write().unwrap_or_else(PoisonError::into_inner) = false;
        }
    });
}

pub(crate) struct Condition {
    /// Without a function, all members match, and the GIL is not needed.
    function: Option<Py<PyAny>>,
    zero: Zero,
    /// Locked for reading during each call.
    is_open: RwLock<bool>,
    failure: Mutex<Failure>,
}

/// An exception of the function, on its way to a reader.
#[derive(Default)]
struct Failure {
    error: Option<PyErr>,
    reader: Option<Waker>,
}

impl Condition {
    pub(crate) fn new(function: Option<Py<PyAny>>, zero: Zero) -> Arc<Condition> {
        Arc::new(Condition { function, zero, is_open: RwLock::new(true), failure: Mutex::default() })
    }

    /// Declares that the node's threads will call the condition, so that the interpreter's exit must wait for them.
    pub(crate) fn close_at_exit(self: &Arc<Self>, _: Python<'_>) {
        let mut pooled = locked(&POOLED);
        pooled.retain(|condition| condition.get().is_ok_and(|condition| condition.strong_count() > 0));
        pooled.push(Owned::new(Arc::downgrade(self)));
    }

    /// Calls the function. An exception counts as `false`, and is kept for [`take_error`](Condition::take_error).
    pub(crate) fn matches(&self, member: &Member) -> bool {
        let Some(function) = &self.function else { return true };
        let Some(_open) = self.is_open.try_read().ok().filter(|is_open| **is_open) else { return false };

        let call = |py: Python<'_>| function.bind(py).call1((convert::member(py, self.zero, member)?,))?.is_truthy();
        Python::try_attach(call).unwrap_or(Ok(false)).unwrap_or_else(|error| {
            self.fail(error);
            false
        })
    }

    fn fail(&self, error: PyErr) {
        let mut failure = locked(&self.failure);
        if failure.error.is_none() {
            failure.error = Some(error);
            failure.reader.iter().for_each(Waker::wake_by_ref);
        }
    }

    pub(crate) fn has_failed(&self) -> bool {
        locked(&self.failure).error.is_some()
    }

    /// Takes the first exception since the last call. The next one wakes `reader`.
    pub(crate) fn take_error(&self, reader: &Waker) -> Option<PyErr> {
        let mut failure = locked(&self.failure);
        failure.reader = Some(reader.clone());
        failure.error.take()
    }
}
