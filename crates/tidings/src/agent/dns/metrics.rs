//! The DNS server's metrics and its notices.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use tidings_http::internal::{Diagnostics, MetricsOutput};
use tidings_services::internal::Warning;
use tokio::time::Instant;

use super::Dns;
use super::protocol::Response;

/// The response codes that the server uses, each with its label.
const CODES: [(ResponseCode, &str); 7] = [
    (ResponseCode::NoError, "noerror"),
    (ResponseCode::NXDomain, "nxdomain"),
    (ResponseCode::ServFail, "servfail"),
    (ResponseCode::Refused, "refused"),
    (ResponseCode::FormErr, "formerr"),
    (ResponseCode::NotImp, "notimp"),
    (ResponseCode::BADVERS, "badvers"),
];

#[derive(Default)]
pub(super) struct Counters {
    /// In the order of [`CODES`].
    responses: [AtomicU64; CODES.len()],
    truncated: AtomicU64,
    ignored: AtomicU64,
}

impl Counters {
    /// Counts a response, or a message that got none.
    pub(super) fn count(&self, response: Option<&Response>) {
        let Some(response) = response else {
            self.ignored.fetch_add(1, Ordering::Relaxed);
            return;
        };

        if let Some(position) = CODES.iter().position(|(code, _)| *code == response.code) {
            self.responses[position].fetch_add(1, Ordering::Relaxed);
        }
        if response.is_truncated {
            self.truncated.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Dns {
    fn unresolved_hosts(&self) -> Vec<(Duration, String)> {
        let now = Instant::now();
        self.resolver.failing(now, |host| !host.has_address(now))
    }

    fn stale_hosts(&self) -> Vec<(Duration, String)> {
        let now = Instant::now();
        self.resolver.failing(now, |host| host.has_address(now))
    }
}

/// Names the first of `count` things.
fn first_of(first: &str, count: usize) -> String {
    if count > 1 { format!("{first:?} and {} more", count - 1) } else { format!("{first:?}") }
}

impl Diagnostics for Dns {
    fn notices(&self) -> Vec<Warning> {
        let mut notices = Vec::new();
        for (code, effect, hosts) in [
            ("dns-host-unresolved", "leave out", self.unresolved_hosts()),
            ("dns-host-stale", "keep the last address of", self.stale_hosts()),
        ] {
            let Some((since, host)) = hosts.iter().max() else { continue };
            let text = format!("DNS answers {effect} {}, which this host cannot resolve", first_of(host, hosts.len()));
            notices.push(Warning::new(code, text, *since, "check this host's name servers, or publish IP addresses"));
        }

        let invalid = self.catalogue.get().map(|catalogue| catalogue.names(|name| !self.zone.can_name(name)));
        if let Some(names @ [first, ..]) = invalid.as_deref() {
            let text = format!("no DNS query can name the service {}", first_of(first, names.len()));
            let advice = "rename it: a DNS name has parts of 1 to 63 bytes, and at most 253 bytes with its domain";
            notices.push(Warning::new("dns-name-invalid", text, None, advice));
        }
        notices
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        let Counters { responses, truncated, ignored } = &self.counters;
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);

        let by_code = CODES.iter().zip(responses).map(|((_, label), count)| ([("code", *label)], read(count)));
        out.counters("dns_responses", "DNS responses, by response code", by_code)?;
        out.counter("dns_truncated", "DNS responses that were truncated", read(truncated))?;
        out.counter(
            "dns_ignored",
            "Messages to the DNS server that were not queries, and got no response",
            read(ignored),
        )?;

        let unresolved = self.unresolved_hosts().len() as u64;
        out.gauge("dns_unresolved_hosts", "Published host names that DNS answers leave out", unresolved)
    }
}
