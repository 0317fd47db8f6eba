//! Measures the processor time of a call through a `Balancer`, and through tower's `Balance`, `Buffer` and `Timeout`.
//!
//! It fails if the `Balancer` costs more. Build it with `--release`.
#![allow(clippy::print_stdout, reason = "it prints a table")]

use std::convert::Infallible;
use std::time::Duration;

use cpu_time::ProcessTime;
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
    println!("| instances | threads | `Balancer` | tower |\n|---|---|---|---|");
    let mut costs_more = false;
    for instances in [3, 1_000] {
        for (threads, mut builder) in [(1, Builder::new_current_thread()), (2, Builder::new_multi_thread())] {
            let [ours, towers] = builder.worker_threads(threads).enable_all().build()?.block_on(compare(instances))?;
            println!("| {instances} | {threads} | {} ns | {} ns |", ours.as_nanos(), towers.as_nanos());
            costs_more |= ours > towers;
        }
    }
    if costs_more { Err("the Balancer costs more than tower's".into()) } else { Ok(()) }
}

/// Returns the median costs of a call through our balancer and through tower's.
async fn compare(instances: usize) -> Result<[Duration; 2], BoxError> {
    let client = Cluster::builder("client").cluster_id("call-cost").start().await?;
    let service = list_and_stop(&client, instances).await?;

    // A server that answered at once would spare both balancers their timers.
    let server = service_fn(async |()| {
        yield_now().await;
        Ok::<_, Infallible>(())
    });
    let ours = Balancer::new(&client, service.clone(), TIMEOUT, move |_| async move { Ok::<_, Infallible>(server) });
    let discover = discover_service(service, move |_| Ok::<_, Infallible>(server));
    let balance = Balance::new(PendingRequestsDiscover::new(discover, CompleteOnResponse::default()));
    let towers = Timeout::new(Buffer::new(balance, 1024), TIMEOUT);

    let mut costs = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        costs[0].push(measure(&ours).await);
        costs[1].push(measure(&towers).await);
    }
    assert!(format!("{ours:?}").contains(&format!("connections: {instances},")), "{ours:?}");

    Ok(costs.map(|mut costs| {
        costs.sort();
        costs[ROUNDS / 2]
    }))
}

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

async fn measure(balancer: &(impl Service<(), Future: Send> + Clone + Send + 'static)) -> Duration {
    let began = ProcessTime::now();
    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        let mut balancer = balancer.clone();
        callers.spawn(async move {
            for _ in 0..CALLS_EACH {
                assert!(balancer.ready().await.is_ok());
                assert!(balancer.call(()).await.is_ok());
            }
        });
    }
    callers.join_all().await;
    began.elapsed() / (CALLERS * CALLS_EACH)
}
