//! An HTTP service with a cluster node: it lists the members, and sets and deletes the node's keys. In two terminals:
//!
//!     cargo run -p tidings-tokio --example http -- one 127.0.0.1:7001 127.0.0.1:8001
//!     cargo run -p tidings-tokio --example http -- two 127.0.0.1:7002 127.0.0.1:8002 127.0.0.1:7001
//!
//! In a third, run `curl -X PUT localhost:8001/keys/colour/green`, then `curl localhost:8002/members`. Ctrl-C or
//! SIGTERM stops a service, and the other one no longer lists it.
#![allow(clippy::print_stdout, reason = "the example prints its address")]

use std::collections::BTreeMap;
use std::env;
use std::error::Error;
use std::io;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, put};
use axum::{Json, Router};
use tidings_services::Services;
use tidings_tokio::{Cluster, WriteError};
use tokio::net::TcpListener;

/// Returns the key-values of each live member, by name.
async fn members(State(cluster): State<Cluster>) -> Json<BTreeMap<String, BTreeMap<String, String>>> {
    let of_member = |id| {
        let state = cluster.node_state(id)?;
        let keys = state.iter().map(|(key, value)| (key.to_owned(), value.value.to_string())).collect();
        Some((id.name().to_owned(), keys))
    };
    Json(cluster.live_nodes().iter().filter_map(of_member).collect())
}

async fn set(State(cluster): State<Cluster>, Path((key, value)): Path<(String, String)>) -> (StatusCode, String) {
    answer(cluster.set(key, value).map(Some))
}

async fn delete(State(cluster): State<Cluster>, Path(key): Path<String>) -> (StatusCode, String) {
    answer(cluster.delete(key))
}

/// Converts the result of a write to an HTTP response with the new version or the error.
fn answer(written: Result<Option<u64>, WriteError>) -> (StatusCode, String) {
    match written {
        Ok(Some(version)) => (StatusCode::OK, format!("version {version}\n")),
        Ok(None) => (StatusCode::NOT_FOUND, "there is no such key\n".to_owned()),
        Err(WriteError::Stopped) => (StatusCode::SERVICE_UNAVAILABLE, "this node is leaving\n".to_owned()),
        Err(refused) => (StatusCode::BAD_REQUEST, format!("{refused}\n")),
    }
}

/// Returns a future that completes on Ctrl-C, or on the SIGTERM that systemd, Docker and Kubernetes send. After this
/// call, SIGTERM no longer kills the process.
fn asked_to_end() -> io::Result<impl Future<Output = ()>> {
    #[cfg(unix)]
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    Ok(async move {
        #[cfg(unix)]
        tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
        }
        #[cfg(not(unix))]
        let _ = tokio::signal::ctrl_c().await;
    })
}

/// Serves HTTP until the process gets a stop signal, then drains and leaves the cluster.
async fn serve(cluster: Cluster, listener: TcpListener) -> io::Result<()> {
    let app = Router::new()
        .route("/members", get(members))
        .route("/keys/{key}", axum::routing::delete(delete))
        .route("/keys/{key}/{value}", put(set))
        .with_state(cluster.clone());
    let asked = asked_to_end()?;
    let offer = Services::new(&cluster).offer("keys", listener.local_addr()?).map_err(io::Error::other)?;
    let drained = async move {
        asked.await;
        offer.drain("stopping").await;
    };
    axum::serve(listener, app).with_graceful_shutdown(drained).await?;
    cluster.leave().await;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [name, listen, http, seeds @ ..] = &arguments[..] else {
        return Err("usage: http NAME GOSSIP_ADDRESS HTTP_ADDRESS [SEED]...".into());
    };
    let listener = TcpListener::bind(http).await?;
    let cluster = Cluster::builder(name).listen(listen).seeds(seeds).local().start().await?;
    println!("{} is at http://{http}/members", cluster.name());
    Ok(serve(cluster, listener).await?)
}

/// This must be the example's only test, because the signal goes to the whole process.
#[cfg(unix)]
#[tokio::test]
async fn http_example_leaves_its_cluster_on_sigterm() -> Result<(), Box<dyn Error>> {
    use std::time::Duration;

    use tidings_tokio::Liveness;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    let node = |name| Cluster::builder(name).cluster_id("http-example").local();
    let other = node("other").start().await?;
    let server = node("server").seed(other.local_addr()).start().await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let mut client = TcpStream::connect(listener.local_addr()?).await?;
    let serving = tokio::spawn(serve(server, listener));
    other.wait_for_members(2, Duration::from_secs(60)).await?;

    // Once the server answers, its SIGTERM handler is installed.
    client.write_all(b"GET /members HTTP/1.0\r\n\r\n").await?;
    let mut answer = String::new();
    client.read_to_string(&mut answer).await?;
    assert!(answer.starts_with("HTTP/1.0 200"), "{answer}");
    let kill = format!("kill -TERM {}", std::process::id());
    assert!(
        tokio::task::spawn_blocking(move || std::process::Command::new("sh").args(["-c", &kill]).status())
            .await??
            .success()
    );
    serving.await??;

    let has_left = |snapshot: &tidings_tokio::Snapshot| {
        snapshot.member("server").is_some_and(|server| server.liveness == Liveness::Left)
    };
    other.wait_for(has_left, Duration::from_secs(60)).await?;
    assert_eq!(other.stats().events.died, 0);
    Ok(())
}
