//! The lists of members with which the handlers answer.

use std::sync::Arc;
use std::time::Duration;

use tidings_tokio::{Group, MemberList};
use tokio::time::timeout;

use super::api::ClusterApi;
use super::groups::GroupQuery;
use super::problem::Problem;

/// How long a request waits for its group to catch up. A slow condition of the application delays all groups.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(100);

impl ClusterApi {
    /// Returns the current members for `query`. Fails only with a hold, when the caller should keep its last list.
    pub(super) async fn list(&self, query: &GroupQuery) -> Result<MemberList, Problem> {
        if query.hold.is_none() {
            return Ok(match self.group(query) {
                Ok(group) if self.catch_up().await => group.load(),
                _ => query.with_all_keys(&self.cluster).load(),
            });
        }

        let group = self.group(query)?;
        self.catch_up().await;
        let list = group.load();

        // A node that leaves drops out of its own lists, although its service may run on.
        if self.is_leaving() || !self.cluster.member(self.cluster.name()).is_some_and(|own| own.is_live()) {
            return Err(Problem::leaving());
        }
        let is_restored = || self.catalogue.as_ref().is_some_and(|catalogue| catalogue.may_have_restored(&query.keys));
        if list.is_inconclusive() || (list.is_empty() && is_restored()) {
            return Err(Problem::inconclusive());
        }
        Ok(list)
    }

    /// Returns the group for `query`, which stays cached at least until the result is dropped.
    pub(super) fn group(&self, query: &GroupQuery) -> Result<Arc<Group>, Problem> {
        if !self.cluster.is_synced() {
            return Err(Problem::not_synced());
        }
        Ok(self.groups.get_or_create(query, &self.cluster))
    }

    /// Waits until the groups include every event that a client may have seen. Returns whether they do.
    pub(super) async fn catch_up(&self) -> bool {
        let caught_up = self.cluster.wait_until_synced(Duration::MAX);
        matches!(timeout(CATCH_UP_TIMEOUT, caught_up).await, Ok(Ok(()))) && self.cluster.is_running()
    }
}
