//! The age rule: no node is reported to have lived later than it did, and dead nodes disappear everywhere within one
//! grace period.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::internal::NodeIo;
use tidings_core::{Instant, Liveness, NodeId};

use super::runs::Runs;
use crate::scenario::Scenario;
use crate::scenario::fault::FaultKind;
use crate::scenario::host_fault::{HostFault, HostFaultKind};
use crate::world::World;

/// Limits on how long nodes may remember a run after it has ended.
#[derive(Clone, Debug)]
pub(crate) struct Ages {
    /// The maximum time. `None` if the loss is too high for the dialect, so that deaths may be detected late.
    longest: Option<Duration>,
    /// The time allowed for the last news of a run to spread.
    news: Duration,
    /// Whether all clocks run at the same rate, so that the silences that nodes report can be checked exactly.
    is_exact: bool,
    /// When a busy node last listed an ended run as live. A starved node may be unable to probe for minutes, and the grace
    /// period begins only with its verdict.
    undetected: BTreeMap<NodeId, Instant>,
}

impl Ages {
    /// Allows a grace period, plus a few rounds and failed exchanges for the last news to spread. Returns `None` if the
    /// scenario has strangers, who may invent runs.
    pub(crate) fn new(scenario: &Scenario, host_faults: &[HostFault]) -> Option<Ages> {
        const TRANSIT_ROUNDS: u32 = 10;
        const BROKEN_EXCHANGES: Duration = Duration::from_secs(30);
        const MOST_LOSS: f64 = 0.5;
        let is_stranger = |kind: &FaultKind| matches!(kind, FaultKind::Stranger { .. });
        let makes_up_runs = scenario.faults.iter().any(|fault| is_stranger(&fault.kind));
        let has_slow_clocks = scenario.faults.iter().any(|fault| matches!(fault.kind, FaultKind::ClockSkew { .. }));
        // Allow for a clock that is 20 % slow, and for the clocks of the nodes that relayed the news.
        let grace = scenario.protocol.dead_grace.mul_f64(if has_slow_clocks { 1.6 } else { 1.0 });
        let news = scenario.protocol.interval * TRANSIT_ROUNDS + BROKEN_EXCHANGES;
        let longest = (scenario.link.loss <= MOST_LOSS).then_some(grace + news);
        // A node cannot know how much time has passed between its inputs before and after such a step.
        let loses_time = host_faults.iter().any(|fault| matches!(fault.kind, HostFaultKind::ClockBack { .. }));
        let is_exact = !has_slow_clocks && !loses_time;
        (!makes_up_runs).then_some(Ages { longest, news, is_exact, undetected: BTreeMap::new() })
    }

    /// Checks the runs that the node `index` knows.
    ///
    /// # Errors
    /// Returns an error if the node knows a run that ended too long ago, or believes that a run was live after its end.
    pub(crate) fn check(&mut self, world: &World, runs: &Runs, index: usize) -> Result<(), String> {
        let Some(node) = world.node(index) else { return Ok(()) };
        if node.busy_since(world.local_now(index)).is_some() {
            let members = node.snapshot(world.local_now(index)).members.into_iter();
            let undetected =
                members.filter(|member| member.liveness == Liveness::Live && runs.ended(&member.id).is_some());
            self.undetected.extend(undetected.map(|member| (member.id, world.now())));
        }
        // Skip a node whose timer is overdue, as after a pause: it has not expired its entries yet.
        if node.poll_timeout().is_some_and(|deadline| deadline <= world.local_now(index)) {
            return Ok(());
        }
        let is_over = |id: &NodeId, longest: Duration| {
            // A restart can reuse the id. The checker itself forgets runs long after their grace period.
            let ended = self.undetected.get(id).copied().max(runs.ended(id));
            !runs.is_running(id) && ended.is_none_or(|ended| world.now() > ended + longest)
        };
        // After a long pause, a node first reads queued packets, whose senders may have ended since.
        if let Some(longest) = self.longest.filter(|_| world.now() > world.resumed_at(index) + self.news)
            && let Some((id, _)) = node.heartbeats().find(|(id, _)| is_over(id, longest))
        {
            return Err(format!("still knows {id}, which ended at {:?}; the limit is {longest:?}", runs.ended(id)));
        }
        if !self.is_exact {
            return Ok(());
        }
        for member in node.snapshot(world.local_now(index)).members {
            let (Some(silent_for), Some(ended)) = (member.silent_for, runs.ended(&member.id)) else { continue };
            let silence = world.now().saturating_duration_since(ended);
            if silent_for < silence
                && world.now() - silent_for > world.late_openings.seems_alive_until(&member.id, ended)
            {
                let id = &member.id;
                return Err(format!("reports {id} as silent for {silent_for:?}, but that run ended {silence:?} ago"));
            }
        }
        Ok(())
    }
}
