//! Rules for the addresses that a node may dial.

use alloc::string::String;
use core::fmt;
use core::net::{IpAddr, SocketAddr};
use core::ops::RangeInclusive;
use core::str::FromStr;

use ipnet::IpNet;

/// A network with an optional range of ports, such as `10.0.0.0/8`, `10.0.0.0/8:7000`, `[fd00::/8]:7000-7100` or
/// `10.0.0.7`. Without ports, it allows all of them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DialRule {
    network: IpNet,
    ports: RangeInclusive<u16>,
}

impl DialRule {
    /// Whether the rule allows this address. IPv4-mapped IPv6 addresses are treated as IPv4, in the rule too.
    #[must_use]
    pub fn contains(&self, address: SocketAddr) -> bool {
        let ip = match address.ip().to_canonical() {
            IpAddr::V4(ip) if self.network.addr() != self.network.addr().to_canonical() => ip.to_ipv6_mapped().into(),
            ip => ip,
        };
        self.network.contains(&ip) && self.contains_port(address.port())
    }

    /// Whether the rule allows this port for some address.
    #[must_use]
    pub(crate) fn contains_port(&self, port: u16) -> bool {
        self.ports.contains(&port)
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for DialRule {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let parts = (self.network.addr(), self.network.prefix_len(), &self.ports);
        crate::basics::readable::serialize(self, parts, serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for DialRule {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<DialRule, D::Error> {
        let join = |(ip, prefix_len, ports)| {
            // Only a damaged recording has a prefix that is too long.
            DialRule { network: IpNet::new(ip, prefix_len).unwrap_or(IpNet::from(ip)), ports }
        };
        crate::basics::readable::deserialize(deserializer, str::parse, join)
    }
}

impl fmt::Display for DialRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DialRule { network, ports } = self;
        if *ports == ALL_PORTS {
            return write!(f, "{network}");
        }
        match network {
            IpNet::V4(_) => write!(f, "{network}:{}", ports.start())?,
            IpNet::V6(_) => write!(f, "[{network}]:{}", ports.start())?,
        }
        if ports.start() == ports.end() { Ok(()) } else { write!(f, "-{}", ports.end()) }
    }
}

const ALL_PORTS: RangeInclusive<u16> = 0..=u16::MAX;

/// A string is not a valid [`DialRule`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseDialRuleError {
    text: String,
    /// The network that the user may have meant.
    instead: Option<DialRule>,
}

impl fmt::Display for ParseDialRuleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.instead {
            Some(rule) => {
                write!(f, "{:?} is an address within a network; write {rule} for the whole network", self.text)
            }
            None => write!(
                f,
                "{:?} is not a network; examples: 10.0.0.0/8, 10.0.0.7, 10.0.0.0/8:7000, 10.0.0.0/8:7000-7100, \
                 [fd00::/8]:7000",
                self.text
            ),
        }
    }
}

impl core::error::Error for ParseDialRuleError {}

impl FromStr for DialRule {
    type Err = ParseDialRuleError;

    fn from_str(text: &str) -> Result<DialRule, ParseDialRuleError> {
        let error = |instead| ParseDialRuleError { text: text.into(), instead };
        let (network, ports) = split(text).ok_or_else(|| error(None))?;
        let network =
            network.parse().or_else(|_| network.parse::<IpAddr>().map(IpNet::from)).map_err(|_| error(None))?;
        let ports = ports.map_or(Some(ALL_PORTS), ports_of).ok_or_else(|| error(None))?;
        let rule = DialRule { network: network.trunc(), ports };
        if rule.network == network { Ok(rule) } else { Err(error(Some(rule))) }
    }
}

/// Splits a rule into its network and its ports.
fn split(text: &str) -> Option<(&str, Option<&str>)> {
    if let Some(rest) = text.strip_prefix('[') {
        let (network, rest) = rest.split_once(']')?;
        return Some((network, if rest.is_empty() { None } else { Some(rest.strip_prefix(':')?) }));
    }
    match text.split_once(':') {
        Some((network, ports)) if network.contains('.') => Some((network, Some(ports))),
        _ => Some((text, None)),
    }
}

fn ports_of(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let ports = first.parse().ok()?..=last.parse().ok()?;
    if ports.is_empty() { None } else { Some(ports) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    fn contains(rule: &str, address: &str) -> bool {
        rule.parse::<DialRule>().unwrap().contains(address.parse().unwrap())
    }

    #[test]
    fn dial_rule_matches_only_its_network_and_ports() {
        assert!(contains("10.0.0.0/8", "10.255.0.1:1") && !contains("10.0.0.0/8", "11.0.0.1:1"));
        assert!(contains("10.0.0.0/15", "10.1.255.255:1") && !contains("10.0.0.0/15", "10.2.0.0:1"));
        assert!(contains("10.0.0.7", "10.0.0.7:65535") && !contains("10.0.0.7", "10.0.0.6:65535"));
        assert!(contains("10.0.0.7:7000", "10.0.0.7:7000") && !contains("10.0.0.7:7000", "10.0.0.7:7001"));
        assert!(contains("0.0.0.0/0:7000-7002", "1.2.3.4:7002") && !contains("0.0.0.0/0:7000-7002", "1.2.3.4:7003"));
        assert!(contains("[fd00::/8]:7000", "[fdff::1]:7000") && !contains("fd00::/8", "[fc00::1]:7000"));
        assert!(contains("::/0", "[::1]:1") && !contains("::/0", "10.0.0.1:1"), "each kind is named for itself");
        assert!(contains("10.0.0.0/8", "[::ffff:10.0.0.1]:1"));
        assert!(contains("::ffff:10.0.0.0/104", "10.0.0.1:1") && !contains("::ffff:10.0.0.0/104", "11.0.0.1:1"));
    }

    #[test]
    fn dial_rules_round_trip_through_text() {
        for text in ["10.0.0.0/8", "10.0.0.7/32:7000", "[fd00::/8]:7000-7100", "::/0", "0.0.0.0/0:1"] {
            assert_eq!(text.parse::<DialRule>().unwrap().to_string(), text);
        }
        assert_eq!("fd00::1".parse::<DialRule>().unwrap().to_string(), "fd00::1/128");
    }

    #[cfg(feature = "record")]
    #[test]
    fn dial_rule_round_trips_through_a_binary_format() {
        let rule = "10.1.0.0/16:5-6".parse::<DialRule>().unwrap();
        let bytes = cbor4ii::serde::to_vec(alloc::vec::Vec::new(), &rule).unwrap();
        assert_eq!(cbor4ii::serde::from_slice::<DialRule>(&bytes).unwrap(), rule);
    }

    #[test]
    fn invalid_dial_rule_error_names_input_and_remedy() {
        for text in [
            "",
            "host",
            "010.0.0.0/8",
            "10.0.0.0/33",
            "10.0.0.0/-1",
            "10.0.0.0/8:",
            "10.0.0.0/8:7-6",
            "[fd00::/8",
            "a.b:1",
        ] {
            let error = text.parse::<DialRule>().unwrap_err().to_string();
            assert!(error.contains(&alloc::format!("{text:?}")) && error.contains("10.0.0.0/8:7000"), "{error}");
        }
        let error = "10.0.0.7/8:7000".parse::<DialRule>().unwrap_err().to_string();
        assert!(error.contains("write 10.0.0.0/8:7000 for the whole network"), "{error}");
    }
}
