//! Holds back a participant's farewell until one that stays has its entries, or nobody is likely to take them.

use core::time::Duration;

use super::replica::Handover;
use crate::basics::time::Instant;

/// How long the known participants have to answer before the seeds are dialled, and the pause between two dials. A seed
/// that has restarted knows no member, and gossip may take many rounds to find it.
const DIAL_PAUSE: Duration = Duration::from_millis(100);

/// How long a node waits without progress, because it is alone or cut off, or because all others leave too.
const PATIENCE: Duration = Duration::from_millis(900);

/// What the handover leaves of the time for the farewell, unless that is more than half.
const FAREWELL_TIME: Duration = Duration::from_secs(1);

/// What has become of the shared map of a node that has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MapHandover {
    /// A participant that stays has all entries, or there were none.
    Complete,
    /// A participant that stays has answered, but did not get all entries in time.
    Unfinished,
    /// No participant that stays has answered: this node was the last one, or was cut off.
    NoSuccessor,
}

#[derive(Debug)]
pub(super) struct Leave {
    deadline: Instant,
    patient_until: Instant,
    next_dial: Instant,
    pub(super) outcome: Option<MapHandover>,
}

/// What a leaving node has to do.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    DialSeeds,
    SayFarewell,
}

impl Leave {
    /// Begins a leave that may take `timeout` in all. `expects_answer` says whether there are participants or seeds to ask.
    pub(super) fn new(now: Instant, timeout: Duration, expects_answer: bool) -> Leave {
        Leave {
            deadline: now + (timeout - FAREWELL_TIME.min(timeout / 2)),
            patient_until: if expects_answer { now + PATIENCE } else { now },
            next_dial: now + DIAL_PAUSE,
            outcome: None,
        }
    }

    /// Notes that a successor has appeared, answered or fetched `at` this time.
    pub(super) fn note_progress(&mut self, at: Instant) {
        self.patient_until = self.patient_until.max(at + PATIENCE);
    }

    pub(super) fn advance(&mut self, now: Instant, handover: &Handover) -> Option<Step> {
        if self.outcome.is_some() {
            return None;
        }
        if let Some(at) = handover.progress_at {
            self.note_progress(at);
        }

        self.outcome = Some(if handover.is_done {
            MapHandover::Complete
        } else if now < self.deadline.min(self.patient_until) {
            if now < self.next_dial {
                return None;
            }
            self.next_dial = now + DIAL_PAUSE;
            return (!handover.has_successor).then_some(Step::DialSeeds);
        } else if handover.has_successor {
            MapHandover::Unfinished
        } else {
            MapHandover::NoSuccessor
        });
        Some(Step::SayFarewell)
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.outcome.is_none().then(|| self.deadline.min(self.patient_until).min(self.next_dial))
    }
}
