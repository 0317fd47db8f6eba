//! The one list of what is wrong now. The web UI, `tidings status`, `tidings members` and the agent's log all show it.
//!
//! [`services`] and [`members`] find the problems, and the node's notices add the rest. Drains, deploys and the past are
//! not problems.

mod members;
mod outage_log;
mod problem;
mod services;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_driver::Snapshot;

pub use self::members::why_in_state;
pub use self::outage_log::{Line, OutageLog};
use self::problem::before;
pub use self::problem::{Problem, Severity};
use crate::catalogue::Catalogue;
use crate::health::{failing_checks, reported};
use crate::history::History;
use crate::warning::Warning;

/// A hiccup of 150 ms makes a node CPU-starved, as any deploy may. So that counts only after this time, as in the alerts.
const BRIEF_STARVATION: Duration = Duration::from_secs(300);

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
        let Sources { snapshot, is_current, catalogue, history, notices, now_ms } = sources;
        let ongoing = history.and_then(History::ongoing);
        let is_complete =
            is_current && catalogue.is_none_or(Catalogue::is_conclusive) && (history.is_none() || ongoing.is_some());

        let mut present = Vec::new();
        let mut checks = failing_checks(snapshot);
        if let Some(catalogue) = catalogue {
            let ongoing = ongoing.as_ref();
            let evidence = services::Evidence { snapshot, ongoing, has_history: history.is_some(), now_ms };
            present.extend(evidence.problems(catalogue, &checks));
            checks.retain(|check| check.instance().is_none());
        }
        let has_outage = present.iter().any(Problem::is_outage);

        let ongoing = ongoing.unwrap_or_default();
        present.extend(members::problems(snapshot, &ongoing, &checks, now_ms));

        let mut earlier = Vec::new();
        for notice in notices {
            let severity = match notice.code {
                // The list already has these two in more detail.
                "check-failing" => continue,
                "members-held" if has_outage => continue,
                "was-isolated" | "was-paused" | "crash-loop" if notice.since.is_none() => {
                    earlier.push(notice.text);
                    continue;
                }
                "isolated" => Severity::Critical,
                // Each restart of an agent may begin a hold. A dead member has an entry of its own.
                "members-held" => Severity::Note,
                "settings-differ" | "open-to-all" | "shared-default-id" | "shared-sole-seed" => Severity::Note,
                _ => Severity::Warning,
            };
            present.push(of_notice(notice, severity, snapshot.self_id.name(), now_ms));
        }
        if ongoing.lost_members > 0 {
            let members = if ongoing.lost_members == 1 { "member" } else { "members" };
            earlier.push(format!(
                "{} {members} died and never returned; see 'tidings history --lost'",
                ongoing.lost_members
            ));
        }

        for problem in &mut present {
            if matches!(&*problem.code, "busy" | "member-busy")
                && problem.at_ms > Some(before(now_ms, BRIEF_STARVATION))
            {
                problem.severity = Severity::Note;
            }
        }

        // Isolation comes first, since it casts doubt on all the rest. The sort is stable, so services precede members.
        present.sort_by_key(|problem| (problem.severity, problem.code != "isolated"));
        let verdict = if present.iter().any(Problem::counts) {
            Verdict::Problems
        } else if is_complete {
            Verdict::Ok
        } else {
            Verdict::Unknown
        };
        Problems { verdict, now_ms, present, earlier }
    }
}

fn of_notice(notice: Warning, severity: Severity, own_name: &str, now_ms: u64) -> Problem {
    let lasted = notice.since.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    Problem {
        members: notice.members.unwrap_or_else(|| vec![own_name.to_owned()]),
        at_ms: lasted.map(|lasted| before(now_ms, lasted)),
        ..Problem::new(notice.code, severity, notice.text, notice.advice)
    }
}
