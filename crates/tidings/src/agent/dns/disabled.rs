//! Stands in for the DNS server in a build without the feature `dns`, where the settings refuse an address.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use tidings_http::internal::{Diagnostics, MetricsOutput};
use tidings_services::internal::{Catalogue, Warning};

use super::AgentError;
use super::config::DnsSettings;
use super::resolver::Resolver;

pub(super) const MAX_DESCRIPTORS: usize = 0;

pub(super) enum Dns {}

impl Dns {
    pub(super) async fn bind(_: &DnsSettings, _: Arc<Resolver>) -> Result<Option<Arc<Dns>>, AgentError> {
        Ok(None)
    }

    pub(super) fn address(&self) -> SocketAddr {
        match *self {}
    }

    pub(super) async fn serve(self: Arc<Self>, _: Catalogue) {}
}

impl Diagnostics for Dns {
    fn notices(&self) -> Vec<Warning> {
        match *self {}
    }

    fn metrics(&self, _: &mut MetricsOutput<'_>) -> fmt::Result {
        match *self {}
    }
}
