//! Lets the network drive a `Recorder` as it does a `Node`.

use std::net::{IpAddr, SocketAddr};

use tidings_core::{
    Abort, Datagram, Event, ExchangeId, Instant, Node, Outcome, PeerIdentity, Rejected, Reply, Response, Transmit, Via,
};

/// A `Node`, or a wrapper with the same inputs and outputs. Implement it with [`driven!`].
pub(crate) trait Driven {
    fn node(&self) -> &Node;
    fn accept(&mut self, now: Instant, from: IpAddr) -> Option<ExchangeId>;
    fn handle_connected(&mut self, now: Instant, exchange: ExchangeId) -> bool;
    fn handle_packet(&mut self, now: Instant, via: Via, packet: &[u8], peer: &PeerIdentity) -> Reply;
    fn handle_closed(&mut self, now: Instant, exchange: ExchangeId, outcome: Outcome);
    fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: &[u8]) -> Option<Rejected>;
    fn handle_timeout(&mut self, now: Instant);
    fn poll_datagram(&mut self) -> Option<Datagram>;
    fn poll_transmit(&mut self) -> Option<Transmit>;
    fn poll_abort(&mut self) -> Option<Abort>;
    fn poll_event(&mut self) -> Option<Event>;
    fn poll_response(&mut self) -> Option<Response>;
}

/// Implements [`Driven`] with a type's own methods of the same names.
macro_rules! driven {
    ($type:ty) => {
        const _: () = {
            use std::net::{IpAddr, SocketAddr};

            use tidings_core::*;

            driven! { $type:
                accept(now: Instant, from: IpAddr) -> Option<ExchangeId>;
                handle_connected(now: Instant, exchange: ExchangeId) -> bool;
                handle_packet(now: Instant, via: Via, packet: &[u8], peer: &PeerIdentity) -> Reply;
                handle_closed(now: Instant, exchange: ExchangeId, outcome: Outcome);
                handle_datagram(now: Instant, from: SocketAddr, datagram: &[u8]) -> Option<Rejected>;
                handle_timeout(now: Instant);
                poll_datagram() -> Option<Datagram>;
                poll_transmit() -> Option<Transmit>;
                poll_abort() -> Option<Abort>;
                poll_event() -> Option<Event>;
                poll_response() -> Option<Response>;
            }
        };
    };
    ($type:ty: $($method:ident($($argument:ident: $of:ty),*) $(-> $result:ty)?;)+) => {
        impl Driven for $type {
            fn node(&self) -> &Node {
                self
            }

            $(fn $method(&mut self, $($argument: $of),*) $(-> $result)? {
                <$type>::$method(self, $($argument),*)
            })+
        }
    };
}
#[allow(unused_imports, reason = "only the tests of recordings have another type")]
pub(crate) use driven;

driven!(Node);
