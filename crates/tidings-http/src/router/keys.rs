//! `/v1/keys`: reads and changes this node's own key-values.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tidings_tokio::{Lifetime, VersionedValue};

use super::api::ClusterApi;
use super::copies::Copies;
use super::json::{self, ValueJson};
use super::path::OwnPath;
use super::problem::Problem;
use super::shared::refuse_internal_key;

/// The longest lifetime of a key, in seconds: a year.
const MAX_TTL_S: f64 = 365.0 * 86_400.0;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Parameters {
    ttl_s: Option<String>,
    copies: Option<String>,
    timeout_s: Option<String>,
}

pub(crate) async fn set(
    State(api): State<ClusterApi>,
    OwnPath([key]): OwnPath<1>,
    parameters: Result<Query<Parameters>, QueryRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Problem> {
    if key.trim().is_empty() {
        let detail = "the key is empty; name it in the path, as in PUT /v1/keys/role";
        return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-key", detail).field("key"));
    }
    let Query(Parameters { ttl_s, copies, timeout_s }) = parameters?;
    let copies = Copies::parse(copies.as_deref(), timeout_s.as_deref())?;
    let lifetime = ttl_s.map_or(Ok(Lifetime::Forever), |seconds| lifetime(&seconds))?;
    let body = body?;
    let value = text(&body)?;
    refuse_internal_key(&api, &key)?;
    not_leaving(&api)?;
    let version = api.set_key(&key, value, lifetime).await?;
    // The key may change or expire during the wait.
    let response = held(&api, &key)?;
    if let Some(copies) = copies {
        copies.wait(&api.cluster, version).await?;
    }
    Ok(response)
}

/// `GET /v1/keys`: returns this node's key-values.
pub(crate) async fn all(State(api): State<ClusterApi>) -> Response {
    let own = api.cluster.node_state(&api.cluster.id()).unwrap_or_default();
    Json(json::keys(&own)).into_response()
}

pub(crate) async fn get(State(api): State<ClusterApi>, OwnPath([key]): OwnPath<1>) -> Result<Response, Problem> {
    match api.cluster.get_versioned(&key).filter(VersionedValue::is_readable) {
        Some(held) => Ok(Json(ValueJson::of(&held)).into_response()),
        None => {
            let detail = format!("this node has no key {key:?}");
            Err(Problem::new(StatusCode::NOT_FOUND, "unknown-key", detail).hint("GET /v1/keys lists its keys"))
        }
    }
}

pub(crate) async fn delete(State(api): State<ClusterApi>, OwnPath([key]): OwnPath<1>) -> Result<Response, Problem> {
    refuse_internal_key(&api, &key)?;
    not_leaving(&api)?;
    match api.delete_key(&key).await? {
        Some(_) => held(&api, &key),
        // The node keeps `cluster.key`. A script that deletes all keys must not fail for that.
        None if api.cluster.get(&key).is_some() => held(&api, &key),
        None => Err(unknown_own_key(&key)),
    }
}

/// Reads a request's body as a value.
pub(super) fn text(body: &[u8]) -> Result<&str, Problem> {
    str::from_utf8(body).map_err(|_| {
        let detail = "the body is not UTF-8; encode binary values, for example as base64";
        Problem::new(StatusCode::BAD_REQUEST, "bad-value", detail).field("value")
    })
}

pub(super) fn not_leaving(api: &ClusterApi) -> Result<(), Problem> {
    if api.is_leaving() { Err(Problem::leaving()) } else { Ok(()) }
}

fn lifetime(seconds: &str) -> Result<Lifetime, Problem> {
    let is_plain = seconds.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    match seconds.parse::<f64>() {
        Ok(s) if is_plain && (0.001..=MAX_TTL_S).contains(&s) => Ok(Lifetime::For(Duration::from_secs_f64(s))),
        _ => {
            let detail = format!("ttl_s is {seconds:?}; write seconds from 0.001 to {MAX_TTL_S}, as in ?ttl_s=30");
            Err(Problem::new(StatusCode::BAD_REQUEST, "bad-ttl", detail).field("ttl_s"))
        }
    }
}

/// Responds with the key's current value, version and status, even if the key is deleted.
fn held(api: &ClusterApi, key: &str) -> Result<Response, Problem> {
    let held: VersionedValue = api.cluster.get_versioned(key).ok_or_else(|| unknown_own_key(key))?;
    Ok(Json(BTreeMap::from([(key, ValueJson::of(&held))])).into_response())
}

fn unknown_own_key(key: &str) -> Problem {
    let detail = format!("this node has no key {key:?}; it can change only its own keys");
    Problem::new(StatusCode::NOT_FOUND, "unknown-key", detail)
}
