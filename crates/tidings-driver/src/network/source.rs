//! Dials from the address on which the node listens, because firewalls filter by source.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use futures_lite::future::or;
use tracing::debug;

use crate::runtime::Runtime;
use crate::runtime::deadline::within;

/// The maximum wait for a dial from the listening address, before a second dial from the system's default source starts
/// in parallel.
const MAX_FALLBACK_DELAY: Duration = Duration::from_millis(250);

/// The source address of a node's dials; `None`: the system chooses.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Source(Option<SocketAddr>);

impl Source {
    pub(crate) fn listening_at(mut address: SocketAddr) -> Source {
        let ip = address.ip().to_canonical();
        address.set_ip(ip);
        address.set_port(0);
        if ip.is_unspecified() || ip.is_loopback() { Source(None) } else { Source(Some(address)) }
    }

    /// Connects to `to` from this source, or else from the address that the system chooses. The caller gives up after
    /// `timeout`.
    pub(crate) async fn connect<R: Runtime>(self, to: SocketAddr, timeout: Duration) -> io::Result<R::Stream> {
        match self.address_to_bind::<R>(to) {
            Some(source) => Box::pin(connect_from::<R>(source, to, MAX_FALLBACK_DELAY.min(timeout / 3))).await,
            None => R::connect(to).await,
        }
    }

    /// Returns the local address from which to dial `to`, or `None` to let the system choose.
    fn address_to_bind<R: Runtime>(self, to: SocketAddr) -> Option<SocketAddr> {
        let source = self.0?;
        if source.is_ipv4() != to.is_ipv4() || to.ip().is_loopback() {
            return None;
        }
        // A bound socket reserves a local port exclusively, so bind only if the route would use another source.
        let is_chosen_anyway = R::route_source(to).is_ok_and(|route| route.ip() == source.ip());
        if is_chosen_anyway { None } else { Some(source) }
    }
}

/// Connects from `source`, and also from the system's default source if that fails or takes longer than `patience`. If
/// both dials fail, returns the error of the bound one: a firewall that rejects the other source must not make a silent
/// host look like a killed process.
async fn connect_from<R: Runtime>(source: SocketAddr, to: SocketAddr, patience: Duration) -> io::Result<R::Stream> {
    use io::ErrorKind::{AddrNotAvailable, ConnectionRefused, InvalidInput, Unsupported};

    let unbound = async {
        let stream = R::connect(to).await?;
        debug!(
            to = %to,
            "not reached from {}; dialled from the address that the system chose", source.ip()
        );
        Ok(stream)
    };

    let mut bound = pin!(R::connect_from(source, to));
    match within::<R, _>(patience, &mut bound).await {
        Some(Ok(stream)) => Ok(stream),
        Some(Err(error)) if matches!(error.kind(), AddrNotAvailable | InvalidInput | Unsupported) => unbound.await,
        // A refusal shows that a process was killed, and must be reported before the caller gives up.
        Some(Err(error)) if error.kind() == ConnectionRefused => {
            within::<R, _>(patience, unbound).await.and_then(Result::ok).ok_or(error)
        }
        Some(Err(error)) => unbound.await.map_err(|_| error),
        None => {
            let unbound = async {
                match unbound.await {
                    Ok(stream) => Ok(stream),
                    Err(_) => std::future::pending().await,
                }
            };
            or(bound, unbound).await
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind::{self, AddrNotAvailable, ConnectionRefused, HostUnreachable, Unsupported};

    use super::*;
    use crate::runtime::mock::{Dial, HOST, Host, MockRuntime, pairs};

    const WORKS: Dial = Some(Ok(()));
    const SILENT: Dial = None;

    /// Runs a mock dial. Returns the label of the stream that connected, the error, or `None` if the dial hangs.
    fn dialled(listening: &str, to: &str, bound: Dial, unbound: Dial) -> Option<Result<String, ErrorKind>> {
        HOST.set(Host { routes: pairs("10.0.0.0/8=10.0.0.1"), bound, unbound, ..Host::default() });
        let dial = Source::listening_at(listening.parse().unwrap())
            .connect::<MockRuntime>(to.parse().unwrap(), Duration::ZERO);
        let patience = Duration::from_millis(if bound.is_none() && unbound != WORKS { 50 } else { 60_000 });
        let result = smol::block_on(within::<MockRuntime, _>(patience, dial))?;
        Some(result.map(|stream| String::from_utf8(stream.into_inner()).unwrap()).map_err(|error| error.kind()))
    }

    #[test]
    fn dial_binds_only_to_change_its_source_address() {
        for (listening, to, expected) in [
            ("10.0.0.2:7000", "10.0.0.9:7000", "10.0.0.2:0"),
            ("[::ffff:10.0.0.2]:7000", "172.16.0.9:7000", "10.0.0.2:0"),
            ("10.0.0.1:7000", "10.0.0.9:7000", "unbound"),
            ("0.0.0.0:7000", "10.0.0.9:7000", "unbound"),
            ("127.0.0.1:7000", "10.0.0.9:7000", "unbound"),
            ("10.0.0.2:7000", "127.0.0.1:7000", "unbound"),
            ("10.0.0.2:7000", "[fd00::9]:7000", "unbound"),
        ] {
            assert_eq!(dialled(listening, to, WORKS, WORKS), Some(Ok(expected.into())), "{listening} to {to}");
        }
    }

    #[test]
    fn dial_falls_back_to_another_source_address() {
        let failures = [AddrNotAvailable, Unsupported, HostUnreachable, ConnectionRefused].map(|kind| Some(Err(kind)));
        for bound in failures.into_iter().chain([SILENT]) {
            assert_eq!(
                dialled("10.0.0.2:7000", "10.0.0.9:7000", bound, WORKS),
                Some(Ok("unbound".into())),
                "{bound:?}"
            );
        }
    }

    #[test]
    fn firewalled_fallback_source_does_not_change_the_dial_outcome() {
        let dialled = |bound, unbound| dialled("10.0.0.2:7000", "10.0.0.9:7000", bound, unbound);
        let refused = Some(Err(ConnectionRefused));
        assert_eq!(dialled(refused, SILENT), Some(Err(ConnectionRefused)), "a killed process");
        assert_eq!(dialled(Some(Err(HostUnreachable)), refused), Some(Err(HostUnreachable)));
        assert_eq!(dialled(SILENT, refused), None, "a silent host");
        assert_eq!(dialled(Some(Err(Unsupported)), refused), Some(Err(ConnectionRefused)));
    }
}
