//! Random faults among servers on the simulated network.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use futures_core::future::BoxFuture;
use futures_lite::{AsyncReadExt, AsyncWriteExt, FutureExt};
use tidings_services::{Instance, Services};
use tidings_sim::runtime::{Carrier, Cluster, Runtime, Sim, Simulated, Stream};
use tidings_tower::Balancer;
use tower::Service;

use crate::{MINUTE, SECOND, TIMEOUT};

const SERVERS: [&str; 4] = ["a", "b", "c", "d"];

/// Requests are numbered from zero.
#[derive(Default)]
struct Record {
    next: u64,
    open: BTreeSet<u64>,
    failed: BTreeSet<u64>,
    unsent: BTreeSet<u64>,
    received_by: BTreeMap<u64, &'static str>,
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
                Simulated::sleep(SECOND / 5).await;
                let _ = stream.write_all(b"!").await;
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

impl Service<u64> for Connection {
    type Response = ();
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<()>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let is_closed = self.first.lock().unwrap().read(&mut [0]).poll(context).is_ready();
        Poll::Ready(if is_closed { Err(io::ErrorKind::BrokenPipe.into()) } else { Ok(()) })
    }

    fn call(&mut self, request: u64) -> Self::Future {
        let address = self.address;
        Box::pin(async move {
            let mut stream = Simulated::connect(address).await?;
            stream.write_all(&request.to_le_bytes()).await?;
            stream.read_exact(&mut [0]).await
        })
    }
}

async fn call_steadily(record: Arc<Mutex<Record>>) {
    let node = join("client").await;
    let mut balancer = Balancer::new(&node, Services::new(&node).find("orders").unwrap(), TIMEOUT, connect);
    for request in 0.. {
        record.lock().unwrap().next = request + 1;
        record.lock().unwrap().open.insert(request);

        let (call, record, began) = (balancer.call(request), Arc::clone(&record), Simulated::now());
        let patience = if request % 23 == 0 { SECOND / 20 } else { 2 * TIMEOUT };
        Simulated::spawn(async move {
            let result = Simulated::timeout(patience, call).await;
            assert!(Simulated::now() <= began + TIMEOUT, "a call has outlasted its deadline");

            let mut record = record.lock().unwrap();
            record.open.remove(&request);
            if let Some(Err(error)) = result {
                record.failed.insert(request);
                record.unsent.extend((!error.was_sent()).then_some(request));
            }
        });
        Simulated::sleep(SECOND / 10).await;
    }
}

/// Returns the run's fingerprint.
fn run(seed: u64) -> u64 {
    let mut sim = Sim::new(seed);
    let record = Arc::<Mutex<Record>>::default();
    let for_client = Arc::clone(&record);
    sim.host("client", move || call_steadily(Arc::clone(&for_client)));
    for name in SERVERS {
        let record = Arc::clone(&record);
        sim.host(name, move || serve(name, Arc::clone(&record)));
    }

    let mut random = fastrand::Rng::with_seed(seed);
    for _ in 0..15 {
        sim.run_for(SECOND * random.u32(..8_000) / 1_000);
        let server = random.choice(SERVERS).unwrap();
        match random.u8(..9) {
            0 => sim.crash(server),
            1 => sim.restart(server),
            2 => sim.pause(server),
            3 => sim.resume(server),
            4 => sim.partition([server], SERVERS.into_iter().filter(|other| *other != server).chain(["client"])),
            5 => sim.block(Carrier::Tcp, ["client"], [server]),
            6 => sim.partition(["client"], SERVERS),
            7 => sim.set_loss(0.3 * random.f64()),
            _ => sim.heal(),
        }
    }

    sim.heal();
    sim.set_loss(0.0);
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
    let [first, _, _, again] = [1, 2, 3, 1].map(run);
    assert_eq!(first, again, "a seed gives the same run each time");
}

#[test]
#[ignore = "slow; `.ci/run services` runs it"]
fn hundred_seeds() {
    for seed in 1..=100 {
        run(seed);
    }
}
