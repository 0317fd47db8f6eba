//! Ends all faults, and checks that the nodes then agree.

use std::time::Duration;

use tidings_core::{ForgetError, Instant};

use super::Simulation;
use crate::check::{Rule, Violation};
use crate::net::{Latency, LinkConfig};
use crate::scenario::Scenario;
use crate::scenario::fault::Generation;
use crate::scenario::plan::Action;

/// The maximum latency after healing.
const QUICK: Duration = Duration::from_millis(20);

impl Simulation<'_> {
    /// Ends all faults, and checks that the nodes agree within the time limit. Returns the number of rounds needed.
    pub(super) fn liveness(&mut self) -> Result<f64, Violation> {
        (self.next_write, self.next_message) = (Instant::FAR_FUTURE, Instant::FAR_FUTURE);
        let latency = Latency { tail: 0.0, ..self.scenario.link.latency };
        let latency = Latency { min: latency.min.min(QUICK), max: latency.max.min(QUICK), ..latency };
        self.world.heal(LinkConfig { latency, ..LinkConfig::default() });
        if self.may_stay_jammed {
            self.world.network().uplink = None;
        }
        for seed in 0..self.scenario.first_nodes() {
            if self.world.node(seed).is_none() || self.leaving.remove(&seed) {
                self.act(Action::Restart(seed, Generation::New))?;
            }
        }
        for index in std::mem::take(&mut self.leaving) {
            self.act(Action::Crash(index))?;
        }
        self.end_doubles_and_strangers()?;
        let healed = self.world.now();
        let end = healed + self.bound();
        let interval = self.scenario.protocol.interval;
        loop {
            self.advance(self.world.now() + interval)?;
            self.forget_usurpers()?;
            match self.agreement() {
                Ok(()) => {
                    let took = self.world.now().saturating_duration_since(healed);
                    return Ok(took.as_secs_f64() / interval.as_secs_f64());
                }
                Err(message) if self.world.now() >= end => {
                    let message = format!("{message}, {:?} after all faults ended", self.bound());
                    return Err(Violation { at: self.world.now(), rule: Rule::Agreement, message });
                }
                Err(_) => {}
            }
        }
    }

    /// Acts as an operator: where a stranger or an ended run holds a name that was refused, makes the node forget the
    /// holder.
    fn forget_usurpers(&mut self) -> Result<(), Violation> {
        for (index, holder) in std::mem::take(&mut self.refusing) {
            let is_one_of_us =
                self.world.running().any(|other| self.world.node(other).is_some_and(|n| *n.id() == holder));
            if !is_one_of_us && matches!(self.world.forget(index, &holder), Some(Err(ForgetError::Live { .. }))) {
                self.refusing.insert((index, holder));
            }
        }
        self.news()
    }

    /// Returns the time limit for agreement. It allows for failure detection, for grace periods to expire, and for
    /// enough rounds to transfer all state.
    pub(super) fn bound(&self) -> Duration {
        let Scenario { protocol, workload, .. } = self.scenario;
        let nodes = self.scenario.nodes.max(self.world.running().count());
        let config = self.scenario.config(0, 1);
        let longest_interval = config.max_interval().max(config.initial_interval());
        let detector = longest_interval.mul_f64(protocol.phi_threshold + 4.0);
        let smallest = protocol.max_payload_size.iter().min().copied().unwrap_or(512);
        let entry = 80 + workload.keys * (40 + workload.value_bytes);
        let frames = u32::try_from(nodes * entry / (smallest / 4) + 1).unwrap_or(u32::MAX);
        let rounds = (30 + 10 * nodes.ilog2()).saturating_mul(frames);
        let longest_lifetime = Duration::from_secs(30);
        let deletions = if workload.deletes { protocol.grace * 3 + longest_lifetime } else { Duration::ZERO };
        detector + deletions + protocol.interval * rounds
    }

    /// Checks that every running node considers exactly the running nodes of its cluster live, and shows their
    /// key-values as their users set them.
    pub(super) fn agreement(&self) -> Result<(), String> {
        let running: Vec<usize> = self.world.running().collect();
        for observer in &running {
            let Some(node) = self.world.node(*observer) else { continue };
            let mut live = node.live_nodes();
            let cluster = self.scenario.cluster_of(*observer);
            for owner in running.iter().filter(|owner| self.scenario.cluster_of(**owner) == cluster) {
                let Some((id, run)) = self.world.node(*owner).map(|node| (node.id(), node.run())) else { continue };
                let Some(position) = live.iter().position(|live| live == id) else {
                    return Err(format!("node {observer} does not consider {id} live"));
                };
                live.swap_remove(position);
                // If two processes had this id, the observer may still follow the other one and ignore this one's
                // writes.
                let counts = node.member(self.world.local_now(*observer), id.name()).and_then(|member| member.run);
                if counts.is_some_and(|other| other != run) {
                    return Err(format!("node {observer} follows another process with the id {id}"));
                }
                let shown = node.node_state(id).into_iter().flat_map(|state| state.iter());
                let shown = shown.map(|(key, value)| (key, &*value.value));
                // A key close to its expiry may be gone at the owner but not at the observer, or vice versa.
                let slack = self.scenario.protocol.grace + Duration::from_secs(5);
                let compared = self.checker.history.compare(id, self.world.local_now(*owner), slack, shown);
                compared.map_err(|message| format!("node {observer}: {message}"))?;
            }
            if let Some(id) = live.first() {
                return Err(format!("node {observer} considers {id} live, but it is not running"));
            }
        }
        Ok(())
    }
}
