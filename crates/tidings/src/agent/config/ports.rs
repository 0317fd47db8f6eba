//! Rules for all settings that are addresses to listen on.

use std::net::SocketAddr;

use tidings_tokio::Tokio;
use tidings_tokio::internal::foreign_address;

use super::{ConfigError, Loaded, socket};

impl Loaded {
    /// Returns the addresses of the agent's own servers, each with its setting.
    fn servers(&self) -> impl Iterator<Item = (&'static str, SocketAddr)> {
        let servers = [("http.listen", self.settings.http.listen), ("dns.listen", self.settings.dns.listen)];
        servers.into_iter().filter_map(|(name, address)| Some((name, address?)))
    }

    /// Refuses two settings that need the same TCP port.
    pub(super) fn check_ports(&self) -> Result<(), ConfigError> {
        let gossip = socket(&self.settings.node.listen.to_string()).ok().map(|address| ("listen", address));
        let all = Vec::from_iter(gossip.into_iter().chain(self.servers()));

        for (position, (name, address)) in all.iter().enumerate() {
            if let Some((other, taken)) = all[..position].iter().find(|(_, taken)| overlap(*taken, *address)) {
                let advice = format!("that port is taken, because {} is {taken}; change either", self.subject(other));
                return Err(self.wrong(name, address.to_string(), advice));
            }
        }
        Ok(())
    }

    /// Returns a warning for each server whose address this host lacks.
    pub(crate) fn foreign_addresses(&self) -> impl Iterator<Item = String> {
        self.servers().filter_map(|(name, address)| foreign_address::<Tokio>(&self.subject(name), address.ip()))
    }
}

/// Whether `[::]` includes IPv4 depends on the host, so only addresses of one version count.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() != 0
        && one.port() == other.port()
        && (one.ip() == other.ip() || has_wildcard && one.is_ipv4() == other.is_ipv4())
}
