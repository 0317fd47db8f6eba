//! `GET /v1/services`: how many instances of each service serve, and why the others do not.

mod diagnostics;
mod drain;

use std::collections::BTreeMap;

use axum::Router;
use axum::extract::State as Extract;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::get;
use serde::Serialize;
use tidings_services::internal::keys::{Absence, absences};
use tidings_services::internal::{Catalogue, InstanceHealth, Lookup, ServiceHealth, State, survey};

use super::api::ClusterApi;
use super::large::Chunks;
use super::path::OwnPath;
use super::problem::Problem;

/// The list of services names this many instances of each that do not serve. The page reads it every second.
const MAX_NOT_SERVING: usize = 5;

#[derive(Serialize)]
struct ServicesJson<'a> {
    /// Whether the list can be taken to be complete.
    synced: bool,
    services: Vec<ServiceJson<'a>>,
}

#[derive(Serialize)]
struct ServiceJson<'a> {
    name: &'a str,
    total: usize,
    /// The number of instances in each state.
    #[serde(flatten)]
    counts: BTreeMap<&'static str, usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    not_serving: Option<Vec<InstanceJson<'a>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    instances: Option<Vec<InstanceJson<'a>>>,
}

#[derive(Serialize)]
struct InstanceJson<'a> {
    member: &'a str,
    state: &'static str,
    address: Option<&'a str>,
    why: Option<&'a str>,
    id: &'a str,
}

fn describe(instances: &[InstanceHealth]) -> Vec<InstanceJson<'_>> {
    let described = instances.iter().map(|it| InstanceJson {
        member: &it.member,
        state: it.state.name(),
        address: it.address.as_deref(),
        why: it.why.as_deref(),
        id: &it.id,
    });
    described.collect()
}

impl<'a> ServiceJson<'a> {
    fn counts(service: &'a ServiceHealth) -> ServiceJson<'a> {
        let counts = State::ALL.map(|state| (state.name(), service.count(state))).into();
        ServiceJson { name: &service.name, total: service.total(), counts, not_serving: None, instances: None }
    }

    fn brief(service: &'a ServiceHealth) -> ServiceJson<'a> {
        let count = service.instances.partition_point(|instance| instance.state < State::Serving);
        let not_serving = Some(describe(&service.instances[..count.min(MAX_NOT_SERVING)]));
        ServiceJson { not_serving, ..ServiceJson::counts(service) }
    }

    fn full(service: &'a ServiceHealth) -> ServiceJson<'a> {
        ServiceJson { instances: Some(describe(&service.instances)), ..ServiceJson::counts(service) }
    }
}

/// Returns the routes, if the API has a catalogue.
pub(super) fn routes(api: &ClusterApi) -> Router {
    let Some(catalogue) = &api.catalogue else { return Router::new() };
    Router::new()
        .route("/v1/services", get(all))
        .route("/v1/services/{*name}", get(one))
        .with_state((api.clone(), catalogue.clone()))
        .merge(drain::routes(api, catalogue))
}

async fn all(Extract((api, catalogue)): Extract<(ClusterApi, Catalogue)>) -> Result<Response, Problem> {
    let synced = is_current(&api, &catalogue).await;
    let describe = move |catalogue: &Catalogue, out: &mut Chunks| {
        out.json(&ServicesJson { synced, services: survey(catalogue, None).iter().map(ServiceJson::brief).collect() })
    };
    api.large.json(catalogue, describe).await
}

async fn one(
    Extract((api, catalogue)): Extract<(ClusterApi, Catalogue)>,
    OwnPath([name]): OwnPath<1>,
) -> Result<Response, Problem> {
    let has_answer = catalogue.service(&name) != Lookup::NoAnswer;
    if !api.cluster.is_synced() && !has_answer {
        return Err(Problem::not_synced());
    }
    let is_conclusive = is_current(&api, &catalogue).await || has_answer;
    let service = survey(&catalogue, Some(&name.to_ascii_lowercase())).pop();

    // A caller may route by this answer, so it is refused when a list with a hold would be.
    if api.is_leaving() {
        return Err(Problem::leaving());
    }
    let gets_requests = |service: &ServiceHealth| service.count(State::Serving) + service.count(State::Held) > 0;
    if !is_conclusive && !service.as_ref().is_some_and(gets_requests) {
        return Err(Problem::inconclusive());
    }

    let Some(service) = service.or_else(|| starting(&api, name.to_ascii_lowercase())) else {
        let detail = format!("no member offers a service named {name:?}");
        let problem = Problem::new(StatusCode::NOT_FOUND, "unknown-service", detail);
        return Err(problem.hint("GET /v1/services lists all services"));
    };
    api.large.json(service, |service, out| out.json(&ServiceJson::full(service))).await
}

/// Returns a service without instances, if a check of one has no result yet, as just after an undrain.
fn starting(api: &ClusterApi, name: String) -> Option<ServiceHealth> {
    let is_starting =
        |((service, _), absence): ((String, &str), Absence)| service == name && absence == Absence::Starting;
    let is_known = api.cluster.snapshot().live().any(|member| absences(member).into_iter().any(is_starting));
    is_known.then_some(ServiceHealth { name, instances: Vec::new() })
}

/// Lets the groups catch up, and returns whether a survey will now be complete.
async fn is_current(api: &ClusterApi, catalogue: &Catalogue) -> bool {
    if !api.cluster.is_synced() {
        return false;
    }
    api.catch_up().await;
    !catalogue.is_rejoining()
}
