//! The address of an instance.

use std::net::Ipv4Addr;

use tidings_driver::Address;
use tidings_driver::internal::unfilled;

/// Parses a `host:port` that others can call, or says why not. Refuses anything that would change another part of a URL.
pub fn parse_target(text: &str) -> Result<Address, &'static str> {
    let text = text.trim();
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_:[]".contains(c));
    let address = text.parse().ok().filter(|address: &Address| is_plain && address.port() != 0);
    let address = address.ok_or_else(|| unfilled(text).unwrap_or("the value is not HOST:PORT"))?;

    match address.to_socket_addr().map(|socket| socket.ip().to_canonical()) {
        Some(ip) if ip.is_unspecified() || ip.is_multicast() || ip == Ipv4Addr::BROADCAST => {
            Err("the address names no single host; publish the one that callers use")
        }
        None if address.host().split('.').all(is_number) => {
            Err("the IP address is malformed; write four numbers up to 255 without leading zeros")
        }
        _ => Ok(address),
    }
}

/// Resolvers take a name that consists of such labels for an address: `010.0.0.5` and `0x8.5` are both 8.0.0.5.
fn is_number(label: &str) -> bool {
    match label.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
        _ => label.bytes().all(|byte| byte.is_ascii_digit()),
    }
}

/// Returns whether an address means the caller's own host, whoever calls it.
#[must_use]
pub fn is_loopback(address: &Address) -> bool {
    const NAMES: [&str; 3] = ["localhost.localdomain", "ip6-localhost", "ip6-loopback"];
    if let Some(socket) = address.to_socket_addr() {
        return socket.ip().to_canonical().is_loopback();
    }
    let name = address.host().trim_end_matches('.');
    name.rsplit('.').next().is_some_and(|top| top.eq_ignore_ascii_case("localhost"))
        || NAMES.iter().any(|known| known.eq_ignore_ascii_case(name))
}
