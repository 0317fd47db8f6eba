//! The one list of what is wrong now. The web UI, `tidings status`, `tidings members`, the metrics and the agent's log
//! all show it.
//!
//! [`services`] and [`members`] find the problems, and the node's [`notices`] add the rest. Drains, deploys and the past are
//! not problems.

mod advice;
mod causes;
mod crowds;
mod earlier;
mod members;
mod notices;
mod outage_log;
mod problem;
mod services;

use std::borrow::Cow;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_driver::internal::missing_members;
use tidings_driver::{AnyCluster, Liveness, Seed, Snapshot};

pub use self::advice::{is_command, with_flags};
pub use self::members::why_in_state;
use self::notices::Circumstances;
pub use self::outage_log::{Line, OutageLog};
use self::problem::before;
pub use self::problem::{Problem, Severity};
use crate::catalogue::Catalogue;
use crate::health::{failing_checks, reported};
use crate::history::History;
use crate::warning::Warning;

/// A hiccup of 150 ms makes a node CPU-starved, as any deploy may. So that counts only after this time, as in the alerts.
const BRIEF_STARVATION: Duration = Duration::from_mins(5);

/// The codes of the problems of services, instances and checks, and of a dead member, with their severities.
pub const COMMON_KINDS: [(&str, Severity); 7] = [
    ("service-down", Severity::Critical),
    ("member-dead", Severity::Critical),
    ("instance-failing", Severity::Warning),
    ("instance-crashed", Severity::Warning),
    ("instance-lapsed", Severity::Warning),
    ("instance-invalid", Severity::Warning),
    ("check-failing", Severity::Warning),
];

/// What is wrong, as one node sees it. The HTTP API serves this as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Problems {
    /// The list in one word.
    pub verdict: Verdict,
    /// The node's clock, in Unix milliseconds.
    pub now_ms: u64,
    /// The worst first.
    pub present: Vec<Problem>,
    /// Sentences about trouble that is over, and does not count.
    pub earlier: Vec<String>,
}

/// Whether anything is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The list has at most [notes](Severity::Note).
    Ok,
    /// The list has a problem. That holds even if the node may have missed others.
    Problems,
    /// The node knows of no problem, but has not caught up with its cluster, or is leaving.
    Unknown,
}

/// What a node knows at one moment.
pub struct Sources<'a> {
    /// All members.
    pub snapshot: &'a Snapshot,
    /// Without it, the advice does not follow the node's latest exchanges.
    pub cluster: Option<&'a AnyCluster>,
    /// The node's seeds.
    pub seeds: &'a [Seed],
    /// Whether the node was synced, and not leaving, before the snapshot was taken.
    pub is_current: bool,
    /// Without it, the list knows checks, but not services.
    pub catalogue: Option<&'a Catalogue>,
    /// Without it, the list lacks lapses and lost services.
    pub history: Option<&'a History>,
    /// The node's warnings and notices, the worst first.
    pub notices: Vec<Warning>,
    /// In Unix milliseconds.
    pub now_ms: u64,
}

impl Problems {
    /// Lists the problems of the catalogue's cluster, without the notices about this node that only its HTTP API has.
    #[must_use]
    pub fn of_node(catalogue: &Catalogue, history: &History) -> Problems {
        let is_current = catalogue.is_conclusive();
        let snapshot = catalogue.cluster().snapshot();
        let now_ms = history.now_ms();

        let mut notices = history.notices();
        notices.extend(reported(&snapshot, now_ms / 1_000));
        Problems::of(Sources {
            snapshot: &snapshot,
            cluster: Some(catalogue.cluster()),
            seeds: &catalogue.cluster().seeds(),
            is_current,
            catalogue: Some(catalogue),
            history: Some(history),
            notices,
            now_ms,
        })
    }

    /// Lists the problems that `sources` show.
    #[must_use]
    pub fn of(sources: Sources<'_>) -> Problems {
        let Sources { snapshot, cluster, seeds, is_current, catalogue, history, notices, now_ms } = sources;
        let listed = snapshot.members.len();
        let snapshot = &*history.map_or(Cow::Borrowed(snapshot), |history| history.without_excused(snapshot));
        let ongoing = history.and_then(History::ongoing);
        let is_current = is_current && (history.is_none() || ongoing.is_some());
        let is_conclusive = catalogue.is_none_or(Catalogue::is_conclusive);

        let mut present = Vec::new();
        let mut checks = failing_checks(snapshot);
        if let Some(catalogue) = catalogue {
            let ongoing = ongoing.as_ref();
            let evidence = services::Evidence { snapshot, ongoing, has_history: history.is_some(), now_ms };
            present.extend(evidence.problems(catalogue, &checks));
            checks.retain(|check| check.instance().is_none());
        }
        let has_outage = present.iter().any(Problem::is_outage);

        let ongoing = ongoing.or_else(|| history.map(History::stored_absences)).unwrap_or_default();
        present.extend(members::problems(snapshot, &ongoing, &checks, now_ms));
        present.extend(members::missing(&cluster.map(missing_members).unwrap_or_default(), snapshot, &ongoing, now_ms));

        let mut earlier = Vec::new();
        let has_excused = snapshot.members.len() < listed;
        let circumstances = Circumstances { snapshot, seeds, ongoing: &ongoing, now_ms };
        for notice in notices {
            match notice.code {
                // The list already has these two in more detail.
                "check-failing" => {}
                "members-held" if has_outage => {}
                // The node still counts the members that it lists although nobody expects them back.
                "isolated" if has_excused && snapshot.members.iter().all(|it| it.liveness != Liveness::Dead) => {}
                "was-isolated" | "was-paused" | "crash-loop" if notice.since.is_none() => earlier.push(notice.text),
                _ => present.push(circumstances.problem(notice)),
            }
        }
        earlier.extend(earlier::sentences(&ongoing, snapshot, now_ms));

        causes::advise(&mut present, snapshot, cluster);
        for problem in &mut present {
            if history.is_none() {
                problem.advice = advice::for_one_node(&problem.advice);
            }
            if matches!(&*problem.code, "busy" | "member-busy")
                && problem.at_ms > Some(before(now_ms, BRIEF_STARVATION))
            {
                problem.severity = Severity::Note;
            }
        }

        crowds::thin_out(&mut present);
        // Isolation comes first, since it casts doubt on all the rest. The sort is stable, so services precede members.
        present.sort_by_key(|problem| (problem.severity, problem.code != "isolated"));

        // As a mere note, this says that the members which keep the catalogue in doubt have retired.
        let is_doubt_explained = present.iter().any(|problem| problem.code == "members-missing")
            && catalogue.is_some_and(Catalogue::is_answering);
        let verdict = if present.iter().any(Problem::counts) {
            Verdict::Problems
        } else if is_current && (is_conclusive || is_doubt_explained) {
            Verdict::Ok
        } else {
            Verdict::Unknown
        };
        Problems { verdict, now_ms, present, earlier }
    }
}
