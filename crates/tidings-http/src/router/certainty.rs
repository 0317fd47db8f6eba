//! Tells what a node does not know yet from what does not exist.

use std::time::Duration;

use axum::http::StatusCode;
use tidings_driver::internal::{lacking_first_keys, may_be_cut_off};
use tidings_tokio::Member;
use tokio::time::{Instant, sleep};

use super::api::ClusterApi;
use super::problem::Problem;

/// How long a read waits for keys that are under way. Just after a join, they usually arrive within a moment.
const PATIENCE: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

impl ClusterApi {
    pub(super) fn member(&self, name: &str) -> Result<Member, Problem> {
        // Ask first, or the member could arrive between the two looks.
        let absence = self.absence_of(name);
        self.cluster.member(name).ok_or(absence)
    }

    /// Returns the answer for a member that this node does not list.
    pub(super) fn absence_of(&self, name: &str) -> Problem {
        if self.cluster.is_synced() { Problem::unknown_node(name) } else { Problem::not_synced() }
    }

    /// Fails if this node knows that its copy of a member's keys is incomplete. Call it before reading the copy.
    pub(super) async fn require_all_keys(&self, name: &str) -> Result<(), Problem> {
        if name == self.cluster.name() {
            return Ok(());
        }
        let refuse = |detail| Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", detail));
        let until = Instant::now() + PATIENCE;
        loop {
            if let Some(kept_out) = self.cluster.kept_out().into_iter().find(|it| it.owner.name() == name) {
                return refuse(format!(
                    "the {kept_out}, so some are missing here; raise that limit, or ask the member itself"
                ));
            }
            let is_synced = self.cluster.is_synced();
            if is_synced && !lacking_first_keys(&self.cluster).contains(name) {
                return Ok(());
            }
            if Instant::now() < until {
                sleep(LOOK_INTERVAL).await;
            } else if is_synced {
                return refuse(format!(
                    "the key-values with which {name:?} has started have not all arrived; try again"
                ));
            } else {
                return Err(Problem::not_synced());
            }
        }
    }

    /// Fails if no other member is live, and this node may be cut off.
    pub(super) fn require_audience(&self) -> Result<(), Problem> {
        if self.cluster.live_nodes().len() > 1 || !may_be_cut_off(&self.cluster) {
            return Ok(());
        }
        let detail = "this node reaches no other member, and may be cut off, so the message was not sent; try again when \
                      one is back, or forget those that are gone";
        Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", detail))
    }
}
