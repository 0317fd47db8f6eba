//! A balancer whose servers do what a test tells them.

use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_core::future::BoxFuture;
use tidings_services::{Instance, Offer, Services};
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated, stop_requested};
use tidings_tower::{Balancer, CallError};
use tower::Service;

use crate::{MINUTE, SECOND, TIMEOUT};

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Mode {
    #[default]
    Healthy,
    /// Takes ten times as long.
    Slow,
    /// Answers at once.
    Hasty,
    /// Answers with an error at once.
    Failing,
    /// Queues its calls for this many workers, which end this percentage of them with an error.
    Busy { workers: usize, errors: u8 },
    /// Accepts connections, and answers no call.
    Stuck,
    /// `connect` panics.
    Panicking,
    /// Serves its connections, and refuses new ones.
    Full,
    /// Fails connections and calls.
    Refusing,
    /// Answers neither connections nor calls.
    Silent,
    /// Like `Silent`, and also answers none of the calls that it already has.
    Vanished,
    /// Accepts connections, and fails calls.
    HangingUp,
    /// `poll_ready` fails.
    Broken,
    /// `poll_ready` never returns.
    Congested,
}

#[derive(Default)]
pub(crate) struct Record {
    pub(crate) mode: Mode,
    pub(crate) connects: usize,
    pub(crate) calls: usize,
    /// When the calls in a busy server's queue end.
    queue: Vec<Instant>,
}

impl Record {
    /// Returns how long a call takes, including its wait for a worker.
    fn enqueue(&mut self, work: Duration, workers: usize) -> Duration {
        let now = Simulated::now();
        self.queue.retain(|end| *end > now);
        let end = self.queue.iter().nth_back(workers - 1).unwrap_or(&now).checked_add(work).unwrap();
        self.queue.push(end);
        end - now
    }
}

#[derive(Debug, PartialEq)]
pub(crate) enum Reply {
    Done,
    Error,
}

/// A request is the time that its answer takes.
#[derive(Clone, Default)]
pub(crate) struct Server(pub(crate) Arc<Mutex<Record>>);

impl Server {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap()
    }

    pub(crate) async fn connect(self) -> io::Result<Server> {
        self.lock().connects += 1;
        Simulated::sleep(SECOND / 50).await;
        let mode = self.lock().mode;
        match mode {
            Mode::Refusing | Mode::Full => Err(io::ErrorKind::ConnectionRefused.into()),
            Mode::Silent | Mode::Vanished => pending().await,
            Mode::Panicking => panic!("no certificate"),
            _ => Ok(self),
        }
    }
}

impl Service<Duration> for Server {
    type Response = Reply;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Reply>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.lock().mode {
            Mode::Broken => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
            Mode::Congested => Poll::Pending,
            _ => Poll::Ready(Ok(())),
        }
    }

    fn call(&mut self, work: Duration) -> Self::Future {
        self.lock().calls += 1;
        let server = self.clone();
        let mode = self.lock().mode;
        Box::pin(async move {
            match mode {
                Mode::Refusing | Mode::HangingUp => return Err(io::ErrorKind::ConnectionReset.into()),
                Mode::Silent | Mode::Vanished | Mode::Stuck => pending().await,
                Mode::Hasty => {}
                Mode::Failing => return Ok(Reply::Error),
                Mode::Slow => Simulated::sleep(10 * work).await,
                Mode::Busy { workers, errors } => {
                    let time = server.lock().enqueue(work, workers);
                    Simulated::sleep(time).await;
                    if Simulated::random_seed().unwrap().iter().map(|it| u32::from(*it)).sum::<u32>() % 100
                        < errors.into()
                    {
                        return Ok(Reply::Error);
                    }
                }
                _ => Simulated::sleep(work).await,
            }
            // The server may have been killed meanwhile.
            let mode = server.lock().mode;
            match mode {
                Mode::Refusing => Err(io::ErrorKind::ConnectionReset.into()),
                Mode::Vanished => pending().await,
                _ => Ok(Reply::Done),
            }
        })
    }
}

pub(crate) struct Site<const N: usize> {
    pub(crate) node: Cluster,
    pub(crate) servers: [Server; N],
    pub(crate) offers: Vec<Offer>,
    pub(crate) balancer: Balancer<Server>,
    /// Whether calls go through `failing_if`.
    pub(crate) sees_failures: bool,
    /// The longest that a call of `load` has taken.
    slowest: Arc<Mutex<Duration>>,
}

/// Runs a test a second after the balancer has begun to connect to servers in these modes.
pub(crate) fn simulate<const N: usize>(modes: [Mode; N], test: impl AsyncFnOnce(Site<N>) + 'static) {
    Sim::new(1).block_on(60 * MINUTE, async move {
        let node = Cluster::builder("one").listen("test:7000").start().await.unwrap();
        let services = Services::new(&node);
        let offer = |port: usize| services.offer_instance("orders", &port.to_string(), format!("test:{port}")).unwrap();
        let offers = (1..=N).map(offer).collect();

        let servers = modes.map(|mode| Server(Arc::new(Mutex::new(Record { mode, ..Record::default() }))));
        let balancer = balance(&node, servers.clone(), Server::connect);

        Simulated::sleep(SECOND).await;
        test(Site { node, servers, offers, balancer, sees_failures: false, slowest: Arc::default() }).await;
    });
}

/// Starts healthy servers in these zones, on the hosts `server-0`, `server-1` and so on, and a client that prefers its zone,
/// `near`. A server drains when it is asked to stop.
pub(crate) fn in_zones<const N: usize>(sim: &mut Sim, zones: [&'static str; N]) -> Site<N> {
    let servers = zones.map(|_| Server::default());
    for (number, zone) in zones.into_iter().enumerate() {
        let server = servers[number].clone();
        sim.host(&format!("server-{number}"), move || serve(format!("server-{number}"), number, zone, server.clone()));
    }

    sim.block_on(MINUTE, async move {
        let node = Cluster::builder("client").listen("test:7000").key_value("zone", "near").start().await.unwrap();
        let targets = servers.clone();
        let connect = move |it: Instance| targets[usize::from(it.address().port() - 1)].clone().connect();
        let balancer =
            Balancer::new(&node, Services::new(&node).find("orders").unwrap().prefer("zone"), TIMEOUT, connect);

        Simulated::sleep(20 * SECOND).await;
        Site { node, servers, offers: Vec::new(), balancer, sees_failures: true, slowest: Arc::default() }
    })
}

async fn serve(name: String, number: usize, zone: &str, server: Server) {
    server.lock().mode = Mode::Healthy;
    let builder = Cluster::builder(&name).listen(format!("{name}:7000")).seed("test:7000");
    let node = builder.key_value("zone", zone).start().await.unwrap();
    let offer = Services::new(&node).offer("orders", format!("{name}:{}", number + 1)).unwrap();

    stop_requested().await;
    offer.drain("stopping").await;
    server.lock().mode = Mode::Refusing;
    node.leave().await;
}

pub(crate) fn balance<const N: usize, S, F>(
    node: &Cluster,
    servers: [Server; N],
    connect: fn(Server) -> F,
) -> Balancer<S>
where
    S: Clone + Send + 'static,
    F: Future<Output = io::Result<S>> + Send + 'static,
{
    let connect = move |it: Instance| connect(servers[usize::from(it.address().port() - 1)].clone());
    Balancer::new(node, Services::new(node).find("orders").unwrap(), TIMEOUT, connect)
}

impl<const N: usize> Site<N> {
    pub(crate) fn call(&self, work: Duration) -> BoxFuture<'static, Result<Reply, CallError>> {
        let balancer = self.balancer.clone();
        if self.sees_failures {
            balancer.failing_if(|reply: &Reply| *reply == Reply::Error).call(work)
        } else {
            balancer.opaque().call(work)
        }
    }

    /// Makes calls at a steady rate, and returns how many have not succeeded.
    pub(crate) async fn load(&self, calls: usize, per_second: u32, work: Duration) -> usize {
        self.impatient_load(calls, per_second, work, MINUTE).await
    }

    /// Like `load`, but each caller gives up after `patience`.
    pub(crate) async fn impatient_load(
        &self,
        calls: usize,
        per_second: u32,
        work: Duration,
        patience: Duration,
    ) -> usize {
        let failures = Arc::new(Mutex::new(calls));
        for _ in 0..calls {
            let (call, failures, slowest) = (self.call(work), Arc::clone(&failures), Arc::clone(&self.slowest));
            Simulated::spawn(async move {
                let began = Simulated::now();
                if let Some(Ok(Reply::Done)) = Simulated::timeout(patience, call).await {
                    *failures.lock().unwrap() -= 1;
                }
                let mut slowest = slowest.lock().unwrap();
                *slowest = slowest.max(Simulated::now() - began);
            });
            Simulated::sleep(SECOND / per_second).await;
        }
        Simulated::sleep(TIMEOUT).await;
        *failures.lock().unwrap()
    }

    pub(crate) fn set_modes(&self, modes: [Mode; N]) {
        self.servers.iter().zip(modes).for_each(|(server, mode)| server.lock().mode = mode);
    }

    /// Returns each server's calls since the last time.
    pub(crate) fn take_shares(&self) -> [usize; N] {
        self.servers.each_ref().map(|server| std::mem::take(&mut server.lock().calls))
    }

    pub(crate) fn connects(&self) -> [usize; N] {
        self.servers.each_ref().map(|server| server.lock().connects)
    }

    pub(crate) fn slowest(&self) -> Duration {
        *self.slowest.lock().unwrap()
    }
}
