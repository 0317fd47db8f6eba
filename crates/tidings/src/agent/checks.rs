//! What a check is: a key to publish while a service answers. The module `monitor` runs checks.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use tidings_services::internal::keys::{checked_key, failing_key_of};
use tidings_tokio::Address;

/// Stands for this host's IP address in a template, and as the host of a probe.
pub(crate) const IP_PLACEHOLDER: &str = "{ip}";

/// One entry of the setting `checks`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Check {
    pub(crate) key: String,
    pub(crate) value: String,
    /// Whether [`IP_PLACEHOLDER`] is replaced in `value`.
    pub(crate) is_template: bool,
    pub(crate) probe: Probe,
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    /// The number of failed probes in a row that withdraw the key.
    pub(crate) failures: usize,
    /// The number of passed probes in a row that publish it again.
    pub(crate) successes: usize,
}

/// How to ask a service whether it works.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Probe {
    /// Where to connect. The host may be [`IP_PLACEHOLDER`].
    pub(crate) address: Address,
    /// Without a request, the probe passes if the connection is accepted.
    pub(crate) request: Option<Request>,
}

/// A `GET` that must get a status from 200 to 299.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Request {
    /// The host and port as the URL has them.
    pub(crate) authority: String,
    pub(crate) path_and_query: String,
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) https: Option<Https>,
}

/// How to verify a service's certificate.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Https {
    pub(crate) ca_file: PathBuf,
    /// The name that the certificate must have, if that is not the URL's host.
    pub(crate) server_name: Option<String>,
}

impl Check {
    /// Returns whether this check sets and deletes `key`.
    pub(crate) fn writes(&self, key: &str) -> bool {
        key == self.key || checked_key(key) == self.key
    }

    /// Returns the key that holds the reason while this check fails.
    pub(crate) fn failing_key(&self) -> String {
        failing_key_of(&self.key)
    }

    pub(crate) fn needs_host_ip(&self) -> bool {
        self.is_template || self.probe.address.host() == IP_PLACEHOLDER
    }

    pub(crate) fn https(&self) -> Option<&Https> {
        self.probe.request.as_ref()?.https.as_ref()
    }

    /// Returns this check with `ip` in place of the placeholder.
    pub(crate) fn on_host(&self, ip: IpAddr) -> Check {
        let host = if ip.is_ipv6() { format!("[{ip}]") } else { ip.to_string() };
        let mut check = self.clone();
        if self.is_template {
            check.value = self.value.replace(IP_PLACEHOLDER, &host);
        }
        if self.probe.address.host() == IP_PLACEHOLDER {
            check.probe.address = Address::new(ip.to_string(), self.probe.address.port());
        }
        if let Some(request) = &mut check.probe.request {
            request.authority = request.authority.replace(IP_PLACEHOLDER, &host);
        }
        check
    }
}
