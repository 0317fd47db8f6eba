//! Turns the outages on the list into lines for a log: one when each begins, and one when it ends.
//!
//! A node that is cut off loses all services on other hosts, one after the other. That is one event, so the line for an
//! outage behind dead members waits until the node knows whether it is cut off.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::internal::durations::format_duration;
use tidings_driver::Liveness;
use tidings_driver::core::Instant;

use super::Problems;
use super::problem::{Problem, first_few};
use crate::catalogue::{Catalogue, Lookup};
use crate::history::History;

/// How long a line waits for the verdicts on suspects, and for members to return after a cut.
const PATIENCE: Duration = Duration::from_secs(15);
/// The list reads all members. So it is made only this often, unless the history has news or a line is waiting.
const QUIET_INTERVAL: Duration = Duration::from_mins(1);

/// A line for the log. It may quote anything that a member publishes.
#[derive(Clone, Debug, PartialEq)]
pub enum Line {
    /// A warning.
    Began(String),
    /// The end of what a warning has told.
    Ended(String),
}

/// Remembers which outages have been logged.
pub struct OutageLog {
    catalogue: Catalogue,
    history: History,
    /// The outages that the history had when the list was last made.
    recorded: BTreeSet<String>,
    next_list: Instant,
    /// By service.
    outages: BTreeMap<String, Stage>,
    /// When the node was last found isolated.
    isolated_at: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    /// It was first listed at this time, when the node had completed so many exchanges.
    Waiting { since: Instant, exchanges: u64 },
    /// It had this age when it was logged. The wall clock may be set before it ends.
    Logged { at: Instant, age: Duration },
    /// The line about this node's isolation covers it.
    BehindCut,
}

impl OutageLog {
    /// How often to call [`OutageLog::tick`].
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// Follows the services of one node.
    #[must_use]
    pub fn new(catalogue: Catalogue, history: History) -> OutageLog {
        let next_list = catalogue.cluster().now() + QUIET_INTERVAL;
        OutageLog {
            catalogue,
            history,
            recorded: BTreeSet::new(),
            next_list,
            outages: BTreeMap::new(),
            isolated_at: None,
        }
    }

    /// Returns the lines that are due.
    pub fn tick(&mut self) -> Vec<Line> {
        let now = self.catalogue.cluster().now();
        let is_isolated = self.catalogue.cluster().reachable_ratio() < 0.5;
        if is_isolated {
            self.isolated_at = Some(now);
        }

        let Some(recorded) = self.history.unserved() else { return Vec::new() };
        let is_waiting = self.outages.values().any(|stage| match stage {
            Stage::Waiting { .. } => true,
            Stage::BehindCut => !is_isolated,
            Stage::Logged { .. } => false,
        });
        if recorded == self.recorded && !is_waiting && now < self.next_list {
            return Vec::new();
        }

        self.recorded = recorded;
        self.next_list = now + QUIET_INTERVAL;
        self.compare(&Problems::of_node(&self.catalogue, &self.history), is_isolated, now)
    }

    fn compare(&mut self, problems: &Problems, is_isolated: bool, now: Instant) -> Vec<Line> {
        let snapshot = self.catalogue.cluster().snapshot();
        let completed = self.catalogue.cluster().stats().core.exchanges_completed;
        let has_suspects = snapshot.members.iter().any(|member| member.liveness == Liveness::Suspect);
        let is_alone = snapshot.live().count() <= 1;
        let is_rejoining = self.isolated_at.is_some_and(|at| now < at + PATIENCE);

        let had_cut = !self.behind_cut().is_empty();
        let mut previous = std::mem::take(&mut self.outages);
        let mut lines = Vec::new();
        for problem in problems.present.iter().filter(|problem| problem.is_outage()) {
            let Some(service) = &problem.service else { continue };
            let mut members = problem.members.iter().map(|name| snapshot.member(name));
            let may_be_cut = members.any(|member| member.is_none_or(|member| member.liveness == Liveness::Dead));

            let mut stage = previous.remove(service).unwrap_or(Stage::Waiting { since: now, exchanges: completed });
            let is_due = match stage {
                Stage::Logged { .. } => false,
                _ if may_be_cut && is_isolated => {
                    stage = Stage::BehindCut;
                    false
                }
                Stage::BehindCut => !is_rejoining || (is_isolated && !may_be_cut),
                Stage::Waiting { .. } if !may_be_cut => true,
                Stage::Waiting { since, exchanges } => {
                    let is_overdue = now >= since + PATIENCE;
                    let is_connected = completed > exchanges || (is_alone && is_overdue);
                    is_connected && (is_overdue || !(has_suspects || is_rejoining))
                }
            };
            if is_due {
                lines.push(Line::Began(beginning(problem)));
                let age_ms = problem.at_ms.map_or(0, |at_ms| problems.now_ms.saturating_sub(at_ms));
                stage = Stage::Logged { at: now, age: Duration::from_millis(age_ms) };
            }
            self.outages.insert(service.clone(), stage);
        }

        for (service, stage) in previous {
            let Stage::Logged { at, age } = stage else { continue };
            if self.recorded.contains(&service) && !self.serves(&service) {
                // The list leaves out most of a crowd of outages.
                self.outages.insert(service, stage);
            } else {
                lines.push(Line::Ended(self.ending(&service, age + now.saturating_duration_since(at))));
            }
        }

        let behind_cut = self.behind_cut();
        if !had_cut && !behind_cut.is_empty() {
            lines.push(Line::Began(format!(
                "this node has lost most members, and with them every serving instance of {}; they are down, or this \
                 node is cut off. 'tidings status' lists all outages",
                first_few(&behind_cut, ", ")
            )));
        } else if had_cut && behind_cut.is_empty() {
            lines.push(Line::Ended("this node is no longer cut off from any service".to_owned()));
        }
        lines
    }

    fn behind_cut(&self) -> Vec<String> {
        self.outages.iter().filter(|(_, stage)| **stage == Stage::BehindCut).map(|(name, _)| name.clone()).collect()
    }

    fn ending(&self, service: &str, length: Duration) -> String {
        let length = format_duration(Duration::from_secs(length.as_secs()));
        if self.serves(service) {
            format!("{service} serves again after {length}")
        } else {
            format!("{service} no longer counts as down after {length}")
        }
    }

    fn serves(&self, service: &str) -> bool {
        matches!(self.catalogue.service(service), Lookup::Found(found) if found.iter().any(|it| !it.is_held()))
    }
}

fn beginning(Problem { text, cause, .. }: &Problem) -> String {
    // The commands of the advice need lines of their own.
    let advice = "'tidings status' says what to do";
    match cause {
        Some(cause) => format!("{text}: {cause}; {advice}"),
        None => format!("{text}; {advice}"),
    }
}
