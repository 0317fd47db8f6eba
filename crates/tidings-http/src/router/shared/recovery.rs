//! `/v1/shared-recovery`: the stored shared keys that the map lacks, and the operator's decision on them.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};

use super::SharedApi;
use crate::router::keys::not_leaving;
use crate::router::problem::Problem;

pub(super) async fn list(State(shared): State<SharedApi>) -> Response {
    let lost = shared.api.shared_store.as_ref().map(|store| store.lost()).unwrap_or_default();
    Json(&*lost).into_response()
}

pub(super) async fn decide(
    State(shared): State<SharedApi>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Problem> {
    let decision = serde_json::from_slice(&body?).map_err(|error| {
        let detail = format!(r#"{error}; send {{"action": "discard"}}, or {{"action": "restore"}} with any "keys""#);
        Problem::new(StatusCode::BAD_REQUEST, "bad-body", detail)
    })?;
    not_leaving(&shared.api)?;

    let settled = match &shared.api.shared_store {
        Some(store) => store.recover(decision).await,
        None => Err("this node has no data directory, and so no stored shared keys".to_owned()),
    };
    let settled = settled.map_err(|reason| Problem::new(StatusCode::CONFLICT, "not-recovered", reason))?;
    Ok(Json(settled).into_response())
}
