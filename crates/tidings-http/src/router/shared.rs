//! `/v1/shared`: reads and changes the cluster's shared keys.

mod stream;

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use futures_lite::future;
use serde::{Deserialize, Serialize};
use tidings_services::internal::Warning;
use tidings_tokio::core::internal::shared_map::MARKER_KEY;
use tidings_tokio::internal::{is_map_cut_short, is_map_held, misses_members};
use tidings_tokio::{Dialect, Liveness, SeedState, SharedEntry, SharedError, SharedLimit, SharedMap};

use super::api::ClusterApi;
use super::copies::Copies;
use super::keys::{not_leaving, text};
use super::large::Chunks;
use super::path::OwnPath;
use super::problem::Problem;

/// Opening takes up to 16 s beside a silent participant. A longer time raises a notice.
const OPENING_TIME: Duration = Duration::from_secs(20);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Prefix {
    #[serde(default)]
    prefix: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ListParameters {
    #[serde(default)]
    prefix: String,
    stale: Option<String>,
}

#[derive(Deserialize)]
struct ReadParameters {
    stale: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WriteParameters {
    stamp: Option<String>,
    copies: Option<String>,
    timeout_s: Option<String>,
}

#[derive(Serialize)]
struct EntryJson<'a> {
    value: Option<&'a str>,
    stamp: u64,
}

impl EntryJson<'_> {
    fn of(entry: &SharedEntry) -> EntryJson<'_> {
        EntryJson { value: entry.value.as_deref(), stamp: entry.stamp }
    }
}

/// The state of these routes.
#[derive(Clone)]
struct SharedApi {
    api: ClusterApi,
    map: SharedMap,
}

/// Returns the routes, or none if the builder was given no map.
pub(super) fn routes(api: &ClusterApi) -> Router<ClusterApi> {
    let Some(map) = api.shared_map.clone() else { return Router::new() };

    let key = get(read).put(set).delete(delete);
    Router::new()
        .route("/v1/shared", get(list))
        .route("/v1/shared/", key.clone())
        .route("/v1/shared/{*key}", key)
        .route("/v1/shared-events", get(stream::events))
        .with_state(SharedApi { api: api.clone(), map })
}

async fn list(
    State(shared): State<SharedApi>,
    parameters: Result<Query<ListParameters>, QueryRejection>,
) -> Result<Response, Problem> {
    let Query(ListParameters { prefix, stale }) = parameters?;
    let staleness = shared.require_readable(stale.as_deref())?;

    let describe = |entries: &Vec<SharedEntry>, out: &mut Chunks| {
        out.json(&BTreeMap::from_iter(entries.iter().map(|entry| (&*entry.key, EntryJson::of(entry)))))
    };
    Ok((staleness, shared.api.large.json(shared.map.list(&prefix), describe).await?).into_response())
}

async fn read(
    State(shared): State<SharedApi>,
    OwnPath([key]): OwnPath<1>,
    parameters: Result<Query<ReadParameters>, QueryRejection>,
) -> Result<Response, Problem> {
    if key.is_empty() {
        return Err(SharedError::EmptyKey.into());
    }
    let staleness = shared.require_readable(parameters?.stale.as_deref())?;

    let Some(entry) = shared.map.entry(&key).filter(|entry| entry.value.is_some()) else {
        let copy = if staleness.is_some() { " in this node's stale copy" } else { "" };
        let problem =
            Problem::new(StatusCode::NOT_FOUND, "unknown-shared-key", format!("no shared key {key:?} is set{copy}"));
        return Ok((staleness, problem.hint("GET /v1/shared lists the shared keys")).into_response());
    };
    Ok((staleness, Json(EntryJson::of(&entry))).into_response())
}

async fn set(
    State(shared): State<SharedApi>,
    OwnPath([key]): OwnPath<1>,
    parameters: Result<Query<WriteParameters>, QueryRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Problem> {
    let Query(WriteParameters { stamp, copies, timeout_s }) = parameters?;
    let copies = Copies::parse(copies.as_deref(), timeout_s.as_deref())?;
    let stamp = stamp.as_deref().map(parse_stamp).transpose()?;
    let body = body.map_err(unread_body)?;
    let value = text(&body)?;

    shared.require_writable()?;
    let entry = match stamp {
        Some(stamp) => set_stamped(&shared.map, &key, value, stamp)?,
        None => shared.map.set(&key, value)?,
    };
    shared.acknowledge(&entry, copies).await
}

/// Succeeds for a key that this node does not hold, because the deletion also beats an earlier write that is under way.
async fn delete(
    State(shared): State<SharedApi>,
    OwnPath([key]): OwnPath<1>,
    parameters: Result<Query<WriteParameters>, QueryRejection>,
) -> Result<Response, Problem> {
    let Query(WriteParameters { stamp, copies, timeout_s }) = parameters?;
    let copies = Copies::parse(copies.as_deref(), timeout_s.as_deref())?;
    if stamp.is_some() {
        return Err(bad_stamp("a deletion gets its stamp from the node; leave stamp out".to_owned()));
    }

    shared.require_writable()?;
    let entry = shared.map.delete(&key)?;
    shared.acknowledge(&entry, copies).await
}

impl SharedApi {
    /// Fails while the map is not open, unless the caller accepts a stale answer. Returns the header that marks one.
    fn require_readable(&self, stale: Option<&str>) -> Result<Option<[(&'static str, &'static str); 1]>, Problem> {
        let Err(problem) = require_open(&self.api) else { return Ok(None) };
        match self.api.shared_store.as_ref().and_then(|store| store.stale_obstacle()) {
            Some(obstacle) => Err(problem.hint(obstacle)),
            None if matches!(stale, Some("" | "true")) => Ok(Some([("tidings-stale", "true")])),
            None => Err(problem.hint("with ?stale or --stale, the node answers from what it has stored")),
        }
    }

    fn require_writable(&self) -> Result<(), Problem> {
        not_leaving(&self.api)?;
        require_open(&self.api)
    }

    /// Answers a write once it has its copies, and is on the disk or at a second member.
    async fn acknowledge(&self, entry: &SharedEntry, copies: Option<Copies>) -> Result<Response, Problem> {
        let stored = async {
            let Some(store) = &self.api.shared_store else { return Ok(()) };
            store.store().await.map_err(|cause| {
                let detail = format!("the write stands and spreads, but it is not on this node's disk: {cause}");
                Problem::new(StatusCode::INSUFFICIENT_STORAGE, "not-durable", detail)
            })
        };
        let copied = async {
            match copies {
                Some(copies) => copies.wait_for_shared(&self.map, entry).await,
                None if self.api.shared_store.is_none() => self.wait_for_second_member(entry).await,
                None => Ok(()),
            }
        };

        // A failing disk must not cut the copies short. Their error comes first, so that a 507 implies them.
        let (stored, copied) = future::zip(stored, copied).await;
        copied.and(stored)?;
        Ok(Json(EntryJson::of(entry)).into_response())
    }

    /// Waits until another member has a write, unless this node knows no other, and has no other seed.
    async fn wait_for_second_member(&self, entry: &SharedEntry) -> Result<(), Problem> {
        if self.map.stats().participants > 1 {
            return Copies::ONE.wait_for_shared(&self.map, entry).await;
        }

        let cluster = &self.api.cluster;
        let snapshot = cluster.snapshot();
        let others = || snapshot.members.iter().filter(|it| it.id != snapshot.self_id && it.liveness != Liveness::Left);
        if others().any(|member| member.get(MARKER_KEY).is_some()) {
            Copies::ONE.wait_for_shared(&self.map, entry).await
        } else if others().next().is_some()
            || misses_members(cluster)
            || cluster.seeds().iter().any(|seed| seed.state != SeedState::ThisNode)
        {
            // The only participant can get no copy. A member that has its published write shows that it is not cut off.
            Copies::ONE.wait(cluster, cluster.version()).await
        } else {
            Ok(())
        }
    }
}

/// Fails while the API has a map that is still opening. That may lack keys, which a caller would take for deleted.
pub(super) fn require_open(api: &ClusterApi) -> Result<(), Problem> {
    match why_not_open(api) {
        Some(text) => Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", text).header("retry-after", "1")),
        None => Ok(()),
    }
}

pub(super) fn notices(api: &ClusterApi) -> Vec<Warning> {
    let Some(map) = &api.shared_map else { return Vec::new() };
    // The agent reports why it holds the map.
    if is_map_held(map) || map.is_open() {
        return Vec::new();
    }

    let since = api.started.elapsed();
    let advice = "check that this node reaches its seeds, that it and the other participants can dial each other, and \
                  that none of those has lost its stored keys";
    let text = why_not_open(api).filter(|_| since >= OPENING_TIME);
    Vec::from_iter(text.map(|text| Warning::new("shared-not-open", text.to_owned(), since, advice)))
}

fn why_not_open(api: &ClusterApi) -> Option<&'static str> {
    let is_undecided = || api.shared_store.as_ref().is_some_and(|store| store.is_undecided());
    let map = api.shared_map.as_ref().filter(|map| !map.is_open() || is_undecided())?;

    Some(if is_map_held(map) {
        // `/readyz` needs no token, so this names neither a key nor a cluster id.
        "the shared keys are not open: this agent cannot use its stored keys, and no other has supplied any; \
         `tidings status` says what to do"
    } else if is_map_cut_short(map) {
        "the shared keys are not open: the other participants went before this node had all of them; start one that has \
         stored them, or restart this node to go on without the rest"
    } else if api.cluster.dialect() == Dialect::Aiocluster {
        "the shared keys cannot open while the cluster speaks aiocluster's dialect"
    } else if api.cluster.is_synced() {
        "the shared keys are not open yet: this node is still fetching them from other participants"
    } else {
        "the shared keys are not open yet: this node is still joining its cluster"
    })
}

fn set_stamped(map: &SharedMap, key: &str, value: &str, stamp: u64) -> Result<SharedEntry, Problem> {
    let held = map.set_stamped(key, value, stamp)?;
    if held.stamp == stamp && held.value.as_deref() == Some(value) {
        return Ok(held);
    }

    let what = if held.value.is_some() { "value" } else { "deletion" };
    let detail = format!(
        "the stamp {stamp} loses against the {what} of {key:?} with the stamp {}; use a higher stamp, or none",
        held.stamp
    );
    Err(Problem::new(StatusCode::CONFLICT, "stale-stamp", detail).field("stamp"))
}

fn parse_stamp(text: &str) -> Result<u64, Problem> {
    let max = SharedLimit::Stamp.max();
    text.parse().map_err(|_| bad_stamp(format!("stamp is {text:?}; write a whole number up to {max}")))
}

fn bad_stamp(detail: String) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, "bad-stamp", detail).field("stamp")
}

fn unread_body(rejection: BytesRejection) -> Problem {
    if rejection.status() != StatusCode::PAYLOAD_TOO_LARGE {
        return rejection.into();
    }

    let limit = SharedLimit::ValueBytes;
    let detail = format!("the value exceeds {} of {}; store a reference to it instead", limit.name(), limit.max());
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "value-too-large", detail).field("value")
}

/// Maps each reason for rejecting a write to a status, a code and a field.
impl From<SharedError> for Problem {
    fn from(error: SharedError) -> Problem {
        let (status, code, field) = match error {
            SharedError::EmptyKey => (StatusCode::BAD_REQUEST, "bad-key", "key"),
            SharedError::Limit { limit, .. } => match limit {
                SharedLimit::KeyBytes => (StatusCode::BAD_REQUEST, "key-too-long", "key"),
                SharedLimit::ValueBytes => (StatusCode::PAYLOAD_TOO_LARGE, "value-too-large", "value"),
                SharedLimit::Stamp => (StatusCode::BAD_REQUEST, "bad-stamp", "stamp"),
                SharedLimit::Values => (StatusCode::CONFLICT, "too-many-keys", "key"),
                _ => (StatusCode::CONFLICT, "state-too-large", "value"),
            },
            SharedError::Stopped => return Problem::leaving(),
            _ => return Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", error.to_string()),
        };
        Problem::new(status, code, error.to_string()).field(field)
    }
}
