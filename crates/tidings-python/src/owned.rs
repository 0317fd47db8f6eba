//! Restricts a value to the process that created it.

use std::{mem, process};

use crate::error::Error;

/// Wraps a value that depends on threads, which a forked child lacks. In a child, access fails and the value is leaked,
/// because dropping it would remove sockets from the epoll set shared with the parent.
pub(crate) struct Owned<T> {
    process: u32,
    value: Option<T>,
}

impl<T> Owned<T> {
    pub(crate) fn new(value: T) -> Owned<T> {
        Owned { process: process::id(), value: Some(value) }
    }

    pub(crate) fn get(&self) -> Result<&T, Error> {
        self.value.as_ref().filter(|_| self.process == process::id()).ok_or_else(Error::forked)
    }

    /// Returns the value, or `None` in a forked child.
    pub(crate) fn into_inner(mut self) -> Option<T> {
        let is_own = self.process == process::id();
        self.value.take_if(|_| is_own)
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        if self.process != process::id() {
            mem::forget(self.value.take());
        }
    }
}
