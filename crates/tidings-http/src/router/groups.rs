//! The groups that answer requests, kept by query.
//!
//! Keeping a group saves reading all members for each request. One that holds also knows withdrawals best if it has
//! seen them, so a group with an open stream is never dropped, and one that is polled yields last.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::StatusCode;
use tidings_driver::AnyCluster;
use tidings_tokio::Group;
use tokio::time::{Instant, sleep};

use super::filter::MemberFilter;
use super::problem::Problem;

/// The most idle groups that hold. As many others are kept besides, so that they cannot crowd these out. The limit of
/// streams bounds the groups in use.
const MAX_GROUPS: usize = 256;
/// A group is dropped after this time without a request or an open stream.
const MAX_IDLE: Duration = Duration::from_mins(15);
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// The longest hold.
pub const MAX_HOLD: Duration = Duration::from_hours(365 * 24);

/// What a request asks of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupQuery {
    filter: MemberFilter,
    /// The keys that the filter or the response reads.
    pub(super) keys: BTreeSet<String>,
    pub(super) hold: Option<Duration>,
}

impl GroupQuery {
    pub(super) fn new<'a>(
        filter: &MemberFilter,
        shown: impl IntoIterator<Item = &'a String>,
        hold: Option<Duration>,
    ) -> Result<GroupQuery, Problem> {
        if hold.is_some() && filter.has_states() {
            let detail =
                "state cannot be combined with hold_s, which lists live, suspect and held members; leave one out";
            return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("state"));
        }
        let keys = shown.into_iter().cloned().chain(filter.keys().map(str::to_owned)).collect();
        Ok(GroupQuery { filter: filter.clone(), keys, hold })
    }

    pub(super) fn with_all_keys(&self, cluster: &AnyCluster) -> Group {
        let filter = self.filter.clone();
        cluster.group(move |member| filter.admits(member))
    }

    fn create(&self, cluster: &AnyCluster) -> Group {
        let group = self.with_all_keys(cluster).keys(&self.keys).ignore_other_keys();
        match self.hold {
            Some(limit) => group.hold(limit),
            None => group,
        }
    }
}

/// Parses the parameter `hold_s`.
pub(super) fn parse_hold(seconds: &str) -> Result<Duration, Problem> {
    let hold = seconds.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    hold.filter(|hold| *hold <= MAX_HOLD).ok_or_else(|| {
        let max = MAX_HOLD.as_secs();
        let detail = format!("hold_s is {seconds:?}; write seconds from 0 to {max}, as in ?hold_s=3600");
        Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("hold_s")
    })
}

/// The groups that requests have used lately.
#[derive(Default)]
pub(super) struct GroupCache(Mutex<BTreeMap<GroupQuery, Entry>>);

struct Entry {
    group: Arc<Group>,
    used: Instant,
    is_reused: bool,
}

impl Entry {
    fn is_idle(&self) -> bool {
        Arc::strong_count(&self.group) == 1
    }
}

impl GroupCache {
    /// Creates the cache, and spawns the task that drops its idle groups.
    pub(super) fn start() -> Arc<GroupCache> {
        let cache = Arc::<GroupCache>::default();
        let weak = Arc::downgrade(&cache);
        tokio::spawn(async move {
            loop {
                sleep(SWEEP_INTERVAL).await;
                let Some(cache) = weak.upgrade() else { return };
                cache.sweep(Instant::now());
            }
        });
        cache
    }

    pub(super) fn get_or_create(&self, query: &GroupQuery, cluster: &AnyCluster) -> Arc<Group> {
        let mut entries = self.lock();
        if let Some(entry) = entries.get_mut(query) {
            entry.used = Instant::now();
            entry.is_reused = true;
            return Arc::clone(&entry.group);
        }

        let idle =
            entries.iter().filter(|(other, entry)| other.hold.is_some() == query.hold.is_some() && entry.is_idle());
        let mut idle = Vec::from_iter(idle);
        idle.sort_by_key(|(_, entry)| Reverse((entry.is_reused, entry.used)));
        for evicted in Vec::from_iter(idle.into_iter().skip(MAX_GROUPS - 1).map(|(other, _)| other.clone())) {
            entries.remove(&evicted);
        }

        let group = Arc::new(query.create(cluster));
        entries.insert(query.clone(), Entry { group: Arc::clone(&group), used: Instant::now(), is_reused: false });
        group
    }

    fn sweep(&self, now: Instant) {
        self.lock().retain(|_, entry| {
            if !entry.is_idle() {
                entry.used = now;
            }
            now < entry.used + MAX_IDLE
        });
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupQuery, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn idle_groups_yield_to_new_queries() {
        let cluster = tidings_tokio::Cluster::builder("one").start().await.unwrap();
        let api = crate::Api::builder(&cluster).into_state();
        let get = |key: &str, hold| {
            api.group(&GroupQuery::new(&MemberFilter::default(), [&key.to_owned()], hold).unwrap()).unwrap()
        };
        let hold = Some(MAX_HOLD);
        let streamed = get("streamed", hold);
        let [polled, _, once] = ["polled", "polled", "once"].map(|key| Arc::downgrade(&get(key, hold)));

        for hold in [None, hold] {
            assert!(once.upgrade().is_some());
            (0..MAX_GROUPS).for_each(|key| drop(get(&key.to_string(), hold)));
        }
        assert!(once.upgrade().is_none() && polled.upgrade().is_some());
        assert!(Arc::ptr_eq(&streamed, &get("streamed", hold)));
        assert_eq!(api.groups.lock().len(), 2 * MAX_GROUPS + 1);
    }

    #[tokio::test]
    async fn only_idle_groups_expire() {
        let cluster = tidings_tokio::Cluster::builder("one").start().await.unwrap().to_any();
        let cache = GroupCache::default();
        let get = |seconds| {
            let query = GroupQuery::new(&MemberFilter::default(), [], Some(Duration::from_secs(seconds))).unwrap();
            cache.get_or_create(&query, &cluster)
        };
        let streamed = get(1);
        let idle = Arc::downgrade(&get(2));

        cache.sweep(Instant::now() + MAX_IDLE / 2);
        assert!(idle.upgrade().is_some());

        cache.sweep(Instant::now() + MAX_IDLE);
        assert!(idle.upgrade().is_none());
        assert!(Arc::ptr_eq(&streamed, &get(1)));
    }
}
