//! The settings of the DNS server, and their rules.

use std::net::SocketAddr;
use std::time::Duration;

use super::{ConfigError, Loaded};

/// Leaves room for a question and one record in a packet of 512 bytes.
const MAX_DOMAIN_BYTES: usize = 128;
const MAX_LABEL_BYTES: usize = 63;
const MAX_TTL: Duration = Duration::from_hours(24);

/// Settings of the DNS server.
#[derive(Clone, Debug)]
pub(crate) struct DnsSettings {
    /// The address to listen on. `None` disables the server.
    pub(crate) listen: Option<SocketAddr>,
    pub(crate) domain: String,
    pub(crate) ttl: Duration,
}

impl Default for DnsSettings {
    fn default() -> DnsSettings {
        DnsSettings { listen: None, domain: "tidings".to_owned(), ttl: Duration::ZERO }
    }
}

impl DnsSettings {
    /// Returns the labels of the domain, which may end with a dot.
    pub(crate) fn labels(&self) -> impl Iterator<Item = &str> {
        self.domain.strip_suffix('.').unwrap_or(&self.domain).split('.')
    }
}

impl Loaded {
    pub(super) fn check_dns(&self) -> Result<(), ConfigError> {
        let dns = &self.settings.dns;
        if let Some(address) = dns.listen.filter(|_| !cfg!(feature = "dns")) {
            let advice = "this program was built without a DNS server; build it with the feature dns";
            return Err(self.wrong("dns.listen", address.to_string(), advice.to_owned()));
        }

        if dns.domain.len() > MAX_DOMAIN_BYTES || !dns.labels().all(is_label) {
            let advice = format!(
                "write a name such as tidings or dc1.consul, of up to {MAX_DOMAIN_BYTES} bytes; each part has 1 to \
                 {MAX_LABEL_BYTES} ASCII letters, digits, - or _"
            );
            return Err(self.wrong("dns.domain", format!("{:?}", dns.domain), advice));
        }

        if dns.ttl.subsec_nanos() != 0 || dns.ttl > MAX_TTL {
            let advice = "allowed: whole seconds, from 0s to one day";
            return Err(self.wrong("dns.ttl", format!("{:?}", dns.ttl), advice.to_owned()));
        }
        Ok(())
    }

    pub(super) fn doubt_public_dns(&mut self) {
        if let Some(address) = self.settings.dns.listen.filter(|address| !address.ip().to_canonical().is_loopback()) {
            self.doubts.push(format!(
                "{}: DNS has no token, so anybody who reaches {address} can look up services and members; listen on \
                 loopback, or restrict the port with a firewall",
                self.subject("dns.listen")
            ));
        }
    }
}

fn is_label(label: &str) -> bool {
    (1..=MAX_LABEL_BYTES).contains(&label.len())
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
}
