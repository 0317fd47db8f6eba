//! Checks that the agents' resident memory does not grow.

use anyhow::{Result, ensure};

use super::history::{Sample, highest, median, thirds};

/// The allowed growth. An allocator keeps the pages of its peak, so even a process without a leak grows a little.
const TOLERANCE: f64 = 0.03;

/// Returns the largest relative memory growth of any agent from the second third of the run to the last, and fails if
/// it exceeds `TOLERANCE`. The first third is ignored, since buffers are still filling.
pub(super) fn judge(samples: &[Sample]) -> Result<f64> {
    let [_, second, last] = thirds(samples);
    let level = |third: &[Sample], agent: usize| median(third.iter().map(|sample| sample.readings[agent].megabytes));
    let agents = samples.first().map_or(0, |sample| sample.readings.len());
    let growth = highest((0..agents).map(|agent| level(last, agent) / level(second, agent) - 1.0));
    ensure!(growth <= TOLERANCE, "an agent's memory grew by {:.1} % from the second third to the last", growth * 100.0);
    Ok(growth)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::history::Reading;
    use super::*;

    /// Returns an hour of samples for three agents, one of which uses `of_one(minute)` megabytes.
    fn hour(of_one: fn(f64) -> f64) -> Vec<Sample> {
        let reading = |megabytes| Reading { megabytes, ..Reading::default() };
        let sample = |minute: u32| Sample {
            at: Duration::from_secs(60) * minute,
            readings: [10.0, of_one(minute.into()), 10.0].map(reading).to_vec(),
        };
        (0..60).map(sample).collect()
    }

    #[test]
    fn leak_check_tolerates_filling_buffers_and_short_peaks() {
        assert_eq!(judge(&hour(|minute| 5.0 + minute.min(15.0))).unwrap(), 0.0);
        assert_eq!(judge(&hour(|minute| if minute == 55.0 { 30.0 } else { 10.0 })).unwrap(), 0.0);
    }

    #[test]
    fn leak_check_fails_on_one_megabyte_per_hour() {
        assert!(judge(&hour(|minute| 10.0 + minute / 60.0)).is_err());
    }

    #[test]
    fn leak_check_fails_without_samples() {
        assert!(judge(&[]).is_err());
    }
}
