//! Tells a firewall that drops all TCP from a path that drops large packets. To the core, both are timeouts.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tidings_core::{Address, Outcome};

use crate::node::Shared;

const MAX_ADDRESSES: usize = 256;

/// The addresses whose last dial was given up before TCP had connected. Connecting takes only small packets, so the
/// path's MTU cannot be the cause.
#[derive(Debug, Default)]
pub(crate) struct Unconnected(Mutex<VecDeque<Address>>);

impl Unconnected {
    pub(crate) fn insert(&self, address: &Address) {
        let mut addresses = self.lock();
        if !addresses.contains(address) {
            addresses.truncate(MAX_ADDRESSES - 1);
            addresses.push_front(address.clone());
        }
    }

    pub(crate) fn remove(&self, address: &Address) {
        self.lock().retain(|other| other != address);
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Address>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    /// Returns why TCP to a member fails whatever the size of the packets, if it does.
    pub(crate) fn tcp_failure(&self, name: &str) -> Option<Outcome> {
        let member = self.read(|node, now| node.member(now, name))?;
        match member.failing_connections() {
            Some(outcome) if outcome != Outcome::TimedOut => Some(outcome),
            _ if self.unconnected.lock().contains(member.address()) => Some(Outcome::TimedOut),
            _ => None,
        }
    }
}
