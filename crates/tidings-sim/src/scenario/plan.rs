//! Converts faults into a schedule of single actions.

use std::time::Duration;

use tidings_core::Instant;

use super::fault::{Fault, FaultKind, Generation};
use super::host_fault::{HostFault, HostFaultKind};
use super::hosts::Quota;
use crate::random::Random;
use crate::world::forgery::Forgery;
use crate::world::host::Refuser;
use crate::world::{Listens, QuotaId};

/// Identifies a process that a fault adds to the scenario's nodes, by the fault and a number within that fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Guest {
    /// The index of the fault in the scenario.
    pub(crate) fault: usize,
    pub(crate) number: usize,
}

/// A single change to the world.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Crash(usize),
    PowerOff(usize),
    Restart(usize, Generation),
    Leave(usize),
    Move(usize),
    Undialable(usize),
    Refuse(usize, Option<Refuser>),
    BreakConnections(usize),
    Quota(usize, Option<QuotaId>),
    Pause(usize),
    Resume(usize),
    Stall(usize, Duration),
    Slow(usize, Duration),
    Separate(Vec<usize>, u32),
    Deaf(usize, bool),
    Cut(usize, usize, bool),
    /// Drops all packets on this fraction of the links. The number selects the links.
    Silence(f64, u64),
    /// Makes a node forge a claim about a random node from the list.
    Forge(usize, Vec<usize>, Forgery),
    Loss(usize, f64),
    ClockJump(usize, Duration),
    ClockBack(usize, Duration),
    ClockSkew(usize, i32),
    /// Puts a node behind the firewall that rejects, or takes it out.
    Fence(usize, bool),
    /// Restarts a node at a new address. That adds a host, as a guest does.
    Replace(usize),
    /// Starts or restarts a guest. The flag is set if its name will not be reused.
    Arrive(Guest, bool),
    /// Ends a guest. The flag is set if it leaves gracefully.
    Depart(Guest, bool),
    Clone(Guest, usize, Listens),
    Rival(Guest, usize, Generation),
    /// Starts a stranger that lies about the listed nodes.
    Lie(Guest, Vec<usize>),
}

impl Action {
    /// Returns the node that must have started before this action. Guests need all nodes, since their indexes come
    /// last.
    pub(crate) fn needs(&self) -> usize {
        match *self {
            Action::Crash(node)
            | Action::PowerOff(node)
            | Action::Restart(node, _)
            | Action::Leave(node)
            | Action::Move(node)
            | Action::Undialable(node)
            | Action::Refuse(node, _)
            | Action::BreakConnections(node)
            | Action::Quota(node, _)
            | Action::Pause(node)
            | Action::Resume(node)
            | Action::Stall(node, _)
            | Action::Slow(node, _)
            | Action::Forge(node, ..)
            | Action::ClockJump(node, _)
            | Action::ClockBack(node, _)
            | Action::Fence(node, _)
            | Action::ClockSkew(node, _) => node,
            Action::Separate(..) | Action::Deaf(..) | Action::Cut(..) | Action::Silence(..) | Action::Loss(..) => 0,
            Action::Arrive(..)
            | Action::Depart(..)
            | Action::Clone(..)
            | Action::Rival(..)
            | Action::Lie(..)
            | Action::Replace(_) => usize::MAX,
        }
    }
}

impl Fault {
    /// Returns the affected nodes and the timed actions of this fault. `number` is the fault's index in the scenario.
    pub(crate) fn plan(
        &self,
        nodes: usize,
        number: usize,
        random: &mut Random,
    ) -> (Vec<usize>, Vec<(Instant, Action)>) {
        let who = self.who.among(nodes, random);
        let others = match &self.kind {
            FaultKind::Cut { to: others, .. } | FaultKind::Forge { about: others, .. } => others.among(nodes, random),
            _ => Vec::new(),
        };
        let mut plan = Vec::new();
        for time in 0..self.times.max(1) {
            let at = Instant::ZERO + self.at + self.every * time;
            if self.kind.plan_as_a_whole(at, number, &who, &mut plan) {
                continue;
            }
            for (position, node) in who.iter().enumerate() {
                let at = at + self.stagger * u32::try_from(position).unwrap_or(u32::MAX);
                self.kind.plan(at, *node, &others, &mut plan);
                self.kind.plan_doubles(at, Guest { fault: number, number: *node }, &mut plan);
            }
        }
        (who, plan)
    }
}

impl HostFault {
    /// Returns the timed actions of this fault for these nodes.
    pub(crate) fn plan(&self, who: &[usize]) -> Vec<(Instant, Action)> {
        let at = Instant::ZERO + self.at;
        let of_node = |node: usize| match self.kind {
            HostFaultKind::Reject { duration } => {
                vec![(at, Action::Fence(node, true)), (at + duration, Action::Fence(node, false))]
            }
            HostFaultKind::ClockBack { by } => vec![(at, Action::ClockBack(node, by))],
            HostFaultKind::Replace { down } => vec![(at, Action::PowerOff(node)), (at + down, Action::Replace(node))],
        };
        who.iter().copied().flat_map(of_node).collect()
    }
}

impl Quota {
    /// Returns the timed actions that put these nodes under the quota and lift it again.
    pub(crate) fn plan(&self, who: &[usize], id: QuotaId) -> Vec<(Instant, Action)> {
        let at = Instant::ZERO + self.at;
        let changes = [(at, Some(id))].into_iter().chain(self.duration.map(|duration| (at + duration, None)));
        changes.flat_map(|(at, id)| who.iter().map(move |node| (at, Action::Quota(*node, id)))).collect()
    }
}

impl FaultKind {
    fn plan(&self, at: Instant, node: usize, others: &[usize], plan: &mut Vec<(Instant, Action)>) {
        match *self {
            FaultKind::Crash { power: false } => plan.push((at, Action::Crash(node))),
            FaultKind::Crash { power: true } => plan.push((at, Action::PowerOff(node))),
            FaultKind::Restart { down, generation } => {
                plan.push((at, Action::Crash(node)));
                plan.push((at + down, Action::Restart(node, generation)));
            }
            FaultKind::Leave {} => plan.push((at, Action::Leave(node))),
            FaultKind::Move {} => plan.push((at, Action::Move(node))),
            FaultKind::Undialable {} => plan.push((at, Action::Undialable(node))),
            FaultKind::Pause { duration } => {
                plan.push((at, Action::Pause(node)));
                plan.push((at + duration, Action::Resume(node)));
            }
            FaultKind::Stall { duration } => plan.push((at, Action::Stall(node, duration))),
            FaultKind::Slow { delay, duration } => {
                plan.push((at, Action::Slow(node, delay)));
                plan.push((at + duration, Action::Slow(node, Duration::ZERO)));
            }
            FaultKind::Deaf { duration } => {
                plan.push((at, Action::Deaf(node, true)));
                plan.push((at + duration, Action::Deaf(node, false)));
            }
            FaultKind::Cut { duration, .. } => {
                for other in others.iter().filter(|other| **other != node) {
                    plan.push((at, Action::Cut(node, *other, true)));
                    plan.push((at + duration, Action::Cut(node, *other, false)));
                }
            }
            FaultKind::Forge { ref claim, .. } => {
                plan.push((at, Action::Forge(node, others.to_vec(), claim.clone())));
            }
            FaultKind::Loss { loss, duration } => {
                plan.push((at, Action::Loss(node, loss)));
                plan.push((at + duration, Action::Loss(node, 0.0)));
            }
            FaultKind::ClockJump { by } => plan.push((at, Action::ClockJump(node, by))),
            FaultKind::ClockSkew { rate_ppm } => plan.push((at, Action::ClockSkew(node, rate_ppm))),
            // Handled by `plan_as_a_whole` or `plan_doubles`.
            FaultKind::Partition { .. } | FaultKind::Churn { .. } | FaultKind::Stranger { .. } => {}
            FaultKind::Silence { .. } => {}
            FaultKind::Clone { .. } | FaultKind::Rival { .. } => {}
        }
    }

    /// Plans the kinds of fault that do not apply node by node. Returns `false` for all other kinds.
    fn plan_as_a_whole(&self, at: Instant, fault: usize, who: &[usize], plan: &mut Vec<(Instant, Action)>) -> bool {
        match *self {
            FaultKind::Partition { duration } => {
                let side = u32::try_from(fault + 1).unwrap_or(u32::MAX);
                plan.push((at, Action::Separate(who.to_vec(), side)));
                plan.push((at + duration, Action::Separate(who.to_vec(), 0)));
            }
            FaultKind::Silence { share, duration } => {
                plan.push((at, Action::Silence(share, at.as_nanos())));
                // End 1 ns early, so as not to cancel an occurrence that begins at the same instant.
                plan.push((at + duration - Duration::from_nanos(1), Action::Silence(0.0, 0)));
            }
            FaultKind::Churn { interval, lives, leave, stable_names, duration } => {
                // Use enough names that each is reused only after its previous run has ended.
                let names = usize::try_from(lives.as_nanos() / interval.as_nanos()).unwrap_or(usize::MAX);
                let names = if stable_names { names.saturating_add(1) } else { usize::MAX };
                let mut starts = at;
                for number in 0.. {
                    if starts > at + duration {
                        break;
                    }
                    let guest = Guest { fault, number: number % names };
                    plan.push((starts, Action::Arrive(guest, !stable_names)));
                    plan.push((starts + lives, Action::Depart(guest, leave)));
                    starts += interval;
                }
            }
            FaultKind::Stranger { duration, .. } => {
                let guest = Guest { fault, number: 0 };
                plan.push((at, Action::Lie(guest, who.to_vec())));
                plan.push((at + duration, Action::Depart(guest, false)));
            }
            _ => return false,
        }
        true
    }

    /// Plans the start and end of a clone or rival of a node.
    fn plan_doubles(&self, at: Instant, guest: Guest, plan: &mut Vec<(Instant, Action)>) {
        let (action, duration) = match *self {
            FaultKind::Clone { listens, duration } => (Action::Clone(guest, guest.number, listens), duration),
            FaultKind::Rival { generation, duration } => (Action::Rival(guest, guest.number, generation), duration),
            _ => return,
        };
        plan.push((at, action));
        plan.push((at + duration, Action::Depart(guest, false)));
    }
}
