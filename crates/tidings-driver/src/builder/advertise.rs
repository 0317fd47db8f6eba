//! The address that a node advertises: set by the user, or chosen among the addresses of its host.

mod choose;
mod follow;
mod host_name;
pub(crate) mod loopback;
#[cfg(test)]
mod tests;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use tidings_core::{Address, DialRule, ParseAddressError};

use crate::error::advertise::{AdvertiseError, OTHER_FORMS};
use crate::error::start::StartError;
use crate::runtime::Runtime;

pub(crate) use follow::Follower;
pub(crate) use host_name::{look_up, mistaken_keyword};

/// The parsed argument of [`Builder::advertise`](crate::Builder::advertise).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advertise {
    /// `host:port`.
    Address(Address),
    /// `auto`.
    Auto,
    /// `interface:NAME`.
    Interface(String),
    /// `network:NETWORK`.
    Network(DialRule),
}

impl Advertise {
    /// Converts the builder's argument. `auto`, `interface:NAME` and `network:NETWORK` arrive here as parse errors.
    pub(crate) fn given(given: Result<Address, ParseAddressError>) -> Result<Advertise, StartError> {
        let source = match given {
            Ok(address) => return Ok(Advertise::Address(address)),
            Err(source) => source,
        };
        match Advertise::choice(source.text()) {
            Some(choice) => {
                choice.map_err(|reason| StartError::Advertise(AdvertiseError { reason, candidates: Vec::new() }))
            }
            None => Err(StartError::Address { field: "advertise", source }),
        }
    }

    /// The address, unless the node has to choose one.
    pub(crate) fn address(&self) -> Option<&Address> {
        if let Advertise::Address(address) = self { Some(address) } else { None }
    }

    /// Returns the address of this host that this setting would choose now. An address chooses as `auto` does.
    ///
    /// # Errors
    ///
    /// Returns an error unless exactly one address fits.
    pub fn host_ip<R: Runtime>(&self, listening: SocketAddr, seeds: &[SocketAddr]) -> Result<IpAddr, AdvertiseError> {
        let setting = if matches!(self, Advertise::Address(_)) { &Advertise::Auto } else { self };
        Ok(choose::Host::read::<R>(setting, listening)?.choose::<R>(seeds, None)?.address.ip())
    }

    /// Parses `auto`, `interface:NAME` or `network:NETWORK`. Returns `None` for any other text.
    fn choice(text: &str) -> Option<Result<Advertise, String>> {
        if let Some(name) = after_keyword(text, "interface:") {
            return Some(match name {
                "" => Err(format!("{text:?} names no interface; write interface:NAME, such as interface:eth0")),
                name => Ok(Advertise::Interface(name.to_owned())),
            });
        }

        if let Some(network) = after_keyword(text, "network:") {
            let has_ports = network.split_once(['/', ']', '.']).is_some_and(|(_, rest)| rest.contains(':'));
            return Some(match network.parse::<DialRule>() {
                Ok(rule) if !has_ports => Ok(Advertise::Network(rule)),
                _ => Err(format!(
                    "{text:?} names no network; write its first address and the length of its prefix, without a port, \
                     such as network:10.0.0.0/8 or network:fd00::/8"
                )),
            });
        }

        if text.eq_ignore_ascii_case("auto") { Some(Ok(Advertise::Auto)) } else { None }
    }
}

/// Returns the trimmed rest of `text`, if it begins with `keyword` in upper or lower case.
fn after_keyword<'a>(text: &'a str, keyword: &str) -> Option<&'a str> {
    let (head, rest) = text.split_at_checked(keyword.len())?;
    if head.eq_ignore_ascii_case(keyword) { Some(rest.trim()) } else { None }
}

impl FromStr for Advertise {
    type Err = String;

    fn from_str(text: &str) -> Result<Advertise, String> {
        text.parse().map(Advertise::Address).or_else(|error: ParseAddressError| {
            Advertise::choice(text).unwrap_or_else(|| Err(format!("{error}; {OTHER_FORMS}")))
        })
    }
}

impl fmt::Display for Advertise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Advertise::Address(address) => address.fmt(f),
            Advertise::Auto => f.write_str("auto"),
            Advertise::Interface(name) => write!(f, "interface:{name}"),
            Advertise::Network(network) => write!(f, "network:{network}"),
        }
    }
}
