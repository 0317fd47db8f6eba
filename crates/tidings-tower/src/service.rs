//! A `Discover` over the instances of a service.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use futures_core::future::BoxFuture;
use tidings_driver::Address;
use tidings_services::internal::processes;
use tidings_services::{Instance, Instances, Service};
use tower::discover::Change;
use tracing::warn;

/// Makes a tower service for each instance of `service`, keyed by `MEMBER/ID`.
///
/// Prefer [`Balancer`](crate::Balancer), unless you need a balancer of your own. tower's `Balance` keeps calling a lazy
/// client whose server refuses connections, and drops for good a service whose `poll_ready` fails.
///
/// `connect` is called when an instance is listed, and again when its address changes or its member restarts. It must not
/// block: return a service that connects on first use. If it fails, the error is logged, and that instance gets no
/// requests until it is listed anew. A server that an agent offers can restart unseen between two checks, so its
/// service must reconnect by itself.
///
/// A balancer keeps its services while the list is [inconclusive](Instances::is_inconclusive), and after the node has
/// stopped. It does not get the [fallback](Instances::fallback) of a service that prefers a zone.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let node = tidings_tokio::Cluster::builder("client").start().await?;
/// # fn connect_lazily(url: String) -> std::io::Result<()> { Ok(()) }
/// let orders = tidings_services::Services::new(&node).find("orders")?;
/// let discover = tidings_tower::discover_service(orders, |instance| {
///     connect_lazily(format!("http://{}", instance.address()))
/// });
/// # Ok(())
/// # }
/// ```
pub fn discover_service<F, S, E>(service: Service, connect: F) -> DiscoverService<F>
where
    F: FnMut(&Instance) -> Result<S, E>,
    E: fmt::Display,
{
    let changed = Some(after(&service, &service.load()));
    DiscoverService { service, connect, seen: None, changed, known: BTreeMap::new(), pending: VecDeque::new() }
}

/// The stream that [`discover_service()`] returns. It implements tower's trait `Discover`, and never fails.
#[must_use = "a stream that is dropped discovers nothing"]
pub struct DiscoverService<F> {
    service: Service,
    connect: F,
    seen: Option<Instances>,
    /// Wakes the balancer. `None` once the node has stopped.
    changed: Option<BoxFuture<'static, bool>>,
    /// What the balancer has once it has taken all that is pending.
    known: BTreeMap<String, Server>,
    pending: VecDeque<Change<String, Instance>>,
}

/// What a connection leads to. A server that restarts at its old address has closed its connections.
#[derive(PartialEq)]
pub(crate) struct Server {
    address: Address,
    process: Option<u64>,
}

/// Returns the instances and then the fallback, each with its key and its server.
pub(crate) fn servers(instances: &Instances) -> impl Iterator<Item = (String, Server, &Instance)> {
    instances.iter().chain(instances.fallback()).zip(processes(instances)).map(|(instance, &process)| {
        let key = format!("{}/{}", instance.member(), instance.id());
        (key, Server { address: instance.address().clone(), process }, instance)
    })
}

// The closure is never pinned.
impl<F> Unpin for DiscoverService<F> {}

impl<F> DiscoverService<F> {
    /// Queues the differences. Additions come first, so that the balancer is never empty in between.
    fn compare(&mut self, instances: &Instances) {
        let mut former = std::mem::take(&mut self.known);
        for (key, server, instance) in servers(instances).take(instances.len()) {
            if former.remove(&key).as_ref() != Some(&server) {
                self.pending.push_back(Change::Insert(key.clone(), instance.clone()));
            }
            self.known.insert(key, server);
        }
        self.pending.extend(former.into_keys().map(Change::Remove));
    }

    /// Waits until a change is pending, or the node has stopped.
    fn poll_change(&mut self, context: &mut Context<'_>) -> Poll<Option<Change<String, Instance>>> {
        while self.pending.is_empty()
            && let Some(changed) = &mut self.changed
        {
            // A balancer polls before each request, and the list may be ahead of its notification.
            let instances = self.service.load();
            if self.seen.as_ref().is_none_or(|seen| !seen.is_same(&instances)) {
                if !instances.is_inconclusive() {
                    self.compare(&instances);
                }
                self.changed = Some(after(&self.service, &instances));
                self.seen = Some(instances.clone());
            } else {
                self.changed = ready!(changed.as_mut().poll(context)).then(|| after(&self.service, &instances));
            }
        }
        Poll::Ready(self.pending.pop_front())
    }
}

/// Waits for a newer list than `seen`, and returns whether the node still runs.
fn after(service: &Service, seen: &Instances) -> BoxFuture<'static, bool> {
    let (service, seen) = (service.clone(), seen.clone());
    Box::pin(async move { service.changed(&seen).await.is_some() })
}

impl<F, S, E> Stream for DiscoverService<F>
where
    F: FnMut(&Instance) -> Result<S, E>,
    E: fmt::Display,
{
    type Item = Result<Change<String, S>, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let change = ready!(self.poll_change(context)).map(|change| match change {
            Change::Remove(key) => Change::Remove(key),
            Change::Insert(key, instance) => match (self.connect)(&instance) {
                Ok(service) => Change::Insert(key, service),
                Err(error) => {
                    warn!(instance = key, %error, "cannot make a service for this instance; it gets no requests");
                    Change::Remove(key)
                }
            },
        });
        Poll::Ready(change.map(Ok))
    }
}

impl<F> fmt::Debug for DiscoverService<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiscoverService").field("service", &self.service).finish_non_exhaustive()
    }
}
