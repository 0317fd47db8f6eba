//! The error of choosing an address to advertise.

use std::fmt;
use std::net::IpAddr;

/// The hint that is appended to an error about an invalid address.
pub(crate) const OTHER_FORMS: &str = "or write auto, interface:eth0 or network:10.0.0.0/8";

/// `auto`, `interface:NAME` or `network:NETWORK` does not lead to exactly one address at which the node listens; see
/// [`Builder::advertise`](crate::Builder::advertise).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AdvertiseError {
    pub(crate) reason: String,
    /// The matching addresses, or all addresses of the host if none matches. Each comes with its interface's name.
    pub candidates: Vec<(String, IpAddr)>,
}

impl fmt::Display for AdvertiseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "advertise: {}", self.reason)?;
        for (index, (interface, ip)) in self.candidates.iter().enumerate() {
            write!(f, "{}{ip} ({interface})", if index == 0 { "; candidates: " } else { ", " })?;
        }
        Ok(())
    }
}

impl std::error::Error for AdvertiseError {}
