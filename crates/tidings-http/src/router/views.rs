//! Compares this agent's view of the members with those of other agents, to detect a split.
//!
//! An agent with `http.announce` publishes the port of its API as a key-value. The host is always that of its gossip
//! address, where it has answered this node. So nobody can make an agent call a third party.

mod ask;
mod compare;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use tidings_driver::AnyCluster;
use tidings_services::internal::seconds;
use tidings_tokio::{Liveness, Member, Snapshot};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::ask::Target;
use self::compare::Comparison;
use super::runtime::NodeRuntime;
use super::token::Token;

/// The key under which an agent publishes the port of its API.
pub(crate) const PORT_KEY: &str = "agent.http";
/// The maximum number of other agents to ask.
const MOST_ASKED: usize = 16;
/// How long a result is cached.
const KEPT: Duration = Duration::from_secs(3);
/// How many rounds a change may take to reach every agent.
const ROUNDS_TO_SETTLE: u32 = 10;

/// `GET /v1/liveness`: one agent's view of which members are live.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Seen {
    /// The agent's name.
    #[serde(rename = "self")]
    by: String,
    members: Vec<SeenMember>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct SeenMember {
    name: String,
    state: SeenState,
    /// Seconds since the member entered its current state.
    since: f64,
}

/// A member's state as one agent sees it. Suspects count as live.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum SeenState {
    Live,
    Dead,
    Left,
    Unknown,
}

/// The response of `GET /v1/views`.
#[derive(Debug, Serialize)]
struct ViewsJson {
    /// The number of other agents that have announced an API.
    announced: usize,
    asked: Vec<AskedJson>,
    #[serde(flatten)]
    comparison: Comparison,
}

#[derive(Debug, Serialize)]
struct AskedJson {
    name: String,
    api: String,
    /// Why the agent did not answer.
    problem: Option<String>,
}

/// The cached comparison.
#[derive(Debug, Default)]
pub(crate) struct Views {
    last: Mutex<Option<(Instant, ViewsJson)>>,
}

impl Views {
    /// Queries the other agents and compares their views. Concurrent requests share one cached result.
    pub(super) async fn compare(&self, cluster: &AnyCluster, runtime: NodeRuntime, token: Option<&Token>) -> Response {
        let mut last = self.last.lock().await;
        if let Some((_, views)) = last.as_ref().filter(|(at, _)| at.elapsed() < KEPT) {
            return Json(views).into_response();
        }
        let views = ask_all(cluster, runtime, token).await;
        let (_, views) = last.insert((Instant::now(), views));
        Json(&*views).into_response()
    }
}

pub(super) fn seen(snapshot: &Snapshot) -> Seen {
    let members = snapshot.members.iter().map(|member| SeenMember {
        name: member.name().to_owned(),
        state: match member.liveness {
            Liveness::Live | Liveness::Suspect => SeenState::Live,
            Liveness::Dead => SeenState::Dead,
            Liveness::Left => SeenState::Left,
        },
        since: seconds(member.unchanged_for),
    });
    Seen { by: snapshot.self_id.name().to_owned(), members: members.collect() }
}

async fn ask_all(cluster: &AnyCluster, runtime: NodeRuntime, token: Option<&Token>) -> ViewsJson {
    let snapshot = cluster.snapshot();
    let config = cluster.config();
    let rules: Arc<[_]> = config.dial_allowed.into();
    let (announced, targets) = targets(&snapshot);
    let mut asking = JoinSet::new();
    for target in targets.clone() {
        let (rules, token) = (Arc::clone(&rules), token.cloned());
        asking.spawn(async move {
            let answer = ask::ask(runtime, &target, &rules, token.as_ref()).await;
            (target.name, answer)
        });
    }
    let mut answers: HashMap<String, Result<Seen, String>> = HashMap::new();
    while let Some(answer) = asking.join_next().await {
        answers.extend(answer);
    }
    let mut all = vec![seen(&snapshot)];
    let asked = targets.into_iter().map(|target| {
        let problem = match answers.remove(&target.name) {
            Some(Ok(seen)) => {
                all.push(seen);
                None
            }
            Some(Err(problem)) => Some(problem),
            None => Some("the request was lost; this is a bug, please report it".to_owned()),
        };
        AskedJson { api: target.api.to_string(), name: target.name, problem }
    });
    let asked = asked.collect();
    let settled = config.gossip_interval * ROUNDS_TO_SETTLE;
    ViewsJson { announced, asked, comparison: Comparison::of(&all, settled) }
}

/// Returns the number of agents that announced an API, and a sample of them to query, spread evenly by name. Half of
/// the sample is reserved for dead members.
fn targets(snapshot: &Snapshot) -> (usize, Vec<Target>) {
    let others = snapshot.members.iter().filter(|member| member.id != snapshot.self_id);
    let mut all: Vec<(&Member, Target)> = others.filter_map(|member| Some((member, Target::of(member)?))).collect();
    let announced = all.len();
    // Query only members that have answered this node at their advertised host.
    all.retain(|(member, _)| member.contact.round_trip.is_some());
    let (dead, live): (Vec<_>, Vec<_>) = all.into_iter().partition(|(member, _)| member.liveness == Liveness::Dead);
    let dead = spread(dead, (MOST_ASKED / 2).max(MOST_ASKED.saturating_sub(live.len())));
    let live = spread(live, MOST_ASKED - dead.len());
    (announced, dead.into_iter().chain(live).map(|(_, target)| target).collect())
}

/// Selects at most `most` items, evenly spaced.
fn spread<T>(all: Vec<T>, most: usize) -> Vec<T> {
    let count = all.len();
    let is_chosen = |at: usize| count <= most || (at * most) / count != ((at + 1) * most) / count;
    all.into_iter().enumerate().filter(|(at, _)| is_chosen(*at)).map(|(_, item)| item).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn view_comparison_samples_members_evenly() {
        assert_eq!(spread((0..5).collect(), 8), [0, 1, 2, 3, 4]);
        assert_eq!(spread((0..9).collect(), 3), [2, 5, 8]);
        assert_eq!(spread((0..5_000).collect(), 16).len(), 16);
        assert!(spread((0..3).collect::<Vec<_>>(), 0).is_empty());
    }
}
