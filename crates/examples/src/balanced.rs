//! A tonic service, and a client that balances its calls over the servers of a cluster.

use std::time::Duration;

use tidings_driver::{Cluster, Runtime};
use tidings_services::{ServiceError, Services};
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

/// Returns a function that calls an instance of the service `greeter`, and returns its name.
///
/// # Errors
///
/// Returns the error of [`Services::find`].
pub fn client<R: Runtime>(
    cluster: &Cluster<R>,
    connect: Connect,
) -> Result<impl AsyncFn() -> Result<String, Status> + use<R>, ServiceError> {
    let greeters = Services::new(cluster).find("greeter")?;
    let discover = tidings_tower::discover_service(greeters, move |instance| {
        let limit = Duration::from_secs(2);
        let endpoint = Endpoint::from_shared(format!("http://{}", instance.address()))?;
        let endpoint = endpoint.connect_timeout(limit).timeout(5 * limit);
        Ok::<_, BoxError>(connect(&endpoint.http2_keep_alive_interval(limit).keep_alive_timeout(limit)))
    });
    let balance = Balance::new(PendingRequestsDiscover::new(discover, CompleteOnResponse::default()));
    let client = GreeterClient::new(Buffer::new(balance, 1024));

    Ok(async move || client.clone().greet(()).await.map(Response::into_inner))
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
