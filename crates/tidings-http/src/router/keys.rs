//! `/v1/keys`: reads and changes this node's own key-values.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize, Serializer};
use tidings_services::internal::registry::registry_of;
use tidings_tokio::core::internal::shared_map::is_map_key;
use tidings_tokio::{Lifetime, NodeState};

use super::api::ClusterApi;
use super::copies::Copies;
use super::path::OwnPath;
use super::problem::Problem;
use super::value::ValueJson;

/// The longest lifetime of a key, in seconds: a year.
const MAX_TTL_S: f64 = 365.0 * 86_400.0;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Parameters {
    ttl_s: Option<String>,
    copies: Option<String>,
    timeout_s: Option<String>,
}

/// This node's keys as they were written. An agent may publish another instance in `service.NAME`, or none.
struct Written {
    published: Arc<NodeState>,
    shadowed: BTreeMap<String, Option<String>>,
}

impl Written {
    /// Reads all keys, or enough to [`get`](Written::get) `only` one.
    fn read(api: &ClusterApi, only: Option<&str>) -> Written {
        let published = api.cluster.member(api.cluster.name()).map(|own| own.state).unwrap_or_default();
        let registrations = api.registrations.clone().or_else(|| registry_of(&api.cluster));
        Written { published, shadowed: registrations.map(|it| it.shadowed(only)).unwrap_or_default() }
    }

    fn get(&self, key: &str) -> Option<ValueJson<'_>> {
        let published = self.published.get_versioned(key);
        let Some(written) = self.shadowed.get(key) else {
            return published.filter(|held| held.is_readable()).map(ValueJson::of);
        };
        Some(ValueJson { value: written.as_ref()?, version: self.published.max_version(), status: "set" })
    }
}

impl Serialize for Written {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut keys = Vec::from_iter(self.published.iter().map(|(key, _)| key));
        keys.extend(self.shadowed.keys().map(String::as_str));
        keys.sort();
        keys.dedup();
        serializer.collect_map(keys.into_iter().filter_map(|key| Some((key, self.get(key)?))))
    }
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
    if let Some(copies) = copies {
        copies.wait(&api.cluster, version).await?;
    }
    Ok(changed(&key, ValueJson { value, version, status: "set" }))
}

/// `GET /v1/keys`: returns this node's key-values.
pub(crate) async fn all(State(api): State<ClusterApi>) -> Result<Response, Problem> {
    api.large.json(Written::read(&api, None), |written, out| out.json(written)).await
}

pub(crate) async fn get(State(api): State<ClusterApi>, OwnPath([key]): OwnPath<1>) -> Result<Response, Problem> {
    match Written::read(&api, Some(&key)).get(&key) {
        Some(held) => Ok(Json(held).into_response()),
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
        Some(version) => Ok(changed(&key, ValueJson { value: "", version, status: "deleted" })),
        // The node keeps `cluster.key`. A script that deletes all keys must not fail for that.
        None => Ok(changed(&key, Written::read(&api, Some(&key)).get(&key).ok_or_else(|| unknown_own_key(&key))?)),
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

/// Refuses changes of the own keys through which the node's map gossips.
fn refuse_internal_key(api: &ClusterApi, key: &str) -> Result<(), Problem> {
    if !is_map_key(key) || api.cluster.shared_map().is_err() {
        return Ok(());
    }

    let detail = format!("the node itself uses the key {key:?} for the shared keys; change those under /v1/shared");
    Err(Problem::new(StatusCode::BAD_REQUEST, "reserved-key", detail).field("key"))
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

fn changed(key: &str, value: ValueJson<'_>) -> Response {
    Json(BTreeMap::from([(key, value)])).into_response()
}

fn unknown_own_key(key: &str) -> Problem {
    let detail = format!("this node has no key {key:?}; it can change only its own keys");
    Problem::new(StatusCode::NOT_FOUND, "unknown-key", detail)
}
