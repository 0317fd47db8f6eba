//! A tower service that spreads calls over the instances of a service.

mod connector;
pub(crate) mod error;
mod pool;

use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_core::future::BoxFuture;
use futures_lite::future::or;
use tidings_driver::{Cluster, Runtime, Sleep};
use tidings_services::internal::Task;
use tidings_services::{Instance, Service};
use tower::BoxError;

use self::error::{CallError, describe, root_cause};
use self::pool::{Call, Pool};

/// A longer timeout could overflow the clock.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

/// A tower service that keeps a connection to each instance of a service, and spreads calls over them.
///
/// - Connected instances take turns. One that has four open calls since its last answer yields to those with fewer.
/// - If a call fails, expires or is dropped, and its connection has answered nobody meanwhile, that connection becomes
///   the last choice, and the balancer connects again. Success replaces the connection, failure removes it, and any
///   answer restores it. Every response is an answer, whatever its status.
/// - If a connection's `poll_ready` fails, the call picks another. No request is sent twice.
/// - Open calls go on when their instance is unlisted. The balancer keeps its instances while the list is
///   [inconclusive](tidings_services::Instances::is_inconclusive), and after the node has stopped.
///
/// The balancer is always ready, and does not limit the number of calls. Clones share their connections, and work on any
/// thread. Its tasks end when the last clone and the last open call are gone.
///
/// ```
/// use std::time::Duration;
///
/// use tidings_services::{Instance, Services};
/// use tidings_tower::Balancer;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let node = tidings_tokio::Cluster::builder("client").start().await?;
/// # async fn dial(url: String) -> std::io::Result<()> { Ok(()) }
/// let orders = Services::new(&node).find("orders")?;
/// let connect = async |it: Instance| dial(format!("http://{}", it.address())).await;
/// let balancer = Balancer::new(&node, orders, Duration::from_secs(10), connect);
/// # Ok(())
/// # }
/// ```
#[must_use = "a balancer that is dropped closes its connections"]
pub struct Balancer<S>(Arc<Shared<S>>);

struct Shared<S> {
    service: Service,
    pool: Arc<Pool<S>>,
    timeout: Duration,
    now: fn() -> Instant,
    timer: Box<dyn Fn(Instant) -> Sleep + Send + Sync>,
    _follower: Task,
}

impl<S: Clone + Send + 'static> Balancer<S> {
    /// Starts to connect to the instances of `service`, on the runtime of `node`.
    ///
    /// `timeout` limits each call, from the wait for a connection to the response. With HTTP and gRPC, the response is the
    /// head; a body or a stream may take longer.
    ///
    /// `connect` must really dial, and fail if the instance cannot be reached. It gets 5 s, and is tried again after
    /// pauses that grow from about 0.1 to 1 s. Each call uses a clone of what it returns, such as tonic's `Channel` or a
    /// pooled HTTP client. If it needs a captured value, write `move |instance| { let value = value.clone(); async move
    /// { … } }`.
    ///
    /// # Panics
    ///
    /// It spawns tasks, so on tokio it panics outside the runtime.
    pub fn new<R, C, F, E>(node: &Cluster<R>, service: Service, timeout: Duration, connect: C) -> Balancer<S>
    where
        R: Runtime,
        C: Fn(Instance) -> F + Send + Sync + 'static,
        F: Future<Output = Result<S, E>> + Send + 'static,
        E: Into<BoxError>,
    {
        // The node only names the runtime.
        let _ = node;
        let connect: connector::Connect<S> = Arc::new(move |instance| {
            let attempt = connect(instance);
            Box::pin(async { attempt.await.map_err(|error| root_cause(&*error.into())) })
        });

        let pool = Arc::new(Pool::new());
        let follower = Task::spawn::<R>(connector::follow::<R, S>(service.clone(), Arc::clone(&pool), connect));
        Balancer(Arc::new(Shared {
            service,
            pool,
            timeout: timeout.min(MAX_TIMEOUT),
            now: R::now,
            timer: Box::new(R::timer()),
            _follower: follower,
        }))
    }
}

impl<S: Clone> Shared<S> {
    async fn call<Request>(&self, request: Request, deadline: Instant) -> Result<S::Response, CallError>
    where
        S: tower::Service<Request, Error: Into<BoxError>>,
    {
        let name = self.service.name();
        let Some(mut call) = or(self.ready(deadline), self.expire(deadline)).await else {
            return Err(CallError::unsent(name, self.timeout, &self.obstacle()));
        };

        let response = call.client.call(request);
        match or(async { Some(response.await) }, self.expire(deadline)).await {
            Some(Ok(response)) => {
                call.is_answered = true;
                Ok(response)
            }
            Some(Err(error)) => Err(CallError::failed(name, call.instance(), error.into())),
            None => Err(CallError::expired(name, call.instance(), self.timeout)),
        }
    }

    /// Waits for a connection that accepts a request. It picks none after `deadline`, since nobody would await the answer.
    async fn ready<Request>(&self, deadline: Instant) -> Option<Call<'_, S>>
    where
        S: tower::Service<Request, Error: Into<BoxError>>,
    {
        while (self.now)() < deadline {
            let Some(mut call) = self.pool.pick() else {
                self.pool.until_connected().await;
                continue;
            };

            let removed = call.until_removed();
            let removed = async {
                removed.await;
                None
            };
            match or(poll_fn(|context| call.client.poll_ready(context).map(Some)), removed).await {
                Some(Ok(())) => return Some(call),
                Some(Err(error)) => call.discard_connection(root_cause(&*error.into())),
                None => {}
            }
        }
        None
    }

    async fn expire<T>(&self, deadline: Instant) -> Option<T> {
        (self.timer)(deadline).await;
        None
    }

    /// Says why no instance can be called.
    fn obstacle(&self) -> String {
        if self.pool.len() > 0 {
            return "no connection became ready for the request".to_owned();
        }
        if let Some(failure) = self.pool.last_failure() {
            return format!("cannot connect to {}: {}", describe(&failure.target.instance), failure.cause);
        }

        let instances = self.service.load();
        match instances.first() {
            Some(instance) => format!("still connecting to {}", describe(instance)),
            None if instances.is_inconclusive() => {
                "this node cannot tell who offers it; check its seeds and its log".to_owned()
            }
            None => "nobody offers it, or all its instances fail or are drained".to_owned(),
        }
    }
}

impl<S, Request> tower::Service<Request> for Balancer<S>
where
    S: tower::Service<Request, Error: Into<BoxError>, Future: Send> + Clone + Send + 'static,
    Request: Send + 'static,
{
    type Response = S::Response;
    type Error = CallError;
    type Future = BoxFuture<'static, Result<S::Response, CallError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), CallError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let shared = Arc::clone(&self.0);
        let deadline = (shared.now)() + shared.timeout;
        Box::pin(async move { shared.call(request, deadline).await })
    }
}

impl<S> Clone for Balancer<S> {
    fn clone(&self) -> Balancer<S> {
        Balancer(Arc::clone(&self.0))
    }
}

impl<S> fmt::Debug for Balancer<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Balancer")
            .field("service", &self.0.service.name())
            .field("connections", &self.0.pool.len())
            .field("timeout", &self.0.timeout)
            .finish_non_exhaustive()
    }
}
