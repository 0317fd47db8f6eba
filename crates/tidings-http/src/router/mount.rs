//! The public types with which a service configures and mounts the API.

pub(super) mod agent;

use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use tidings_driver::{AnyCluster, Cluster, Runtime};
use tidings_services::internal::Catalogue;
use tidings_services::internal::history::{History, Record};
use tidings_services::internal::registry::Registrations;
use tidings_tokio::{SharedMap, Tokio, WriteError};
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::agent::AgentOptions;
use super::access::{self, Access};
use super::api::{ClusterApi, Inner, OnLeave, OnReload};
use super::diagnostics::Diagnostics;
use super::events::EventLog;
use super::groups::GroupCache;
use super::inbox::{Inbox, UnreadMessage};
use super::large::LargeAnswers;
use super::page::{self, PageNode};
use super::problem::Problem;
use super::routes::{routes, unknown_path, wrong_method};
use super::runtime::NodeRuntime;
use super::set_aside::Recovery;
use super::shared_store::SharedStore;
use super::token::{Fault, Token, TokenError};
use super::view::problem_metrics;
use super::views::{PORT_KEY, Views};
use super::writer::KeyWriter;
use super::{history, scrape, services};
use crate::Metrics;

/// The default of [`ApiBuilder::max_streams`].
pub const DEFAULT_MAX_STREAMS: usize = 1_024;

/// The HTTP API, the page and the metrics of one node. Clones share their state.
///
/// It holds a handle to the node, and so does each of its routers.
///
/// ```
/// use axum::Router;
/// use axum::routing::get;
/// use tidings_http::{Api, Token};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = tidings_tokio::Cluster::builder("web-1").start().await?;
/// # let secret = "0123456789abcdef";
/// let api = Api::builder(&cluster).token(Token::new(secret)?).build()?;
/// let app: Router = Router::new().route("/", get(async || "the shop")).nest_service("/cluster", api.router());
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Api(ClusterApi);

impl Api {
    /// Returns a builder for an API that is read-only by default. It needs a [`token`](ApiBuilder::token).
    ///
    /// The router needs tokio. The node may also be one of `tidings-turmoil`, for tests in virtual time.
    pub fn builder<R: Runtime>(cluster: &Cluster<R>) -> ApiBuilder {
        ApiBuilder {
            cluster: cluster.to_any(),
            runtime: NodeRuntime::of::<R>(),
            metrics: Metrics::new(cluster),
            access: Access::default(),
            max_streams: DEFAULT_MAX_STREAMS,
            diagnostics: Vec::new(),
            service_hold: None,
            history: None,
            on_leave: None,
            on_reload: None,
            receives_messages: false,
            registrations: None,
            writer: None,
            recovery: None,
            unread: Vec::new(),
            shared_map: None,
            shared_store: None,
        }
    }

    /// Returns the routes, to nest in or merge with a service's router: the web UI at `/`, everything under `/v1`,
    /// `/healthz`, `/readyz` and `/metrics`. The service handles all other paths.
    ///
    /// With `nest_service("/cluster", ..)`, the web UI is at both `/cluster` and `/cluster/`. axum's `nest` passes on
    /// only the first.
    pub fn router<S>(&self) -> Router<S> {
        self.routes()
            .route_layer(from_fn_with_state(self.0.clone(), guard))
            .route_layer(from_fn_with_state(self.0.clone(), scrape::count))
            .with_state(())
    }

    /// Returns the routes for a dedicated port. Unlike [`router`](Api::router), this also checks, counts and answers
    /// requests for unknown paths.
    pub fn standalone(&self) -> Router {
        self.routes()
            .fallback(unknown_path)
            .layer(from_fn_with_state(self.0.clone(), guard))
            .layer(from_fn_with_state(self.0.clone(), scrape::count))
    }

    fn routes(&self) -> Router {
        let name = self.0.cluster.id().name().to_owned();
        let page = page::router(vec![PageNode {
            name,
            api: String::new(),
            read_only: !self.0.access.is_writable,
            services: self.0.catalogue.is_some(),
            shared: self.0.shared_map.is_some(),
            history: self.0.history.is_some(),
        }]);
        let history = history::routes(&self.0);
        routes(self.0.clone())
            .merge(services::routes(&self.0))
            .merge(history)
            .merge(page)
            .method_not_allowed_fallback(wrong_method)
    }

    /// Returns the metrics that `/metrics` serves, including this API's requests and event streams.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// Publishes the API's port as the key `agent.http`, so that `tidings views` on other members includes this node.
    /// They expect the API at the root of that port, in plain HTTP, on the host of this node's gossip address.
    ///
    /// # Errors
    ///
    /// Returns the error of [`Cluster::set`].
    pub fn announce(&self, port: u16) -> Result<(), WriteError> {
        self.0.cluster.set(PORT_KEY, port).map(drop)
    }

    /// Makes `/healthz` and `/readyz` fail, and refuses further writes to keys. Call it before [`Cluster::leave`], so
    /// that load balancers react early. Without this call, the same happens when the node has stopped.
    pub fn set_leaving(&self) {
        self.0.set_leaving();
    }
}

/// Configures an [`Api`].
#[must_use]
pub struct ApiBuilder {
    cluster: AnyCluster,
    runtime: NodeRuntime,
    metrics: Metrics,
    access: Access,
    max_streams: usize,
    diagnostics: Vec<Arc<dyn Diagnostics>>,
    service_hold: Option<Duration>,
    history: Option<oneshot::Receiver<Record>>,
    on_leave: Option<OnLeave>,
    on_reload: Option<OnReload>,
    receives_messages: bool,
    registrations: Option<Arc<Registrations>>,
    writer: Option<Arc<dyn KeyWriter>>,
    recovery: Option<Arc<dyn Recovery>>,
    unread: Vec<UnreadMessage>,
    shared_map: Option<SharedMap>,
    shared_store: Option<Arc<dyn SharedStore>>,
}

impl ApiBuilder {
    /// Requires the header `Authorization: Bearer TOKEN`. The web UI's document, the health checks and the OpenAPI
    /// document stay public.
    pub fn token(self, token: Token) -> ApiBuilder {
        self.access.tokens.send_modify(|tokens| tokens.full = vec![token]);
        self
    }

    /// Accepts a second token, which can only read, as for Prometheus. Its changes get the status 403, and so does
    /// `/v1/messages`, which takes messages from other listeners. If this is the only token, nobody can write.
    pub fn read_token(self, token: Token) -> ApiBuilder {
        self.access.tokens.send_modify(|tokens| tokens.read_only = vec![token]);
        self
    }

    /// Lets the API do without a token, so that **anybody who reaches the router can read all key-values**. Use it
    /// behind your own authentication. It has no effect if a token is set.
    pub fn allow_anonymous(mut self) -> ApiBuilder {
        self.access.allows_anonymous = true;
        self
    }

    /// Makes an [anonymous](ApiBuilder::allow_anonymous) API reject requests whose `Host` is not a loopback name. On a
    /// server that listens on loopback, this keeps other sites' pages out (DNS rebinding). It does not check the caller's
    /// address.
    pub fn loopback_only(mut self) -> ApiBuilder {
        self.access.is_loopback_only = true;
        self
    }

    /// Lets callers set and delete this node's keys, make it dial any address, forget members, and send and answer
    /// messages. Default: all requests that would change something get the status 403.
    pub fn writable(mut self) -> ApiBuilder {
        self.access.is_writable = true;
        self
    }

    /// Makes the API take the node's messages, and copy each to all readers of `/v1/messages`, such as `tidings
    /// listen`. Do not also call [`Cluster::receive`]: each message would go to only one of the two. Default: the API
    /// leaves the inbox alone, and `/v1/messages` gets the status 409.
    pub fn receive_messages(mut self) -> ApiBuilder {
        self.receives_messages = true;
        self
    }

    /// Adds `/v1/services`, the services' metrics, and their part of the web UI. A service is the key `service.NAME`
    /// with `HOST:PORT`. Its instances are the live members that have that key and lack `mode=maintenance`.
    ///
    /// Each service [holds](tidings_driver::Group::hold) its instances for at most `hold`, which is an hour in the agent.
    /// Default: the API knows nothing of services.
    pub fn services(mut self, hold: Duration) -> ApiBuilder {
        self.service_hold = Some(hold);
        self
    }

    /// Adds `/v1/history` and the web UI's timeline: which members were away, when, and why. With
    /// [`services`](ApiBuilder::services), it also covers instances and lost services. It takes under 10 MB of memory, and
    /// ends with the process. Default: the API keeps no history.
    pub fn history(self) -> ApiBuilder {
        self.stored_history(oneshot::channel().1)
    }

    /// Adds `/v1/shared`, `/v1/shared-events` and the web UI's panel for the node's
    /// [`shared_map`](Cluster::shared_map). Those routes and `/readyz` get the status 503 until the map is open. Only a
    /// [`writable`](ApiBuilder::writable) API can change it. Unless the node is alone, a write succeeds only once a
    /// second member has it. Default: the API does not have these routes.
    pub fn shared_map(mut self, map: SharedMap) -> ApiBuilder {
        self.shared_map = Some(map);
        self
    }

    /// Limits the simultaneous readers of all event streams, such as `/v1/events`. Further ones get the status 503.
    /// Default: 1,024.
    pub fn max_streams(mut self, streams: usize) -> ApiBuilder {
        self.max_streams = streams;
        self
    }

    /// Makes `POST /v1/leave` of a [`writable`](ApiBuilder::writable) API call `leave`, which should start the
    /// service's shutdown and return at once. Default: the request is refused.
    pub fn on_leave(mut self, leave: impl Fn() + Send + Sync + 'static) -> ApiBuilder {
        self.on_leave = Some(Box::new(leave));
        self
    }

    /// Makes `POST /v1/reload` of a [`writable`](ApiBuilder::writable) API call `reload`, which should reload the keys
    /// or certificates. Its argument is `true` for `tidings reload --force`, which asks for
    /// `Cluster::force_reload_key` or `force_reload_tls`. An error from `reload` is returned to the client.
    /// Default: the request is refused.
    pub fn on_reload<F>(self, reload: impl Fn(bool) -> F + Send + Sync + 'static) -> ApiBuilder
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        self.on_reload_request(move |request| {
            let reloaded = if request.settings { None } else { Some(reload(request.force)) };
            async {
                reloaded.ok_or("this node is part of a larger program, which alone can change its settings")?.await?;
                Ok(serde_json::json!({}))
            }
        })
    }

    /// Creates the API, and spawns the task that keeps the latest events for its streams.
    ///
    /// # Errors
    ///
    /// Returns an error unless you have called [`token`](ApiBuilder::token), [`read_token`](ApiBuilder::read_token) or
    /// [`allow_anonymous`](ApiBuilder::allow_anonymous).
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime, as `tokio::spawn` does.
    pub fn build(self) -> Result<Api, TokenError> {
        if self.access.tokens.borrow().is_empty() && !self.access.allows_anonymous {
            return Err(TokenError(Fault::Missing));
        }
        Ok(Api(self.into_state()))
    }

    /// Builds the state and spawns its tasks. Must be called within a tokio runtime.
    pub(super) fn into_state(mut self) -> ClusterApi {
        let catalogue = self.service_hold.map(|hold| Catalogue::start::<Tokio>(&self.cluster, hold));
        if let Some(catalogue) = &catalogue {
            self = self.diagnostics(Arc::new(catalogue.clone()));
        }
        let history = self.history.take().map(|stored| {
            History::start::<Tokio>(&self.cluster, catalogue.clone(), async { stored.await.unwrap_or_default() })
        });
        if let Some(history) = &history {
            self = self.diagnostics(Arc::new(history.clone()));
        }

        let ApiBuilder {
            cluster,
            runtime,
            mut metrics,
            access,
            max_streams,
            diagnostics,
            service_hold: _,
            history: _,
            on_leave,
            on_reload,
            receives_messages,
            registrations,
            writer,
            recovery,
            unread,
            shared_map,
            shared_store,
        } = self;
        let inbox = if receives_messages { Some(Inbox::start(&cluster, unread)) } else { None };
        ClusterApi(Arc::new_cyclic(|api: &Weak<Inner>| {
            // The API owns its metrics, and a registry may outlive it.
            let api = api.clone();
            metrics
                .extra
                .push(Arc::new(move |out| api.upgrade().map_or(Ok(()), |api| problem_metrics(&ClusterApi(api), out))));
            Inner {
                started: Instant::now(),
                events: EventLog::follow(&cluster),
                max_streams,
                metrics,
                diagnostics,
                large: LargeAnswers::default(),
                views: Views::default(),
                groups: GroupCache::start(),
                catalogue,
                history,
                inbox,
                registrations,
                offers: Default::default(),
                writer,
                recovery,
                shared_map,
                shared_store,
                access,
                on_reload,
                on_leave,
                leaving: AtomicBool::new(false),
                cluster,
                runtime,
            }
        }))
    }
}

async fn guard(State(api): State<ClusterApi>, request: Request, next: Next) -> Result<Response, Problem> {
    access::guard(&api.access, api.cluster.name(), request, next).await
}

impl fmt::Debug for Api {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Api").field("access", &self.0.access).finish()
    }
}

impl fmt::Debug for ApiBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiBuilder").field("access", &self.access).finish()
    }
}
