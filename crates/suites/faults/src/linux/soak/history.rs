//! The residents' resource usage over time.

use std::fmt;
use std::time::{Duration, Instant};

const BETWEEN_SAMPLES: Duration = Duration::from_secs(10);

/// One agent's resource usage at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reading {
    /// Resident memory in megabytes.
    pub(super) megabytes: f64,
    pub(super) threads: f64,
    pub(super) sockets: f64,
    pub(super) other_descriptors: f64,
    /// The number of known members, including those that died or left.
    pub(super) members: f64,
    pub(super) key_values: f64,
    pub(super) tombstones: f64,
    pub(super) watchers: f64,
}

/// A field of a [`Reading`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Gauge {
    pub(super) name: &'static str,
    pub(super) of: fn(&Reading) -> f64,
}

pub(super) const GAUGES: [Gauge; 8] = [
    Gauge { name: "MB of memory", of: |reading| reading.megabytes },
    Gauge { name: "threads", of: |reading| reading.threads },
    Gauge { name: "sockets", of: |reading| reading.sockets },
    Gauge { name: "other descriptors", of: |reading| reading.other_descriptors },
    Gauge { name: "members", of: |reading| reading.members },
    Gauge { name: "watchers", of: |reading| reading.watchers },
    Gauge { name: "key-values", of: |reading| reading.key_values },
    Gauge { name: "tombstones", of: |reading| reading.tombstones },
];

/// A reading of each resident, always in the same order.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) at: Duration,
    pub(super) readings: Vec<Reading>,
}

#[derive(Debug)]
pub(super) struct History {
    start: Instant,
    samples: Vec<Sample>,
}

impl History {
    pub(super) fn new() -> History {
        History { start: Instant::now(), samples: Vec::new() }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    pub(super) fn is_due(&self) -> bool {
        self.samples.last().is_none_or(|last| self.elapsed() >= last.at + BETWEEN_SAMPLES)
    }

    pub(super) fn add(&mut self, readings: Vec<Reading>) {
        self.samples.push(Sample { at: self.elapsed(), readings });
    }

    pub(super) fn samples(&self) -> &[Sample] {
        &self.samples
    }
}

/// Prints a Markdown table with each gauge's median and maximum in each third of the run.
impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| median / highest | first third | second third | last third |\n|---|---|---|---|")?;
        for gauge in GAUGES {
            write!(f, "| {} |", gauge.name)?;
            for third in thirds(&self.samples) {
                let values = || third.iter().flat_map(|sample| &sample.readings).map(gauge.of);
                let [median, highest] = [median(values()), highest(values())].map(|it| (it * 100.0).round() / 100.0);
                write!(f, " {median} / {highest} |")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

pub(super) fn thirds(samples: &[Sample]) -> [&[Sample]; 3] {
    [0, 1, 2].map(|third| &samples[samples.len() * third / 3..samples.len() * (third + 1) / 3])
}

/// Returns the median, or NaN if there are no values.
pub(super) fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Returns the maximum, or NaN if there are no values.
pub(super) fn highest(values: impl Iterator<Item = f64>) -> f64 {
    values.fold(f64::NAN, f64::max)
}
