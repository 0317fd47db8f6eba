//! Values that only the process which made them may use.

use std::{mem, process};

use crate::error::Error;

/// Something with threads, which a fork of the process does not have. There it is neither used nor dropped: a drop would take
/// sockets out of the epoll set that the fork shares with its parent.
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
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        if self.process != process::id() {
            mem::forget(self.value.take());
        }
    }
}
