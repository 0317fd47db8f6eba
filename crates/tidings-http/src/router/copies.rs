//! `?copies=N`: a write that is answered only once other members hold it.

use std::fmt::Display;
use std::time::Duration;

use axum::http::StatusCode;
use tidings_driver::AnyCluster;
use tidings_tokio::{MAX_COPIES, SharedEntry, SharedMap};

use super::problem::Problem;

/// How long a request waits for its copies, unless it has `timeout_s`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest wait in seconds. A waiting request occupies a connection.
const MAX_TIMEOUT_S: f64 = 60.0;

/// The copies that a request asks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Copies {
    count: usize,
    timeout: Duration,
}

impl Copies {
    /// One copy, for a write that has no disk.
    pub(super) const ONE: Copies = Copies { count: 1, timeout: DEFAULT_TIMEOUT };

    /// Checks the parameters `copies` and `timeout_s`. Returns `None` if the request has neither.
    pub(super) fn parse(copies: Option<&str>, timeout_s: Option<&str>) -> Result<Option<Copies>, Problem> {
        let Some(copies) = copies else {
            if timeout_s.is_some() {
                return Err(bad_timeout(
                    "timeout_s limits the wait for copies; add copies, as in ?copies=2".to_owned(),
                ));
            }
            return Ok(None);
        };
        let Ok(count @ 1..=MAX_COPIES) = copies.parse() else {
            let detail = format!("copies is {copies:?}; ask for 1 to {MAX_COPIES} other members, as in ?copies=2");
            return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-copies", detail).field("copies"));
        };
        let timeout = timeout_s.map_or(Ok(DEFAULT_TIMEOUT), timeout)?;
        Ok(Some(Copies { count, timeout }))
    }

    /// Waits until enough members have confirmed `version` of this node's keys.
    pub(super) async fn wait(self, cluster: &AnyCluster, version: u64) -> Result<(), Problem> {
        cluster.wait_for_copies(version, self.count, self.timeout).await.map_err(unconfirmed)
    }

    /// Waits until enough participants have merged a write of a shared key.
    pub(super) async fn wait_for_shared(self, map: &SharedMap, entry: &SharedEntry) -> Result<(), Problem> {
        map.wait_for_copies(entry, self.count, self.timeout).await.map_err(unconfirmed)
    }
}

fn unconfirmed(error: impl Display) -> Problem {
    let detail =
        format!("the write stands on this node and may still spread, but its copies were not confirmed: {error}");
    Problem::new(StatusCode::GATEWAY_TIMEOUT, "copies-unconfirmed", detail).hint("repeat the request to wait again")
}

fn timeout(seconds: &str) -> Result<Duration, Problem> {
    match seconds.parse() {
        Ok(seconds @ 0.001..=MAX_TIMEOUT_S) => Ok(Duration::from_secs_f64(seconds)),
        _ => Err(bad_timeout(format!("timeout_s is {seconds:?}; write seconds from 0.001 to {MAX_TIMEOUT_S}"))),
    }
}

fn bad_timeout(detail: String) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, "bad-timeout", detail).field("timeout_s")
}
