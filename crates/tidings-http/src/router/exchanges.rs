//! `GET /v1/exchanges`: recent exchanges with other nodes.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use tidings_tokio::{Direction, ExchangeOutcome, RecentExchange};

use super::api::ClusterApi;
use super::problem::Problem;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Parameters {
    /// Only exchanges with a higher sequence number are returned.
    #[serde(default)]
    after: u64,
}

#[derive(Serialize)]
struct ExchangeJson<'a> {
    seq: u64,
    peer: Option<&'a str>,
    address: String,
    direction: &'static str,
    outcome: &'static str,
    failure: Option<FailureJson>,
    ended_ms_ago: u128,
    duration_ms: f64,
    sent: u64,
    received: u64,
}

/// The reason why an exchange failed.
#[derive(Serialize)]
struct FailureJson {
    code: &'static str,
    reason: String,
}

pub(crate) async fn exchanges(
    State(api): State<ClusterApi>,
    parameters: Result<Query<Parameters>, QueryRejection>,
) -> Result<Response, Problem> {
    let Query(Parameters { after }) = parameters?;
    let mut recent = api.cluster.recent_exchanges();
    recent.retain(|exchange| exchange.sequence > after);

    // If a dial got no answer, the peer's name is looked up by its address. Only that needs all members.
    let lacks_name = recent.iter().any(|exchange| exchange.peer.is_none() && exchange.direction == Direction::Dialled);
    let members = if lacks_name { api.cluster.snapshot().members } else { Vec::new() };
    let names: BTreeMap<_, _> = members.iter().map(|member| (member.address(), member.name())).collect();

    let now = (api.runtime.now)();
    let exchanges: Vec<_> = recent
        .iter()
        .map(|exchange| {
            let dialled = || names.get(&exchange.address).copied().filter(|_| exchange.direction == Direction::Dialled);
            ExchangeJson {
                seq: exchange.sequence,
                peer: exchange.peer.as_ref().map(|peer| peer.name()).or_else(dialled),
                address: exchange.address.to_string(),
                direction: direction(exchange.direction),
                outcome: outcome(exchange),
                failure: exchange.failure.map(|why| FailureJson { code: why.code(), reason: why.to_string() }),
                ended_ms_ago: now.saturating_duration_since(exchange.ended).as_millis(),
                duration_ms: (exchange.duration.as_secs_f64() * 1e6).round() / 1e3,
                sent: exchange.bytes_sent,
                received: exchange.bytes_received,
            }
        })
        .collect();
    Ok(Json(BTreeMap::from([("exchanges", exchanges)])).into_response())
}

fn direction(direction: Direction) -> &'static str {
    match direction {
        Direction::Dialled => "dialled",
        Direction::Accepted => "accepted",
    }
}

fn outcome(exchange: &RecentExchange) -> &'static str {
    match exchange.outcome {
        ExchangeOutcome::Completed => "completed",
        ExchangeOutcome::Rejected => "rejected",
        ExchangeOutcome::Refused => "refused",
        ExchangeOutcome::Skipped => "skipped",
        ExchangeOutcome::TimedOut => "timed-out",
        ExchangeOutcome::TlsRefused => "tls-refused",
        ExchangeOutcome::KeyRefused => "key-refused",
        ExchangeOutcome::Cancelled => "cancelled",
        _ => "failed",
    }
}
