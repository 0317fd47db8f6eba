//! Turns what a node sees of its members into rows.

pub(super) mod forgotten;
mod instances;
mod lapses;
pub(super) mod losses;
mod marks;
mod members;
mod outages;
pub(super) mod stored;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tidings_driver::Outcome;
use tracing::info;

use self::forgotten::Forgotten;
use self::instances::KnownInstance;
use self::losses::Loss;
use self::outages::LastServed;
use self::stored::Key;
use super::cause::Cause;
use super::loops::SLOW_LOOP;
use super::row::{MINUTE, Millis, Row, SECOND, in_words};
use super::rows::{REPEAT_WINDOW, Rows};
use super::series;
use super::survey::Survey;
use super::tally::{is_crash_loop, text};
use crate::health::report::{Incident, Report};
use crate::keys::forgotten::Request;

/// How long members get to arrive and to write their keys, before their lack means anything.
const SETTLING_TIME: Millis = 10 * SECOND;
/// For how long after its return a member's report is awaited. Agents ration their reports.
const REPORT_WAIT: Millis = 20 * MINUTE;

/// All that the history knows.
#[derive(Default)]
pub struct Record {
    /// This node's name. It is empty until the record has started.
    pub(super) own_name: String,
    pub(super) member_rows: Rows,
    pub(super) instance_rows: Rows,
    /// The members that were seen live, until the node drops them.
    members: BTreeMap<String, Known>,
    losses: BTreeMap<String, Loss>,
    forgotten: BTreeMap<String, Forgotten>,
    /// The requests that this process has last written to its key.
    pub(super) published: Vec<Request>,
    /// The addresses of this node's seeds at which it has ever known a member.
    pub(super) known_seeds: BTreeSet<String>,
    /// By service.
    last_served: BTreeMap<Box<str>, LastServed>,
    /// The first look of a synced node, since its start or the last gap.
    watching_since: Option<Millis>,
    /// When this node last stopped watching.
    blind_from: Millis,
    /// A recent time at which this node was watching. It stands in for the time of a crash.
    watched_until: Option<Millis>,
    /// When the latest absence began that still lasted at the last look.
    latest_absence: Option<Millis>,
    /// Another member has run all through the time in which this node was not watching.
    has_witness: bool,
    has_stopped: bool,
    /// The members and losses that have changed since they were last stored.
    changed: BTreeSet<Key>,
    /// Too much has changed to keep track of it.
    has_overflowed: bool,
}

/// The last that was seen of a member. Data directories store this.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Known {
    run: u64,
    zone: Option<Box<str>>,
    phase: Phase,
    instances: Vec<KnownInstance>,
    /// When this run of the member was first seen live. `None` if that was before this node's start or the last gap.
    #[serde(skip)]
    confirmed_at: Option<Millis>,
    /// The run that this node lists as ended, and since when. `None` if it has listed none since its start or the last gap.
    #[serde(skip)]
    listed_end: Option<(u64, Millis)>,
    /// Whether its instances have been compared since this node's start or the last gap.
    #[serde(skip)]
    is_compared: bool,
    /// Its first keys were missing at the last look.
    #[serde(skip)]
    lacks_keys: bool,
    /// What its last keys said. Those of a process that is replaced at once are gone before its end is known.
    #[serde(skip)]
    is_drained: bool,
    /// When the same process last came back after a silence, the earliest first.
    #[serde(skip)]
    dropouts: Vec<Millis>,
}

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Phase {
    #[default]
    Live,
    /// It has ended, and the next look finds out which services it took with it.
    Ending,
    Ended,
}

/// A member, as an event or a snapshot shows it.
#[derive(Clone, Debug, Default)]
pub(super) struct Sighting {
    pub(super) name: String,
    /// Identifies its process.
    pub(super) run: u64,
    /// How and when it went away. `None` if it is live.
    pub(super) end: Option<(Cause, Millis)>,
    /// How dials to it fail, if that says more than the cause, as an unresolved name does.
    pub(super) dial_failure: Option<Outcome>,
    /// Whether this node has the member's keys, from which the following fields come.
    pub(super) has_keys: bool,
    pub(super) zone: Option<Box<str>>,
    pub(super) is_drained: bool,
}

impl Record {
    pub(super) fn start(&mut self, name: &str, now: Millis) {
        name.clone_into(&mut self.own_name);
        let last = self.member_rows.about((name, None)).next();
        let cause = match last {
            Some((_, row)) if row.is_open() && row.cause == Cause::OwnStop => None,
            None if self.members.is_empty() => Some(Cause::OwnStart),
            _ => Some(Cause::OwnCrash),
        };

        self.blind_from = match last {
            Some((_, stop)) if cause.is_none() => stop.from,
            _ => self.last_sign_of_watching().map_or(now, |at| at.min(now)),
        };
        self.end_orphaned_instances();
        self.end_own_absence(now);
        if let Some(cause) = cause {
            self.note_own(cause, now);
        }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &Row> {
        self.member_rows.iter().chain(self.instance_rows.iter()).map(|(_, row)| row)
    }

    fn last_sign_of_watching(&self) -> Option<Millis> {
        let seen = self.rows().filter(|row| row.instance.is_some() || *row.member != self.own_name);
        seen.map(Row::changed_at).max().max(self.watched_until)
    }

    /// Notes that this node still watches, so that after a crash its own downtime is not added to the open absences.
    ///
    /// Each note costs a write to the disk. So it is renewed only when the latest absence has grown by a tenth.
    pub(super) fn note_watching(&mut self, now: Millis) {
        let Some(began) = self.latest_absence else { return };
        let is_due = self.watched_until.is_none_or(|noted| noted.abs_diff(now) > now.saturating_sub(began) / 10);
        if is_due && self.is_watching() && !self.has_stopped {
            self.watched_until = Some(now);
            self.changed.insert(Key::Watched);
        }
    }

    /// Notes that this node stops, and records nothing further.
    pub fn stop(&mut self, now: Millis) {
        if !self.own_name.is_empty() {
            self.end_own_absence(now);
            self.note_own(Cause::OwnStop, now);
        }
        self.has_stopped = true;
    }

    /// Adds a row about this node.
    fn note_own(&mut self, cause: Cause, now: Millis) {
        self.add_own(Row::new(&self.own_name, cause, now));
    }

    fn add_own(&mut self, row: Row) {
        if !self.has_stopped {
            self.member_rows.add(row);
        }
    }

    pub(super) fn end_own_absence(&mut self, now: Millis) {
        if !self.has_stopped {
            self.member_rows.update_open(|row| *row.member == self.own_name, |row| row.end(now));
        }
    }

    pub(super) fn note_isolation(&mut self, now: Millis) {
        self.note_own(Cause::OwnIsolation, now);
        if self.is_watching() {
            self.blind_from = now;
        }
    }

    pub(super) fn note_pause(&mut self, length: Millis, now: Millis) {
        if self.is_watching() {
            self.blind_from = now.saturating_sub(length);
        }
        self.add_own(Row { until: Some(now), ..Row::new(&self.own_name, Cause::OwnPause, now.saturating_sub(length)) });
    }

    /// Notes that events were lost. The next look then makes up for them, as after a restart.
    pub(super) fn note_gap(&mut self, now: Millis) {
        self.note_own(Cause::Gap, now);
        self.watching_since = None;
        self.has_witness = false;
        self.blind_from = now;
        for known in self.members.values_mut() {
            (known.confirmed_at, known.listed_end, known.is_compared) = (None, None, false);
        }
    }

    /// Notes that the clock was set forward by `step`. Rows keep their times, which match the log's, and their lengths.
    pub(super) fn note_clock_step(&mut self, step: i64, now: Millis) {
        for rows in [&mut self.member_rows, &mut self.instance_rows] {
            rows.update_open(|_| true, |row| row.clock_step = row.clock_step.saturating_add(step));
        }

        self.changed.extend(self.losses.keys().cloned().map(Key::Loss));
        self.changed.extend(self.members.keys().cloned().map(Key::Member));
        self.changed.extend(self.forgotten.keys().cloned().map(Key::Forgotten));
        let mut times = vec![&mut self.blind_from];
        times.extend(self.forgotten.values_mut().map(|forgotten| &mut forgotten.at));
        times.extend(&mut self.watching_since);
        for known in self.members.values_mut() {
            times.extend(&mut known.confirmed_at);
            times.extend(&mut known.dropouts);
            times.extend(known.instances.iter_mut().filter_map(|instance| instance.new_since.as_mut()));
        }
        times.extend(self.losses.values_mut().map(|loss| &mut loss.at));
        times.extend(self.last_served.values_mut().map(|served| &mut served.at));
        for time in times {
            *time = time.saturating_add_signed(step);
        }

        let why = format!("{} {}", in_words(step.unsigned_abs()), if step < 0 { "back" } else { "forward" });
        self.add_own(Row { why: Some(why.into()), ..Row::new(&self.own_name, Cause::ClockStep, now) });
    }

    /// Compares the record with all that a synced node lists. Returns whether time alone may change the result.
    pub(super) fn look(&mut self, members: &[Sighting], survey: &Survey, now: Millis) -> bool {
        if self.has_stopped {
            return false;
        }
        for member in members {
            self.see(member, now);
        }
        self.adopt_lapsed(members, survey, now);

        let listed: BTreeMap<&str, &Sighting> = members.iter().map(|member| (&*member.name, member)).collect();
        let unlisted: Vec<_> =
            self.members.keys().filter(|name| !listed.contains_key(name.as_str())).cloned().collect();
        for name in &unlisted {
            self.see(&Sighting { name: name.clone(), end: Some((Cause::Missing, now)), ..Sighting::default() }, now);
        }

        for (name, known) in &mut self.members {
            known.lacks_keys = survey.lacking_keys.contains(name);
        }
        let has_keys =
            |name: &str| listed.get(name).is_some_and(|member| member.has_keys) && !survey.lacking_keys.contains(name);
        let is_any_starting = self.compare_instances(survey, has_keys, now);
        self.review_marks(now);
        self.review_lapses(now);
        self.review_losses(survey, has_keys, now);
        let is_outage_impending = self.review_outages(survey, now);
        self.latest_absence = self.rows().filter(|row| row.is_ongoing()).map(|row| row.from).max();

        // The members that have ended arrive only after the sync.
        let is_settled = has_settled(self.watching_since, now);
        if is_settled {
            for name in unlisted {
                self.drop_if_ended(name);
            }
        }
        self.watching_since.get_or_insert(now);

        let is_unsettled = |known: &Known| match known.phase {
            Phase::Live => !known.has_shown_keys(now) || known.has_late_instance(),
            _ => known.listed_end.is_some_and(|(run, since)| run != known.run && !has_settled(Some(since), now)),
        };
        !is_settled
            || is_any_starting
            || is_outage_impending
            || self.losses.values().any(|loss| loss.is_impending(now))
            || self.members.values().any(is_unsettled)
    }

    /// Explains recent absences by the reports that `report_of` finds for a name and a run. Returns whether any is awaited.
    pub(super) fn read_reports(&mut self, report_of: impl Fn(&str, u64) -> Option<Report>, now: Millis) -> bool {
        let mut explained = Vec::new();
        let mut is_any_awaited = false;
        for (id, row) in self.member_rows.iter() {
            if row.cause != Cause::Unreachable || row.repeats > 0 || row.changed_at().abs_diff(now) > REPORT_WAIT {
                continue;
            }
            let Some(report) = report_of(&row.member, row.run) else { continue };
            match reported_cause(row, &report) {
                Some(cause) => explained.push((id, cause)),
                None => is_any_awaited = true,
            }
        }

        for (id, cause) in explained {
            self.member_rows.update(id, |row| {
                row.cause = cause;
                log_return(row);
            });
        }
        is_any_awaited
    }

    /// Takes the addresses of all seeds, each with whether a member is listed or has answered there.
    pub(super) fn note_seeds(&mut self, seeds: BTreeMap<String, bool>) {
        let known = seeds.into_iter().filter(|(address, is_known)| *is_known || self.known_seeds.contains(address));
        let known = known.map(|(address, _)| address).collect();
        if self.known_seeds != known {
            self.known_seeds = known;
            self.changed.insert(Key::Seeds);
        }
    }

    fn live_members(&self) -> impl Iterator<Item = (&String, &Known)> {
        self.members.iter().filter(|(_, known)| known.is_live())
    }

    pub(super) fn is_watching(&self) -> bool {
        self.watching_since.is_some()
    }

    /// Returns the services of which a listed member has an instance, in any state.
    pub(super) fn services_of(&self, name: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.members.get(name).into_iter().flat_map(|known| &known.instances).map(|instance| &*instance.service)
    }

    /// Returns whether a member that has stopped was among the last of a lost service.
    pub(super) fn is_named_in_loss(&self, stop: &Row) -> bool {
        stop.services
            .iter()
            .filter_map(|service| self.losses.get(&**service))
            .any(|loss| loss.members.contains(&stop.member))
    }

    /// Returns whether a row is a clean stop after which this node has not seen the member. It may have missed a return.
    pub(super) fn is_last_stop(&self, row: &Row) -> bool {
        let is_latest = || self.member_rows.about((&row.member, None)).next().is_some_and(|(_, last)| last == row);
        row.cause == Cause::Stopped
            && (row.is_open() || (row.is_end_missed && !self.is_listed(&row.member) && is_latest()))
    }

    /// Returns whether an earlier run has seen this death, and this run has not listed the member.
    pub(super) fn is_stored_death(&self, row: &Row) -> bool {
        let is_unseen = self.members.get(&*row.member).map_or(row.is_end_missed, |known| known.listed_end.is_none());
        is_unseen && row.is_lost() && row.cause != Cause::Missing
    }

    pub(super) fn is_listed(&self, name: &str) -> bool {
        self.members.contains_key(name)
    }

    /// Returns whether a member ran at `at`, and has been away or restarted since.
    pub(super) fn went_away_after(&self, name: &str, at: Millis) -> bool {
        let rows = self.member_rows.about((name, None)).map(|(_, row)| row);
        let first = rows.take_while(|row| row.changed_at() >= at).last();
        first.is_some_and(|row| row.from > at && !matches!(row.cause, Cause::Joined | Cause::OwnStart))
    }

    /// Returns when a live member's process joined, if this node was watching then.
    pub(super) fn arrival(&self, name: &str) -> Option<Millis> {
        self.members.get(name)?.confirmed_at.filter(|at| has_settled(self.watching_since, *at))
    }

    /// Returns whether this node has not been down, paused or cut off since `at`.
    pub(super) fn has_watched_since(&self, at: Millis) -> bool {
        let mut own = self.member_rows.about((&self.own_name, None)).map(|(_, row)| row);
        own.find(|row| row.cause != Cause::ClockStep).is_none_or(|row| row.until.is_some_and(|until| until <= at))
    }

    /// Returns whether a member is neither drained nor forgotten.
    pub(super) fn is_meant_to_run(&self, name: &str) -> bool {
        !self.is_forgotten(name) && !self.members.get(name).is_some_and(|known| known.is_drained)
    }

    /// Returns the rows of each crash loop whose last restart is recent, the latest first.
    pub(super) fn crash_loops(&self, now: Millis) -> impl Iterator<Item = Vec<&Row>> {
        let is_crash = |cause: Cause| cause.family() == Cause::CrashLoop;
        let is_recent = move |row: &Row| is_crash(row.cause) && row.changed_at().abs_diff(now) <= REPEAT_WINDOW;

        let mut seen = BTreeSet::new();
        let recent = self.member_rows.iter().rev().filter(move |(_, row)| is_recent(row) && seen.insert(&row.member));
        recent.filter(|(_, row)| self.is_meant_to_run(&row.member)).filter_map(move |(_, row)| {
            let rows = self.member_rows.about((&row.member, None)).map(|(_, row)| row);
            let mut rows = Vec::from_iter(rows.filter(|row| !(row.is_excused && is_crash(row.cause))));
            rows.reverse();
            let is_loop = |rows: &&[&Row]| is_crash_loop(rows, 1) && is_recent(series::last(rows));
            if let Some(series) = series::split(&rows, is_crash).into_iter().rfind(is_loop) {
                return Some(series.to_vec());
            }

            rows.retain(|other| is_crash(other.cause) && other.from.abs_diff(row.from) <= SLOW_LOOP);
            is_crash_loop(&rows, 1).then_some(rows)
        })
    }
}

impl Known {
    fn is_live(&self) -> bool {
        self.phase == Phase::Live
    }

    /// Returns whether a key that this live member lacks can be taken not to exist.
    fn has_shown_keys(&self, now: Millis) -> bool {
        has_settled(self.confirmed_at, now) && !self.lacks_keys
    }

    fn row(&self, name: &str, cause: Cause, from: Millis) -> Row {
        Row { run: self.run, zone: self.zone.clone(), services: self.services(), ..Row::new(name, cause, from) }
    }
}

fn has_settled(since: Option<Millis>, now: Millis) -> bool {
    since.is_some_and(|since| now.saturating_sub(since) >= SETTLING_TIME)
}

/// Returns the trouble in a member's report that covers at least half of its absence. Any other is another incident.
///
/// The report may lack it, since only three agents report a shared incident. The member's clock must also agree with
/// this node's. Otherwise the cause stays `Unreachable`.
fn reported_cause(row: &Row, report: &Report) -> Option<Cause> {
    let until = row.until?;
    let covers = |incident: Incident| {
        let [began, ended] = [incident.ended.saturating_sub(incident.seconds), incident.ended]
            .map(|seconds| seconds.saturating_mul(SECOND).saturating_add(SECOND / 2));
        ended.min(until).saturating_sub(began.max(row.from)) > row.length(until) / 2
    };

    let troubles = [(report.paused, Cause::Paused), (report.isolated, Cause::CutOff)];
    troubles.into_iter().find(|(incident, _)| incident.is_some_and(covers)).map(|(_, cause)| cause)
}

fn log_return(row: &Row) {
    if row.cause.is_death() {
        let length = in_words(row.length(row.changed_at()));
        info!("{} is back after {length}; {}", row.member.escape_debug(), text(&[row], 1));
    }
}
