//! The DNS server's metrics and its notice.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use hickory_proto::op::ResponseCode;
use tidings_http::internal::{Diagnostics, MetricsOutput, Warning};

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

impl Diagnostics for Dns {
    fn notices(&self) -> Vec<Warning> {
        let unresolved = self.hosts.unresolved();
        let Some((host, since)) = unresolved.iter().max_by_key(|(_, since)| since) else { return Vec::new() };

        let others = match unresolved.len() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let text = format!("DNS answers leave out {host:?}{others}, which this host cannot resolve");
        let advice = "check this host's name servers, or publish IP addresses";
        vec![Warning::new("dns-host-unresolved", text, *since, advice)]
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

        let unresolved = self.hosts.unresolved().len() as u64;
        out.gauge("dns_unresolved_hosts", "Published host names that DNS answers leave out", unresolved)
    }
}
