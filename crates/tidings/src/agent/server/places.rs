//! Limits the number of connections, in total and per caller.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidings_tokio::core::internal::caller_network;

/// Counts connections against a total limit, of which one client may use half. Clones share their counts.
#[derive(Clone, Debug)]
pub(super) struct Places {
    most: usize,
    taken: Arc<Mutex<HashMap<IpAddr, usize>>>,
}

/// A connection slot, released on drop.
#[derive(Debug)]
pub(super) struct Place {
    places: Places,
    caller: IpAddr,
}

impl Places {
    pub(super) fn new(most: usize) -> Places {
        Places { most, taken: Arc::default() }
    }

    /// Reserves a slot for a client at `ip`. Returns `None` if the total limit or that client's limit is reached.
    pub(super) fn take(&self, ip: IpAddr) -> Option<Place> {
        let caller = caller_network(ip);
        let mut taken = self.lock();
        let its_own = taken.get(&caller).copied().unwrap_or(0);
        if taken.values().sum::<usize>() >= self.most || its_own >= self.most.div_ceil(2) {
            return None;
        }
        taken.insert(caller, its_own + 1);
        Some(Place { places: self.clone(), caller })
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<IpAddr, usize>> {
        self.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.places.lock();
        if let Some(count) = taken.get_mut(&self.caller) {
            *count -= 1;
            if *count == 0 {
                taken.remove(&self.caller);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_slots_are_limited_per_caller_and_overall() {
        let places = Places::new(4);
        let take = |ip: &str| places.take(ip.parse().unwrap());
        let mut held = vec![take("10.0.0.1").unwrap(), take("::ffff:10.0.0.1").unwrap()];
        assert!(take("10.0.0.1").is_none());
        held.extend([take("fd00::1").unwrap(), take("fd00::2").unwrap()]);
        assert!(take("10.0.0.2").is_none(), "the total limit is four");
        held.pop();
        held.pop();
        held.push(take("fd00::3").unwrap());
        held.push(take("fd00::4").unwrap());
        held.remove(0);
        assert!(take("fd00::5").is_none(), "addresses in one /64 count as one caller");
        drop(held);
        assert!(places.lock().is_empty());
    }
}
