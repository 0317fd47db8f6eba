//! The swarm of ordinary days: pauses, short cuts, scaling, bursts of writes and restarts must leave no trace.
//!
//! The other swarms check worst-case bounds, within which a cluster can be four times slower than it should. This one
//! compares a `day` with *controls*: clusters with the same network, members and keys, to which nothing has happened.

mod cluster;
mod day;
mod farewells;
mod vitals;

use std::fmt;
use std::io::Write;
use std::time::Duration;

use self::cluster::Cluster;
use self::day::Day;
pub use self::farewells::Farewells;
use self::vitals::Vitals;

/// The number of controls. The worst one counts, so the rest are left out once the day has passed.
const CONTROLS: u64 = 5;

/// How long after the last event the cluster is compared with the controls.
const AFTERMATH: Duration = Duration::from_secs(60);

/// How much longer than the slowest control a cluster may take to find a vanished host.
const DETECTION_MARGIN: Duration = Duration::from_secs(3);

/// The result of one seed.
#[derive(Debug)]
pub struct Outcome {
    /// What the day has left behind. Empty if the seed passes.
    pub violations: Vec<String>,
    /// How members reported the leaves.
    pub farewells: Farewells,
    day: Day,
    vitals: Vitals,
    controls: Vec<Vitals>,
}

/// Runs the day of a seed, and its controls. `trace` receives a line for each step up to the vanished host's detection.
#[must_use]
pub fn run(seed: u64, trace: Option<Box<dyn Write + Send>>) -> Outcome {
    let day = Day::draw(seed);

    // Each measurement would disturb or delay the other, so the day is lived twice.
    let [mut first, mut second] = [trace, None].map(|trace| Cluster::after_events(&day, trace));
    first.pass(AFTERMATH);
    second.pass(AFTERMATH);
    let detection = vitals::detection(&mut first, day.vanishing);
    let (write_delay, idle_bytes) = vitals::gossip(&mut second);
    let vitals = Vitals { detection, write_delay, idle_bytes };

    let mut controls = Vec::new();
    for number in 1..=CONTROLS {
        let mut control = Cluster::control(&day, number);
        let (write_delay, idle_bytes) = vitals::gossip(&mut control);
        controls.push(Vitals { detection: vitals::detection(&mut control, day.vanishing), write_delay, idle_bytes });
        if compare(vitals, &controls).is_empty() {
            break;
        }
    }

    let (farewells, mut violations) = farewells::check(&day, second.log());
    violations.extend(first.broken_invariant());
    violations.extend(compare(vitals, &controls));
    Outcome { violations, farewells, day, vitals, controls }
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

/// The day's events, and a line of measurements for it and for each control.
impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}the day:   {}", self.day, self.vitals)?;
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
