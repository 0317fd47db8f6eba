//! Judges a client's lists against the truth: the addresses at which the service really runs.
//!
//! A hold is a guess, so no single wrong list is a failure. Each seed draws a `plan` of incidents, a `fleet` carries it
//! out, and the lists are scored once a second. Nobody retries a request.

mod fleet;
mod plan;

use std::collections::BTreeSet;
use std::ops::AddAssign;

use self::fleet::Fleet;
use self::plan::Plan;
use crate::random::Random;

const SECONDS: u64 = 240;

/// How well one kind of list has matched the truth.
#[derive(Clone, Copy, Debug, Default)]
pub struct Score {
    seconds: f64,
    failed: f64,
    unlisted: f64,
}

impl Score {
    /// The share of requests that reached another service, or no instance although one was serving.
    #[must_use]
    pub fn failed(&self) -> f64 {
        self.failed / self.seconds
    }

    /// The share of the serving instances that the list lacked.
    #[must_use]
    pub fn unlisted(&self) -> f64 {
        self.unlisted / self.seconds
    }

    /// Scores one second. The arguments are sets of addresses, and another service answers at those in `foreign`.
    fn of(listed: &BTreeSet<usize>, serving: &BTreeSet<usize>, foreign: &BTreeSet<usize>) -> Score {
        let share = |part: usize, whole: usize| part as f64 / whole.max(1) as f64;
        let failed = if serving.is_empty() {
            share(listed.intersection(foreign).count(), listed.len())
        } else {
            1.0 - share(listed.intersection(serving).count(), listed.len())
        };
        Score { seconds: 1.0, failed, unlisted: share(serving.difference(listed).count(), serving.len()) }
    }
}

impl AddAssign for Score {
    fn add_assign(&mut self, other: Score) {
        self.seconds += other.seconds;
        self.failed += other.failed;
        self.unlisted += other.unlisted;
    }
}

/// The result of one seed.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The score of a group without a hold.
    pub plain: Score,
    /// The score of a group that holds for an hour.
    pub holding: Score,
    /// The incidents, and each change of the truth or of the list that holds.
    pub trace: Vec<String>,
}

/// Runs one seed.
#[must_use]
pub fn run(seed: u64) -> Outcome {
    let plan = Plan::draw(&mut Random::from_seed(seed));
    let mut fleet = Fleet::start(seed, plan.layout);
    let mut outcome = Outcome { trace: vec![format!("{:?}", plan.layout)], ..Outcome::default() };
    let mut last_state = String::new();

    for second in 0..SECONDS {
        for (_, action) in plan.steps.iter().filter(|(at, _)| *at == second) {
            outcome.trace.push(format!("{second} s: {action:?}"));
            fleet.apply(*action);
        }

        let [plain, holding] = fleet.lists_after_a_second();
        let (serving, foreign) = fleet.truth();
        outcome.plain += Score::of(&plain, &serving, &foreign);
        outcome.holding += Score::of(&holding, &serving, &foreign);

        let state = format!("{serving:?} serve, {holding:?} are listed");
        if state != last_state {
            outcome.trace.push(format!("{second} s: {state}"));
            last_state = state;
        }
    }
    outcome
}
