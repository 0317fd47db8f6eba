//! A web service whose node is as visible as an agent. Generate a token for its API, and start two:
//!
//!     export TIDINGS_HTTP_TOKEN=$(openssl rand -hex 32)
//!     cargo run -p tidings-http --example embedded -- one 127.0.0.1:7001 127.0.0.1:8001 &
//!     cargo run -p tidings-http --example embedded -- two 127.0.0.1:7002 127.0.0.1:8002 127.0.0.1:7001 &
//!
//! Then open the link from `tidings ui --api 127.0.0.1:8001/cluster`, or run `tidings members` with the same flag.
//! `/metrics` is the service's own route, and needs no token. It has the service's metrics together with the node's.
#![allow(clippy::print_stdout, reason = "it says where it listens")]

use std::env;
use std::error::Error;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use tidings_http::{Api, Token};
use tidings_tokio::Cluster;
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let (name, gossip, http, seeds) = match &arguments[..] {
        [] => ("one", "127.0.0.1:7001", "127.0.0.1:8001", &[][..]),
        [name, gossip, http, seeds @ ..] => (name.as_str(), gossip.as_str(), http.as_str(), seeds),
        _ => return Err("usage: embedded NAME GOSSIP_ADDRESS HTTP_ADDRESS [SEED]...".into()),
    };
    let token = env::var("TIDINGS_HTTP_TOKEN").map_err(|_| "run: export TIDINGS_HTTP_TOKEN=$(openssl rand -hex 32)")?;
    let listener = TcpListener::bind(http).await?;
    let cluster = Cluster::builder(name).listen(gossip).seeds(seeds).key_value("role", "shop").start().await?;

    let api = Api::builder(&cluster).token(Token::new(&token)?).build()?;
    let app = Router::new().nest_service("/cluster", api.router());

    let visits: Counter = Counter::default();
    let mut registry = Registry::default();
    registry.register("shop_visits", "Requests for the home page", visits.clone());
    api.metrics().register(&mut registry);
    let registry = Arc::new(registry);

    let app = app
        .route("/", get(async move || format!("You are visitor {}.\n", visits.inc() + 1)))
        .route("/metrics", get(async move || scrape(&registry)));
    println!("event=ready address={} http={}", cluster.local_addr(), listener.local_addr()?);

    // Leaving ends the event streams, which the server would otherwise wait for.
    let leave = async move {
        let _ = tokio::signal::ctrl_c().await;
        api.set_leaving();
        cluster.leave().await;
    };
    Ok(axum::serve(listener, app).with_graceful_shutdown(leave).await?)
}

fn scrape(registry: &Registry) -> Result<impl IntoResponse + use<>, StatusCode> {
    let mut text = String::new();
    encode(&mut text, registry).map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(([(CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text))
}
