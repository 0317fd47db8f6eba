//! How tonic reports a balancer's errors, under turmoil.

use std::error::Error;
use std::time::Duration;

use tidings_examples::balanced;
use tidings_services::Services;
use tidings_tower::CallError;
use tidings_turmoil::Cluster;
use tonic::transport::Server;
use tonic::{Code, Status};

use crate::network::{Listener, dial};

fn was_sent(status: &Status) -> bool {
    status.source().unwrap().downcast_ref::<CallError>().unwrap().was_sent()
}

#[test]
fn status_says_whether_a_call_was_sent() {
    let mut builder = tidings_turmoil::simulation(1);
    let mut sim = builder.simulation_duration(Duration::from_secs(60)).tick_duration(Duration::from_millis(10)).build();
    sim.host("server", || async {
        let incoming = Listener::bind(50051).await?.incoming();
        Ok(Server::builder().serve_with_incoming(balanced::service("server"), incoming).await?)
    });

    sim.client("client", async {
        let cluster = Cluster::builder("client").listen("client:7000").start().await?;
        let services = Services::new(&cluster);
        let greet = balanced::client(&cluster, dial)?;

        let _closed = services.offer_instance("greeter", "closed", "server:1")?;
        let status = greet().await.unwrap_err();
        assert_eq!((status.code(), was_sent(&status)), (Code::Unavailable, false));
        assert!(status.message().contains("cannot connect to client/closed at server:1"), "{status}");

        let _open = services.offer("greeter", "server:50051")?;
        assert_eq!(greet().await?, "server");

        turmoil::hold("client", "server");
        let status = greet().await.unwrap_err();
        assert_eq!((status.code(), was_sent(&status)), (Code::DeadlineExceeded, true));
        Ok(())
    });
    sim.run().unwrap();
}
