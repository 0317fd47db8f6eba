//! The lines that a node's process prints to report changes to its parent.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use tidings_harness::field_of;

use crate::system::Change;

/// Marks the line that a node prints once it runs.
pub(super) const READY: &str = "event=ready";
/// Marks a line that reports a death.
pub(super) const DIED: &str = "event=died";
const JOINED: &str = "event=joined";
/// The prefix of a line that holds a [`Note`] as JSON.
const NOTE: &str = "note=";

/// Tracks the other members that a node sees as live, and prints a line for each change.
#[derive(Debug)]
pub(super) struct Report {
    own: usize,
    live: BTreeSet<usize>,
}

/// A node's report that a member is dead or live.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Verdict {
    /// The index of the member.
    pub(super) subject: usize,
    pub(super) is_dead: bool,
    /// When the node observed the change.
    pub(super) at: SystemTime,
}

/// A report from a node, other than a [`Verdict`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Note {
    /// The node's position in the ring in which each member is watched by the next.
    Place(u64),
    /// How many connections the node dialled during the window.
    Connections(u64),
    /// The age of other members' values at each sample during the window, in milliseconds.
    Ages(Vec<u64>),
    /// The age of the greedy writer's latest chunk at each sample, in milliseconds.
    Lags(Vec<u64>),
    /// The node wrote a chunk during the window.
    Chunk,
    /// The node suspected a member.
    Suspicion,
    /// When the node had received all the large states that it awaited.
    Complete(SystemTime),
}

/// Everything that one node has reported.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Told {
    /// The node's verdicts, oldest first.
    pub(super) verdicts: Vec<Verdict>,
    pub(super) place: Option<u64>,
    pub(super) connections: Option<u64>,
    pub(super) ages: Vec<u64>,
    pub(super) lags: Vec<u64>,
    pub(super) chunks: u64,
    pub(super) suspicions: u64,
    pub(super) complete: Option<SystemTime>,
}

/// Returns the median and the 99th percentile of the ages that the nodes reported, if there are any.
pub(super) fn percentiles(told: &[Told]) -> Option<[Duration; 2]> {
    let mut ages: Vec<u64> = told.iter().flat_map(|told| &told.ages).copied().collect();
    ages.sort_unstable();
    Some([super::median(&ages)?, ages[ages.len() * 99 / 100]].map(Duration::from_millis))
}

impl Report {
    /// Prints that the node `own` is running, and which members are already live.
    pub(super) fn ready(own: usize, live: impl IntoIterator<Item = usize>) -> Result<Report> {
        writeln!(io::stdout(), "{READY}")?;
        let mut report = Report { own, live: BTreeSet::new() };
        live.into_iter().try_for_each(|subject| report.tell(subject, Change::Joined))?;
        Ok(report)
    }

    /// Prints a change, unless it was already reported.
    pub(super) fn tell(&mut self, subject: usize, change: Change) -> Result<()> {
        if let Some(line) = self.line(subject, change, SystemTime::now()) {
            writeln!(io::stdout(), "{line}")?;
        }
        Ok(())
    }

    /// Prints the changes between the last reported live set and `live`.
    pub(super) fn tell_live(&mut self, live: &BTreeSet<usize>) -> Result<()> {
        let gone: Vec<usize> = self.live.difference(live).copied().collect();
        gone.into_iter().try_for_each(|subject| self.tell(subject, Change::Died))?;
        live.iter().try_for_each(|subject| self.tell(*subject, Change::Joined))
    }

    fn line(&mut self, subject: usize, change: Change, at: SystemTime) -> Option<String> {
        let (event, is_news) = match change {
            Change::Joined => (JOINED, subject != self.own && self.live.insert(subject)),
            Change::Died => (DIED, self.live.remove(&subject)),
        };
        let at = at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_micros();
        is_news.then(|| format!("{event} member={subject} {} at={at}", knows(self.live.len())))
    }
}

/// Returns the field that a line carries when the node sees `others` other members as live.
pub(super) fn knows(others: usize) -> String {
    format!("live={others}")
}

impl Verdict {
    /// Parses a [`DIED`] or [`JOINED`] line.
    pub(super) fn parse(line: &str) -> Result<Verdict> {
        let number = |name| field_of(line, name)?.parse::<u64>().ok();
        let read = || {
            let at = SystemTime::UNIX_EPOCH + Duration::from_micros(number("at")?);
            Some(Verdict { subject: usize::try_from(number("member")?).ok()?, is_dead: line.starts_with(DIED), at })
        };
        read().with_context(|| format!("no verdict in {line:?}"))
    }
}

impl Note {
    pub(super) fn tell(&self) -> Result<()> {
        Ok(writeln!(io::stdout(), "{NOTE}{}", serde_json::to_string(self)?)?)
    }
}

impl Told {
    /// Parses a line of the node's output and records its content.
    pub(super) fn read(&mut self, line: &str) -> Result<()> {
        match line.strip_prefix(NOTE).map(serde_json::from_str).transpose()? {
            Some(Note::Place(place)) => self.place = Some(place),
            Some(Note::Connections(count)) => self.connections = Some(count),
            Some(Note::Ages(ages)) => self.ages = ages,
            Some(Note::Lags(lags)) => self.lags = lags,
            Some(Note::Chunk) => self.chunks += 1,
            Some(Note::Suspicion) => self.suspicions += 1,
            Some(Note::Complete(at)) => self.complete = Some(at),
            None if line == READY => {}
            None => self.verdicts.push(Verdict::parse(line)?),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn death_is_reported_once_and_parses_back() {
        let at = SystemTime::UNIX_EPOCH + Duration::from_micros(1_767_168_000_123_456);
        let mut report = Report { own: 0, live: BTreeSet::from([3, 7]) };
        let line = report.line(7, Change::Died, at).unwrap();
        assert!(line.split(' ').any(|word| word == DIED) && line.split(' ').any(|word| word == knows(1)), "{line}");
        assert_eq!(Verdict::parse(&line).unwrap(), Verdict { subject: 7, is_dead: true, at });
        assert_eq!(report.line(7, Change::Died, at), None);
        assert!(report.line(7, Change::Joined, at).is_some_and(|line| line.contains(&knows(2))));
        assert_eq!(report.line(0, Change::Joined, at), None);
        assert!(Verdict::parse("event=died member=x at=1").is_err());
    }
}
