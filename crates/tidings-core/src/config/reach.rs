//! The rule that keeps a node on loopback, unless it has a key or certificates, or may do without them.

use alloc::format;
use alloc::string::ToString;
use core::net::IpAddr;

use super::Config;
use crate::basics::error::ConfigError;
use crate::basics::id::Address;

/// Why a running node refuses an address, and what to do.
pub(crate) const STAYS_ON_LOOPBACK: &str = "without a key or certificates, this node stays on loopback; start it with \
                                            either, or with allow_plaintext and a cluster_id";

/// The addresses at which a node may listen, which it may advertise and dial, and from which it accepts packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub enum Reach {
    /// All addresses.
    #[default]
    Anywhere,
    /// Loopback addresses. Host names may be dialled, because the driver judges what they resolve to.
    Loopback,
    /// Loopback addresses and `localhost`. Nobody can be relied on to judge other host names.
    LiteralLoopback,
}

impl Reach {
    /// The reach of a node with these settings.
    #[must_use]
    pub fn of(config: &Config) -> Reach {
        config.reach
    }

    /// Gives this reach to the node that will be created from `config`.
    pub fn apply(self, config: &mut Config) {
        config.reach = self;
    }

    /// Whether this IP address is within reach. An IPv4-mapped address counts as IPv4.
    #[must_use]
    pub fn includes(self, ip: IpAddr) -> bool {
        self == Reach::Anywhere || ip.to_canonical().is_loopback()
    }

    /// Whether `address` is known to be within reach, without resolving it.
    #[must_use]
    pub fn surely_includes(self, address: &Address) -> bool {
        self == Reach::Anywhere || is_loopback(address)
    }

    /// Whether `address` is within reach, or a host name that the driver has yet to judge.
    #[must_use]
    pub fn may_include(self, address: &Address) -> bool {
        self.surely_includes(address) || (self == Reach::Loopback && address.to_socket_addr().is_none())
    }
}

/// Returns whether `address` is a loopback address, or a name that is reserved for those.
#[must_use]
pub fn is_loopback(address: &Address) -> bool {
    match address.to_socket_addr() {
        Some(address) => Reach::Loopback.includes(address.ip()),
        None => {
            let last_label = address.host().trim_end_matches('.').rsplit('.').next();
            last_label.is_some_and(|label| label.eq_ignore_ascii_case("localhost"))
        }
    }
}

/// The error with which a running node refuses `address` for the setting `field`.
pub(crate) fn off_loopback(field: &'static str, address: &Address) -> ConfigError {
    ConfigError::new(field, address.to_string(), format!("a loopback address; {STAYS_ON_LOOPBACK}"))
}

/// Stores a `Config` in a checkpoint together with its reach, which is no setting and so no part of its own form.
#[cfg(feature = "record")]
pub(crate) mod in_checkpoint {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::Config;

    pub(crate) fn serialize<S: Serializer>(config: &Config, serializer: S) -> Result<S::Ok, S::Error> {
        (config, config.reach).serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Config, D::Error> {
        let (config, reach) = Deserialize::deserialize(deserializer)?;
        Ok(Config { reach, ..config })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdicts of `Anywhere`, `Loopback` and `LiteralLoopback` on a dial.
    fn verdicts(host: &str) -> [bool; 3] {
        [Reach::Anywhere, Reach::Loopback, Reach::LiteralLoopback].map(|it| it.may_include(&Address::new(host, 7000)))
    }

    #[test]
    fn only_loopback_is_within_the_reach_of_a_confined_node() {
        for host in ["127.0.0.1", "127.255.0.9", "::1", "::ffff:127.0.0.1", "localhost", "LOCALHOST.", "a.localhost"] {
            assert_eq!(verdicts(host), [true, true, true], "{host}");
        }
        for host in
            ["0.0.0.0", "::", "10.0.0.1", "128.0.0.1", "::ffff:10.0.0.1", "::ffff:0.0.0.0", "::127.0.0.1", "fe80::1%1"]
        {
            assert_eq!(verdicts(host), [true, false, false], "{host}");
        }
        for host in ["node1", "localhost.example", "notlocalhost", "127.0.0.1.example"] {
            assert_eq!(verdicts(host), [true, true, false], "{host}");
        }
    }
}
