//! Checks that a mounted API takes no path from a service that was written against a release.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use axum::routing::on;
use serde_json::Value;
use tidings_harness::{Release, repository};
use tidings_http::Api;
use tidings_tokio::Cluster;
use tower_service::Service;

/// The status with which the service itself answers.
const OWN: StatusCode = StatusCode::IM_A_TEAPOT;

/// A method and a path.
type Route = (String, String);

fn documented(source: &Path) -> BTreeSet<Route> {
    let document = fs::read(source.join("crates/tidings-http/openapi.json")).unwrap();
    let document: Value = serde_json::from_slice(&document).unwrap();
    let mut routes = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let methods = ["get", "put", "post", "patch", "delete"].into_iter().filter(|it| item.get(it).is_some());
        routes.extend(methods.map(|method| (method.to_uppercase(), path.clone())));
    }
    routes
}

/// No option mounts this route.
const ONLY_IN_AGENTS: &str = "/v1/drain";

fn added_since(commit: &str) -> BTreeSet<Route> {
    let release = Release::all().find(|release| release.to_string() == commit).unwrap();
    &documented(&repository()) - &documented(&release.source().unwrap())
}

/// Returns the API's router with all options that allow requests: those of 4f8477e, of bcde5e7 and of 8c1e255.
async fn mounted() -> [(&'static str, Router); 3] {
    let cluster = Cluster::builder("one").shared_map(true).start().await.unwrap();
    let api = || Api::builder(&cluster).writable().receive_messages().on_leave(|| ()).on_reload(|_| async { Ok(()) });
    let later = || api().services(Duration::ZERO).shared_map(cluster.shared_map().unwrap());
    [
        ("4f8477e", api().build().router()),
        ("bcde5e7", later().build().router()),
        ("8c1e255", later().history().build().router()),
    ]
}

async fn status(mut service: Router, (method, path): &Route) -> StatusCode {
    let request = Request::builder().method(&**method).uri(path.replace(['{', '}'], "")).header("host", "localhost");
    service.call(request.body(Body::empty()).unwrap()).await.unwrap().status()
}

#[tokio::test]
async fn service_keeps_its_own_routes_at_paths_that_the_api_got_later() {
    let [(_, api), ..] = mounted().await;
    let added = added_since("853b2dc");
    assert!(added.len() >= 6, "{added:?}");

    for route @ (method, path) in &added {
        let method = method.parse::<Method>().unwrap().try_into().unwrap();
        let own = Router::new().route(&path.replace("{key}", "{*key}"), on(method, async || OWN));
        assert_eq!(status(own.clone().merge(api.clone()), route).await, OWN, "{route:?}");
        assert_eq!(status(api.clone().merge(own), route).await, OWN, "{route:?}");
    }
}

#[tokio::test]
async fn new_routes_need_a_new_option_and_released_ones_do_not() {
    for (commit, api) in mounted().await {
        let service = api.fallback(async || OWN);
        let added = added_since(commit);

        for route in documented(&repository()) {
            let reaches_service = status(service.clone(), &route).await == OWN;
            assert_eq!(
                reaches_service,
                added.contains(&route) || route.1 == ONLY_IN_AGENTS,
                "{route:?}; see \"What keeps working\" in RELEASING.md"
            );
        }
    }
}
