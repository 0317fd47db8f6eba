//! Fuzzes the agent's inputs: its settings, HTTP requests, and another agent's event stream.
//!
//! The modules below are the agent's own sources, included by path because its crate has no library target.

#[path = "../../../../tidings/src/agent"]
mod sources {
    use super::{Settings, log};

    pub(crate) mod checks;
    pub(crate) mod config;
    pub(crate) mod reload;
    pub(crate) mod server;
}
pub(crate) use sources::{checks, config, reload, server};
#[path = "../../../../tidings/src/commands/sse.rs"]
mod sse;

use std::future::ready;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use futures_lite::{StreamExt, stream};
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tidings_http::Api;
use tidings_tokio::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::runtime::{self, Runtime};

use self::config::{Loaded, Settings, print};

/// A stub for the agent's `log` module: there is no log here, and no `RUST_LOG`.
mod log {
    pub(super) fn own_part(_: &str) -> String {
        String::new()
    }
}

/// Checks that an accepted settings file, printed and read again, gives the same settings.
///
/// # Panics
///
/// Panics if the round trip changes the settings.
pub fn agent_settings(data: &[u8]) {
    let Ok(text) = str::from_utf8(data) else { return };
    let path = Path::new("agent.toml");
    let mut loaded = Loaded::default();
    if let Err(error) = loaded.read_text(path, text) {
        assert!(!error.to_string().is_empty());
        return;
    }
    let printed = print(&loaded, false);
    let mut again = Loaded::default();
    again.read_text(path, &printed).unwrap_or_else(|error| panic!("{error}\n{printed}"));
    assert_eq!(format!("{:?}", again.settings), format!("{:?}", loaded.settings), "{printed}");
}

/// Checks that an event stream parses to the same events and last event id however it is split.
///
/// The first byte is the chunk length.
///
/// # Panics
///
/// Panics if the splits give different results.
pub fn agent_events(data: &[u8]) {
    let Some((piece, stream)) = data.split_first() else { return };
    let read = |piece: usize| {
        let mut parser = sse::Parser::default();
        let mut events = Vec::new();
        for piece in stream.chunks(piece) {
            match parser.take(piece) {
                Ok(some) => events.extend(some),
                // An error also discards the earlier events of its chunk, so compare only the failure.
                Err(_) => return None,
            }
        }
        Some((events, parser.last_id().map(str::to_owned)))
    };
    let whole = read(usize::MAX);
    assert_eq!(read(1), whole);
    assert_eq!(read(usize::from(*piece).max(1)), whole);
}

/// An agent without peers. Dropping its runtime ends its tasks.
struct Agent {
    app: Router,
    cluster: Cluster,
    runtime: Runtime,
}

impl Agent {
    fn start() -> Agent {
        let runtime = runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let (app, cluster) = runtime.block_on(async {
            let builder = Cluster::builder("fuzz").allow_plaintext(true).listen("127.0.0.1:0").shared_map(true);
            let cluster = builder.start().await.expect("a free port");
            let map = cluster.shared_map().expect("a map");
            map.wait_until_open(Duration::from_secs(60)).await.expect("a node without seeds opens at once");

            let node = cluster.clone();
            let api =
                Api::builder(&cluster).writable().allow_anonymous().loopback_only().shared_map(map).max_streams(2);
            let api = api.on_reload(move |is_forced| ready(reload::credentials(&node, is_forced).map(drop))).build();
            let app = api.expect("an anonymous API").standalone().layer(middleware::from_fn(without_joining));
            (app.layer(middleware::map_response(without_waiting)), cluster)
        });
        Agent { app, cluster, runtime }
    }

    /// Returns the version of the agent's own key-values, which rises with each write.
    fn version(&self) -> Option<u64> {
        let snapshot = self.cluster.snapshot();
        snapshot.get(&snapshot.self_id).map(|own| own.state.max_version())
    }
}

/// A cached agent that no input has written to. Starting one takes longer than most requests.
static UNCHANGED: Mutex<Option<Agent>> = Mutex::new(None);

/// Sends `data` to the agent as the bytes of one HTTP connection.
///
/// Only `/v1/join` is stubbed out, since it would dial any address.
///
/// # Panics
///
/// Panics if the agent's first response has status 500.
pub fn agent_http(data: &[u8]) {
    let mut unchanged = UNCHANGED.lock().unwrap_or_else(PoisonError::into_inner);
    let agent = unchanged.take().unwrap_or_else(Agent::start);
    let version = agent.version();
    let answers = agent.runtime.block_on(converse(agent.app.clone(), data));
    *unchanged = (agent.version() == version).then_some(agent);
    let text = String::from_utf8_lossy(&answers);
    assert!(!text.starts_with("HTTP/1.1 500"), "{text}");
}

async fn without_joining(request: Request, next: Next) -> Response {
    if request.uri().path().contains("join") { ().into_response() } else { next.run(request).await }
}

/// Ends an event stream after the events that are ready. Otherwise it would last for as long as the caller reads.
async fn without_waiting(response: Response) -> Response {
    if response.headers().get(CONTENT_TYPE).is_none_or(|kind| kind != "text/event-stream") {
        return response;
    }
    response.map(|body| {
        let mut events = body.into_data_stream();
        Body::from_stream(stream::poll_fn(move |context| match events.poll_next(context) {
            Poll::Pending => Poll::Ready(None),
            ready => ready,
        }))
    })
}

/// Sends `data` to the server, closes the write side, and returns the bytes of the response.
async fn converse(app: Router, data: &[u8]) -> Vec<u8> {
    let (caller, server) = duplex(64 << 10);
    let (mut answers, mut requests) = tokio::io::split(caller);
    // With vectored writes, hyper 1.12 fails a debug assertion if it rejects a pipelined request while an earlier body is
    // still queued. In a release build, the rejection overtakes that body, and the connection closes. The agent keeps
    // vectored writes, because without them each connection holds a buffer as large as its largest answer.
    let serve =
        http1::Builder::new().writev(false).serve_connection(TokioIo::new(server), TowerToHyperService::new(app));
    let write = async {
        // The server may close before it has read everything.
        let _ = requests.write_all(data).await;
        let _ = requests.shutdown().await;
    };
    let mut answer = Vec::new();
    let read = async {
        let _ = answers.read_to_end(&mut answer).await;
    };
    let (_, (), ()) = tokio::join!(serve, write, read);
    answer
}
