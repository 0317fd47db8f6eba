use std::time::Duration;

use tidings_services::{Instance, Offer, Service, Services};
use tidings_tokio::{Cluster, StreamListener};
use tidings_tower::{Balancer, Grpc, stream_connector};
use tonic::transport::{Channel, Endpoint};
use tower::BoxError;

pub fn offer(node: &Cluster) -> Result<(Offer, StreamListener), BoxError> {
    let listener = node.listen("greeter")?;
    Ok((Services::new(node).offer("greeter", node.local_addr())?, listener))
}

pub fn balancer(node: &Cluster, greeters: Service) -> Balancer<Channel, Grpc> {
    let dialler = node.clone();
    let connect = move |it: Instance| {
        let connector = stream_connector(&dialler, it.member(), "greeter");
        async { Endpoint::from_static("http://greeter").connect_with_connector(connector).await }
    };
    Balancer::new(node, greeters, Duration::from_secs(10), connect).grpc()
}
