//! A snapshot of the cluster with explanations, as shown to users.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

use tidings_services::internal::health::Report;
use tidings_services::internal::keys::{self, drain_reason};
use tidings_services::internal::problems::{COMMON_KINDS, Problem, Problems, Severity, Sources, why_in_state};
use tidings_services::internal::{Warning, now_ms};
use tidings_tokio::{Liveness, Member, Seed, Snapshot};

use super::api::ClusterApi;
use super::warnings::warnings;
use crate::metrics::output::Output;

/// Maximum number of failing checks that are named for one member.
const MOST_CHECKS: usize = 3;
/// The most series of `tidings_service_problems`. Members choose the names of services.
const MAX_SERVICE_SERIES: usize = 100;

/// One node's view of the cluster, with its seeds and warnings.
pub(crate) struct View {
    pub(crate) snapshot: Snapshot,
    pub(crate) is_synced: bool,
    /// When the snapshot was taken, by the clock of the node's runtime.
    pub(crate) at: Instant,
    pub(crate) seeds: Vec<Seed>,
    pub(crate) warnings: Vec<Warning>,
}

impl View {
    pub(crate) fn of(api: &ClusterApi) -> View {
        // Ask first, so that a snapshot from before the sync is never called synced.
        let is_synced = api.cluster.is_synced();
        let (snapshot, seeds) = (api.cluster.snapshot(), api.cluster.seeds());
        let warnings = warnings(api, &snapshot, &seeds);
        View { snapshot, is_synced, at: (api.runtime.now)(), seeds, warnings }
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
        let mut reasons = Vec::from_iter(why_in_state(member, &self.snapshot.self_id));
        if member.liveness == Liveness::Live {
            let failing = keys::failing(&member.state).take(MOST_CHECKS);
            reasons.extend(failing.map(|(key, reason)| format!("check {key:.200} fails: {reason:.200}")));
        }
        reasons.extend(drain_reason(member).map(|reason| format!("drained: {reason:.200}")));
        if reasons.is_empty() { None } else { Some(reasons.join("; ")) }
    }

    /// Lists what is wrong in this view.
    pub(crate) fn problems(&self, api: &ClusterApi) -> Problems {
        Problems::of(Sources {
            snapshot: &self.snapshot,
            cluster: Some(&api.cluster),
            seeds: &self.seeds,
            is_current: self.is_synced && !api.is_leaving(),
            catalogue: api.catalogue.as_ref(),
            history: api.history.as_ref(),
            notices: self.warnings.clone(),
            now_ms: now_ms(),
        })
    }
}

/// Counts the entries of the list of problems. No member can add a code, so the series are bounded.
pub(super) fn problem_metrics(api: &ClusterApi, out: &mut Output<'_>) -> fmt::Result {
    let problems = View::of(api).problems(api).present;
    let mut counts = BTreeMap::from(COMMON_KINDS.map(|kind| (kind, 0)));
    if api.history.is_some() {
        // This series tells the alerts that the list can see trouble that recurs.
        counts.insert(("crash-loop", Severity::Warning), 0);
    }
    for problem in &problems {
        *counts.entry((&problem.code, problem.severity)).or_default() += 1;
    }

    let rows =
        counts.into_iter().map(|((code, severity), count)| ([("code", code), ("severity", severity.name())], count));
    out.gauges(
        "problems",
        "Entries in the list of 'tidings status'; one may cover several members or instances",
        rows,
    )?;

    if api.catalogue.is_some() {
        service_problem_metrics(&problems, out)?;
    }
    Ok(())
}

/// Counts the entries about each service. `problems` has the worst first.
fn service_problem_metrics(problems: &[Problem], out: &mut Output<'_>) -> fmt::Result {
    let mut counts = BTreeMap::<_, u64>::new();
    for problem in problems.iter().filter(|problem| problem.counts()) {
        let Some(service) = &problem.service else { continue };
        let labels = [("service", &**service), ("code", &*problem.code), ("severity", problem.severity.name())];
        if counts.len() < MAX_SERVICE_SERIES || counts.contains_key(&labels) {
            *counts.entry(labels).or_default() += 1;
        }
    }
    let help = format!("The {MAX_SERVICE_SERIES} worst kinds of entries about services, without notes");
    out.gauges("service_problems", &help, counts)
}
