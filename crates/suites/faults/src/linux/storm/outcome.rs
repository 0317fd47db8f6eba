//! The figures of one run. All times count from the end of the fault.

use std::fmt;
use std::time::Duration;

use super::meter::{PERIOD, Period};

/// Earlier deaths are the fault's own doing: the members were really out of reach.
const EXCUSED: Duration = Duration::from_secs(2);

/// The heading of the table whose rows end with [`Outcome::row`].
pub(super) const HEAD: &str = "\
| storm | idle load | peak load | false deaths | overfull for | calm after | all know of the real death after |
|---|---|---|---|---|---|---|";

/// An agent's verdict on a member, other than one that restarted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Death {
    pub(super) after: Duration,
    /// Whether the member is the one that vanishes after a cut.
    pub(super) is_of_victim: bool,
}

pub(super) struct Outcome {
    pub(super) idle: Period,
    pub(super) periods: Vec<Period>,
    /// For how long, at the run's end, all lists had been right and the link had had room.
    pub(super) calm_for: Duration,
    pub(super) deaths: Vec<Death>,
    /// When the victim vanished, if it did.
    pub(super) vanished: Option<Duration>,
    /// What was wrong with a list at the run's end.
    pub(super) wrong_list: Option<String>,
}

impl Outcome {
    /// Returns the table's cells after the first.
    pub(super) fn row(&self) -> String {
        let peak = self.periods.iter().map(Period::load).fold(0.0, f64::max);
        let watched = PERIOD.as_secs() * self.periods.len() as u64;
        let calm = match self.calm_for.as_secs() {
            0 => format!("over {watched} s"),
            calm_for => format!("{} s", watched - calm_for + PERIOD.as_secs()),
        };
        let known = self.death_known().map(|time| format!("{:.1} s", time.as_secs_f64())).unwrap_or_default();
        format!(
            "| {:.0} % | {:.0} % | {} | {} s | {calm} | {known} |",
            self.idle.load() * 100.0,
            peak * 100.0,
            self.false_deaths().count(),
            self.overfull_for().as_secs(),
        )
    }

    /// Returns when each death of a member that ran throughout was declared.
    fn false_deaths(&self) -> impl Iterator<Item = Duration> {
        self.deaths.iter().filter(|death| !death.is_of_victim && death.after >= EXCUSED).map(|death| death.after)
    }

    fn overfull_for(&self) -> Duration {
        self.periods.iter().filter(|period| period.is_overfull()).map(|_| PERIOD).sum()
    }

    /// Returns how long after the victim vanished the last agent declared it dead, if all have.
    fn death_known(&self) -> Option<Duration> {
        let vanished = self.vanished.filter(|_| self.wrong_list.is_none())?;
        let last = self.deaths.iter().filter(|death| death.is_of_victim).map(|death| death.after).max()?;
        Some(last.saturating_sub(vanished))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the link was overfull for {:?}; false deaths: {}",
            self.overfull_for(),
            self.false_deaths().count()
        )?;
        if let Some((first, last)) = self.false_deaths().min().zip(self.false_deaths().max()) {
            write!(f, ", after {first:.1?} to {last:.1?}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linux::trunk::Offered;

    /// Returns a period in which the edge site offers `percent` percent of the link's rate, and receives nothing.
    fn period(percent: u64) -> Period {
        let from_edge = Offered { udp_bytes: percent * 50, ..Offered::default() };
        Period { length: PERIOD, kbits: 8, offered: [Offered::default(), from_edge], ..Period::default() }
    }

    #[test]
    fn row_counts_only_late_deaths_of_running_members_and_periods_above_the_rate() {
        let deaths = [(1, false), (2, false), (30, false), (3, true), (12, true)];
        let mut outcome = Outcome {
            idle: period(5),
            periods: [300, 100, 101, 20, 5].map(period).to_vec(),
            calm_for: 2 * PERIOD,
            deaths: deaths
                .map(|(after, is_of_victim)| Death { after: Duration::from_secs(after), is_of_victim })
                .to_vec(),
            vanished: Some(Duration::from_secs(7)),
            wrong_list: None,
        };
        assert_eq!(outcome.row(), "| 5 % | 300 % | 2 | 10 s | 20 s | 5.0 s |");

        (outcome.calm_for, outcome.wrong_list) = (Duration::ZERO, Some("host-1 lacks host-3".to_owned()));
        assert_eq!(outcome.row(), "| 5 % | 300 % | 2 | 10 s | over 25 s |  |");
    }
}
