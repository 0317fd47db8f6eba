//! The guarantee that the dead go: members that have stopped, or that hear nothing, leave the lists.

use std::time::Duration;

use tidings_core::{Instant, NodeId};

use super::troubles::{Harm, Trouble};
use super::{Rule, Violation};
use crate::measure::Measure;
use crate::world::World;

/// The time within which a member that has stopped must be live nowhere.
const STOP_BOUND: Duration = Duration::from_secs(90);

/// What each restart at a new address adds to that while nodes keep stalling. A node that never runs at the same time as
/// the new process needs a verdict on the old one, and can afford few probes.
const PER_STALLED_REPLACEMENT: Duration = Duration::from_secs(2);

/// The time within which a member that hears nothing must be live nowhere.
const DEAF_BOUND: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct Departure {
    troubles: Vec<Trouble>,
    /// The runs that have ended, and when.
    ended: Vec<(NodeId, Instant)>,
}

impl Departure {
    pub(crate) fn new(troubles: Vec<Trouble>) -> Departure {
        Departure { troubles, ended: Vec::new() }
    }

    /// Records the end of a process.
    pub(crate) fn end(&mut self, now: Instant, id: &NodeId) {
        self.ended.push((id.clone(), now));
    }

    /// Fails if a running node lists a member that should have gone.
    pub(crate) fn check(&self, world: &World, measure: &Measure) -> Result<(), Violation> {
        let now = world.now();
        let expect_gone = |id: &NodeId, bound: Duration, since: &str| {
            let lists = |index: &usize| measure.live(*index).is_some_and(|live| live.contains(id));
            let Some(index) = world.running().filter(lists).find(|index| !self.was_deaf(*index, bound, now)) else {
                return Ok(());
            };
            let message = format!("node {index} lists {id} over {bound:?} after it {since}");
            Err(Violation { at: now, rule: Rule::Departure, message })
        };

        if self.recent(Harm::Outage, STOP_BOUND, now).next().is_none() {
            let bound = self.stop_bound(now);
            for (id, _) in self.ended.iter().filter(|(id, at)| *at + bound <= now && measure.has_ended(id)) {
                expect_gone(id, bound, "stopped")?;
            }
        }

        if [Harm::Outage, Harm::Stalls, Harm::Hindrance]
            .iter()
            .all(|harm| self.recent(*harm, STOP_BOUND, now).next().is_none())
        {
            let deaf = self.recent(Harm::Deafness, Duration::ZERO, now);
            let overdue = deaf.filter(|trouble| *trouble.period.start() + DEAF_BOUND <= now);
            for node in overdue.flat_map(|trouble| &trouble.who).filter_map(|index| world.node(*index)) {
                expect_gone(node.id(), DEAF_BOUND, "went deaf")?;
            }
        }
        Ok(())
    }

    /// Returns the time within which a member that has stopped must be live nowhere.
    fn stop_bound(&self, now: Instant) -> Duration {
        if self.recent(Harm::Stalls, STOP_BOUND, now).next().is_none() {
            return STOP_BOUND;
        }
        let replacements = self.troubles.iter().filter(|it| it.harm == Harm::Replacement && *it.period.start() <= now);
        let count: usize = replacements.map(|trouble| trouble.who.len()).sum();
        STOP_BOUND + PER_STALLED_REPLACEMENT * u32::try_from(count).unwrap_or(u32::MAX)
    }

    fn recent(&self, harm: Harm, span: Duration, now: Instant) -> impl Iterator<Item = &Trouble> {
        self.troubles.iter().filter(move |trouble| trouble.harm == harm && trouble.is_within(span, now))
    }

    fn was_deaf(&self, index: usize, span: Duration, now: Instant) -> bool {
        self.recent(Harm::Deafness, span, now).any(|trouble| trouble.who.contains(&index))
    }
}
