//! The recipes of tidings-tower's README, with real servers on loopback. The benchmark `calls` also runs those for TLS
//! and retries.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::{Router, routing};
use http::{StatusCode, Uri};
use tidings_examples::balanced::dial;
use tidings_examples::balanced::rpc::greeter_client::GreeterClient;
use tidings_examples::balanced::rpc::greeter_server::{Greeter, GreeterServer};
use tidings_examples::recipes::{retry, served_by, streams, tls, web};
use tidings_services::{Instance, Offer, Service, Services};
use tidings_tokio::{Cluster, NodeId};
use tidings_tower::{Balancer, stream_incoming};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};
use tonic::transport::server::TcpIncoming;
use tonic::transport::{Certificate, Endpoint, Identity, Server, ServerTlsConfig};
use tonic::{Code, Request, Response, Status};
use tower::ServiceExt;

const PATIENCE: Duration = Duration::from_secs(60);

/// Answers with its name and the request, unless its code is an error.
#[derive(Clone)]
struct Worker {
    name: &'static str,
    code: Code,
    calls: Arc<AtomicUsize>,
}

#[tonic::async_trait]
impl Greeter for Worker {
    async fn greet(&self, request: Request<String>) -> Result<Response<String>, Status> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        match self.code {
            Code::Ok => Ok(Response::new(format!("{} greets {}", self.name, request.into_inner()))),
            code => Err(Status::new(code, self.name)),
        }
    }
}

impl Worker {
    fn new(name: &'static str, code: Code) -> Worker {
        Worker { name, code, calls: Arc::default() }
    }

    fn serve(&self, mut server: Server) -> SocketAddr {
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap().with_nodelay(Some(true));
        let address = incoming.local_addr().unwrap();
        tokio::spawn(server.add_service(GreeterServer::new(self.clone())).serve_with_incoming(incoming));
        address
    }

    fn take_calls(&self) -> usize {
        self.calls.swap(0, Ordering::Relaxed)
    }
}

/// Starts a node that offers these addresses.
async fn offer(addresses: &[SocketAddr]) -> (Cluster, Service, Vec<Offer>) {
    let node = Cluster::builder("one").cluster_id("recipes").start().await.unwrap();
    let services = Services::new(&node);
    let offer = |address: &SocketAddr| services.offer_instance("greeter", &address.port().to_string(), *address);
    let offers = addresses.iter().map(offer).collect::<Result<_, _>>().unwrap();
    (node, services.find("greeter").unwrap(), offers)
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(PATIENCE, wait).await.expect(what);
}

#[tokio::test]
async fn tls_checks_the_name_in_the_certificate() {
    for (name, patience) in [("greeter.internal", PATIENCE), ("other.internal", Duration::from_secs(2))] {
        let keys = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
        let identity = Identity::from_pem(keys.cert.pem(), keys.signing_key.serialize_pem());
        let server = Server::builder().tls_config(ServerTlsConfig::new().identity(identity)).unwrap();
        let (node, greeters, _offers) = offer(&[Worker::new("one", Code::Ok).serve(server)]).await;

        let authority = Certificate::from_pem(keys.cert.pem());
        let balancer = Balancer::new(&node, greeters, patience, move |it| tls::connect(it, authority.clone()));
        let client = GreeterClient::new(balancer.grpc());
        until(name, async || match client.clone().greet("Ada".to_owned()).await {
            Ok(_) => name == "greeter.internal",
            Err(status) => name == "other.internal" && status.message().contains("not valid for name"),
        })
        .await;
    }
}

#[tokio::test]
async fn retry_repeats_only_unavailable_calls_and_only_once() {
    let start = async |workers: &[&Worker]| {
        let addresses = Vec::from_iter(workers.iter().map(|worker| worker.serve(Server::builder())));
        let (node, greeters, offers) = offer(&addresses).await;
        let connect = async |it: Instance| dial(Endpoint::from_shared(format!("http://{}", it.address()))?).await;
        let balancer = Balancer::new(&node, greeters, PATIENCE, connect).grpc();
        until("all connect", async || format!("{balancer:?}").contains(&format!("connections: {}", workers.len())))
            .await;
        (GreeterClient::new(retry::retry_once(balancer)), (node, offers))
    };

    for (code, attempts) in [(Code::Unavailable, 2), (Code::Internal, 1), (Code::NotFound, 1)] {
        let broken = Worker::new("broken", code);
        let (mut client, _running) = start(&[&broken]).await;
        assert_eq!(client.greet("Ada".to_owned()).await.unwrap_err().code(), code);
        assert_eq!(broken.take_calls(), attempts);
    }

    let broken = Worker::new("broken", Code::Unavailable);
    let (mut client, _running) = start(&[&broken, &Worker::new("sound", Code::Ok)]).await;
    for _ in 0..20 {
        assert_eq!(client.greet("Ada".to_owned()).await.unwrap().into_inner(), "sound greets Ada");
    }
    assert!(broken.take_calls() > 0);

    let (mut client, _running) = start(&[]).await;
    let mut request = Request::new("Ada".to_owned());
    request.set_timeout(Duration::from_millis(50));
    assert_eq!(client.greet(request).await.unwrap_err().code(), Code::DeadlineExceeded);
}

#[tokio::test]
async fn answers_and_errors_name_their_instance() {
    let addresses = [Code::Ok, Code::NotFound].map(|code| Worker::new("one", code).serve(Server::builder()));
    let (node, greeters, _offers) = offer(&addresses).await;
    let mut client = GreeterClient::new(Balancer::new(&node, greeters, PATIENCE, served_by::connect).grpc());

    let mut seen = BTreeSet::new();
    until("both instances serve", async || {
        let result = client.greet("Ada".to_owned()).await;
        let metadata = result.as_ref().map_or_else(Status::metadata, Response::metadata);
        assert_eq!(metadata.get("served-by").unwrap(), &addresses[usize::from(result.is_err())].to_string());
        seen.insert(result.is_err());
        seen.len() == 2
    })
    .await;
}

#[tokio::test]
async fn reqwest_avoids_a_closed_port_and_a_broken_server() {
    // Nobody can listen at the port of an open connection.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let closed = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let mut addresses = vec![closed.local_addr().unwrap()];
    for status in [StatusCode::OK, StatusCode::SERVICE_UNAVAILABLE] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        addresses.push(listener.local_addr().unwrap());
        let echo = routing::post(async move |uri: Uri, body: String| (status, format!("{uri} {body}")));
        tokio::spawn(axum::serve(listener, Router::new().route("/greet", echo)).into_future());
    }
    let (node, service, _offers) = offer(&addresses).await;
    let (balancer, client) = (web::balancer(&node, service), reqwest::Client::new());

    let call = async || {
        let request = client.post("http://web/greet?loudly").body("Ada").build().unwrap();
        let balancer = balancer.clone();
        let response = tokio::spawn(async move { balancer.oneshot(request).await.unwrap() }).await.unwrap();
        let is_success = response.status().is_success();
        assert_eq!(response.text().await.unwrap(), "/greet?loudly Ada");
        is_success
    };
    until("the broken server gets a call", async || !call().await).await;
    let mut streak = 0;
    until("it is ejected", async || {
        streak = if call().await { streak + 1 } else { 0 };
        streak == 10
    })
    .await;
}

/// Answers with the names of its member and of its caller.
struct Witness(String);

#[tonic::async_trait]
impl Greeter for Witness {
    async fn greet(&self, request: Request<String>) -> Result<Response<String>, Status> {
        let caller = request.extensions().get::<NodeId>().map(NodeId::name);
        Ok(Response::new(format!("{} greets {}", self.0, caller.unwrap_or("nobody"))))
    }
}

#[tokio::test]
async fn balancer_calls_through_streams_and_follows_a_restart() {
    let node = Cluster::builder("client").cluster_id("recipe-streams").start().await.unwrap();
    let serve = async |name: &str| {
        let server = Cluster::builder(name).cluster_id("recipe-streams").seed(node.local_addr()).start().await.unwrap();
        let (offer, listener) = streams::offer(&server).unwrap();
        let service = GreeterServer::new(Witness(name.to_owned()));
        tokio::spawn(Server::builder().serve_with_incoming(service, stream_incoming(listener)));
        (server, offer)
    };
    let client = GreeterClient::new(streams::balancer(&node, Services::new(&node).find("greeter").unwrap()));
    let hear = async |greeting: &str| {
        let heard = async {
            while !client.clone().greet(String::new()).await.is_ok_and(|answer| answer.get_ref() == greeting) {
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(PATIENCE, heard).await.expect(greeting);
    };

    let (one, _two) = (serve("one").await, serve("two").await);
    hear("one greets client").await;
    hear("two greets client").await;

    one.0.leave().await;
    let _one = serve("one").await;
    hear("one greets client").await;
}
