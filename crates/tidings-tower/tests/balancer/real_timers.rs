//! Deadlines on smol. Unlike the simulator's timers, its own panic if they are polled after their end.

use std::convert::Infallible;
use std::future::{Pending, pending};
use std::task::{Context, Poll};
use std::time::Instant;

use futures_lite::future::block_on;
use tidings_services::Services;
use tidings_smol::Cluster;
use tidings_tower::Balancer;
use tower::Service;

use crate::WORK;

#[derive(Clone)]
struct Stuck;

impl Service<()> for Stuck {
    type Response = ();
    type Error = Infallible;
    type Future = Pending<Result<(), Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, (): ()) -> Self::Future {
        pending()
    }
}

#[test]
fn successive_calls_on_one_connection_each_expire() {
    block_on(async {
        let node = Cluster::builder("one").start().await.unwrap();
        let services = Services::new(&node);
        let _offer = services.offer("orders", node.local_addr()).unwrap();
        let connect = async |_| Ok::<_, Infallible>(Stuck);
        let mut balancer = Balancer::new(&node, services.find("orders").unwrap(), WORK, connect).opaque();

        // On a busy machine, a call can expire before it is sent.
        let mut sent = 0;
        while sent < 3 {
            let began = Instant::now();
            let error = balancer.call(()).await.unwrap_err();
            assert!(began.elapsed() >= WORK, "{error}");
            sent += usize::from(error.was_sent());
        }
        node.shutdown().await;
    });
}
