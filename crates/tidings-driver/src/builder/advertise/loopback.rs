//! Warns about a node that other hosts cannot reach, because it advertises or listens on a loopback address.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::Address;
use tidings_core::internal::{Reach, is_loopback};
use tracing::warn;

use crate::node::Shared;
use crate::notices::Topic;
use crate::runtime::Runtime;
use crate::stats::history::{Direction, RecentExchange};

pub(crate) const ADVICE: &str = "this is harmless only if a proxy on this host forwards to the node";
const UNHEARD: Topic = Topic { code: "listens-on-loopback", advice: ADVICE };

/// Returns the problem of a node that advertises an address for other hosts, but listens on loopback.
pub(crate) fn unheard(advertised: &Address, listening: SocketAddr, reach: Reach) -> Option<String> {
    (reach == Reach::Anywhere && listening.ip().to_canonical().is_loopback() && !is_loopback(advertised)).then(|| {
        let is_ipv6 = advertised.to_socket_addr().is_some_and(|address| address.is_ipv6());
        let (any, port) = (if is_ipv6 { "[::]" } else { "0.0.0.0" }, listening.port());
        format!(
            "other hosts cannot dial this node at {advertised}, because it listens only at {listening}; set listen to \
             {any}:{port}"
        )
    })
}

/// Shows the `problem` that [`unheard`] has found until another node calls, which shows that there is a way in.
pub(crate) async fn show_until_called<R: Runtime>(shared: Arc<Shared>, problem: String) {
    shared.notices.set(R::now(), UNHEARD, Some(problem));
    let is_call = |it: &RecentExchange| {
        it.direction == Direction::Accepted && it.peer.as_ref().is_some_and(|peer| peer.name() != shared.id.name())
    };
    while !shared.history.recent().iter().any(is_call) {
        R::sleep(Duration::from_secs(1)).await;
    }
    shared.notices.set(R::now(), UNHEARD, None);
}

/// Logs a warning if the node advertises a loopback address but has a seed on another host.
pub(crate) fn warn(advertised: &Address, seeds: &[Address]) {
    if let Some(seed) = elsewhere(advertised, seeds) {
        warn!(
            "other hosts cannot dial this node: it advertises the loopback address {advertised}, but its seed {seed} is on \
             another host; set advertise to an address that they can reach"
        );
    }
}

/// Returns a non-loopback seed, if `advertised` is a loopback address.
fn elsewhere<'a>(advertised: &Address, seeds: &'a [Address]) -> Option<&'a Address> {
    if !is_loopback(advertised) {
        return None;
    }
    seeds.iter().find(|seed| !is_loopback(seed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loopback_address_warns_only_with_a_remote_seed() {
        let is_warned_of = |advertised: &str, seeds: &[&str]| {
            let seeds: Vec<Address> = seeds.iter().map(|seed| seed.parse().unwrap()).collect();
            elsewhere(&advertised.parse().unwrap(), &seeds).is_some()
        };
        for advertised in
            ["127.0.0.1:7000", "127.3.0.1:7000", "[::1]:7000", "[::ffff:127.0.0.1]:7000", "localhost:7000"]
        {
            assert!(is_warned_of(advertised, &["127.0.0.1:7001", "10.0.0.7:7000"]), "{advertised}");
            assert!(is_warned_of(advertised, &["node1.example:7000"]), "{advertised}");
            assert!(!is_warned_of(advertised, &["127.0.0.1:7001", "[::1]:7002", "LOCALHOST.:7003"]), "{advertised}");
            assert!(!is_warned_of(advertised, &[]), "{advertised}");
        }
        assert!(!is_warned_of("10.0.0.1:7000", &["10.0.0.7:7000"]));
        assert!(!is_warned_of("node1.example:7000", &["127.0.0.1:7000"]));
    }
}
