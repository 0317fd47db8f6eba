//! Random faults among servers on the simulated network.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_core::future::BoxFuture;
use futures_lite::{AsyncReadExt, AsyncWriteExt, FutureExt};
use http::{Request, Response, StatusCode};
use tidings_services::{Instance, Services};
use tidings_sim::runtime::{Carrier, Cluster, Runtime, Sim, Simulated, Stream};
use tidings_tower::{Balancer, CallError};
use tower::Service;

use crate::{MINUTE, SECOND, TIMEOUT, WORK};

const SERVERS: [&str; 4] = ["a", "b", "c", "d"];

type Caller = Box<dyn FnMut(Request<Order>) -> BoxFuture<'static, Result<Response<()>, CallError>> + Send>;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Opaque,
    FailingIf,
    #[cfg(feature = "tonic")]
    Grpc,
}

impl Kind {
    fn caller(self, balancer: Balancer<Connection>) -> Caller {
        match self {
            Kind::Opaque => {
                let mut balancer = balancer.opaque();
                Box::new(move |request| balancer.call(request))
            }
            Kind::FailingIf => {
                let mut balancer = balancer.failing_if(|response: &Response<()>| response.status().is_server_error());
                Box::new(move |request| balancer.call(request))
            }
            #[cfg(feature = "tonic")]
            Kind::Grpc => {
                let mut balancer = balancer.grpc();
                Box::new(move |request| balancer.call(request))
            }
        }
    }

    /// Returns the request's own timeout, if it gets one.
    fn timeout(self, number: u64) -> Option<Duration> {
        let timeouts = [(7, SECOND / 2), (11, 2 * SECOND), (13, TIMEOUT + SECOND)];
        let (_, timeout) = timeouts.into_iter().find(|(every, _)| number.is_multiple_of(*every))?;
        (!matches!(self, Kind::Opaque | Kind::FailingIf)).then_some(timeout)
    }
}

struct Order {
    number: u64,
    deadline: Instant,
}

#[derive(Clone, Copy)]
enum Sickness {
    Slow,
    Stuck,
    Failing,
}

/// Requests are numbered from zero.
#[derive(Default)]
struct Record {
    next: u64,
    open: BTreeSet<u64>,
    failed: BTreeSet<u64>,
    unsent: BTreeSet<u64>,
    received_by: BTreeMap<u64, &'static str>,
    sick: BTreeMap<&'static str, Sickness>,
}

async fn join(name: &str) -> Cluster {
    Cluster::builder(name).listen(format!("{name}:7000")).seed("client:7000").start().await.unwrap()
}

async fn serve(name: &'static str, record: Arc<Mutex<Record>>) -> io::Result<()> {
    let listener = Simulated::bind(([0; 4], 80).into()).await?;
    let _offer = Services::new(&join(name).await).offer("orders", format!("{name}:80")).unwrap();
    loop {
        let (mut stream, _) = Simulated::accept(&listener).await?;
        let record = Arc::clone(&record);
        Simulated::spawn(async move {
            let mut request = [0; 8];
            if stream.read_exact(&mut request).await.is_ok() {
                let former = record.lock().unwrap().received_by.insert(u64::from_le_bytes(request), name);
                assert_eq!(former, None, "a request was sent twice");

                let sickness = record.lock().unwrap().sick.get(name).copied();
                let (work, is_done) = match sickness {
                    None => (WORK, true),
                    Some(Sickness::Slow) => (15 * WORK, true),
                    Some(Sickness::Stuck) => (MINUTE, true),
                    Some(Sickness::Failing) => (Duration::ZERO, false),
                };
                Simulated::sleep(work).await;
                let _ = stream.write_all(&[is_done.into()]).await;
            }
        });
    }
}

/// Sends each request on a stream of its own. Like hyper's sender, it is of no use once its first stream has closed.
#[derive(Clone)]
struct Connection {
    address: SocketAddr,
    first: Arc<Mutex<Stream>>,
}

async fn connect(instance: Instance) -> io::Result<Connection> {
    let address = Simulated::resolve(instance.address().host(), instance.address().port()).await?[0];
    let first = Simulated::connect(address).await?;
    Ok(Connection { address, first: Arc::new(Mutex::new(first)) })
}

impl Service<Request<Order>> for Connection {
    type Response = Response<()>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Response<()>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let is_closed = self.first.lock().unwrap().read(&mut [0]).poll(context).is_ready();
        Poll::Ready(if is_closed { Err(io::ErrorKind::BrokenPipe.into()) } else { Ok(()) })
    }

    fn call(&mut self, request: Request<Order>) -> Self::Future {
        let (address, Order { number, deadline }) = (self.address, request.into_body());
        assert!(Simulated::now() < deadline, "a request was sent after its deadline");
        Box::pin(async move {
            let (mut stream, mut is_done) = (Simulated::connect(address).await?, [0]);
            assert!(Simulated::now() <= deadline, "a request has outlived its deadline");
            stream.write_all(&number.to_le_bytes()).await?;
            stream.read_exact(&mut is_done).await?;

            let status = if is_done == [1] { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
            Ok(Response::builder().status(status).body(()).unwrap())
        })
    }
}

async fn call_steadily(kind: Kind, record: Arc<Mutex<Record>>) {
    let node = join("client").await;
    let mut call = kind.caller(Balancer::new(&node, Services::new(&node).find("orders").unwrap(), TIMEOUT, connect));
    for number in 0..u64::MAX {
        record.lock().unwrap().next = number + 1;
        record.lock().unwrap().open.insert(number);

        let deadline = Simulated::now() + kind.timeout(number).unwrap_or(TIMEOUT);
        let mut request = Request::new(Order { number, deadline });
        if let Some(timeout) = kind.timeout(number) {
            request.headers_mut().insert("grpc-timeout", format!("{}m", timeout.as_millis()).parse().unwrap());
        }

        let (call, record) = (call(request), Arc::clone(&record));
        let patience = if number % 23 == 0 { SECOND / 20 } else { 2 * TIMEOUT };
        Simulated::spawn(async move {
            let result = Simulated::timeout(patience, call).await;
            assert!(Simulated::now() <= deadline, "a call has outlasted its deadline");

            let mut record = record.lock().unwrap();
            record.open.remove(&number);
            match result {
                Some(Ok(response)) => record.failed.extend((!response.status().is_success()).then_some(number)),
                Some(Err(error)) => {
                    assert!(!error.is_timeout() || Simulated::now() == deadline, "a call has expired early");
                    record.failed.insert(number);
                    record.unsent.extend((!error.was_sent()).then_some(number));
                }
                None => {}
            }
        });
        Simulated::sleep(SECOND / 10).await;
    }
}

/// Returns the run's fingerprint.
fn run(kind: Kind, seed: u64) -> u64 {
    eprintln!("{kind:?}, seed {seed}");
    let mut sim = Sim::new(seed);
    let record = Arc::<Mutex<Record>>::default();
    let for_client = Arc::clone(&record);
    sim.host("client", move || call_steadily(kind, Arc::clone(&for_client)));
    for name in SERVERS {
        let record = Arc::clone(&record);
        sim.host(name, move || serve(name, Arc::clone(&record)));
    }

    let mut random = fastrand::Rng::with_seed(seed);
    for _ in 0..15 {
        sim.run_for(SECOND * random.u32(..8_000) / 1_000);
        let server = random.choice(SERVERS).unwrap();
        let infect = |sickness| _ = record.lock().unwrap().sick.insert(server, sickness);
        match random.u8(..13) {
            0 => sim.crash(server),
            1 => sim.restart(server),
            2 => sim.pause(server),
            3 => sim.resume(server),
            4 => sim.partition([server], SERVERS.into_iter().filter(|other| *other != server).chain(["client"])),
            5 => sim.block(Carrier::Tcp, ["client"], [server]),
            6 => sim.partition(["client"], SERVERS),
            7 => sim.set_loss(0.3 * random.f64()),
            8 => infect(Sickness::Slow),
            9 => infect(Sickness::Stuck),
            10 => infect(Sickness::Failing),
            11 => record.lock().unwrap().sick.clear(),
            _ => sim.heal(),
        }
    }

    sim.heal();
    sim.set_loss(0.0);
    record.lock().unwrap().sick.clear();
    for server in SERVERS {
        sim.resume(server);
        if !sim.is_running(server) {
            sim.restart(server);
        }
    }
    sim.run_for(MINUTE / 2);
    let calm = record.lock().unwrap().next;
    sim.run_for(TIMEOUT + 2 * SECOND);

    let record = record.lock().unwrap();
    let called = BTreeSet::from_iter(record.received_by.range(calm..).map(|(_, server)| *server));
    assert_eq!(called, SERVERS.into(), "seed {seed}");
    assert_eq!(record.failed.range(calm..).count(), 0, "seed {seed}: calls still fail");
    assert_eq!(record.open.range(..calm).count(), 0, "seed {seed}: calls hang");
    assert!(!record.unsent.iter().any(|it| record.received_by.contains_key(it)), "seed {seed}: an unsent call arrived");
    sim.fingerprint()
}

#[test]
fn random_faults_repeat_no_request_and_lose_no_server() {
    let [first, _, _, again] = [(Kind::FailingIf, 1), (Kind::Opaque, 2), (Kind::Opaque, 3), (Kind::FailingIf, 1)]
        .map(|(kind, seed)| run(kind, seed));
    assert_eq!(first, again, "a seed gives the same run each time");
}

#[test]
#[cfg(feature = "tonic")]
#[ignore = "slow; `.ci/run services` runs it"]
fn hundred_seeds() {
    assert_eq!(run(Kind::Grpc, 0), run(Kind::Grpc, 0), "a seed gives the same run each time");
    for seed in 1..=100 {
        run(Kind::Grpc, seed);
    }
    for seed in 101..=110 {
        run(Kind::Opaque, seed);
        run(Kind::FailingIf, seed);
    }
}
