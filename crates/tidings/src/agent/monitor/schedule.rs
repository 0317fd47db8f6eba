//! When checks probe. They take turns, so that they do not queue behind each other at a service with one worker.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::agent::checks::Check;

/// The regular times of one check: `origin` plus multiples of `interval`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Schedule {
    origin: Instant,
    interval: Duration,
    /// This check's place among all, from 0 to 1.
    phase: f64,
}

impl Schedule {
    /// Returns a schedule for each check. All are evenly spaced, and those of one port are as far apart as possible.
    pub(super) fn spread(start: Instant, checks: &[&Check]) -> Vec<Schedule> {
        let mut by_port = BTreeMap::<u16, Vec<usize>>::new();
        for (index, check) in checks.iter().enumerate() {
            by_port.entry(check.probe.address.port()).or_default().push(index);
        }

        let mut order = Vec::new();
        for (number, group) in by_port.values().enumerate() {
            let shift = number as f64 / by_port.len() as f64;
            let shortest = group.iter().map(|index| checks[*index].interval).min().unwrap_or_default();
            for (rank, index) in group.iter().enumerate() {
                order.push(((rank as f64 + shift) / group.len() as f64, *index, shortest));
            }
        }
        order.sort_by(|a, b| a.0.total_cmp(&b.0));

        let mut schedules = BTreeMap::new();
        for (place, (_, index, shortest)) in order.into_iter().enumerate() {
            let phase = place as f64 / checks.len() as f64;
            let origin = start + shortest.mul_f64(phase);
            schedules.insert(index, Schedule { origin, interval: checks[index].interval, phase });
        }
        schedules.into_values().collect()
    }

    /// Returns when to probe after a probe that ran from `began` to `ended`. That time may have passed.
    pub(super) fn next(&self, began: Instant, ended: Instant, retry_after: Option<Duration>) -> Instant {
        let earliest = (began + self.interval / 2).saturating_duration_since(self.origin);
        let regular = self.origin + self.interval.mul_f64(earliest.div_duration_f64(self.interval).ceil());
        let Some(pause) = retry_after else { return regular };

        // A slow service is still working on the probes that timed out, so retries leave it time and come apart.
        regular.min(ended + pause + (ended - began).mul_f64(1.0 + 2.0 * self.phase))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::config::Loaded;

    #[test]
    fn checks_of_one_port_stay_apart_among_many_others() {
        let check = |n: u16| format!("checks.k{n:02} = {{ value = 'v', tcp = 'h:{}', interval = '10s' }}\n", n.max(3));
        let mut loaded = Loaded::default();
        loaded.read_text("test".as_ref(), &String::from_iter((1..=30).map(check))).unwrap();
        let start = Instant::now();

        let mut times = Vec::new();
        for schedule in &Schedule::spread(start, &Vec::from_iter(&loaded.settings.checks))[..3] {
            let second = schedule.next(start, start, None);
            let third = schedule.next(second, second + Duration::from_secs(11), None);
            assert_eq!(third - second, Duration::from_secs(10), "a slow probe skips no turn");
            times.extend([second, third]);
        }

        times.sort();
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] > Duration::from_millis(2_900)), "{times:?}");
    }
}
