//! A call whose HTTP/2 stream is reset, under turmoil. Its connection is intact, so the balancer must keep it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use h2::Reason;
use tidings_examples::balanced::rpc::greeter_client::GreeterClient;
use tidings_examples::balanced::rpc::greeter_server::{Greeter, GreeterServer};
use tidings_services::{Instance, Services};
use tidings_tower::{Balancer, Grpc};
use tidings_turmoil::Cluster;
use tokio::time::sleep;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Code, Request, Response, Status};
use tower::BoxError;
use turmoil::net::TcpListener;

use crate::network::{Listener, dial};

const SECOND: Duration = Duration::from_secs(1);
const TONIC: u16 = 50051;

/// Panics if the request is `panic`.
struct Fragile;

#[tonic::async_trait]
impl Greeter for Fragile {
    async fn greet(&self, request: Request<String>) -> Result<Response<String>, Status> {
        assert_ne!(request.get_ref(), "panic", "the test has asked for this panic");
        Ok(Response::new(request.into_inner()))
    }
}

async fn reset_each_stream(listener: TcpListener, reason: Reason) -> Result<(), BoxError> {
    let mut connection = h2::server::handshake(listener.accept().await?.0).await?;
    while let Some(stream) = connection.accept().await {
        stream?.1.send_reset(reason);
    }
    Ok(())
}

/// Runs a test with instances at these ports, and returns how often the balancer has called `connect`. Only the first
/// attempt for each instance succeeds, as if names had then stopped resolving.
///
/// A tonic server listens at `TONIC`. The server at port 1 resets each stream with `reason`.
fn simulate(
    ports: &'static [u16],
    reason: Reason,
    test: impl AsyncFnOnce(GreeterClient<Balancer<Channel, Grpc>>) + 'static,
) -> usize {
    let mut builder = tidings_turmoil::simulation(1);
    let mut sim = builder.simulation_duration(60 * SECOND).tick_duration(SECOND / 100).build();
    sim.host("server", move || async move {
        tokio::spawn(reset_each_stream(TcpListener::bind("0.0.0.0:1").await?, reason));
        let incoming = Listener::bind(TONIC).await?.incoming();
        Ok(Server::builder().serve_with_incoming(GreeterServer::new(Fragile), incoming).await?)
    });

    let connects = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&connects);
    let connect = move |it: Instance| {
        let resolves = counter.fetch_add(1, Ordering::Relaxed) < ports.len();
        async move {
            let address = resolves.then(|| it.address().to_string()).ok_or("no such host")?;
            Ok::<_, BoxError>(dial(Endpoint::from_shared(format!("http://{address}"))?).await?)
        }
    };
    sim.client("client", async move {
        let cluster = Cluster::builder("client").listen("client:7000").start().await?;
        let services = Services::new(&cluster);
        let offer = |port: &u16| services.offer_instance("greeter", &port.to_string(), format!("server:{port}"));
        let _offers = ports.iter().map(offer).collect::<Result<Vec<_>, _>>()?;

        let balancer = Balancer::new(&cluster, services.find("greeter")?, 10 * SECOND, connect).grpc();
        sleep(SECOND).await;
        test(GreeterClient::new(balancer)).await;
        sleep(2 * SECOND).await;
        Ok(())
    });
    sim.run().unwrap();
    connects.load(Ordering::Relaxed)
}

#[test]
fn servers_reset_has_the_code_that_grpc_prescribes_and_ejects_it() {
    for (reason, code) in [
        (Reason::CANCEL, Code::Cancelled),
        (Reason::ENHANCE_YOUR_CALM, Code::ResourceExhausted),
        (Reason::INADEQUATE_SECURITY, Code::PermissionDenied),
        (Reason::INTERNAL_ERROR, Code::Internal),
        (Reason::REFUSED_STREAM, Code::Unavailable),
    ] {
        let connects = simulate(&[1, TONIC], reason, async move |mut client| {
            let mut failures = Vec::new();
            for _ in 0..4 {
                failures.extend(client.greet("Ada".to_owned()).await.err());
            }
            let [status] = &failures[..] else { panic!("{reason:?}: {failures:?}") };
            assert_eq!(status.code(), code);
            assert!(status.message().contains("client/1 at server:1"), "{status}");
        });
        assert_eq!(connects, 2, "{reason:?}");
    }
}

#[test]
fn handler_that_panics_costs_only_its_call() {
    let connects = simulate(&[TONIC], Reason::CANCEL, async |mut client| {
        assert_eq!(client.greet("panic".to_owned()).await.unwrap_err().code(), Code::Cancelled);
        sleep(2 * SECOND).await;
        client.greet("Ada".to_owned()).await.unwrap();
    });
    assert_eq!(connects, 1);
}

#[test]
fn request_that_cannot_be_encoded_costs_only_its_call() {
    simulate(&[TONIC], Reason::CANCEL, async |client| {
        let mut client = client.max_encoding_message_size(100);
        assert_eq!(client.greet("Ada".repeat(100)).await.unwrap_err().code(), Code::Internal);
        sleep(2 * SECOND).await;
        client.greet("Ada".to_owned()).await.unwrap();
    });
}
