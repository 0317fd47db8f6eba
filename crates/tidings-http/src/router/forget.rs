//! `POST /v1/nodes/{name}/forget`.

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use tidings_services::internal::problems::{self, EverywhereError};
use tidings_tokio::ForgetError;

use super::api::ClusterApi;
use super::path::OwnPath;
use super::problem::Problem;

#[derive(Deserialize)]
pub(super) struct Parameters {
    #[serde(default)]
    everywhere: bool,
}

/// Forgets a node that is not live. Also releases a name that is still bound to a certificate after its node is gone.
pub(super) async fn forget(
    State(api): State<ClusterApi>,
    OwnPath([name]): OwnPath<1>,
    parameters: Result<Query<Parameters>, QueryRejection>,
) -> Result<Json<Value>, Problem> {
    let answer = if parameters?.everywhere {
        forget_everywhere(&api, &name)?;
        json!({"everywhere": true})
    } else {
        problems::forget(&api.cluster, api.catalogue.as_ref(), api.history.as_ref(), &name)
            .map_err(|error| refusal(&api, &error, &name))?;
        json!({})
    };

    // The caller's next request must not find the member held.
    api.catch_up().await;
    Ok(Json(answer))
}

fn forget_everywhere(api: &ClusterApi, name: &str) -> Result<(), Problem> {
    let Some(history) = &api.history else {
        let detail = "this node keeps no history, which `everywhere` needs; ask an agent, or leave it out";
        return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail));
    };
    if api.is_leaving() {
        return Err(Problem::leaving());
    }
    // The stored record is about to replace the present one.
    if !history.record().has_started() {
        return Err(Problem::not_synced());
    }

    problems::forget_everywhere(&api.cluster, api.catalogue.as_ref(), history, name).map_err(|error| match error {
        EverywhereError::Member(error) => refusal(api, &error, name),
        EverywhereError::Key(error) => {
            let detail = format!("the request cannot be published: {error}; ask another agent");
            Problem::new(StatusCode::CONFLICT, "state-too-large", detail)
        }
    })
}

fn refusal(api: &ClusterApi, error: &ForgetError, name: &str) -> Problem {
    match error {
        ForgetError::Live { .. } => Problem::new(StatusCode::CONFLICT, "still-live", error.to_string()),
        _ => api.absence_of(name),
    }
}
