//! The demo's web page: one address for all nodes, with a path for each node's API.

use std::io;
use std::sync::{Arc, PoisonError, RwLock};

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tidings_http::Api;
use tidings_http::internal::{PageNode, Problem, for_this_machine, page, unknown_path, wrong_method};
use tidings_tokio::Cluster;
use tokio::net::TcpListener;
use tower_service::Service as _;

use crate::agent::Settings;
use crate::agent::server::{Port, Server};

/// The demo's HTTP server, with a route to each node's API.
pub(crate) struct Web {
    doors: Vec<Door>,
    server: Server,
}

/// Forwards requests to a node's current run, and answers 503 while the node is down.
#[derive(Clone)]
struct Door {
    name: Arc<str>,
    router: Arc<RwLock<Option<Router>>>,
}

impl Web {
    /// Starts the server for `nodes`, which the page lists in the given order.
    pub(crate) fn serve(listener: TcpListener, nodes: &[&Cluster]) -> io::Result<Web> {
        let doors: Vec<Door> = nodes.iter().map(|cluster| Door::open_to(cluster)).collect();
        let pages = doors
            .iter()
            .map(|door| PageNode {
                name: door.name.to_string(),
                api: door.path(),
                read_only: true,
                services: true,
                shared: false,
                history: true,
            })
            .collect();
        let mut router = page(pages).fallback(unknown_path).method_not_allowed_fallback(wrong_method);
        for door in &doors {
            let path = door.path();
            let door = door.clone();
            router = router.nest(&path, Router::new().fallback(async move |request| door.pass(request).await));
        }
        let app = for_this_machine(router);
        let server = Server::start(Port::new(listener, ()), app, Settings::default().http.patience())?;
        Ok(Web { doors, server })
    }

    /// Returns the URL of the web page.
    pub(crate) fn url(&self) -> String {
        format!("http://{}/", self.server.address)
    }

    /// Drops the server's handles to a node, so that the demo can kill it.
    pub(crate) fn shut(&self, index: usize) {
        if let Some(door) = self.doors.get(index) {
            door.set(None);
        }
    }

    /// Routes requests to a restarted node.
    pub(crate) fn open(&self, index: usize, cluster: &Cluster) {
        if let Some(door) = self.doors.get(index) {
            door.set(router(cluster));
        }
    }

    /// Drops all node handles and stops the server.
    pub(crate) async fn stop(self) {
        self.doors.iter().for_each(|door| door.set(None));
        self.server.stop().await;
    }
}

/// Any user of the machine can call this API, so it cannot write.
fn router(cluster: &Cluster) -> Option<Router> {
    let api = Api::builder(cluster).allow_anonymous().services(Settings::default().service_hold).history();
    Some(api.build().ok()?.standalone())
}

impl Door {
    fn open_to(cluster: &Cluster) -> Door {
        Door { name: cluster.id().name().into(), router: Arc::new(RwLock::new(router(cluster))) }
    }

    fn path(&self) -> String {
        format!("/nodes/{}", self.name)
    }

    fn set(&self, router: Option<Router>) {
        *self.router.write().unwrap_or_else(PoisonError::into_inner) = router;
    }

    async fn pass(&self, request: Request) -> Response {
        let router = self.router.read().unwrap_or_else(PoisonError::into_inner).clone();
        let Some(mut router) = router else { return self.is_shut().into_response() };
        match router.call(request).await {
            Ok(response) => response,
            Err(never) => match never {},
        }
    }

    fn is_shut(&self) -> Problem {
        let detail = format!("the demo has killed {} and will restart it; retry later, or ask another node", self.name);
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "node-down", detail).header("retry-after", "1")
    }
}
