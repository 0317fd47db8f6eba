//! `/v1/recovery`: the stored values that the agent does not use, and the operator's decision on them.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::StatusCode;

use super::api::ClusterApi;
use super::keys::not_leaving;
use super::problem::Problem;
use super::set_aside::SetAside;

pub(super) async fn list(State(api): State<ClusterApi>) -> Json<SetAside> {
    Json(api.recovery.as_ref().map(|recovery| recovery.list()).unwrap_or_default())
}

pub(super) async fn decide(
    State(api): State<ClusterApi>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Json<SetAside>, Problem> {
    let decision = serde_json::from_slice(&body?).map_err(|error| {
        let detail = format!(r#"{error}; send {{"action": "discard"}}, or {{"action": "restore"}} with any "keys""#);
        Problem::new(StatusCode::BAD_REQUEST, "bad-body", detail)
    })?;
    not_leaving(&api)?;

    let settled = match api.recovery.clone() {
        Some(recovery) => recovery.decide(decision).await,
        None => Err("this node has no data directory, and so sets nothing aside".to_owned()),
    };
    settled.map(Json).map_err(|reason| Problem::new(StatusCode::CONFLICT, "not-recovered", reason))
}
