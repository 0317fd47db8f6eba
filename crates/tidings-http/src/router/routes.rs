//! The routes that every API has, and the handlers that need no file of their own.

use std::time::Duration;

use axum::extract::rejection::QueryRejection;
use axum::extract::{DefaultBodyLimit, Query, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use axum::{Json, Router};
use serde_json::json;
use tidings_driver::internal::may_have_outdated_key;
use tidings_services::internal::problems::with_flags;
use tidings_tokio::Member;
use tidings_tokio::SeedState;

use super::api::{ClusterApi, ReloadRequest};
use super::choice::Choice;
use super::large::Chunks;
use super::path::OwnPath;
use super::problem::{MAX_BODY_BYTES, Problem};
use super::value::ValueJson;
use super::view::View;
use super::{
    exchanges, forget, join, json, keys, messages, owners, recovery, scrape, shared, stats, stream, targets, views,
};

/// Builds the routes for `/v1/*`, `/healthz`, `/readyz` and `/metrics`.
pub(super) fn routes(api: ClusterApi) -> Router {
    let own_key = put(keys::set).get(keys::get).delete(keys::delete);

    Router::new()
        .route("/v1/members", get(members))
        .route("/v1/state", get(state))
        .route("/v1/nodes/{name}/keys", get(node_keys))
        .route("/v1/nodes/{name}/keys/", get(node_key))
        .route("/v1/nodes/{name}/keys/{*key}", get(node_key))
        .route("/v1/nodes/{name}/forget", post(forget::forget))
        .route("/v1/keys", get(keys::all))
        .route("/v1/keys/", own_key.clone())
        .route("/v1/keys/{*key}", own_key)
        .route("/v1/owners/", get(owners::owners))
        .route("/v1/owners/{*key}", get(owners::owners))
        .route("/v1/prometheus/{*key}", get(targets::targets))
        .route("/v1/broadcast", post(messages::broadcast))
        .route("/v1/nodes/{name}/send", post(messages::send))
        .route("/v1/query", post(messages::query))
        .route("/v1/messages", get(messages::listen))
        .route("/v1/messages/{id}/answer", post(messages::answer))
        .route("/v1/events", get(stream::events))
        .route("/v1/exchanges", get(exchanges::exchanges))
        .route("/v1/stats", get(stats::stats))
        .route("/v1/liveness", get(liveness))
        .route("/v1/views", get(compare_views))
        .route("/v1/join", post(join::join))
        .route("/v1/leave", post(leave))
        .route("/v1/reload", post(reload))
        .route("/v1/recovery", get(recovery::list).post(recovery::decide))
        .route("/v1/openapi.json", get(openapi))
        .route("/healthz", get(health))
        .route("/readyz", get(ready))
        .route("/metrics", get(scrape::metrics))
        .merge(shared::routes(&api))
        .route_layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(api)
}

async fn members(State(api): State<ClusterApi>, RawQuery(query): RawQuery) -> Result<Response, Problem> {
    let choice = Choice::parse(&query.unwrap_or_default())?;
    let list = match choice.group()? {
        Some(query) => Some(api.list(&query).await?),
        None => None,
    };

    let view = View::of(&api);
    let mut problems = choice.wants_problems.then(|| view.problems(&api));
    for problem in problems.iter_mut().flat_map(|problems| &mut problems.present) {
        problem.advice = with_flags(&problem.advice, api.cluster.name(), choice.api.as_deref(), None);
    }
    let describe = move |view: &View, out: &mut Chunks| {
        let mut answer = json::members(view, choice.clone(), list.as_ref());
        answer.problems = problems.as_ref();
        out.json(&answer)
    };
    api.large.json(view, describe).await
}

async fn state(State(api): State<ClusterApi>) -> Result<Response, Problem> {
    api.large.json(View::of(&api), |view, out| out.json(&json::state(view))).await
}

async fn node_keys(State(api): State<ClusterApi>, OwnPath([name]): OwnPath<1>) -> Result<Response, Problem> {
    api.require_all_keys(&name).await?;
    let state = api.member(&name)?.state;
    let lifetimes = (name == api.cluster.name()).then(|| tidings_tokio::internal::own_lifetimes(&api.cluster));
    let keys = (state, lifetimes.unwrap_or_default());
    api.large.json(keys, |(state, lifetimes), out| out.json(&json::keys(state, lifetimes))).await
}

async fn node_key(State(api): State<ClusterApi>, OwnPath([name, key]): OwnPath<2>) -> Result<Response, Problem> {
    let read = |member: Member| {
        let held = member.state.get_versioned(&key).filter(|held| held.is_readable())?;
        Some(Json(ValueJson::of(held)).into_response())
    };
    if let Some(found) = api.cluster.member(&name).and_then(read) {
        return Ok(found);
    }

    api.require_all_keys(&name).await?;
    read(api.member(&name)?).ok_or_else(|| {
        Problem::new(StatusCode::NOT_FOUND, "unknown-key", format!("member {name:?} has no key {key:?}"))
            .hint("GET /v1/nodes/{name}/keys lists its keys")
    })
}

/// Returns this agent's view, for other agents that compare views.
async fn liveness(State(api): State<ClusterApi>) -> Response {
    Json(views::seen(&api.cluster.snapshot())).into_response()
}

async fn compare_views(State(api): State<ClusterApi>) -> Response {
    let token = api.access.common_token();
    api.views.compare(&api.cluster, api.runtime, token.as_ref()).await
}

/// Serves the API's OpenAPI document.
async fn openapi() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], include_str!("../../openapi.json")).into_response()
}

async fn leave(State(api): State<ClusterApi>) -> Result<Response, Problem> {
    if api.ask_to_leave() {
        return Ok((StatusCode::ACCEPTED, Json(json!({}))).into_response());
    }
    let detail = "this node is part of a larger program, which alone can stop it";
    Err(Problem::new(StatusCode::CONFLICT, "cannot-leave", detail))
}

/// `POST /v1/reload`: calls the application's callback to reload keys or certificates, and returns the outcome.
async fn reload(
    State(api): State<ClusterApi>,
    parameters: Result<Query<ReloadRequest>, QueryRejection>,
) -> Result<Response, Problem> {
    let Query(request) = parameters?;
    let Some(reload) = &api.on_reload else {
        let detail = "this node is part of a larger program, which alone can reload its keys or certificates";
        return Err(Problem::new(StatusCode::CONFLICT, "not-reloaded", detail));
    };
    match reload(request).await {
        Ok(answer) => Ok(Json(answer).into_response()),
        Err(reason) => Err(Problem::new(StatusCode::CONFLICT, "not-reloaded", reason)),
    }
}

async fn health(State(api): State<ClusterApi>) -> Response {
    if api.is_leaving() { Problem::leaving().into_response() } else { "ok".into_response() }
}

/// `GET /readyz`: succeeds if the node is not leaving and has joined a cluster. The number of reachable members is
/// ignored, so that a large outage does not take the remaining nodes out of service. With `?synced`, the node must also
/// hold the key-values that the cluster had when it joined. An API with shared keys waits until they are open.
async fn ready(State(api): State<ClusterApi>, RawQuery(query): RawQuery) -> Response {
    if api.is_leaving() {
        return Problem::leaving().into_response();
    }
    let mut seeds = api.cluster.seeds();
    // Ignore a seed that is this node: with a shared seed list, the first node may have no other.
    seeds.retain(|seed| seed.state != SeedState::ThisNode);
    // That node stays ready when the seed begins to lead to one that is still starting, or has a wrong key.
    let has_met_nobody = !api.cluster.is_synced() && api.cluster.stats().core.exchanges_completed == 0;
    if !seeds.is_empty() && (has_met_nobody || may_have_outdated_key(&api.cluster)) {
        return Problem::not_ready().into_response();
    }
    let wants_synced = query.iter().flat_map(|query| query.split('&')).any(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        name == "synced" && !matches!(value, "false" | "0")
    });
    if wants_synced && !api.cluster.is_synced() {
        return Problem::not_synced().into_response();
    }
    if lacks_values_since_its_start(&api) {
        return Problem::incomplete().into_response();
    }
    if let Err(problem) = shared::require_open(&api) {
        return problem.into_response();
    }
    "ok".into_response()
}

/// Returns whether a member's key-values have been missing ever since this node joined. A gap that opens later only
/// raises a notice, and does not affect readiness.
fn lacks_values_since_its_start(api: &ClusterApi) -> bool {
    const UNDER_WAY: Duration = Duration::from_secs(10);
    const JOINING: Duration = Duration::from_secs(30);
    let missing_for = api.cluster.missing_key_values().map_or(Duration::ZERO, |(_, missing_for)| missing_for);
    missing_for >= UNDER_WAY && missing_for + JOINING >= api.started.elapsed()
}

/// Answers a request for a path that has no route.
pub async fn unknown_path() -> Problem {
    let detail = "unknown path; /v1/openapi.json lists all paths";
    Problem::new(StatusCode::NOT_FOUND, "unknown-path", detail)
}

/// Answers a request whose path has no route for its method.
pub async fn wrong_method() -> Problem {
    let detail = "this path requires another method; see the Allow header";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "wrong-method", detail)
}
