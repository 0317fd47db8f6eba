//! What really happened to the members of a fleet, beside what each of them reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use super::figures::{Delays, Joins, Mistakes};
use super::sighting::{Seen, Sighting};

/// A member that is reported as joined this long after its end is a ghost.
pub(super) const GHOST_AFTER: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Leave,
    Kill,
}

#[derive(Debug)]
struct Life {
    started: SystemTime,
    ended: Option<(SystemTime, Ending)>,
    /// When the member was first cut off from the others.
    cut_off: Option<SystemTime>,
    /// What this member reported about each other one, oldest first.
    sightings: BTreeMap<usize, Vec<Sighting>>,
    /// The members that it lists as live, itself included.
    listed: BTreeSet<usize>,
    /// When each write that it has received was made, and when it arrived.
    writes: Vec<(SystemTime, SystemTime)>,
}

/// The members of a fleet by index, which is the order of their starts.
#[derive(Debug, Default)]
pub(super) struct History(Vec<Life>);

impl History {
    /// Adds a member, and returns its index.
    pub(super) fn start(&mut self, at: SystemTime) -> usize {
        let (sightings, listed, writes) = Default::default();
        self.0.push(Life { started: at, ended: None, cut_off: None, sightings, listed, writes });
        self.0.len() - 1
    }

    pub(super) fn end(&mut self, member: usize, at: SystemTime, ending: Ending) {
        self.0[member].ended = Some((at, ending));
    }

    pub(super) fn cut_off(&mut self, member: usize, at: SystemTime) {
        self.0[member].cut_off.get_or_insert(at);
    }

    pub(super) fn record(&mut self, observer: usize, sighting: Sighting) {
        let life = &mut self.0[observer];
        if let Seen::Wrote(made) = sighting.seen {
            return life.writes.push((made, sighting.at));
        }
        life.sightings.entry(sighting.subject).or_default().push(sighting);
        if sighting.is_join() {
            life.listed.insert(sighting.subject);
        } else {
            life.listed.remove(&sighting.subject);
        }
    }

    fn running(&self) -> impl Iterator<Item = (usize, &Life)> {
        self.0.iter().enumerate().filter(|(_, life)| life.ended.is_none())
    }

    /// Returns whether each running member lists exactly the running ones.
    pub(super) fn is_agreed(&self) -> bool {
        let running: BTreeSet<usize> = self.running().map(|(index, _)| index).collect();
        self.running().all(|(_, life)| life.listed == running)
    }

    /// Measures the time from `since` to the last change of any list, after which all must be right.
    pub(super) fn agreement(&self, since: SystemTime) -> Delays {
        let sightings = self.running().flat_map(|(_, life)| life.sightings.values().flatten());
        let mut delays = Delays::default();
        delays.add(since, sightings.map(|sighting| sighting.at).max().filter(|_| self.is_agreed()));
        delays
    }

    pub(super) fn last_start(&self) -> Option<SystemTime> {
        self.0.last().map(|life| life.started)
    }

    /// Measures the joins of `newcomers`, against the members that started before each and still run.
    pub(super) fn joins(&self, newcomers: &[usize]) -> Joins {
        let mut joins = Joins::default();
        for &newcomer in newcomers {
            let life = &self.0[newcomer];
            let mut knows_all = Some(life.started);
            for (index, member) in self.running().take_while(|(index, _)| *index < newcomer) {
                knows_all = knows_all.zip(life.first_join_of(index)).map(|(so_far, join)| so_far.max(join.at));
                let join = member.first_join_of(newcomer);
                joins.is_known.add(life.started, join.map(|join| join.at));
                match join.map(|join| join.seen) {
                    Some(Seen::Joined { has_keys: Some(true) }) => joins.with_keys += 1,
                    Some(Seen::Joined { has_keys: Some(false) }) => joins.without_keys += 1,
                    _ => {}
                }
            }
            joins.knows_all.add(life.started, knows_all);
        }
        joins
    }

    /// Measures how long writes took to arrive. `expected` counts each write once for each other member.
    pub(super) fn arrivals(&self, expected: usize) -> Delays {
        let mut delays = Delays::default();
        let mut writes = self.0.iter().flat_map(|life| &life.writes);
        for _ in 0..expected {
            match writes.next() {
                Some((made, arrived)) => delays.add(*made, Some(*arrived)),
                None => delays.add(SystemTime::UNIX_EPOCH, None),
            }
        }
        delays
    }

    /// Measures how long each running member took to stop listing each of the ended `victims` for good.
    pub(super) fn detection(&self, victims: &[usize]) -> Delays {
        let mut delays = Delays::default();
        for victim in victims {
            let (killed, _) = self.0[*victim].ended.expect("a victim has ended");
            for (_, member) in self.running() {
                let last = member.sightings.get(victim).and_then(|sightings| sightings.last());
                delays.add(killed, last.filter(|last| !last.is_join()).map(|last| last.at));
            }
        }
        delays
    }

    /// Counts the reports that contradict what happened.
    pub(super) fn mistakes(&self) -> Mistakes {
        let mut mistakes = Mistakes::default();
        let mut hit = BTreeSet::new();
        for sighting in self.unharmed_sightings() {
            let ended = self.0[sighting.subject].ended.filter(|(end, _)| *end <= sighting.at);
            match (sighting.seen, ended) {
                (Seen::Died | Seen::Left, None) => {
                    mistakes.false_deaths += 1;
                    hit.insert(sighting.subject);
                }
                (Seen::Died, Some((_, Ending::Leave))) => mistakes.leaves_as_deaths += 1,
                _ if self.is_ghost(sighting) => mistakes.ghosts += 1,
                _ => {}
            }
        }
        mistakes.members_hit = hit.len();
        let listed = self.running().flat_map(|(_, life)| &life.listed);
        mistakes.still_listed = listed.filter(|member| self.0[**member].ended.is_some()).count();
        mistakes
    }

    /// Returns all reports, except the deaths that a cut explains: those by or of a member that had been cut off.
    fn unharmed_sightings(&self) -> impl Iterator<Item = &Sighting> {
        self.0.iter().flat_map(move |observer| {
            observer.sightings.values().flatten().filter(move |sighting| {
                let cut_off = observer.cut_off.or(self.0[sighting.subject].cut_off);
                sighting.seen != Seen::Died || cut_off.is_none_or(|cut_off| sighting.at < cut_off)
            })
        })
    }

    fn is_ghost(&self, sighting: &Sighting) -> bool {
        sighting.is_join() && self.0[sighting.subject].ended.is_some_and(|(end, _)| sighting.at > end + GHOST_AFTER)
    }

    /// Returns a line for each ghost, with all that its observer reported about it. Times count from the ghost's end.
    pub(super) fn describe_ghosts(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (observer, life) in self.0.iter().enumerate() {
            for (subject, sightings) in &life.sightings {
                let Some((end, ending)) = self.0[*subject].ended else { continue };
                if !sightings.iter().any(|sighting| self.is_ghost(sighting)) {
                    continue;
                }

                let started = offset(life.started, end);
                let reports: Vec<_> =
                    sightings.iter().map(|it| format!("{} {}", it.seen, offset(it.at, end))).collect();
                let reports = reports.join(", ");
                lines.push(format!("ghost {subject} ({ending:?}) at node {observer} (started {started}): {reports}"));
            }
        }
        lines
    }

    /// Returns a line for each member that was reported as ended while it ran. Times count from the first such report.
    pub(super) fn describe_false_deaths(&self) -> Vec<String> {
        let mut by_subject: BTreeMap<usize, Vec<&Sighting>> = BTreeMap::new();
        for sighting in self.unharmed_sightings() {
            by_subject.entry(sighting.subject).or_default().push(sighting);
        }

        let mut lines = Vec::new();
        for (subject, life) in self.0.iter().enumerate() {
            let sightings = by_subject.remove(&subject).unwrap_or_default().into_iter();
            let while_running = sightings.filter(|sighting| life.ended.is_none_or(|(end, _)| sighting.at < end));
            let (joins, deaths): (Vec<&Sighting>, Vec<_>) = while_running.partition(|sighting| sighting.is_join());
            let Some(first) = deaths.iter().map(|death| death.at).min() else { continue };

            let started = offset(life.started, first);
            let fleet = self.0.iter().filter(|other| other.started <= first).count();
            let back = joins.iter().map(|join| join.at).filter(|at| *at > first).min();
            let back = back.map_or("never".to_owned(), |at| offset(at, first));
            let count = deaths.len();
            lines.push(format!(
                "false death of {subject} (started {started}) after {fleet} starts: {count} reports, next join {back}"
            ));
        }
        lines
    }
}

fn offset(at: SystemTime, origin: SystemTime) -> String {
    match at.duration_since(origin) {
        Ok(after) => format!("+{:.1} s", after.as_secs_f64()),
        Err(before) => format!("-{:.1} s", before.duration().as_secs_f64()),
    }
}

impl Life {
    fn first_join_of(&self, subject: usize) -> Option<&Sighting> {
        self.sightings.get(&subject)?.iter().find(|sighting| sighting.is_join())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOINED: Seen = Seen::Joined { has_keys: Some(true) };

    fn at(second: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(second)
    }

    /// Four members that start at second 10. A report is an observer, a subject, the change and its second.
    fn history(reports: &[(usize, usize, Seen, u64)]) -> History {
        let mut history = History::default();
        for _ in 0..4 {
            history.start(at(10));
        }
        for &(observer, subject, seen, second) in reports {
            history.record(observer, Sighting { subject, seen, at: at(second) });
        }
        history
    }

    #[test]
    fn join_is_timed_from_the_start_of_the_process() {
        let bare = Seen::Joined { has_keys: Some(false) };
        let history = history(&[(2, 0, JOINED, 13), (2, 1, JOINED, 11), (0, 2, JOINED, 12), (1, 2, bare, 15)]);
        let joins = history.joins(&[2, 3]);
        assert_eq!(joins.knows_all.median_and(99), "3.00 / 3.00 s, 1 never");
        assert_eq!(joins.is_known.median_and(99), "2.00 / 5.00 s, 3 never");
        assert_eq!((joins.with_keys, joins.without_keys), (1, 1));
    }

    #[test]
    fn retracted_death_does_not_count_as_detection() {
        let mut history = history(&[(0, 3, Seen::Died, 22), (1, 3, Seen::Died, 21), (1, 3, JOINED, 23)]);
        history.end(3, at(20), Ending::Kill);
        assert_eq!(history.detection(&[3]).median_and(100), "2.00 / 2.00 s, 2 never");
    }

    #[test]
    fn ghost_is_described_with_its_observers_reports() {
        let mut history = history(&[(0, 3, JOINED, 11), (1, 3, Seen::Died, 24), (1, 3, JOINED, 36)]);
        history.end(3, at(20), Ending::Kill);
        assert_eq!(
            history.describe_ghosts(),
            ["ghost 3 (Kill) at node 1 (started -10.0 s): died +4.0 s, joined +16.0 s"]
        );
    }

    #[test]
    fn false_deaths_are_described_once_for_each_member() {
        let mut history =
            history(&[(0, 3, Seen::Died, 15), (1, 3, Seen::Died, 16), (1, 3, JOINED, 17), (1, 3, Seen::Died, 24)]);
        history.end(3, at(20), Ending::Kill);
        let line = "false death of 3 (started -5.0 s) after 4 starts: 2 reports, next join +2.0 s";
        assert_eq!(history.describe_false_deaths(), [line]);
    }

    #[test]
    fn each_kind_of_mistake_is_counted() {
        let right = [(0, 3, JOINED, 35), (0, 3, Seen::Died, 39), (0, 2, Seen::Left, 21)];
        let wrong = [(1, 3, Seen::Died, 19), (1, 3, JOINED, 36), (1, 2, Seen::Died, 24)];
        for (reports, count) in [(right, 0), (wrong, 1)] {
            let mut history = history(&reports);
            history.end(2, at(20), Ending::Leave);
            history.end(3, at(20), Ending::Kill);
            let Mistakes { false_deaths, members_hit, leaves_as_deaths, ghosts, still_listed } = history.mistakes();
            assert_eq!([false_deaths, members_hit, leaves_as_deaths, ghosts, still_listed], [count; 5]);
        }
    }

    #[test]
    fn cut_excuses_only_later_deaths_by_and_of_the_rack() {
        let excused = [(0, 3, Seen::Died, 25), (3, 0, Seen::Died, 25)];
        let wrong = [(1, 3, Seen::Died, 19), (0, 2, Seen::Died, 25), (1, 2, Seen::Died, 26)];
        let mut history = history(&[&excused[..], &wrong].concat());
        history.cut_off(3, at(20));
        let Mistakes { false_deaths, members_hit, .. } = history.mistakes();
        assert_eq!((false_deaths, members_hit), (3, 2));
    }
}
