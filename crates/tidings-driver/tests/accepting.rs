//! A node whose listener keeps failing.

use std::future::pending;
use std::io;
use std::net::SocketAddr;

use tidings_driver::network::{Destination, Network, NetworkStream};
use tidings_sim::runtime::Sim;

use super::MINUTE;
use super::pods::Pods;

/// Resets the first 10,000 connections before they are accepted. With no end, a node that spins would stop virtual time.
struct Resetting;

impl Network for Resetting {
    type Listener = std::ops::Range<u32>;

    fn local_addr(&self) -> SocketAddr {
        ([127, 0, 0, 1], 7000).into()
    }

    fn has_certificates(&self) -> bool {
        false
    }

    async fn bind(&self, address: SocketAddr) -> io::Result<(Self::Listener, SocketAddr)> {
        Ok((0..10_000, address))
    }

    async fn accept(&self, resets: &mut Self::Listener) -> io::Result<(NetworkStream, SocketAddr)> {
        match resets.next() {
            Some(_) => Err(io::ErrorKind::ConnectionReset.into()),
            None => pending().await,
        }
    }

    async fn connect(&self, _: &Destination) -> io::Result<NetworkStream> {
        pending().await
    }
}

#[test]
fn repeated_resets_of_accept_are_retried_with_pauses() {
    let mut sim = Sim::new(1);
    let pods = Pods::default();
    pods.start(&mut sim, "one", |builder| builder.network(Resetting).allow_plaintext(true).cluster_id("accepting"));
    sim.run_for(MINUTE);

    let errors = pods.node("one").stats().driver.accept_errors;
    assert!((60..3_000).contains(&errors), "{errors} calls in a minute");
}
