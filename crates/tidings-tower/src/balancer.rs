//! A tower service that spreads calls over the instances of a service.

mod alarm;
mod connection;
mod connector;
pub(crate) mod error;
#[cfg(feature = "tonic")]
pub(crate) mod grpc;
mod pool;
pub(crate) mod protocol;
mod ranking;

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

use self::connection::Outcome;
use self::error::{CallError, describe, root_cause};
#[cfg(feature = "tonic")]
use self::grpc::Grpc;
use self::pool::{Call, Pool};
use self::protocol::{Opaque, Protocol};

/// A longer timeout could overflow the clock.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);

/// A call tries this many connections at once if none is ready, and then one more after each pause. So the cost of a
/// waiting call does not grow with the number of instances.
const TRIED_AT_ONCE: usize = 4;
const PAUSE_BETWEEN_TRIES: Duration = Duration::from_millis(100);

/// A tower service that keeps a connection to each instance of a service, and spreads calls over them.
///
/// [`new`](Balancer::new) alone gives no service. Follow it with `grpc` for a tonic client, and otherwise with
/// [`failing_if`](Balancer::failing_if) or [`opaque`](Balancer::opaque). They say which responses are failures.
///
/// - Connected instances take turns. One that has four open calls since its last answer yields to those with fewer. One
///   with more than twice the mean of open calls, plus four, is passed over.
/// - A call that fails, expires or is dropped ejects its instance, if that has answered nobody meanwhile. An error of the
///   connection always does. An ejected instance is the last choice for 1 s. Each repetition doubles that time, up to
///   10 s, and an answer ends it. If the remaining instances fail too, at most half stay ejected.
/// - If the service [prefers](Service::prefer) a zone, the balancer also connects to the other instances. They get calls
///   while no near one is connected, ready and not ejected, or while the best near one has four open calls and has been
///   silent for 0.1 s.
/// - Every response that is no failure is an answer.
/// - If a call gets no response, and its instance has answered nobody meanwhile, the balancer connects again: always
///   after an error of the connection, and otherwise at most every 10 s. Success replaces the connection. Failure
///   removes it only after such an error.
/// - If a connection is not ready, or its `poll_ready` fails, the call tries another. No request is sent twice.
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
/// let balancer = balancer.failing_if(|status: &u16| *status >= 500);
/// # Ok(())
/// # }
/// ```
#[must_use = "a balancer that is dropped closes its connections"]
pub struct Balancer<S, P = ()> {
    shared: Arc<Shared<S>>,
    protocol: P,
}

/// Each call reads this, and changes its `Arc`'s count. The alignment keeps the two in different cache lines.
#[repr(align(128))]
struct Shared<S> {
    service: Service,
    pool: Arc<Pool<S>>,
    timeout: Duration,
    timer: Box<dyn Fn(Instant) -> Sleep + Send + Sync>,
    _follower: Task,
}

impl<S: Clone + Send + 'static> Balancer<S> {
    /// Starts to connect to the instances of `service`, on the runtime of `node`.
    ///
    /// `timeout` limits each call, from the wait for a connection to the response. With HTTP and gRPC, the response is the
    /// head. So the timeout covers an upload that precedes the head, but not a body or a stream that follows it.
    ///
    /// `connect` must really dial, and fail if the instance cannot be reached. It gets 5 s, and is tried again after
    /// pauses that grow from about 0.1 to 1 s. If it panics, that attempt has failed. Each call uses a clone of what it
    /// returns, such as tonic's `Channel` or a pooled HTTP client. If it needs a captured value, write `move |instance| {
    /// let value = value.clone(); async move { … } }`.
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

        let pool = Arc::new(Pool::new(R::now));
        let follower = Task::spawn::<R>(connector::follow::<R, S>(service.clone(), Arc::clone(&pool), connect));
        let shared = Shared { service, pool, timeout, timer: Box::new(R::timer()), _follower: follower };
        Balancer { shared: Arc::new(shared), protocol: () }
    }

    /// Makes the balancer understand gRPC. Use it with every tonic client.
    ///
    /// - A request's `grpc-timeout`, which tonic's `Request::set_timeout` sets, replaces the balancer's timeout. The server
    ///   gets what is left of it. When it passes, the call ends with `DeadlineExceeded`. A request that the connection has
    ///   already taken may still arrive, for example one that hyper has held back at the server's `max_concurrent_streams`.
    /// - A connection that is lost before the head of the response gives `Unavailable`, and the message names the instance.
    /// - A reset of the call's stream gives the code that gRPC prescribes, and the connection stays. A server's reset, as
    ///   after a panic in its handler, is a failure.
    /// - A response is a failure if its head has a status that blames the server: `Unavailable`, `Internal`, `Unknown`,
    ///   `ResourceExhausted`, `Unimplemented` or `DataLoss`. The balancer does not see a status that follows the head.
    #[cfg(feature = "tonic")]
    pub fn grpc(self) -> Balancer<S, Grpc> {
        Balancer { shared: self.shared, protocol: Grpc }
    }

    /// Says which responses are failures, so that they eject their instance. Their callers still get them.
    ///
    /// Include every error that blames the server, such as HTTP's 5xx and 429. A server that quickly gives other errors
    /// looks idle, and can attract calls. Each call clones `is_failure`, and its parameter needs a type:
    ///
    /// ```
    /// # struct Response { status: u16 }
    /// # fn example(balancer: tidings_tower::Balancer<()>) {
    /// let balancer = balancer.failing_if(|response: &Response| response.status >= 500 || response.status == 429);
    /// # }
    /// ```
    pub fn failing_if<Response, F>(self, is_failure: F) -> Balancer<S, F>
    where
        F: Fn(&Response) -> bool + Clone + Send + 'static,
    {
        Balancer { shared: self.shared, protocol: is_failure }
    }

    /// Declares that no response shows a failure, so that only errors and timeouts eject an instance.
    ///
    /// Use it if the connection returns an error for whatever blames the server. It does not suit HTTP or gRPC: a broken
    /// server that responds at once would look idle, and get most calls.
    ///
    /// ```
    /// # use tidings_tower::Balancer;
    /// # type Client = tower::util::BoxCloneService<(), (), std::io::Error>;
    /// fn serve(service: impl tower::Service<()>) {}
    /// fn example(balancer: Balancer<Client>) {
    ///     serve(balancer.opaque());
    /// }
    /// ```
    ///
    /// Without a choice, the program does not compile:
    ///
    /// ```compile_fail,E0277
    /// # use tidings_tower::Balancer;
    /// # type Client = tower::util::BoxCloneService<(), (), std::io::Error>;
    /// # fn serve(service: impl tower::Service<()>) {}
    /// fn example(balancer: Balancer<Client>) {
    ///     serve(balancer);
    /// }
    /// ```
    pub fn opaque(self) -> Balancer<S, Opaque> {
        Balancer { shared: self.shared, protocol: Opaque }
    }
}

impl<S: Clone> Shared<S> {
    async fn call<Request, P>(
        &self,
        mut request: Request,
        protocol: P,
        began: Instant,
    ) -> Result<S::Response, CallError>
    where
        S: tower::Service<Request, Error: Into<BoxError>>,
        P: Protocol<Request, S::Response>,
    {
        let name = self.service.name();
        let own_timeout = P::timeout(&request);
        let timeout = own_timeout.unwrap_or(self.timeout).min(MAX_TIMEOUT);
        let deadline = began + timeout;
        let Some(mut call) = or(self.ready(deadline, P::SEES_FAILURES), self.expire(deadline)).await else {
            return Err(CallError::unsent(name, timeout, own_timeout.is_some(), &self.obstacle()));
        };

        if own_timeout.is_some() {
            P::set_timeout(&mut request, deadline.saturating_duration_since(self.now()));
        }
        let response = call.client.call(request);
        let expiry = async {
            call.alarm.until(deadline, &self.timer).await;
            None
        };
        let result = or(async { Some(response.await) }, expiry).await;

        // The connection and the server also time a request's own timeout, and may report it first, with other codes.
        match result.filter(|_| own_timeout.is_none() || self.now() < deadline) {
            Some(Ok(response)) => {
                call.outcome = if protocol.is_failure(&response) { Outcome::Failure } else { Outcome::Answer };
                Ok(response)
            }
            Some(Err(error)) => {
                let (outcome, error) = P::interpret(CallError::failed(name, call.instance(), error.into()));
                call.outcome = outcome;
                Err(error)
            }
            None => Err(CallError::expired(name, call.instance(), timeout)),
        }
    }

    /// Waits for a connection that accepts a request. It returns none after `deadline`, since nobody would await the answer.
    async fn ready<Request>(&self, deadline: Instant, sees_failures: bool) -> Option<Call<'_, S>>
    where
        S: tower::Service<Request, Error: Into<BoxError>>,
    {
        let mut tried = Vec::new();
        let mut has_waited = false;
        while let Some(now) = Some(self.now()).filter(|now| *now < deadline) {
            tried.retain(Call::is_current);
            let former = tried.len();
            tried.extend(self.pool.pick(now, sees_failures, &tried));
            if tried.is_empty() {
                self.pool.until_connected().await;
                continue;
            }

            let tries_another = (former + 1..TRIED_AT_ONCE).contains(&tried.len());
            let pause = async {
                has_waited = true;
                if tries_another { None } else { self.expire(now + PAUSE_BETWEEN_TRIES).await }
            };
            let Some((call, readiness)) = or(poll_fn(|context| poll_any(&mut tried, context).map(Some)), pause).await
            else {
                continue;
            };

            if let Err(cause) = readiness {
                call.discard_connection(cause);
            } else if !has_waited {
                return Some(call);
            } else if self.now() < deadline && call.is_current() {
                tried.iter_mut().for_each(|other| other.outcome = Outcome::Unready);
                call.take_turn();
                return Some(call);
            }
        }
        None
    }

    fn now(&self) -> Instant {
        (self.pool.now)()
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

/// Takes out the first call whose connection is ready, or has failed.
fn poll_any<'a, S, Request>(
    calls: &mut Vec<Call<'a, S>>,
    context: &mut Context<'_>,
) -> Poll<(Call<'a, S>, Result<(), String>)>
where
    S: tower::Service<Request, Error: Into<BoxError>>,
{
    for (position, call) in calls.iter_mut().enumerate() {
        if let Poll::Ready(readiness) = call.client.poll_ready(context) {
            return Poll::Ready((calls.remove(position), readiness.map_err(|error| root_cause(&*error.into()))));
        }
    }
    Poll::Pending
}

impl<S, P, Request> tower::Service<Request> for Balancer<S, P>
where
    S: tower::Service<Request, Error: Into<BoxError>, Future: Send> + Clone + Send + 'static,
    P: Protocol<Request, S::Response>,
    Request: Send + 'static,
{
    type Response = S::Response;
    type Error = CallError;
    type Future = BoxFuture<'static, Result<S::Response, CallError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), CallError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let Balancer { shared, protocol } = self.clone();
        let began = shared.now();
        Box::pin(async move { shared.call(request, protocol, began).await })
    }
}

impl<S, P: Clone> Clone for Balancer<S, P> {
    fn clone(&self) -> Balancer<S, P> {
        Balancer { shared: Arc::clone(&self.shared), protocol: self.protocol.clone() }
    }
}

impl<S, P> fmt::Debug for Balancer<S, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Balancer")
            .field("service", &self.shared.service.name())
            .field("connections", &self.shared.pool.len())
            .field("timeout", &self.shared.timeout)
            .finish_non_exhaustive()
    }
}
