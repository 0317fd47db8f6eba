//! Measures the processor time of a call through a `Balancer`, and through tower's `Balance`, `Buffer` and `Timeout`.
//!
//! With `grpc()`, each request has a `grpc-timeout`, which tower ignores. It fails if the `Balancer` costs more. Build it with `--release`.
#![allow(clippy::print_stdout, reason = "it prints a table")]

use std::convert::Infallible;
use std::time::Duration;

use cpu_time::ProcessTime;
use http::{HeaderValue, Request, Response};
use tidings_services::Services;
use tidings_tokio::Cluster;
use tidings_tower::{Balancer, discover_service};
use tokio::runtime::Builder;
use tokio::task::{JoinSet, yield_now};
use tower::balance::p2c::Balance;
use tower::buffer::Buffer;
use tower::load::{CompleteOnResponse, PendingRequestsDiscover};
use tower::timeout::Timeout;
use tower::{BoxError, Service, ServiceExt, service_fn};

const TIMEOUT: Duration = Duration::from_secs(10);
const CALLERS: u32 = 32;
const CALLS_EACH: u32 = 4_000;
const ROUNDS: usize = 9;
const INSTANCES_OF_A_NODE: usize = 64;

fn main() -> Result<(), BoxError> {
    println!(
        "| instances | threads | `Balancer` | tower | with `grpc()` | tower, with the same requests |\n|---|---|---|---|---|---|"
    );
    let mut costs_more = false;
    for instances in [3, 1_000] {
        for (threads, mut builder) in [(1, Builder::new_current_thread()), (2, Builder::new_multi_thread())] {
            let costs = builder.worker_threads(threads).enable_all().build()?.block_on(compare(instances))?;
            println!("| {instances} | {threads} | {} |", costs.map(|it| format!("{} ns", it.as_nanos())).join(" | "));
            costs_more |= costs[0] > costs[1] || costs[2] > costs[3];
        }
    }
    if costs_more { Err("the Balancer costs more than tower's".into()) } else { Ok(()) }
}

/// Returns the median costs of a call through our balancer and through tower's: first plain, and then with gRPC.
async fn compare(instances: usize) -> Result<[Duration; 4], BoxError> {
    let client = Cluster::builder("client").cluster_id("call-cost").start().await?;
    let service = list_and_stop(&client, instances).await?;
    let (plain, towers_plain) = balancers(&client, &service, || ());
    let (grpc, towers_grpc) = balancers(&client, &service, || Response::new(()));
    let (plain, grpc) = (plain.opaque(), grpc.grpc());
    let request = || {
        let mut request = Request::new(());
        request.headers_mut().insert("grpc-timeout", HeaderValue::from_static("10000000u"));
        request
    };

    let mut costs = [const { Vec::new() }; 4];
    for _ in 0..ROUNDS {
        costs[0].push(measure(&plain, || ()).await);
        costs[1].push(measure(&towers_plain, || ()).await);
        costs[2].push(measure(&grpc, request).await);
        costs[3].push(measure(&towers_grpc, request).await);
    }
    for ours in [format!("{plain:?}"), format!("{grpc:?}")] {
        assert!(ours.contains(&format!("connections: {instances},")), "{ours}");
    }

    Ok(costs.map(|mut costs| {
        costs.sort();
        costs[ROUNDS / 2]
    }))
}

/// Returns our balancer and tower's, over servers that do nothing but `respond`.
fn balancers<Q: Send + 'static, A: Send + 'static>(
    client: &Cluster,
    service: &tidings_services::Service,
    respond: fn() -> A,
) -> (Balancer<impl Server<Q, A> + use<Q, A>>, impl Server<Q, A> + use<Q, A>) {
    // A server that answered at once would spare both balancers their timers.
    let server = service_fn(move |_: Q| async move {
        yield_now().await;
        Ok::<_, BoxError>(respond())
    });
    let ours = Balancer::new(client, service.clone(), TIMEOUT, move |_| async move { Ok::<_, Infallible>(server) });
    let discover = discover_service(service.clone(), move |_| Ok::<_, Infallible>(server));
    let balance = Balance::new(PendingRequestsDiscover::new(discover, CompleteOnResponse::default()));
    (ours, Timeout::new(Buffer::new(balance, 1024), TIMEOUT))
}

trait Server<Q, A>: Service<Q, Response = A, Error = BoxError, Future: Send> + Clone + Send + 'static {}

impl<Q, A, S: Service<Q, Response = A, Error = BoxError, Future: Send> + Clone + Send + 'static> Server<Q, A> for S {}

/// Lets `client` find a service with this many instances. Then stops all nodes, so that no gossip is measured.
async fn list_and_stop(client: &Cluster, instances: usize) -> Result<tidings_services::Service, BoxError> {
    let mut nodes = vec![client.clone()];
    let mut offers = Vec::new();
    for ids in Vec::from_iter(0..instances).chunks(INSTANCES_OF_A_NODE) {
        let builder = Cluster::builder(format!("server-{}", nodes.len())).cluster_id("call-cost");
        let node = builder.seed(client.local_addr()).start().await?;
        let services = Services::new(&node);
        for id in ids {
            offers.push(services.offer_instance("idle", &id.to_string(), node.local_addr())?);
        }
        nodes.push(node);
    }

    let service = Services::new(client).find("idle")?;
    let mut list = service.load();
    while list.len() < instances {
        list = service.changed(&list).await.ok_or("the node has stopped")?;
    }
    for node in nodes {
        node.shutdown().await;
    }
    Ok(service)
}

async fn measure<Q: 'static>(
    balancer: &(impl Service<Q, Future: Send> + Clone + Send + 'static),
    request: fn() -> Q,
) -> Duration {
    let began = ProcessTime::now();
    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        let mut balancer = balancer.clone();
        callers.spawn(async move {
            for _ in 0..CALLS_EACH {
                assert!(balancer.ready().await.is_ok());
                assert!(balancer.call(request()).await.is_ok());
            }
        });
    }
    callers.join_all().await;
    began.elapsed() / (CALLERS * CALLS_EACH)
}
