//! A balancer whose three servers do what a test tells them.

use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_core::future::BoxFuture;
use tidings_services::{Instance, Offer, Services};
use tidings_sim::runtime::{Cluster, Runtime, Sim, Simulated};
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
    /// Serves its connections, and refuses new ones.
    Full,
    /// Fails connections and calls.
    Refusing,
    /// Answers neither connections nor calls.
    Silent,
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
}

/// A request is the time that its answer takes.
#[derive(Clone, Default)]
pub(crate) struct Server(pub(crate) Arc<Mutex<Record>>);

impl Server {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap()
    }

    async fn connect(self) -> io::Result<Server> {
        self.lock().connects += 1;
        Simulated::sleep(SECOND / 50).await;
        let mode = self.lock().mode;
        match mode {
            Mode::Refusing | Mode::Full => Err(io::ErrorKind::ConnectionRefused.into()),
            Mode::Silent => pending().await,
            _ => Ok(self),
        }
    }
}

impl Service<Duration> for Server {
    type Response = ();
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<()>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.lock().mode {
            Mode::Broken => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
            Mode::Congested => Poll::Pending,
            _ => Poll::Ready(Ok(())),
        }
    }

    fn call(&mut self, work: Duration) -> Self::Future {
        self.lock().calls += 1;
        let mode = self.lock().mode;
        Box::pin(async move {
            match mode {
                Mode::Refusing | Mode::HangingUp => return Err(io::ErrorKind::ConnectionReset.into()),
                Mode::Silent => pending().await,
                Mode::Hasty => {}
                Mode::Slow => Simulated::sleep(10 * work).await,
                _ => Simulated::sleep(work).await,
            }
            Ok(())
        })
    }
}

pub(crate) struct Site {
    pub(crate) node: Cluster,
    pub(crate) servers: [Server; 3],
    pub(crate) offers: Vec<Offer>,
    pub(crate) balancer: Balancer<Server>,
}

/// Runs a test a second after the balancer has begun to connect to servers in these modes.
pub(crate) fn simulate(modes: [Mode; 3], test: impl AsyncFnOnce(Site) + 'static) {
    Sim::new(1).block_on(60 * MINUTE, async move {
        let node = Cluster::builder("one").listen("test:7000").start().await.unwrap();
        let services = Services::new(&node);
        let offer = |port: u16| services.offer_instance("orders", &port.to_string(), format!("test:{port}")).unwrap();
        let offers = (1..=3).map(offer).collect();

        let servers = modes.map(|mode| Server(Arc::new(Mutex::new(Record { mode, ..Record::default() }))));
        let by_port = servers.clone();
        let connect = move |it: Instance| by_port[usize::from(it.address().port() - 1)].clone().connect();
        let balancer = Balancer::new(&node, services.find("orders").unwrap(), TIMEOUT, connect);

        Simulated::sleep(SECOND).await;
        test(Site { node, servers, offers, balancer }).await;
    });
}

impl Site {
    pub(crate) fn call(&self, work: Duration) -> BoxFuture<'static, Result<(), CallError>> {
        self.balancer.clone().call(work)
    }

    /// Makes calls at a steady rate, and returns how many have not succeeded.
    pub(crate) async fn load(&self, calls: usize, per_second: u32, work: Duration) -> usize {
        let failures = Arc::new(Mutex::new(calls));
        for _ in 0..calls {
            let (call, failures) = (self.call(work), Arc::clone(&failures));
            Simulated::spawn(async move {
                if call.await.is_ok() {
                    *failures.lock().unwrap() -= 1;
                }
            });
            Simulated::sleep(SECOND / per_second).await;
        }
        Simulated::sleep(TIMEOUT).await;
        *failures.lock().unwrap()
    }

    /// Returns each server's calls since the last time.
    pub(crate) fn take_shares(&self) -> [usize; 3] {
        self.servers.each_ref().map(|server| std::mem::take(&mut server.lock().calls))
    }

    pub(crate) fn connects(&self) -> [usize; 3] {
        self.servers.each_ref().map(|server| server.lock().connects)
    }
}
