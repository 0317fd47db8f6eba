//! Trouble on the agent's side that hinders a check, and its notices and metric.

use std::fmt;
use std::time::Duration;

use tidings_http::internal::{Diagnostics, MetricsOutput};
use tidings_services::internal::Warning;

use super::health::Status;
use super::{MAX_START_DELAY, Monitor};

/// Why the agent cannot run a check as usual. It says nothing about the service.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Impairment {
    pub(super) cause: Cause,
    pub(super) reason: String,
}

impl Impairment {
    pub(super) fn new(cause: Cause, reason: impl Into<String>) -> Impairment {
        Impairment { cause, reason: reason.into() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Cause {
    Dns,
    Resources,
    Address,
    Limits,
    Start,
}

impl Cause {
    const ALL: [Cause; 5] = [Cause::Dns, Cause::Resources, Cause::Address, Cause::Limits, Cause::Start];

    fn label(self) -> &'static str {
        match self {
            Cause::Dns => "dns",
            Cause::Resources => "resources",
            Cause::Address => "address",
            Cause::Limits => "limits",
            Cause::Start => "start",
        }
    }

    pub(super) fn advice(self) -> &'static str {
        match self {
            Cause::Dns => "check this host's name servers, or use IP addresses",
            Cause::Resources => "raise the limit on open files, or find what uses up this host's ports or memory",
            Cause::Address => "set advertise to an IP address, interface:NAME or network:NETWORK",
            Cause::Limits => "delete other keys of this agent, or raise the limit",
            Cause::Start => "see whether the service hangs, or shorten the check's timeout",
        }
    }
}

impl Monitor {
    /// Returns the checks that `cause` hinders: for how long, their keys, and the reasons.
    fn impaired_by(&self, cause: Cause) -> Vec<(Duration, String, String)> {
        let mut impaired = Vec::new();
        for (key, entry) in self.entries().iter() {
            let age = entry.added.elapsed();
            match &entry.impairment {
                Some((impairment, since)) if impairment.cause == cause => {
                    impaired.push((since.elapsed(), key.clone(), impairment.reason.clone()));
                }
                None if cause == Cause::Start
                    && *entry.health.status() == Status::Unknown
                    && age >= MAX_START_DELAY =>
                {
                    impaired.push((age, key.clone(), "its first probe has not ended".to_owned()));
                }
                _ => {}
            }
        }
        impaired
    }
}

impl Diagnostics for Monitor {
    fn notices(&self) -> Vec<Warning> {
        let notice = |cause| {
            let impaired = self.impaired_by(cause);
            let (since, key, reason) = impaired.iter().max()?;
            let text = match impaired.len() - 1 {
                0 => format!("the check {key} is impaired: {reason}"),
                others => format!("the check {key} is impaired, like {others} more: {reason}"),
            };
            Some(Warning::new("check-impaired", text, *since, cause.advice()))
        };
        let needs_host_ip = self.entries().values().any(|entry| entry.prepared.check.needs_host_ip());
        Cause::ALL.into_iter().filter_map(notice).chain(self.host_ip.notice().filter(|_| needs_host_ip)).collect()
    }

    fn metrics(&self, out: &mut MetricsOutput<'_>) -> fmt::Result {
        let rows = Cause::ALL.map(|cause| ([("cause", cause.label())], self.impaired_by(cause).len() as u64));
        out.gauges("checks_impaired", "Checks that this agent cannot run as usual", rows)
    }
}
