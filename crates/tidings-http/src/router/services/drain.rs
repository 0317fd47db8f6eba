//! `/v1/drain`: takes this host, one of its services or one instance out of the lists, and back in.
//!
//! A drain is a key like any other. This route adds the checks that keep a typo or an oversight from doing harm.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{DefaultBodyLimit, Query, State as Extract};
use axum::http::StatusCode;
use axum::routing::put;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use tidings_services::internal::keys::{
    ALL_IDS, DRAIN_PREFIX, HOST_DRAIN_KEY, MAINTENANCE, MODE_KEY, Role, check_id, classify, drain_key,
};
use tidings_services::internal::{Catalogue, InstanceHealth, MAX_REASON_CHARS, State, survey};
use tidings_tokio::Lifetime;
use tokio::sync::Mutex;

use crate::router::api::{ClusterApi, MAX_BODY_BYTES};
use crate::router::keys::{not_leaving, text};
use crate::router::problem::Problem;
use crate::router::writer::KeyWriter;

struct Drains {
    api: ClusterApi,
    catalogue: Catalogue,
    writer: Arc<dyn KeyWriter>,
    /// Locked for a whole request, so that two drains do not each count on the other's instance.
    turn: Mutex<()>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    service: Option<String>,
    id: Option<String>,
    #[serde(default)]
    force: bool,
}

#[derive(Serialize)]
struct DrainsJson {
    member: String,
    drains: Vec<DrainJson>,
}

#[derive(Serialize)]
struct DrainJson {
    service: Option<String>,
    id: Option<String>,
    reason: String,
}

/// Returns the route, if this is an agent's API. Other nodes derive no keys from a drain.
pub(super) fn routes(api: &ClusterApi, catalogue: &Catalogue) -> Router {
    let Some(writer) = api.key_writer().cloned() else { return Router::new() };
    let drains = Drains { api: api.clone(), catalogue: catalogue.clone(), writer, turn: Mutex::default() };
    Router::new()
        .route("/v1/drain", put(drain).delete(undrain))
        .route_layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(Arc::new(drains))
}

async fn drain(
    Extract(drains): Extract<Arc<Drains>>,
    target: Result<Query<Target>, QueryRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<DrainsJson>, Problem> {
    let (target, body) = (target?.0.checked()?, body?);
    let reason = text(&body)?.trim();
    let length = reason.chars().count();
    if length > MAX_REASON_CHARS {
        let detail = format!("the reason has {length} characters; shorten it to {MAX_REASON_CHARS}");
        return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-value", detail).field("reason"));
    }

    let _turn = drains.turn.lock().await;
    not_leaving(&drains.api)?;
    let key = drains.key(&target)?;
    if !target.force {
        drains.check_harmless(&target)?;
    }

    match key {
        Some(key) => _ = drains.api.set_key(&key, reason, Lifetime::Forever).await?,
        None => drains.drain_host(reason).await?,
    }
    Ok(drains.in_force())
}

async fn undrain(
    Extract(drains): Extract<Arc<Drains>>,
    target: Result<Query<Target>, QueryRejection>,
) -> Result<Json<DrainsJson>, Problem> {
    let target = target?.0.checked()?;
    let _turn = drains.turn.lock().await;
    not_leaving(&drains.api)?;

    match drains.key(&target)? {
        Some(key) => _ = drains.api.delete_key(&key).await?,
        None if drains.is_host_drained() => _ = drains.api.delete_key(MODE_KEY).await?,
        None => {}
    }
    Ok(drains.in_force())
}

impl Target {
    fn checked(self) -> Result<Target, Problem> {
        let refuse = |detail| Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("id");
        if let Some(id) = &self.id {
            check_id(id).map_err(refuse)?;
            if self.service.is_none() {
                return Err(refuse(format!("the id {id} needs a service, as in ?service=orders&id={id}")));
            }
        }
        Ok(Target { service: self.service.map(|name| name.to_ascii_lowercase()), ..self })
    }
}

impl Drains {
    /// Returns the key that drains the target, or `None` for the host. Fails unless it is registered or drained.
    fn key(&self, Target { service, id, .. }: &Target) -> Result<Option<String>, Problem> {
        let Some(service) = service else { return Ok(None) };
        let key = drain_key(service, id.as_deref().unwrap_or(ALL_IDS));
        let ids = self.writer.registered_ids(service);

        match id {
            _ if self.api.cluster.get(&key).is_some() => Ok(Some(key)),
            _ if ids.is_empty() => {
                let detail =
                    format!("this host offers no service named {service:?}; ask the agent of a host that does");
                Err(Problem::new(StatusCode::NOT_FOUND, "unknown-service", detail).field("service"))
            }
            Some(id) if !ids.contains(id) => {
                let ids = Vec::from_iter(ids).join(", ");
                let detail = format!("{service:?} has no instance {id:?} on this host; choose among: {ids}");
                Err(Problem::new(StatusCode::NOT_FOUND, "unknown-instance", detail).field("id"))
            }
            _ => Ok(Some(key)),
        }
    }

    fn check_harmless(&self, target: &Target) -> Result<(), Problem> {
        const FORCE: &str = "or drain with --force (?force=true)";
        let cluster = &self.api.cluster;
        if let Some(mode) = cluster.get(MODE_KEY).filter(|mode| target.service.is_none() && &**mode != MAINTENANCE) {
            let detail = format!("a host's drain would replace its {MODE_KEY} {mode:?}; delete that key, {FORCE}");
            return Err(Problem::new(StatusCode::CONFLICT, "other-mode", detail));
        }

        let is_target =
            |it: &InstanceHealth| it.member == cluster.name() && target.id.as_ref().is_none_or(|id| *id == it.id);
        for service in survey(&self.catalogue, target.service.as_deref()) {
            let mut serving = service.instances.iter().filter(|instance| instance.state == State::Serving).peekable();
            if serving.peek().is_some() && serving.all(is_target) {
                let detail = format!(
                    "this agent knows no other serving instance of {:?}; start one first, {FORCE}",
                    service.name
                );
                return Err(Problem::new(StatusCode::CONFLICT, "last-instance", detail));
            }
        }
        Ok(())
    }

    /// The reason comes first, since it means nothing without the mode.
    async fn drain_host(&self, reason: &str) -> Result<(), Problem> {
        match reason {
            "" => _ = self.api.delete_key(HOST_DRAIN_KEY).await?,
            _ => _ = self.api.set_key(HOST_DRAIN_KEY, reason, Lifetime::Forever).await?,
        }
        let drained = self.api.set_key(MODE_KEY, MAINTENANCE, Lifetime::Forever).await;
        if drained.is_err() && !self.is_host_drained() {
            // The first failure is the one to report.
            let _ = self.api.delete_key(HOST_DRAIN_KEY).await;
        }
        drained.map(drop)
    }

    fn is_host_drained(&self) -> bool {
        self.api.cluster.get(MODE_KEY).as_deref() == Some(MAINTENANCE)
    }

    fn in_force(&self) -> Json<DrainsJson> {
        let cluster = &self.api.cluster;
        let own = cluster.node_state(&cluster.id()).unwrap_or_default();

        let mut drains = Vec::new();
        if self.is_host_drained() {
            drains.push(DrainJson {
                service: None,
                id: None,
                reason: own.get(HOST_DRAIN_KEY).unwrap_or_default().into(),
            });
        }
        for (key, held) in own.iter_prefix(DRAIN_PREFIX) {
            if let Some((service, Role::Drain(id))) = classify(key) {
                let id = (id != ALL_IDS).then(|| id.to_owned());
                drains.push(DrainJson { service: Some(service), id, reason: held.value.to_string() });
            }
        }
        Json(DrainsJson { member: cluster.name().to_owned(), drains })
    }
}
