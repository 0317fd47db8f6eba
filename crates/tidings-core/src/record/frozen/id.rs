//! Ids and addresses in formats 2 to 13.

use core::fmt;

use serde::{Deserialize, Serialize, Serializer};

#[derive(Deserialize, Serialize, PartialEq)]
pub(super) struct NodeId<'a> {
    pub(super) name: &'a str,
    pub(super) generation_id: u64,
    pub(super) address: Address<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tls_name: Option<&'a str>,
}

#[derive(Deserialize, PartialEq)]
pub(super) struct Address<'a> {
    host: &'a str,
    port: u16,
}

impl fmt::Display for NodeId<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.name, self.generation_id, self.address)
    }
}

impl fmt::Display for Address<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Address { host, port: 0 } if host.starts_with("dnssrv+") => f.write_str(host),
            Address { host, port } if host.contains(':') => write!(f, "[{host}]:{port}"),
            Address { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

impl fmt::Debug for Address<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Address<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
