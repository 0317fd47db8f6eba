//! `GET /v1/stats`: all counters of the node.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tidings_tokio::{Encryption, SettingsRange};

use super::api::ClusterApi;

pub(crate) async fn stats(State(api): State<ClusterApi>) -> Response {
    let config = api.cluster.config();
    let stats = api.cluster.stats();
    let uptime_ms = u64::try_from(api.started.elapsed().as_millis()).unwrap_or(u64::MAX);
    let interval_ms = u64::try_from(config.gossip_interval.as_millis()).unwrap_or(u64::MAX);
    Json(json!({
        "version": env!("CARGO_PKG_VERSION"),
        "dialect": api.cluster.dialect().to_string(),
        "transport": if api.cluster.encryption() == Encryption::Tls { "tls" } else { "tcp" },
        "carriers": if api.cluster.uses_datagrams() { json!(["udp", "tcp"]) } else { json!(["tcp"]) },
        "encryption": api.cluster.encryption().to_string(),
        "uptime_ms": uptime_ms,
        "gossip_interval_ms": interval_ms,
        "phi_threshold": config.failure_detector.phi_threshold,
        "max_payload_size": config.max_payload_size,
        "reachable_ratio": api.cluster.reachable_ratio(),
        "settings": api.cluster.snapshot().settings_range().map(settings),
        "core": stats.core,
        "driver": stats.driver,
        "events": stats.events,
    }))
    .into_response()
}

/// Returns the minimum and maximum of each setting that the members report, as JSON.
fn settings(range: SettingsRange) -> Value {
    let both = |(least, most): (Duration, Duration)| {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        json!({"min_ms": millis(least), "max_ms": millis(most)})
    };
    json!({
        "differ": range.differs(),
        "gossip_interval": both(range.gossip_interval),
        "suspicion_time": both(range.suspicion_time),
        "dead_node_grace_period": both(range.dead_node_grace_period),
    })
}
