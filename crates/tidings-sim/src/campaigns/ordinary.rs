//! The swarm of ordinary days: pauses, short cuts, scaling, bursts of writes and restarts must leave no trace.
//!
//! The other swarms check worst-case bounds, within which a cluster can be four times slower than it should. This one
//! compares a `day` with *controls*: clusters with the same network, members and keys, to which nothing has happened.
//!
//! A second cluster goes through `changes` that last. Its controls have had the resulting conditions from their start.

mod changes;
mod cluster;
mod day;
mod farewells;
mod vitals;

use std::fmt;
use std::io::Write;
use std::time::Duration;

use self::changes::Changes;
use self::cluster::Cluster;
use self::day::Day;
pub use self::farewells::Farewells;
use self::vitals::Vitals;

/// The number of controls. The worst one counts, so the rest are left out once the day has passed.
const CONTROLS: u64 = 5;

/// How long after the last event the cluster is compared with the controls.
const AFTERMATH: Duration = Duration::from_secs(60);

/// The same after the last lasting change. False accusations at its onset may throttle a node for over two minutes.
const AFTERMATH_OF_CHANGES: Duration = Duration::from_secs(150);

/// How much longer than the slowest control a cluster may take to find a vanished host.
const DETECTION_MARGIN: Duration = Duration::from_secs(3);

/// The result of one seed.
#[derive(Debug)]
pub struct Outcome {
    /// What the day and the changes have left behind. Empty if the seed passes.
    pub violations: Vec<String>,
    /// How members reported the leaves.
    pub farewells: Farewells,
    day: (Day, Comparison),
    changes: (Changes, Comparison),
}

/// The measurements of a cluster and of its controls.
#[derive(Debug)]
struct Comparison {
    vitals: Vitals,
    controls: Vec<Vitals>,
}

impl Comparison {
    /// Measures controls until one explains `vitals`. In each, the host of `vanishing` vanishes.
    fn new(vitals: Vitals, vanishing: usize, control: impl Fn(u64) -> Cluster) -> Comparison {
        let mut controls = Vec::new();
        for number in 1..=CONTROLS {
            controls.push(vitals::all(&mut control(number), vanishing));
            if compare(vitals, &controls).is_empty() {
                break;
            }
        }
        Comparison { vitals, controls }
    }

    fn violations(&self) -> Vec<String> {
        compare(self.vitals, &self.controls)
    }
}

/// Runs the day of a seed, its lasting changes, and their controls. `trace` opens a sink for each of the two clusters, which
/// receives a line for each step up to the vanished host's detection.
#[must_use]
pub fn run(seed: u64, trace: impl Fn() -> Option<Box<dyn Write + Send>>) -> Outcome {
    let day = Day::draw(seed);
    let changes = Changes::draw(&day);

    let (of_day, farewells, mut violations) = live(&day, trace());
    let (of_changes, later) = undergo(&day, &changes, trace());
    violations.extend(later.into_iter().map(|violation| format!("after the lasting changes, {violation}")));
    Outcome { violations, farewells, day: (day, of_day), changes: (changes, of_changes) }
}

fn live(day: &Day, trace: Option<Box<dyn Write + Send>>) -> (Comparison, Farewells, Vec<String>) {
    // Each measurement would disturb or delay the other, so the day is lived twice.
    let [mut first, mut second] = [trace, None].map(|trace| Cluster::after_events(day, trace));
    first.pass(AFTERMATH);
    second.pass(AFTERMATH);
    let detection = vitals::detection(&mut first, day.vanishing);
    let (write_delay, idle_bytes) = vitals::gossip(&mut second);
    let vitals = Vitals { detection, write_delay, idle_bytes };
    let comparison = Comparison::new(vitals, day.vanishing, |number| Cluster::control(day, number));

    let (farewells, mut violations) = farewells::check(day, second.log());
    violations.extend(first.broken_invariant());
    violations.extend(comparison.violations());
    (comparison, farewells, violations)
}

fn undergo(day: &Day, changes: &Changes, trace: Option<Box<dyn Write + Send>>) -> (Comparison, Vec<String>) {
    let mut cluster = Cluster::after_changes(day, changes, trace);
    cluster.pass(AFTERMATH_OF_CHANGES);
    let vitals = vitals::all(&mut cluster, changes.vanishing);
    let comparison =
        Comparison::new(vitals, changes.vanishing, |number| Cluster::control_of_changes(day, changes, number));

    let violations = cluster.broken_invariant().into_iter().chain(comparison.violations()).collect();
    (comparison, violations)
}

/// Returns each way in which `day` is worse than the controls allow.
fn compare(day: Vitals, controls: &[Vitals]) -> Vec<String> {
    let worst = controls.iter().copied().fold(Vitals::default(), Vitals::worst);
    let mut violations = Vec::new();

    if day.detection > worst.detection + DETECTION_MARGIN {
        let (day, worst) = (day.detection, worst.detection);
        violations.push(format!("a vanished host is found after {day:.1?}, and in the controls within {worst:.1?}"));
    }
    if day.write_delay > worst.write_delay * 2 {
        let (day, worst) = (day.write_delay, worst.write_delay);
        violations.push(format!("a write takes {day:.1?}, and in the controls at most {worst:.1?}"));
    }
    if day.idle_bytes > worst.idle_bytes * 2 {
        let (day, worst) = (day.idle_bytes, worst.idle_bytes);
        violations.push(format!("an idle node sends {day} bytes/s, and in the controls at most {worst}"));
    }
    violations
}

/// The day's events and the changes, each with its measurements.
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ((day, of_day), (changes, of_changes)) = (&self.day, &self.changes);
        write!(f, "{day}the day:   {of_day}\n{changes}changed:   {of_changes}")
    }
}

/// A line for the cluster, and one for each control.
impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.vitals.fmt(f)?;
        self.controls.iter().try_for_each(|control| write!(f, "\na control: {control}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vitals(detection_ms: u64, write_ms: u64, idle_bytes: u64) -> Vitals {
        let [detection, write_delay] = [detection_ms, write_ms].map(Duration::from_millis);
        Vitals { detection, write_delay, idle_bytes }
    }

    #[test]
    fn each_measurement_is_held_against_its_worst_control() {
        let controls = [vitals(4_000, 300, 200), vitals(5_000, 100, 100)];
        let violations = |day| compare(day, &controls).len();

        assert_eq!(violations(vitals(8_000, 600, 400)), 0);
        assert_eq!([vitals(8_001, 0, 0), vitals(0, 601, 0), vitals(0, 0, 401)].map(violations), [1; 3]);
    }
}
