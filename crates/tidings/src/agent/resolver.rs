//! The system's resolver with a memory of its last answers, for checks and for the DNS server.
//!
//! A name is looked up when it is used, and now and then in case the name servers fail. It occupies at most one thread.

#![cfg_attr(not(feature = "dns"), allow(dead_code, reason = "only the DNS server uses published names"))]

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dns_lookup::{AddrInfoHints, LookupErrorKind, SockType, getaddrinfo};
use tokio::net::TcpSocket;
use tokio::sync::{Semaphore, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

/// The most lookups at a time, besides those for checks.
pub(super) const MAX_LOOKUPS: usize = 16;
/// Beyond this number of names, further published ones stay unknown.
const MAX_NAMES: usize = 16_384;
/// How long a check waits for a lookup. The lookup goes on, and its answer serves the next probe.
const MAX_CHECK_WAIT: Duration = Duration::from_millis(500);
/// The same for DNS queries. Many clients ask again after a second.
const MAX_QUERY_WAIT: Duration = Duration::from_millis(750);
/// A published name is looked up again at its first use after this time.
const REFRESH: Duration = Duration::from_secs(10);
/// The same for a name without an address.
const RETRY: Duration = Duration::from_secs(1);
/// Queries wait for that lookup if the last result is this old. So those for a busy name never wait.
const STALE: Duration = Duration::from_secs(15);
/// How long addresses outlive the answer that their name does not exist. That answer proves little: with
/// `hosts: files dns myhostname`, glibc also gives it when the name servers fail.
const KEEP_DENIED: Duration = Duration::from_hours(1);
/// A name counts as in use for this time. After that, it is dropped if the table is full.
const IN_USE: Duration = Duration::from_mins(1);
/// An unused name is dropped after this time.
const MAX_IDLE: Duration = Duration::from_hours(24);

/// A published name that no query uses is looked up again after this time, or after [`IN_USE`] if that got no answer.
const REFRESH_UNUSED: Duration = Duration::from_hours(1);

/// Looks up a name. It may block.
type LookUp = dyn Fn(&str) -> Result<Vec<IpAddr>, Failure> + Send + Sync;

/// Why a lookup gave no address.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Failure {
    /// The name does not exist, as far as the system's resolver can tell.
    Denied,
    NameServers(String),
    Resources(String),
}

/// What is known of a host name.
#[derive(Clone, Debug, Default)]
pub(super) struct Host {
    /// The result of the last lookup that succeeded, however old.
    pub(super) last_addresses: Arc<[IpAddr]>,
    /// The last addresses of an IP version that lookups no longer yield, and since when. If the name servers fail for
    /// one version, the system's resolver reports success with the other.
    missing: Option<(Arc<[IpAddr]>, Instant)>,
    /// Why the last lookup failed, and since when lookups have failed.
    pub(super) failure: Option<(Failure, Instant)>,
    /// The first denial since the last success.
    pub(super) denied_since: Option<Instant>,
    lookup_began: Option<Instant>,
    lookup_ended: Option<Instant>,
}

impl Host {
    /// Returns the addresses to use: none if the name does not exist, and `None` if that is unknown.
    pub(super) fn addresses(&self, now: Instant) -> Option<Arc<[IpAddr]>> {
        match self.denied_since {
            Some(since) if now >= since + KEEP_DENIED => Some(Arc::default()),
            None if self.last_addresses.is_empty() => None,
            _ => Some(match self.recently_missing(now) {
                Some((missing, _)) => self.last_addresses.iter().chain(&**missing).copied().collect(),
                None => Arc::clone(&self.last_addresses),
            }),
        }
    }

    fn recently_missing(&self, now: Instant) -> Option<&(Arc<[IpAddr]>, Instant)> {
        self.missing.as_ref().filter(|(_, since)| now < *since + KEEP_DENIED)
    }

    /// Returns since when lookups have failed, for both IP versions or for one.
    fn failing_since(&self, now: Instant) -> Option<Instant> {
        self.failure.as_ref().map(|(_, since)| *since).or(self.recently_missing(now).map(|(_, since)| *since))
    }

    /// Returns the last addresses of an IP version that is missing, each with whether it is still recent enough to trust.
    pub(super) fn missing_addresses(&self, now: Instant) -> impl Iterator<Item = (IpAddr, bool)> {
        let is_recent = self.recently_missing(now).is_some();
        self.missing.iter().flat_map(move |(ips, _)| ips.iter().map(move |ip| (*ip, is_recent)))
    }

    pub(super) fn has_address(&self, now: Instant) -> bool {
        self.addresses(now).is_some_and(|addresses| !addresses.is_empty())
    }

    /// Returns whether a DNS query should wait for the lookup that is under way.
    pub(super) fn is_pending(&self, now: Instant) -> bool {
        let is_stale = |began| self.lookup_ended.is_none_or(|ended| ended + STALE <= began);
        self.lookup_began.is_some_and(|began| is_stale(began) && now < began + MAX_QUERY_WAIT)
    }

    fn is_due(&self, now: Instant) -> bool {
        self.lookup_ended.is_none_or(|ended| now >= ended + if self.has_address(now) { REFRESH } else { RETRY })
    }

    fn is_due_unused(&self, now: Instant) -> bool {
        let pause = if self.addresses(now).is_some() { REFRESH_UNUSED } else { IN_USE };
        self.lookup_ended.is_none_or(|ended| now >= ended + pause)
    }

    pub(super) fn record(&mut self, result: Result<Vec<IpAddr>, Failure>, now: Instant) {
        match result {
            Ok(addresses) => {
                let is_missing = |old: &IpAddr| addresses.iter().all(|new| new.is_ipv4() != old.is_ipv4());
                let lost: Arc<[IpAddr]> = self.last_addresses.iter().copied().filter(is_missing).collect();
                let earlier = self.missing.take().filter(|(earlier, _)| earlier.iter().all(is_missing));
                let missing = if lost.is_empty() { earlier } else { Some((lost, now)) };
                *self = Host { last_addresses: addresses.into(), missing, ..Host::default() };
            }
            Err(failure) => {
                if failure == Failure::Denied {
                    self.denied_since.get_or_insert(now);
                }
                self.failure = Some((failure, self.failure.take().map_or(now, |(_, since)| since)));
            }
        }
        self.lookup_began = None;
        self.lookup_ended = Some(now);
    }
}

pub(super) struct Resolver {
    look_up: Arc<LookUp>,
    permits: Arc<Semaphore>,
    table: Mutex<Table>,
}

struct Table {
    entries: HashMap<String, Entry>,
    swept: Instant,
}

#[derive(Default)]
struct Entry {
    host: watch::Sender<Host>,
    /// When a check last used the name.
    checked: Option<Instant>,
    /// When a DNS query last used it.
    queried: Option<Instant>,
    /// When an instance last had it.
    listed: Option<Instant>,
}

impl Resolver {
    pub(super) fn of_system() -> Arc<Resolver> {
        Arc::new(Resolver::new(Arc::new(ask_system)))
    }

    fn new(look_up: Arc<LookUp>) -> Resolver {
        let table = Mutex::new(Table { entries: HashMap::new(), swept: Instant::now() });
        Resolver { look_up, permits: Arc::new(Semaphore::new(MAX_LOOKUPS)), table }
    }

    /// Looks up a name for a check. The lookup begins with this call, so several can run at the same time.
    pub(super) fn resolve(&self, name: &str) -> impl Future<Output = Host> + use<> {
        let now = Instant::now();
        let mut table = self.lock(now);
        let entry = table.entries.entry(name.to_owned()).or_default();
        entry.checked = Some(now);
        let began = self.begin_lookup(name, entry, now);
        let mut receiver = entry.host.subscribe();

        async move {
            let ended = receiver.wait_for(|host| host.lookup_began != Some(began));
            let is_late = timeout_at(began + MAX_CHECK_WAIT, ended).await.is_err();

            let mut host = receiver.borrow().clone();
            if is_late {
                host.failure = Some((Failure::NameServers("the name servers are slow or silent".to_owned()), began));
            }
            host
        }
    }

    /// Returns what is known of a name that a member publishes, and begins a lookup if one is due.
    pub(super) fn published(&self, name: &str, now: Instant) -> Host {
        let mut table = self.lock(now);
        if !table.entries.contains_key(name) && table.entries.len() < MAX_NAMES {
            table.entries.insert(name.to_owned(), Entry::default());
        }
        let Some(entry) = table.entries.get_mut(name) else { return Host::default() };

        entry.queried = Some(now);
        if entry.host.borrow().is_due(now) {
            self.begin_lookup(name, entry, now);
        }
        entry.host.borrow().clone()
    }

    /// Looks up those of the instances' `names` that are due, so that their addresses are known if the name servers fail
    /// before the first query. It takes one at a time and half of the table, so that queries never wait for it.
    pub(super) async fn prepare(&self, names: BTreeSet<String>, now: Instant) {
        // After deploys, former names would fill that half.
        for (name, entry) in &mut self.lock(now).entries {
            entry.listed = entry.listed.filter(|_| names.contains(name));
        }

        for name in names {
            let mut host = {
                let mut table = self.lock(now);
                if !table.entries.contains_key(&name) && table.entries.len() >= MAX_NAMES / 2 {
                    continue;
                }
                let entry = table.entries.entry(name.clone()).or_default();
                entry.listed = Some(now);
                if !entry.host.borrow().is_due_unused(now) {
                    continue;
                }
                self.begin_lookup(&name, entry, now.max(Instant::now()));
                entry.host.subscribe()
            };
            // The table keeps the sender during a lookup.
            let _ = host.wait_for(|host| host.lookup_began.is_none()).await;
        }
    }

    /// Returns the published names in use whose lookups fail and that are `wanted`, each after how long they have failed.
    pub(super) fn failing(&self, now: Instant, wanted: impl Fn(&Host) -> bool) -> Vec<(Duration, String)> {
        let failing = |(name, entry): (&String, &Entry)| {
            let host = entry.host.borrow();
            let since = host.failing_since(now)?;
            (now < entry.queried? + IN_USE && wanted(&host)).then(|| (now - since, name.clone()))
        };
        self.lock(now).entries.iter().filter_map(failing).collect()
    }

    /// Begins a lookup unless one is under way, and returns when it began.
    fn begin_lookup(&self, name: &str, entry: &Entry, now: Instant) -> Instant {
        if let Some(began) = entry.host.borrow().lookup_began {
            return began;
        }
        entry.host.send_modify(|host| host.lookup_began = Some(now));

        // Any member can publish slow names, and checks must not queue behind them.
        let turn = entry.checked.is_none().then(|| Arc::clone(&self.permits).acquire_owned());
        let (look_up, name, host) = (Arc::clone(&self.look_up), name.to_owned(), entry.host.clone());
        tokio::spawn(async move {
            let _permit = if let Some(turn) = turn { turn.await.ok() } else { None };
            let result = spawn_blocking(move || look_up(&name)).await;
            let result = result.unwrap_or_else(|error| Err(Failure::Resources(error.to_string())));
            host.send_modify(|host| host.record(result, now.max(Instant::now())));
        });
        now
    }

    /// Locks the table, and now and then drops its idle names.
    fn lock(&self, now: Instant) -> MutexGuard<'_, Table> {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        if now >= table.swept + IN_USE {
            let max_unqueried = if table.entries.len() < MAX_NAMES { MAX_IDLE } else { IN_USE };
            table.entries.retain(|_, entry| {
                entry.checked.is_some_and(|at| now < at + MAX_IDLE)
                    || entry.queried.max(entry.listed).is_some_and(|at| now < at + max_unqueried)
                    || entry.host.borrow().lookup_began.is_some()
            });
            table.swept = now;
        }
        table
    }
}

/// The standard library cannot tell a name that does not exist from a name server that fails.
fn ask_system(name: &str) -> Result<Vec<IpAddr>, Failure> {
    let hints = AddrInfoHints { socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    let error = match getaddrinfo(Some(name), None, Some(hints)) {
        Ok(found) => return Ok(found.flatten().map(|info| info.sockaddr.ip()).collect()),
        Err(error) => error,
    };

    // Without a free descriptor, resolvers report all kinds of errors, including an unknown name.
    TcpSocket::new_v4().map_err(|error| Failure::Resources(error.to_string()))?;
    match error.kind() {
        LookupErrorKind::NoName | LookupErrorKind::NoData => Err(Failure::Denied),
        _ => Err(Failure::NameServers(io::Error::from(error).to_string())),
    }
}

#[cfg(test)]
mod tests;
