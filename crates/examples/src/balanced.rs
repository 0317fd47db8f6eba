//! A tonic service, and a client that balances its calls over the servers of a cluster.

use std::time::Duration;

use tidings_driver::{Cluster, Member, Runtime};
use tonic::transport::Endpoint;
use tonic::{Request, Response, Status};
use tower::BoxError;
use tower::balance::p2c::Balance;
use tower::buffer::Buffer;
use tower::load::{CompleteOnResponse, PendingRequestsDiscover};

use self::rpc::greeter_client::GreeterClient;
use self::rpc::greeter_server::{Greeter, GreeterServer};
use crate::Connect;

#[allow(unreachable_pub, missing_docs, unused_qualifications, clippy::all, reason = "generated")]
mod rpc {
    type Nothing = ();

    include!(concat!(env!("OUT_DIR"), "/balanced.Greeter.rs"));
}

/// Returns a function that calls one of the undrained members that publish `grpc`, and returns its name.
pub fn client<R: Runtime>(cluster: &Cluster<R>, connect: Connect) -> impl AsyncFn() -> Result<String, Status> + use<R> {
    let serves = |member: &Member| member.get("grpc").is_some() && member.get("mode") != Some("maintenance");
    let servers = cluster.changes(serves).keys(["grpc"]).hold(Duration::from_secs(3600));
    let discover = tidings_tower::discover(servers, move |member: &Member| {
        let url = format!("http://{}", member.get("grpc").unwrap_or_default());
        let limit = Duration::from_secs(2);
        let endpoint = Endpoint::from_shared(url)?.connect_timeout(limit).timeout(5 * limit);
        let endpoint = endpoint.http2_keep_alive_interval(limit).keep_alive_timeout(limit);
        Ok::<_, BoxError>(connect(&endpoint))
    });
    let balance = Balance::new(PendingRequestsDiscover::new(discover, CompleteOnResponse::default()));
    let client = GreeterClient::new(Buffer::new(balance, 1024));

    async move || client.clone().greet(()).await.map(Response::into_inner)
}

/// Returns a service that replies with `name`.
#[must_use]
pub fn service(name: &str) -> GreeterServer<impl Greeter + use<>> {
    GreeterServer::new(Named(name.to_owned()))
}

struct Named(String);

#[tonic::async_trait]
impl Greeter for Named {
    async fn greet(&self, _: Request<()>) -> Result<Response<String>, Status> {
        Ok(Response::new(self.0.clone()))
    }
}
