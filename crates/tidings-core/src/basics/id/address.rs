//! The address of a node.

use alloc::string::String;
use core::convert::Infallible;
use core::fmt;
use core::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};

use crate::basics::error::ConfigError;

use super::host::Host;

const SRV_PREFIX: &str = "dnssrv+";

/// The address where a node accepts gossip: a host name or an IP address, and a TCP port.
///
/// The core never resolves host names; drivers do. An `Address` can be created from a string, from a host and a port,
/// and from a socket address. It converts back to a socket address if its host is an IP address:
///
/// ```
/// use std::net::{Ipv4Addr, SocketAddr};
/// use tidings_core::Address;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let named = Address::try_from("node1.example:7001")?;
/// assert_eq!(named, Address::from(("node1.example", 7001)));
/// assert_eq!(named.to_socket_addr(), None);
///
/// let socket = SocketAddr::from((Ipv4Addr::LOCALHOST, 7001));
/// assert_eq!(SocketAddr::try_from(&Address::from(socket))?, socket);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    host: Host,
    port: u16,
}

impl Address {
    /// Creates an address from a host (a DNS name or an IP address without brackets) and a port.
    #[must_use]
    pub fn new(host: impl AsRef<str>, port: u16) -> Address {
        Address::of(host.as_ref().as_bytes(), port)
    }

    /// Parses a seed: `host:port`, a host alone, which gets `default_port`, or `dnssrv+NAME`, which stands for the
    /// targets of that name's SRV records; see [`srv_name`](Address::srv_name).
    ///
    /// ```
    /// use tidings_core::Address;
    ///
    /// assert_eq!(Address::parse_seed("node1.example", Some(7000)), Ok(Address::new("node1.example", 7000)));
    /// assert_eq!(Address::parse_seed("10.0.0.7:7001", Some(7000)), Ok(Address::new("10.0.0.7", 7001)));
    /// assert!(Address::parse_seed("node1.example", None).is_err());
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error for any other text, and for an IPv6 address without brackets whose end could be a port.
    #[doc(hidden)]
    pub fn parse_seed(text: &str, default_port: Option<u16>) -> Result<Address, ParseAddressError> {
        if text.strip_prefix(SRV_PREFIX).is_some_and(is_dns_name) {
            return Ok(Address::new(text, 0));
        }
        match default_port.zip(host_alone(text)) {
            Some((port, host)) => Ok(Address::new(host, port)),
            None => text.parse(),
        }
    }

    /// The DNS name whose SRV records give the hosts and ports, if this address is a seed of the form `dnssrv+NAME`.
    /// The port of such an address is 0.
    #[must_use]
    #[doc(hidden)]
    pub fn srv_name(&self) -> Option<&str> {
        if self.port == 0 { self.host().strip_prefix(SRV_PREFIX) } else { None }
    }

    /// Whether a port was given together with `dnssrv+`, so that no resolver knows the host.
    pub(crate) fn is_srv_with_port(&self) -> bool {
        self.port != 0 && self.host().starts_with(SRV_PREFIX)
    }

    /// Creates an address from the UTF-8 bytes of a host, and a port.
    pub(crate) fn of(host: &[u8], port: u16) -> Address {
        Address { host: Host::new(host), port }
    }

    /// The host name or IP address, without brackets. A link-local address has its interface after a `%`, as in
    /// `fe80::1%3`.
    #[must_use]
    pub fn host(&self) -> &str {
        self.host.as_str()
    }

    /// Returns the host as bytes, which avoids the UTF-8 check.
    pub(crate) fn host_bytes(&self) -> &[u8] {
        self.host.as_bytes()
    }

    /// The TCP port.
    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The socket address, or `None` if the host is a name and must be resolved first.
    #[must_use]
    pub fn to_socket_addr(&self) -> Option<SocketAddr> {
        Some(match self.host().split_once('%') {
            Some((ip, scope)) => SocketAddrV6::new(ip.parse().ok()?, self.port, 0, scope.parse().ok()?).into(),
            None => SocketAddr::new(self.host().parse().ok()?, self.port),
        })
    }
}

/// The host without its brackets, if `text` is a host without a port. An IPv6 address without brackets does not count
/// if it could also be an address and a port, like `::1:7000`.
fn host_alone(text: &str) -> Option<&str> {
    if let Some(host) = text.strip_prefix('[') {
        return host.strip_suffix(']').filter(|host| is_ipv6(host));
    }
    let is_host = match text.rsplit_once(':') {
        Some((host, port)) => is_ipv6(text) && !(is_ipv6(host) && port.parse::<u16>().is_ok()),
        None => is_dns_name(text) || text.parse::<IpAddr>().is_ok(),
    };
    if is_host { Some(text) } else { None }
}

/// Returns whether `host` is an IPv6 address, with or without a scope.
fn is_ipv6(host: &str) -> bool {
    let ip = host.split_once('%').map_or(host, |(ip, _)| ip);
    ip.parse::<Ipv6Addr>().is_ok()
}

/// Returns whether `text` looks like a DNS name. Its last label must not be a number, because resolvers take `7000` and
/// `10.7` for IPv4 addresses.
fn is_dns_name(text: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || "-_".contains(c));
    let mut labels = text.strip_suffix('.').unwrap_or(text).rsplit('.');
    labels.clone().all(is_label) && labels.next().is_some_and(|last| !last.bytes().all(|byte| byte.is_ascii_digit()))
}

#[cfg(feature = "serde")]
impl serde::Serialize for Address {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        crate::basics::readable::serialize(self, (self.host(), self.port), serializer)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for Address {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Address, D::Error> {
        let parse = |text: &str| Address::parse_seed(text, None);
        crate::basics::readable::deserialize(deserializer, parse, |(host, port)| Address { host, port })
    }
}

/// `host:port`, with brackets around IPv6 addresses, or `dnssrv+NAME`.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = self.host();
        let port = self.port;
        if self.srv_name().is_some() {
            return f.write_str(host);
        }
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl From<SocketAddr> for Address {
    fn from(addr: SocketAddr) -> Address {
        match addr {
            // A link-local address is meaningless without its interface.
            SocketAddr::V6(v6) if v6.scope_id() != 0 => {
                Address::new(alloc::format!("{}%{}", v6.ip(), v6.scope_id()), v6.port())
            }
            _ => Address::from((addr.ip(), addr.port())),
        }
    }
}

impl From<(IpAddr, u16)> for Address {
    fn from((ip, port): (IpAddr, u16)) -> Address {
        Address::new(alloc::format!("{ip}"), port)
    }
}

impl From<(&str, u16)> for Address {
    fn from((host, port): (&str, u16)) -> Address {
        Address::new(host, port)
    }
}

impl From<(String, u16)> for Address {
    fn from((host, port): (String, u16)) -> Address {
        Address::new(host, port)
    }
}

impl From<&Address> for Address {
    fn from(address: &Address) -> Address {
        address.clone()
    }
}

impl TryFrom<&str> for Address {
    type Error = ParseAddressError;

    fn try_from(text: &str) -> Result<Address, ParseAddressError> {
        text.parse()
    }
}

impl TryFrom<String> for Address {
    type Error = ParseAddressError;

    fn try_from(text: String) -> Result<Address, ParseAddressError> {
        text.parse()
    }
}

impl TryFrom<&String> for Address {
    type Error = ParseAddressError;

    fn try_from(text: &String) -> Result<Address, ParseAddressError> {
        text.parse()
    }
}

impl TryFrom<&Address> for SocketAddr {
    type Error = HostNameError;

    fn try_from(address: &Address) -> Result<SocketAddr, HostNameError> {
        address.to_socket_addr().ok_or_else(|| HostNameError { address: address.clone() })
    }
}

/// An [`Address`] cannot be converted to a socket address, because its host is a name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostNameError {
    /// The address.
    pub address: Address,
}

impl fmt::Display for HostNameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} contains a host name; resolve it first", self.address)
    }
}

impl core::error::Error for HostNameError {}

/// A string is not a valid [`Address`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ParseAddressError {
    text: String,
}

impl ParseAddressError {
    /// The text that is not an address.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for ParseAddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?} is not an address; write host:port with a port from 1 to 65535, such as \
             node1.example:7001, 10.0.0.7:7001 or [2001:db8::7]:7001",
            self.text
        )
    }
}

impl core::error::Error for ParseAddressError {}

/// Lets functions that accept anything convertible to an address also accept types whose conversion cannot fail.
impl From<Infallible> for ParseAddressError {
    fn from(never: Infallible) -> ParseAddressError {
        match never {}
    }
}

impl From<ParseAddressError> for ConfigError {
    fn from(error: ParseAddressError) -> ConfigError {
        let allowed = "host:port, as in node1.example:7001, 10.0.0.7:7001 or [2001:db8::7]:7001";
        ConfigError { field: "address", value: alloc::format!("{:?}", error.text), allowed: allowed.into() }
    }
}

/// Parses `host:port`, with brackets around an IPv6 host. Port 0 is allowed (a driver lets the system choose).
impl core::str::FromStr for Address {
    type Err = ParseAddressError;

    fn from_str(text: &str) -> Result<Address, ParseAddressError> {
        let error = || ParseAddressError { text: text.into() };
        let (host, port) = text.rsplit_once(':').ok_or_else(error)?;
        let host = match host.strip_prefix('[') {
            Some(rest) => rest.strip_suffix(']').ok_or_else(error)?,
            None if host.contains(':') => return Err(error()),
            None => host,
        };
        if host.is_empty() || host.contains(char::is_whitespace) {
            return Err(error());
        }
        Ok(Address::new(host, port.parse().map_err(|_| error())?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn addresses_round_trip_through_text() {
        for text in ["node1.example:7001", "10.0.0.7:0", "[fe80::1]:65535"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), text);
        }
        assert_eq!("[::1]:80".parse::<Address>().unwrap().host(), "::1");
        assert_eq!("[fe80::1%eth0]:80".parse::<Address>().unwrap().to_socket_addr(), None, "who dials resolves that");
    }

    #[test]
    fn a_seed_needs_no_port() {
        for (text, expected) in [
            ("node1", "node1:7000"),
            ("node1.example.", "node1.example.:7000"),
            ("10.0.0.7", "10.0.0.7:7000"),
            ("10.0.0.7:1", "10.0.0.7:1"),
            ("[fd00::1:2]", "[fd00::1:2]:7000"),
            ("fd00::7", "[fd00::7]:7000"),
            ("fe80::7%3", "[fe80::7%3]:7000"),
            ("dnssrv+_gossip._tcp.example", "dnssrv+_gossip._tcp.example"),
        ] {
            let seed = Address::parse_seed(text, Some(7000)).unwrap();
            assert_eq!(seed.to_string(), expected);
            assert_eq!(Address::parse_seed(expected, None), Ok(seed));
        }
        for text in ["", "7001", "10.0.7", "10.0.0.7.7001", "::1:7001", "[node1]", "node1:", "a/b", "a..b", "dnssrv+"] {
            assert_eq!(Address::parse_seed(text, Some(7000)).unwrap_err().text(), text);
        }
    }

    #[test]
    fn socket_address_round_trip_keeps_the_interface() {
        for text in ["10.0.0.7:7001", "[2001:db8::7]:7001", "[fe80::1%3]:7001"] {
            let address: SocketAddr = text.parse().unwrap();
            assert_eq!(Address::from(address).to_string(), text);
            assert_eq!(Address::from(address).to_socket_addr(), Some(address));
        }
    }

    #[test]
    fn invalid_address_error_names_input_and_remedy() {
        for text in ["", "host", ":7001", "host:", "host:65536", "fe80::1:7001", "[fe80::1:7001", "a b:1"] {
            let error = text.parse::<Address>().unwrap_err().to_string();
            assert!(error.contains(&alloc::format!("{text:?}")) && error.contains("host:port"), "{error}");
        }
    }
}
