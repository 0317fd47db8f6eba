//! `/v1/drain`: takes this host, one of its services or one instance out of the lists, and back in.
//!
//! A drain is a key like any other. This route adds the checks that keep a typo or an oversight from doing harm.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{DefaultBodyLimit, Query, State as Extract};
use axum::http::StatusCode;
use axum::routing::put;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use tidings_driver::internal::misses_members;
use tidings_services::internal::keys::{MAINTENANCE, MODE_KEY, check_id};
use tidings_services::internal::registry::{Registrations, Scope, Step, StillServing, last_instance, still_serving};
use tidings_services::internal::{Catalogue, MAX_REASON_CHARS};
use tidings_tokio::Lifetime;
use tidings_tokio::internal::command_line;
use tokio::sync::Mutex;

use crate::router::api::ClusterApi;
use crate::router::keys::{not_leaving, text};
use crate::router::problem::{MAX_BODY_BYTES, Problem};

/// An answer names this many instances that still get requests beside the drained ones.
const MAX_STILL_SERVING: usize = 10;
/// How long a drain waits for another member to confirm it.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);

struct Drains {
    api: ClusterApi,
    catalogue: Catalogue,
    registrations: Arc<Registrations>,
    /// Locked from the checks to the writes, so that two drains do not each count on the other's instance.
    turn: Mutex<()>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Target {
    service: Option<String>,
    id: Option<String>,
    #[serde(default)]
    force: bool,
    /// The CLI sends this, and it has no effect.
    #[serde(rename = "explain")]
    _explain: Option<bool>,
}

#[derive(Serialize)]
struct DrainsJson {
    member: String,
    drains: Vec<DrainJson>,
    /// Whether the request has begun or ended a drain.
    changed: bool,
    warnings: Vec<String>,
}

#[derive(Serialize)]
struct DrainJson {
    service: Option<String>,
    id: Option<String>,
    reason: String,
}

/// Returns the route, if this is an agent's API. Other nodes derive no keys from a drain.
pub(super) fn routes(api: &ClusterApi, catalogue: &Catalogue) -> Router {
    let Some(registrations) = api.registrations.clone() else { return Router::new() };
    let drains = Drains { api: api.clone(), catalogue: catalogue.clone(), registrations, turn: Mutex::default() };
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
    let Query(target) = target?;
    let (scope, body) = (target.scope()?, body?);
    let reason = text(&body)?.trim();
    let length = reason.chars().count();
    if length > MAX_REASON_CHARS {
        let detail = format!("the reason has {length} characters; shorten it to {MAX_REASON_CHARS}");
        return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-value", detail).field("reason"));
    }

    let turn = drains.turn.lock().await;
    not_leaving(&drains.api)?;
    drains.require_known(&scope)?;
    if !target.force {
        drains.require_harmless(&scope)?;
    }

    let changed = !drains.registrations.drains().contains_key(&scope);
    drains.write_all(drains.registrations.drain_steps(&scope, reason)).await?;
    drop(turn);

    drains.require_confirmed().await?;
    if !target.force {
        drains.require_no_other_server(&scope)?;
    }
    Ok(drains.in_force(changed, drains.warnings(&scope)))
}

async fn undrain(
    Extract(drains): Extract<Arc<Drains>>,
    target: Result<Query<Target>, QueryRejection>,
) -> Result<Json<DrainsJson>, Problem> {
    let Query(target) = target?;
    let scope = target.scope()?;
    let _turn = drains.turn.lock().await;
    not_leaving(&drains.api)?;
    drains.require_known(&scope)?;

    let step = drains.registrations.undrain_step(&scope);
    if let Some(step) = &step {
        drains.write(step).await?;
    }
    Ok(drains.in_force(step.is_some(), Vec::new()))
}

impl Target {
    fn scope(&self) -> Result<Scope, Problem> {
        let refuse = |detail| Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("id");
        self.id.as_deref().map_or(Ok(()), check_id).map_err(refuse)?;
        match (self.service.as_deref().map(str::to_ascii_lowercase), self.id.clone()) {
            (None, None) => Ok(Scope::Host),
            (None, Some(id)) => Err(refuse(format!("the id {id} needs a service, as in ?service=orders&id={id}"))),
            (Some(service), None) => Ok(Scope::Service(service)),
            (Some(service), Some(id)) => Ok(Scope::Instance(service, id)),
        }
    }
}

impl Drains {
    /// Fails unless the scope is registered, has lapsed or is drained. Anything else may be a typo, even if it is forced.
    fn require_known(&self, scope: &Scope) -> Result<(), Problem> {
        let Some(service) = scope.service() else { return Ok(()) };
        let ids = self.registrations.drainable_ids(service);
        let in_advance = command_line("tidings set", &[], &[&scope.key(), "REASON"])
            .map(|command| format!(". To drain it before it registers, run:\n{command}"))
            .unwrap_or_default();

        match scope.id() {
            _ if self.registrations.drains().contains_key(scope) => Ok(()),
            _ if ids.is_empty() => {
                let detail = format!(
                    "this host offers no service named {service:?}; ask the agent of a host that does{in_advance}"
                );
                Err(Problem::new(StatusCode::NOT_FOUND, "unknown-service", detail).field("service"))
            }
            Some(id) if !ids.contains(id) => {
                let ids = Vec::from_iter(ids).join(", ");
                let detail =
                    format!("{service:?} has no instance {id:?} on this host; choose among: {ids}{in_advance}");
                Err(Problem::new(StatusCode::NOT_FOUND, "unknown-instance", detail).field("id"))
            }
            _ => Ok(()),
        }
    }

    fn require_harmless(&self, scope: &Scope) -> Result<(), Problem> {
        const FORCE: &str = "or drain with --force (?force=true)";
        if let Some(mode) = self.registrations.get(MODE_KEY).filter(|mode| *scope == Scope::Host && mode != MAINTENANCE)
        {
            let detail = format!(
                "a host's drain would replace its {MODE_KEY} {mode:?} until the undrain; delete that key, {FORCE}"
            );
            return Err(Problem::new(StatusCode::CONFLICT, "other-mode", detail));
        }

        let Some(service) = last_instance(&self.catalogue, scope) else { return Ok(()) };
        let detail = format!("this agent knows no other serving instance of {service:?}; start one first, {FORCE}");
        Err(Problem::new(StatusCode::CONFLICT, "last-instance", detail))
    }

    /// Fails if there may be other members, and none confirms this node's writes. They would go on sending requests.
    async fn require_confirmed(&self) -> Result<(), Problem> {
        let cluster = &self.api.cluster;
        // A firewall can make a running member's port refuse connections, so every absent member counts here.
        let is_anyone_absent = !cluster.dead_nodes().is_empty() || misses_members(cluster);
        if cluster.is_synced() && cluster.live_nodes().len() == 1 && !is_anyone_absent {
            return Ok(());
        }
        cluster.wait_for_copies(cluster.version(), 1, CONFIRMATION_TIMEOUT).await.map_err(|error| {
            let detail = format!(
                "the drain stands, but no other member has confirmed it, so requests may still come: {error}. Check the \
                 network, and repeat the drain. If the other members are gone for good, 'tidings forget' removes them"
            );
            Problem::new(StatusCode::GATEWAY_TIMEOUT, "copies-unconfirmed", detail)
        })
    }

    /// Fails if another member serves on this host what `scope` seems to cover.
    fn require_no_other_server(&self, scope: &Scope) -> Result<(), Problem> {
        let others = still_serving(&self.catalogue, scope).into_iter().filter(|it| it.is_other_members_here);
        let sentences = sentences(others);
        if sentences.is_empty() {
            return Ok(());
        }
        let detail = format!(
            "the drain stands, but covers only this agent's instances: {}. Let those members drain their own, or drain \
             with --force (?force=true)",
            sentences.join("; ")
        );
        Err(Problem::new(StatusCode::CONFLICT, "still-serving", detail))
    }

    /// Makes the writes in order. If one fails, the keys of those before it are put back.
    async fn write_all(&self, steps: Vec<Step>) -> Result<(), Problem> {
        let mut undo = Vec::new();
        for step in &steps {
            let before = self.registrations.get(&step.0);
            if let Err(problem) = self.write(step).await {
                for step in &undo {
                    // The first failure is the one to report.
                    let _ = self.write(step).await;
                }
                return Err(problem);
            }
            undo.push((step.0.clone(), before.map(|value| (value, Lifetime::Forever))));
        }
        Ok(())
    }

    async fn write(&self, (key, value): &Step) -> Result<(), Problem> {
        match value {
            Some((value, lifetime)) => self.api.set_key(key, value, *lifetime).await.map(drop),
            None => self.api.delete_key(key).await.map(drop),
        }
    }

    fn warnings(&self, scope: &Scope) -> Vec<String> {
        let mut warnings = sentences(still_serving(&self.catalogue, scope).into_iter());
        if !self.api.writer.as_ref().is_some_and(|writer| writer.is_durable()) {
            warnings.push("the drain ends if the agent restarts, because it has no data directory".to_owned());
        }
        warnings
    }

    fn in_force(&self, changed: bool, warnings: Vec<String>) -> Json<DrainsJson> {
        let drains = self.registrations.drains().into_iter().map(|(scope, reason)| DrainJson {
            service: scope.service().map(str::to_owned),
            id: scope.id().map(str::to_owned),
            reason,
        });
        Json(DrainsJson { member: self.api.cluster.name().to_owned(), drains: drains.collect(), changed, warnings })
    }
}

/// Describes the first instances, and counts the rest.
fn sentences(mut instances: impl Iterator<Item = StillServing>) -> Vec<String> {
    let mut sentences = Vec::from_iter(instances.by_ref().take(MAX_STILL_SERVING).map(|it| it.sentence));
    let more = instances.count();
    sentences.extend((more > 0).then(|| format!("so do {more} more instances")));
    sentences
}
