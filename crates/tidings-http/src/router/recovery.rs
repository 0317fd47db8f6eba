//! `/v1/recovery`: the stored values that the agent does not use, and the operator's decision on them.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::StatusCode;
use futures_lite::future::Boxed;
use serde::{Deserialize, Serialize};

use super::api::ClusterApi;
use super::keys::not_leaving;
use super::problem::Problem;

/// The agent's data directory, as this route uses it.
pub trait Recovery: Send + Sync {
    /// Returns what is set aside. It does not block.
    fn list(&self) -> SetAside;

    /// Carries out the operator's decision, and returns what it has settled. Fails with the reason.
    fn decide(self: Arc<Self>, decision: Decision) -> Boxed<Result<SetAside, String>>;
}

/// What the agent has stored, and does not use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAside {
    /// Why the file of the shared keys cannot be read, or only in part.
    pub unreadable: Option<String>,
    /// The writes that can be restored.
    pub values: Vec<SetAsideValue>,
}

/// A stored write that does not apply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAsideValue {
    /// The key.
    pub key: String,
    /// The value, or `None` for a deletion.
    pub value: Option<String>,
    /// Whether it is a shared key, or one of the agent's own.
    pub shared: bool,
    /// The stamp of a shared key. For an own key, the time of the write in Unix milliseconds.
    pub stamp: u64,
    /// Why it does not apply, in a few words.
    pub why: String,
}

/// The body of `POST /v1/recovery`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "lowercase", deny_unknown_fields)]
pub enum Decision {
    /// Put values back.
    Restore {
        /// Their keys. `None` stands for all that would replace no later write.
        keys: Option<BTreeSet<String>>,
    },
    /// Give up the unreadable file, or else all values.
    Discard {},
}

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
