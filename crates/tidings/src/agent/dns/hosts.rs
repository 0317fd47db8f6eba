//! The addresses of the host names that members publish.
//!
//! A CNAME would not do: a name can have only one, and glibc does not follow it. So the agent asks its own host's
//! resolver, in the background. It looks up only what members publish, and never a name from a query.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::agent::monitor::look_up;

/// The most lookups at a time. Each occupies a thread.
pub(super) const MAX_LOOKUPS: usize = 16;
/// The most names that are kept. Further ones count as failed.
const MAX_HOSTS: usize = 16_384;
/// A name is looked up again at its first use after this time. The old addresses serve meanwhile.
const REFRESH: Duration = Duration::from_secs(10);
/// The same for a name without an address.
const RETRY: Duration = Duration::from_secs(1);
/// A name is dropped after this time without a use, and within twice that time.
const MAX_IDLE: Duration = Duration::from_secs(60);

/// Returns no address if the name does not exist, and `None` if the name servers fail. It may block.
type Resolve = dyn Fn(&str) -> Option<Vec<IpAddr>> + Send + Sync;

/// What is known of a host name.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Host {
    /// The first lookup is under way.
    Pending,
    /// No lookup has had an answer.
    Failed,
    /// The last answer, which is empty if the name does not exist.
    Resolved(Arc<[IpAddr]>),
}

pub(super) struct Hosts {
    resolve: Box<Resolve>,
    lookups: Semaphore,
    table: Mutex<Table>,
}

struct Table {
    entries: HashMap<String, Entry>,
    swept: Instant,
}

struct Entry {
    host: Host,
    used: Instant,
    /// When to look the name up again. `None` during a lookup.
    due: Option<Instant>,
    unresolved_since: Option<Instant>,
}

impl Hosts {
    pub(super) fn of_system() -> Arc<Hosts> {
        Hosts::new(Box::new(|name| look_up(name).ok()))
    }

    fn new(resolve: Box<Resolve>) -> Arc<Hosts> {
        let table = Mutex::new(Table { entries: HashMap::new(), swept: Instant::now() });
        Arc::new(Hosts { resolve, lookups: Semaphore::new(MAX_LOOKUPS), table })
    }

    /// Returns what is known of `name`, and starts a lookup if one is due.
    pub(super) fn get(self: &Arc<Self>, name: &str) -> Host {
        let now = Instant::now();
        let mut table = self.lock(now);

        if !table.entries.contains_key(name) && table.entries.len() < MAX_HOSTS {
            let entry = Entry { host: Host::Pending, used: now, due: Some(now), unresolved_since: None };
            table.entries.insert(name.to_owned(), entry);
        }
        let Some(entry) = table.entries.get_mut(name) else { return Host::Failed };

        entry.used = now;
        if entry.due.take_if(|due| *due <= now).is_some() {
            tokio::spawn(Arc::clone(self).refresh(name.to_owned()));
        }
        entry.host.clone()
    }

    /// Returns the names in use that have no address, and for how long that has been so.
    pub(super) fn unresolved(&self) -> Vec<(String, Duration)> {
        let now = Instant::now();
        let table = self.lock(now);
        table.entries.iter().filter_map(|(name, entry)| Some((name.clone(), now - entry.unresolved_since?))).collect()
    }

    async fn refresh(self: Arc<Self>, name: String) {
        let _permit = self.lookups.acquire().await;
        let (hosts, wanted) = (Arc::clone(&self), name.clone());
        let answer = spawn_blocking(move || (hosts.resolve)(&wanted)).await.ok().flatten();

        let now = Instant::now();
        if let Some(entry) = self.lock(now).entries.get_mut(&name) {
            entry.record(answer, now);
        }
    }

    /// Locks the table, and now and then drops its idle names.
    fn lock(&self, now: Instant) -> MutexGuard<'_, Table> {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        if now >= table.swept + MAX_IDLE {
            table.entries.retain(|_, entry| entry.due.is_none() || now < entry.used + MAX_IDLE);
            table.swept = now;
        }
        table
    }
}

impl Entry {
    fn record(&mut self, answer: Option<Vec<IpAddr>>, now: Instant) {
        match answer {
            Some(addresses) => self.host = Host::Resolved(addresses.into()),
            None if self.host == Host::Pending => self.host = Host::Failed,
            // Failing name servers must not unlist a healthy service.
            None => {}
        }

        if matches!(&self.host, Host::Resolved(addresses) if !addresses.is_empty()) {
            self.due = Some(now + REFRESH);
            self.unresolved_since = None;
        } else {
            self.due = Some(now + RETRY);
            self.unresolved_since.get_or_insert(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use tokio::time::sleep;

    use super::*;

    const IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));

    #[test]
    fn last_addresses_outlive_failing_name_servers_but_not_the_name() {
        let now = Instant::now();
        let mut entry = Entry { host: Host::Pending, used: now, due: None, unresolved_since: None };
        let mut record = |answer| {
            entry.record(answer, now);
            (entry.host.clone(), entry.unresolved_since.is_some())
        };

        assert_eq!(record(None), (Host::Failed, true));
        assert_eq!(record(Some(vec![IP])), (Host::Resolved([IP].into()), false));
        assert_eq!(record(None), (Host::Resolved([IP].into()), false));
        assert_eq!(record(Some(Vec::new())), (Host::Resolved([].into()), true));
    }

    #[tokio::test]
    async fn slow_name_has_one_lookup_and_is_dropped_when_idle() {
        let (answer, answers) = channel();
        let answers = Mutex::new(answers);
        let hosts = Hosts::new(Box::new(move |_| answers.lock().unwrap().recv().ok()));

        for _ in 0..100 {
            assert_eq!(hosts.get("slow"), Host::Pending);
        }
        assert_eq!(Arc::strong_count(&hosts), 2, "one task refers to the table");
        assert_eq!(hosts.lock(Instant::now() + MAX_IDLE).entries.len(), 1, "a lookup keeps its entry");

        answer.send(vec![IP]).unwrap();
        while hosts.get("slow") == Host::Pending {
            sleep(Duration::from_millis(1)).await;
        }
        assert_eq!(hosts.get("slow"), Host::Resolved([IP].into()));
        assert!(hosts.lock(Instant::now() + 2 * MAX_IDLE).entries.is_empty());
    }

    #[tokio::test]
    async fn names_beyond_the_limit_fail_at_once() {
        let hosts = Hosts::new(Box::new(|_| None));
        for number in 0..MAX_HOSTS {
            assert_eq!(hosts.get(&number.to_string()), Host::Pending);
        }
        assert_eq!(hosts.get("one-more"), Host::Failed);
    }
}
