//! What a node's process tells the one that started it: a line on its standard output for each change.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use tidings_harness::field_of;

use crate::system::Change;

/// The word of the first line, from when on the node runs.
pub(super) const READY: &str = "event=ready";
/// The word of a line that tells of a death.
pub(super) const DIED: &str = "event=died";
const JOINED: &str = "event=joined";
/// What precedes a [`Note`] as JSON.
const NOTE: &str = "note=";

/// Whom the node takes for live, itself left out, with a line for each change.
#[derive(Debug)]
pub(super) struct Report {
    own: usize,
    live: BTreeSet<usize>,
}

/// A line that tells of a death, or that a member is live.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Verdict {
    /// About whom.
    pub(super) subject: usize,
    pub(super) is_dead: bool,
    /// When the node found it out.
    pub(super) at: SystemTime,
}

/// Anything else that a node tells.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Note {
    /// Its place in the ring in which each member is watched by the next.
    Place(u64),
    /// How many connections it dialled in its window.
    Connections(u64),
    /// How old the others' values were each time that it looked in its window, in milliseconds.
    Ages(Vec<u64>),
    /// The same for the last chunk of a greedy writer.
    Lags(Vec<u64>),
    /// It has written a chunk in its window.
    Chunk,
    /// It has suspected a member.
    Suspicion,
    /// When it had all the large states that it awaited.
    Complete(SystemTime),
}

/// All that a node has told.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Told {
    /// In order.
    pub(super) verdicts: Vec<Verdict>,
    pub(super) place: Option<u64>,
    pub(super) connections: Option<u64>,
    pub(super) ages: Vec<u64>,
    pub(super) lags: Vec<u64>,
    pub(super) chunks: u64,
    pub(super) suspicions: u64,
    pub(super) complete: Option<SystemTime>,
}

/// Returns the median and the 99th percentile of the ages that the nodes have told, if they have told any.
pub(super) fn percentiles(told: &[Told]) -> Option<[Duration; 2]> {
    let mut ages: Vec<u64> = told.iter().flat_map(|told| &told.ages).copied().collect();
    ages.sort_unstable();
    Some([super::median(&ages)?, ages[ages.len() * 99 / 100]].map(Duration::from_millis))
}

impl Report {
    /// Says that the node `own` runs, and who is live already.
    pub(super) fn ready(own: usize, live: impl IntoIterator<Item = usize>) -> Result<Report> {
        writeln!(io::stdout(), "{READY}")?;
        let mut report = Report { own, live: BTreeSet::new() };
        live.into_iter().try_for_each(|subject| report.tell(subject, Change::Joined))?;
        Ok(report)
    }

    /// Tells of a change, unless it is known already.
    pub(super) fn tell(&mut self, subject: usize, change: Change) -> Result<()> {
        if let Some(line) = self.line(subject, change, SystemTime::now()) {
            writeln!(io::stdout(), "{line}")?;
        }
        Ok(())
    }

    /// Tells of all that has changed since: these are live now.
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

/// The word of a line after which the node takes so many others for live.
pub(super) fn knows(others: usize) -> String {
    format!("live={others}")
}

impl Verdict {
    /// Reads a line with the word [`DIED`] or [`JOINED`].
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
    /// Adds a line of the node's output.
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
    fn a_death_is_told_once_and_read_back() {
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
