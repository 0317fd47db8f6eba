//! A snapshot of the cluster with explanations, as shown to users.

use std::time::Instant;

use tidings_services::internal::health::{Report, reported};
use tidings_services::internal::keys::{self, drain_reason};
use tidings_services::internal::{Warning, now_ms};
use tidings_tokio::{Liveness, Member, Outcome, Seed, Snapshot};

use super::api::ClusterApi;
use super::warnings::{notices, warnings};

/// Maximum number of failing checks that are named for one member.
const MOST_CHECKS: usize = 3;

/// One node's view of the cluster, with its seeds, warnings and notices.
pub(crate) struct View {
    pub(crate) snapshot: Snapshot,
    pub(crate) is_synced: bool,
    /// When the snapshot was taken, by the clock of the node's runtime.
    pub(crate) at: Instant,
    pub(crate) seeds: Vec<Seed>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) notices: Vec<Warning>,
}

impl View {
    pub(crate) fn of(api: &ClusterApi) -> View {
        // Ask first, so that a snapshot from before the sync is never called synced.
        let is_synced = api.cluster.is_synced();
        let (snapshot, seeds) = (api.cluster.snapshot(), api.cluster.seeds());
        let warnings = warnings(api, &snapshot, &seeds);
        let notices = [notices(api), reported(&snapshot, now_ms() / 1_000)].concat();
        View { snapshot, is_synced, at: (api.runtime.now)(), seeds, warnings, notices }
    }

    /// Returns the version of tidings that a member runs. Of the other members, only agents tell theirs.
    pub(crate) fn software(&self, member: &Member) -> Option<String> {
        if member.id == self.snapshot.self_id {
            return Some(env!("CARGO_PKG_VERSION").to_owned());
        }
        Report::of(member).software
    }

    /// Briefly explains a member's state, or a problem of a live member. Returns `None` for a healthy member.
    pub(crate) fn why(&self, member: &Member) -> Option<String> {
        let mut reasons = Vec::from_iter(self.why_this_state(member));
        if member.liveness == Liveness::Live {
            let failing = keys::failing(&member.state).take(MOST_CHECKS);
            reasons.extend(failing.map(|(key, reason)| format!("check {key:.200} fails: {reason:.200}")));
        }
        reasons.extend(drain_reason(member).map(|reason| format!("drained: {reason:.200}")));
        if reasons.is_empty() { None } else { Some(reasons.join("; ")) }
    }

    fn why_this_state(&self, member: &Member) -> Option<String> {
        let failure = member.contact.failure;
        let teller =
            member.evidence.as_ref().map(|evidence| &evidence.detected_by).filter(|by| **by != self.snapshot.self_id);
        let port_refuses = member.evidence.as_ref().is_some_and(|evidence| evidence.port_refuses);
        match member.liveness {
            _ if member.id == self.snapshot.self_id => None,
            Liveness::Live => {
                let failure = failure.filter(|_| member.is_out_of_reach());
                let unreached = failure.map(|failure| format!("heard through others; dialled: {}", failure.outcome));
                let unreached = unreached.or_else(|| Some(format!("over TCP: {}", member.failing_connections()?)));
                let busy = member.busy_for.map(|_| "CPU-starved".to_string());
                unreached.into_iter().chain(busy).reduce(|first, second| format!("{first}; {second}"))
            }
            Liveness::Left => Some("said goodbye".to_string()),
            Liveness::Suspect | Liveness::Dead => Some(match (failure, teller) {
                (Some(failure), _) => why_silent(failure.outcome, port_refuses),
                (None, Some(teller)) if port_refuses => {
                    format!("its port refuses connections, heard from {}", teller.name())
                }
                (None, Some(teller)) => format!("silent, heard from {}", teller.name()),
                (None, None) => "silent".to_string(),
            }),
        }
    }
}

/// Explains the failed dial to a suspect or dead member. Scripts match the outcome, so it must come first.
fn why_silent(outcome: Outcome, port_refuses: bool) -> String {
    match outcome {
        Outcome::Refused if port_refuses => format!("{outcome}: no process"),
        // On a local network, the system reports this when a host no longer answers ARP.
        Outcome::Unreachable => format!("{outcome}: host down, or no route"),
        _ => outcome.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unplugged_host_is_not_blamed_on_the_network_alone() {
        assert_eq!(why_silent(Outcome::Unreachable, false), "network unreachable: host down, or no route");
        assert_eq!(why_silent(Outcome::Refused, true), "connection refused: no process");
        assert_eq!(why_silent(Outcome::Refused, false), "connection refused");
    }
}
