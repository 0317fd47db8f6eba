//! A run's faults in the terms of the guarantees: whom each affects, when, and how badly.

use std::ops::RangeInclusive;
use std::time::Duration;

use tidings_core::Instant;

use crate::scenario::fault::{Fault, FaultKind};
use crate::scenario::host_fault::{HostFault, HostFaultKind};

/// The longest stall during which the dead still have to go.
const LONGEST_STALL: Duration = Duration::from_secs(10);

/// The highest packet loss during which the dead still have to go.
const MOST_LOSS: f64 = 0.3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    /// Processes stop, and may restart.
    Stop,
    /// Processes restart at new addresses.
    Replacement,
    /// Nodes stall briefly, again and again. They can still find the dead.
    Stalls,
    /// Nodes can still find the dead: they stall once, lose some packets, or their clocks step back.
    Hindrance,
    /// Nodes receive nothing.
    Deafness,
    /// Any other cut, pause or loss.
    Outage,
}

/// One fault, from its first occurrence to the end of its last.
#[derive(Clone, Debug)]
pub(crate) struct Trouble {
    pub(super) harm: Harm,
    pub(super) who: Vec<usize>,
    pub(super) period: RangeInclusive<Instant>,
}

impl Trouble {
    /// Returns `None` for a fault that the guarantees do not cover, such as a lie, or that never ends.
    pub(crate) fn of(fault: &Fault, who: &[usize]) -> Option<Trouble> {
        let is_once = fault.times <= 1;
        let (harm, duration) = match fault.kind {
            FaultKind::Crash { .. } | FaultKind::Leave {} => (Harm::Stop, Duration::ZERO),
            FaultKind::Restart { down, .. } => (Harm::Stop, down),
            FaultKind::Pause { duration }
                if duration <= LONGEST_STALL && (is_once || fault.every >= duration * 3 / 2) =>
            {
                (if is_once { Harm::Hindrance } else { Harm::Stalls }, duration)
            }
            FaultKind::Loss { loss, duration } if loss <= MOST_LOSS => (Harm::Hindrance, duration),
            FaultKind::Deaf { duration } if is_once && fault.stagger.is_zero() => (Harm::Deafness, duration),
            FaultKind::Pause { duration }
            | FaultKind::Loss { duration, .. }
            | FaultKind::Deaf { duration }
            | FaultKind::Partition { duration }
            | FaultKind::Cut { duration, .. } => (Harm::Outage, duration),
            _ => return None,
        };

        let at = Instant::ZERO + fault.at;
        let staggered = fault.stagger * u32::try_from(who.len().saturating_sub(1)).ok()?;
        let end = at + fault.every * fault.times.saturating_sub(1) + staggered + duration;
        Some(Trouble { harm, who: who.to_vec(), period: at..=end })
    }

    pub(crate) fn of_hosts(fault: &HostFault, who: &[usize]) -> Trouble {
        let (harm, duration) = match fault.kind {
            HostFaultKind::Reject { duration } => (Harm::Outage, duration),
            HostFaultKind::ClockBack { .. } => (Harm::Hindrance, Duration::ZERO),
            HostFaultKind::Replace { down } => (Harm::Replacement, down),
        };
        let at = Instant::ZERO + fault.at;
        Trouble { harm, who: who.to_vec(), period: at..=at + duration }
    }

    /// Returns whether the fault was present at any time within `span` before `now`.
    pub(super) fn is_within(&self, span: Duration, now: Instant) -> bool {
        *self.period.start() <= now && now <= *self.period.end() + span
    }
}
