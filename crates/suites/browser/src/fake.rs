//! A fake agent with any number of members under any names, which serves the web page of a real agent.
//!
//! Its answers depend only on the time since it started: who is live, how high phi is, who gossiped with whom.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use axum::body::{Body, Bytes};
use axum::extract::{Query, State};
use axum::http::header;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use futures_lite::{StreamExt as _, stream};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

/// The rate of fake exchanges, several times that of a real agent.
const EXCHANGES_A_SECOND: u64 = 8;
/// A generation too large for a JavaScript number to hold exactly.
pub(crate) const GENERATION: u64 = 1_763_769_600_123_456_789;
/// The number of events that the stream begins with.
const EVENTS: u64 = 7;

/// A running fake agent.
pub(crate) struct Fake {
    address: SocketAddr,
    server: JoinHandle<()>,
}

/// The members and key-values of a fake cluster.
pub(crate) struct Names {
    /// The members' names. The first is the observed node.
    pub(crate) members: Vec<String>,
    /// The key-values that every member has.
    pub(crate) key_values: Vec<(String, String)>,
}

struct World {
    names: Vec<String>,
    key_values: Vec<(String, String)>,
    started: Instant,
    page: Page,
}

/// A real agent's web page and its content security policy.
struct Page {
    policy: String,
    document: String,
}

impl Fake {
    /// Serves a fake cluster of `names`, with a copy of the page at `url`.
    pub(crate) fn serve(runtime: &Runtime, names: Names, url: &str) -> Result<Fake> {
        let world = Arc::new(World {
            names: names.members,
            key_values: names.key_values,
            started: Instant::now(),
            page: Page::at(url)?,
        });
        let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).context("no port")?;
        let address = listener.local_addr().context("no address")?;
        let router = Router::new()
            .route("/", get(page))
            .route("/page.json", get(page_json))
            .route("/v1/members", get(members))
            .route("/v1/stats", get(stats))
            .route("/v1/exchanges", get(exchanges))
            .route("/v1/events", get(events))
            .route("/v1/views", get(views))
            .route("/v1/liveness", get(liveness))
            .route("/v1/nodes/{name}/keys", get(keys))
            .with_state(world);
        // Ignore a server error: any scenario that needs the server then fails by itself.
        let server = runtime.spawn(async { axum::serve(listener, router).await.unwrap_or_default() });
        Ok(Fake { address, server })
    }

    pub(crate) fn page(&self) -> String {
        format!("http://{}/", self.address)
    }

    pub(crate) fn port(&self) -> u16 {
        self.address.port()
    }
}

impl Drop for Fake {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Page {
    fn at(url: &str) -> Result<Page> {
        let mut response = ureq::get(url).call().with_context(|| format!("cannot read {url}"))?;
        let policy = response.headers().get("content-security-policy").and_then(|policy| policy.to_str().ok());
        let policy = policy.context("the page has no content-security-policy")?.to_owned();
        let document = response.body_mut().read_to_string().context("cannot read the page")?;
        ensure!(document.contains("<canvas"), "{url} is not the page");
        Ok(Page { policy, document })
    }
}

impl World {
    fn seconds(&self) -> f64 {
        self.started.elapsed().as_secs_f64()
    }

    /// Returns the state of member `i`: every 41st is dead, and every 53rd has left.
    fn state(i: usize) -> &'static str {
        match i {
            _ if i % 41 == 7 => "dead",
            _ if i % 53 == 11 => "left",
            _ => "live",
        }
    }

    fn why(i: usize) -> Option<&'static str> {
        match World::state(i) {
            "dead" if i.is_multiple_of(2) => Some("timed out"),
            "dead" => Some("no connection"),
            "left" => Some("said goodbye"),
            _ => None,
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "small numbers")]
    fn phi(&self, i: usize) -> Option<f64> {
        let wave = (self.seconds() + i as f64).sin();
        match World::state(i) {
            _ if i == 0 => None,
            "live" if i % 67 == 5 => Some(5.5 + wave),
            "live" => Some(0.7 + 0.6 * wave),
            _ => Some(9.0 + (i % 7) as f64),
        }
    }
}

async fn page(State(world): State<Arc<World>>) -> Response {
    let policy = world.page.policy.clone();
    ([(header::CONTENT_SECURITY_POLICY, policy)], Html(world.page.document.clone())).into_response()
}

async fn page_json(State(world): State<Arc<World>>) -> Json<Value> {
    Json(json!({"nodes": [{"name": world.names[0], "api": ""}]}))
}

async fn members(State(world): State<Arc<World>>) -> Json<Value> {
    let members: Vec<Value> = world.names.iter().enumerate().map(|(i, name)| json!({
        "name": name, "generation_id": GENERATION + i as u64, "address": format!("10.0.{}.{}:7000", i / 250, i % 250 + 1),
        "state": World::state(i), "since": 90 + 37 * i, "why": World::why(i), "silent_for": 0.5, "run": "3f2a9c1", "phi": world.phi(i), "heartbeat": 100 + world.started.elapsed().as_secs(),
        "max_version": 12 + i % 9, "last_gc_version": 2, "keys": world.key_values.len(),
    })).collect();
    let warning = json!({
        "code": "settings-differ", "text": "the members' settings differ: gossip_interval 250ms to 1s", "since": null,
        "advice": "give all agents the same settings",
    });
    let seed = json!({"address": "seeds.internal.example:7000", "state": "reachable", "answered": 3.5});
    // A cluster of three has no warning, so that the healthy page can be checked too.
    let warnings = if members.len() > 3 { vec![warning] } else { Vec::new() };
    Json(json!({
        "cluster_id": "production-eu", "self": world.names[0], "sequence": EVENTS, "members": members, "warnings": warnings,
        "seeds": [seed], "problems": problems(&world, &warnings),
    }))
}

/// Returns a problem for each dead member, and a note for each warning.
fn problems(world: &World, warnings: &[Value]) -> Value {
    let mut present = Vec::new();
    for (i, name) in world.names.iter().enumerate() {
        if World::state(i) == "dead" {
            present.push(json!({
                "code": "member-dead", "severity": "critical", "service": null, "instance": null, "members": [name],
                "text": format!("{name} is dead"), "cause": World::why(i), "at_ms": 0, "advice": "start its agent",
            }));
        }
    }
    let verdict = if present.is_empty() { "ok" } else { "problems" };

    for warning in warnings {
        present.push(json!({
            "code": warning["code"], "severity": "note", "service": null, "instance": null, "members": [],
            "text": warning["text"], "cause": null, "at_ms": null, "advice": warning["advice"],
        }));
    }
    json!({"verdict": verdict, "now_ms": 1_000 * world.started.elapsed().as_secs(), "present": present, "earlier": []})
}

async fn stats(State(world): State<Arc<World>>) -> Json<Value> {
    let ms = u64::try_from(world.started.elapsed().as_millis()).unwrap_or(u64::MAX);
    let (sent, received) = (ms * 4 + ms % 1_700, ms * 5 + ms % 2_300);
    Json(json!({
        "version": "0.1.0", "dialect": "aiocluster", "transport": "tls", "carriers": ["tcp"], "encryption": "tls", "uptime_ms": ms + 93_784_000, "gossip_interval_ms": 1_000, "phi_threshold": 8.0, "reachable_ratio": 0.25,
        "settings": {
            "differ": true,
            "gossip_interval": {"min_ms": 250, "max_ms": 1_000},
            "suspicion_time": {"min_ms": 6_000, "max_ms": 6_000},
            "dead_node_grace_period": {"min_ms": 60_000, "max_ms": 3_600_000},
        },
        "driver": {"bytes_sent": sent, "bytes_received": received},
    }))
}

/// Serves `/v1/liveness`: each member's state, for an agent that compares views.
async fn liveness(State(world): State<Arc<World>>) -> Json<Value> {
    let members = world.names.iter().enumerate();
    let members = members.map(|(i, name)| json!({"name": name, "state": World::state(i), "since": 90 + i}));
    Json(json!({"self": world.names[0], "members": members.collect::<Vec<_>>()}))
}

/// Serves `/v1/views` for a cluster split in halves. A cluster of three agrees, so that this case can be checked too.
async fn views(State(world): State<Arc<World>>) -> Json<Value> {
    let names = &world.names;
    if names.len() <= 3 {
        return Json(json!({"announced": 2, "asked": [], "sides": [names], "differences": [], "left_out": 0}));
    }
    let (left, right) = names.split_at(names.len() / 2);
    let asked = json!({"name": right[0], "api": "10.0.0.9:8000", "problem": "connection refused"});
    let row = |members: &[String], states: [&str; 2]| json!({"members": &members[..members.len().min(20)], "count": members.len(), "states": states});
    Json(json!({
        "announced": names.len() - 1, "asked": [asked], "sides": [&left[..left.len().min(8)], &right[1..right.len().min(8)]],
        "differences": [row(left, ["live", "dead"]), row(right, ["unknown", "live"])], "left_out": 0,
    }))
}

#[derive(serde::Deserialize)]
struct After {
    #[serde(default)]
    after: u64,
}

async fn exchanges(State(world): State<Arc<World>>, Query(After { after }): Query<After>) -> Json<Value> {
    let elapsed = u64::try_from(world.started.elapsed().as_millis()).unwrap_or(u64::MAX);
    let newest = elapsed * EXCHANGES_A_SECOND / 1_000;
    let others = world.names.len().saturating_sub(1).max(1) as u64;
    let one = |seq: u64| {
        let i = usize::try_from(1 + seq * 7_919 % others).unwrap_or_default().min(world.names.len() - 1);
        json!({
            "seq": seq, "peer": world.names[i], "address": "10.0.0.1:7000", "sent": 300, "received": 500,
            "direction": if seq.is_multiple_of(2) { "dialled" } else { "accepted" }, "duration_ms": 3,
            "outcome": if World::state(i) == "live" { "completed" } else { "timed-out" },
            "ended_ms_ago": elapsed.saturating_sub(seq * 1_000 / EXCHANGES_A_SECOND),
        })
    };
    let first = (after + 1).max(newest.saturating_sub(255));
    Json(json!({"exchanges": (first..=newest).map(one).collect::<Vec<_>>()}))
}

/// Serves `/v1/events`: one event of each kind, then only keep-alives.
async fn events(State(world): State<Arc<World>>) -> Response {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let at_ms = u64::try_from(since.as_millis()).unwrap_or_default();
    let name = &world.names[world.names.len() - 1];
    let (key, value) = &world.key_values[0];
    let member = json!({"name": name, "generation_id": GENERATION, "address": "10.0.0.1:7000", "at_ms": at_ms});
    let key = json!({
        "name": name, "key": key, "value": value, "version": 5, "status": "set", "previous": null, "at_ms": at_ms,
    });
    let kinds = ["member-live", "member-dead", "member-left", "member-restarted", "member-forgotten"];
    let told = kinds.map(|kind| (kind, &member)).into_iter().chain([("key-changed", &key), ("key-deleted", &key)]);
    let first: String = (1..)
        .zip(told)
        .map(|(n, (kind, data))| format!("event: {kind}\nid: {GENERATION}-{n}\ndata: {data}\n\n"))
        .collect();
    let later = stream::unfold((), |()| async {
        tokio::time::sleep(Duration::from_secs(15)).await;
        Some((Bytes::from_static(b": alive\n\n"), ()))
    });
    let body = stream::once(Bytes::from(first)).chain(later).map(Ok::<Bytes, std::convert::Infallible>);
    ([(header::CONTENT_TYPE, "text/event-stream")], Body::from_stream(body)).into_response()
}

async fn keys(State(world): State<Arc<World>>) -> Json<Value> {
    let held = (11..).zip(&world.key_values).map(|(version, (key, value))| {
        let status = if version % 3 == 0 { "delete_after_ttl" } else { "set" };
        (key.clone(), json!({"value": value, "version": version, "status": status}))
    });
    Json(Value::Object(held.collect()))
}

/// Strings that try to inject markup or script, or to spoof other text.
pub(crate) const HOSTILE: [&str; 5] = [
    "<img src=x onerror=\"watched.ran += 1\">",
    "<script>watched.ran += 1</script>",
    "\"><svg onload=watched.ran++>",
    "javascript:watched.ran++//\u{202e}gnirts\u{2066}",
    "${watched.ran++}{{nonce}}'-watched.ran++-'\u{0}\u{7}",
];
