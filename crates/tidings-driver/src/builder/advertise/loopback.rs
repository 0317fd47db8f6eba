//! Warns about an advertised loopback address, which other hosts cannot reach.

use tidings_core::Address;
use tidings_core::internal::is_loopback;
use tracing::warn;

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
