//! `POST /v1/join`: dials another node.

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use tidings_tokio::JoinError;
use tidings_tokio::internal::plain;

use super::api::ClusterApi;
use super::problem::Problem;

/// Dials the address in the body once, and returns the node that answered.
pub(crate) async fn join(
    State(api): State<ClusterApi>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Problem> {
    let body = body?;
    let text = String::from_utf8_lossy(&body);
    match api.cluster.join([plain(&text)]).await {
        Ok(peer) => Ok(Json(json!({"joined": peer.name()})).into_response()),
        Err(JoinError::Address(error)) => {
            let detail = format!("{text:?} is not an address: {error}; write host:port, such as 10.0.0.1:7000");
            Err(Problem::new(StatusCode::BAD_REQUEST, "bad-address", detail).field("address"))
        }
        Err(error @ JoinError::NoAnswer { .. }) => {
            Err(Problem::new(StatusCode::BAD_GATEWAY, "no-answer", error.to_string()))
        }
        Err(_) => Err(Problem::leaving()),
    }
}
