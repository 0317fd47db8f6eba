//! Performs the users' writes, and records the expected key-values.

use std::time::Duration;

use tidings_core::{Dialect, Instant, Lifetime};

use super::Simulation;
use crate::check::{LieCheck, Rule, Violation};
use crate::scenario::fault::{Fault, FaultKind};

/// The time in which a write reaches a healthy cluster, except for a few nodes that get it in the next round.
const SOON: Duration = Duration::from_millis(1_500);

/// Returns how many nodes gossip may miss at first. Each update is relayed a limited number of times, to random nodes.
pub(super) fn most_missed(nodes: usize) -> usize {
    2 + nodes / 8
}

impl Simulation<'_> {
    pub(super) fn schedule_write(&mut self) {
        let rates = self.hosts.map_or(&[][..], |hosts| &hosts.write_rates);
        let (past, coming) = rates.split_at(rates.partition_point(|rate| Instant::ZERO + rate.at <= self.world.now()));
        let rate = past.last().map_or(self.scenario.workload.writes_per_s, |rate| rate.writes_per_s);
        self.next_write = if rate > 0.0 {
            let mean = Duration::from_secs_f64(1.0 / rate);
            let wait =
                if self.writes_steadily() { mean } else { self.random.duration(Duration::from_nanos(1), mean * 2) };
            self.world.now() + wait
        } else {
            Instant::FAR_FUTURE
        };
        if let Some(next) = coming.iter().find(|rate| rate.writes_per_s > 0.0) {
            self.next_write = self.next_write.min(Instant::ZERO + next.at);
        }
    }

    fn writes_steadily(&self) -> bool {
        self.hosts.is_some_and(|hosts| hosts.steady_writes)
    }

    fn may_write(&self, index: usize) -> bool {
        !self.lie_check.as_ref().is_some_and(LieCheck::is_recovering)
            && !self.leaving.contains(&index)
            && !self.is_clone(index)
    }

    /// Picks a user and performs its write. On a realistic host, the write waits for the processor.
    pub(super) fn write(&mut self) -> Result<(), Violation> {
        if self.lie_check.as_ref().is_some_and(LieCheck::is_recovering) {
            return Ok(());
        }
        let running: Vec<usize> = self.world.running().filter(|index| self.may_write(*index)).collect();
        let writer = match self.writes_steadily() {
            true => running.iter().find(|index| **index > self.last_writer).or(running.first()),
            false => self.random.choose(&running),
        };
        let Some(index) = writer.copied() else { return Ok(()) };
        self.last_writer = index;
        if self.world.queue_user(index) { Ok(()) } else { self.write_at(index) }
    }

    pub(super) fn write_at(&mut self, index: usize) -> Result<(), Violation> {
        if !self.may_write(index) {
            return Ok(());
        }
        let key = if self.writes_steadily() { 0 } else { self.random.index(self.scenario.workload.keys.max(1)) };
        let what = if self.scenario.workload.deletes { self.random.below(20) } else { 0 };
        match what {
            0..=11 => {
                self.set(index, key, Lifetime::Forever)?;
                let node = self.world.node(index);
                let own = node.and_then(|node| Some((node.id().clone(), node.node_state(node.id())?.max_version())));
                if let Some((id, version)) = own {
                    self.measure.wrote(self.world.now(), &id, version);
                }
            }
            12..=13 => self.set(index, key, Lifetime::GracePeriod)?,
            14..=15 => {
                let lifetime = self.random.duration(Duration::from_millis(1), Duration::from_secs(30));
                self.set(index, key, Lifetime::For(lifetime))?;
            }
            16..=18 => self.delete(index, key),
            _ => self.delete_after_ttl(index, key),
        }
        self.news()
    }

    pub(super) fn set(&mut self, index: usize, key: usize, lifetime: Lifetime) -> Result<(), Violation> {
        let value = self.checker.history.next_value(self.scenario.workload.value_bytes);
        let key = format!("key{key}");
        let (now, grace) = (self.world.local_now(index), self.scenario.protocol.grace);
        // Update the history first, because the event for this write is checked against it.
        if let Some(id) = self.world.node(index).map(|node| node.id().clone()) {
            self.checker.history.set(&id, now, &key, &value, lifetime, grace);
        }
        match self.world.set(index, &key, &value, lifetime) {
            Some(Err(error)) => {
                let message = format!("node {index} cannot set {key:?}: {error}");
                Err(Violation { at: self.world.now(), rule: Rule::OwnKeys, message })
            }
            Some(Ok(_)) | None => Ok(()),
        }
    }

    /// Waits until no node is spared. Peers send no news to a busy node, which stays busy for 5 s after its quota or pause
    /// has ended, and is spared for 10 s more.
    pub(super) fn await_recovery(&mut self) -> Result<(), Violation> {
        let lists_busy = |index: usize| {
            let snapshot = self.world.node(index).map(|node| node.snapshot(self.world.local_now(index)));
            snapshot.is_some_and(|snapshot| snapshot.members.iter().any(|member| member.busy_for.is_some()))
        };
        if self.world.running().any(lists_busy) {
            self.advance(self.world.now() + Duration::from_secs(15))?;
        }
        Ok(())
    }

    /// Checks after healing that a write reaches nearly all nodes quickly. Skipped in aiocluster's dialect, which needs
    /// several rounds.
    pub(super) fn last_write(&mut self) -> Result<(), Violation> {
        let speaks_this = |index| self.world.node(index).is_some_and(|node| node.dialect() == Dialect::Tidings);
        let running: Vec<usize> = self.world.running().collect();
        let Some(writer) = running.first().copied().filter(|_| running.iter().copied().all(speaks_this)) else {
            return Ok(());
        };
        // Nodes push no updates to a member that they failed to dial, until a round reaches it again.
        if self.scenario.has_undialable() || !super::refusals::plan(self.scenario).is_empty() {
            return Ok(());
        }
        // A node whose version was forged upward first has to overtake that version, which takes several steps.
        let is_forged = |fault: &Fault| matches!(&fault.kind, FaultKind::Forge { claim, .. } if claim.raises_numbers());
        if self.scenario.faults.iter().any(is_forged) {
            self.advance(self.world.now() + self.scenario.protocol.interval * 20)?;
        }
        self.await_versions(writer)?;
        self.set(writer, 0, Lifetime::Forever)?;
        self.news()?;
        let written = self.world.now();
        self.advance(written + SOON)?;
        // On a connection that a NAT has forgotten, the sender waits before it dials anew. After slow answers, that wait
        // can be as long as the timeout of a packet.
        if let Some(node) = self.world.node(writer).filter(|_| self.world.has_nat_dropped_since(written)) {
            self.advance(self.world.now() + node.config().exchange_timeouts.packet)?;
        }
        let soon = self.world.now().saturating_duration_since(written);
        let Some(id) = self.world.node(writer).map(|node| node.id()) else { return Ok(()) };
        let value = |index: usize| self.world.node(index)?.node_state(id)?.get("key0");
        let is_behind = |index: &usize| {
            self.scenario.cluster_of(*index) == self.scenario.cluster_of(writer) && value(*index) != value(writer)
        };
        let most = most_missed(running.len());
        let behind: Vec<usize> = running.into_iter().filter(is_behind).collect();
        if behind.len() <= most {
            return Ok(());
        }
        let message = format!("nodes {behind:?} lack the value that node {writer} wrote {soon:?} ago");
        Err(Violation { at: self.world.now(), rule: Rule::Agreement, message })
    }

    /// Waits until the writer's earlier versions have spread: news that skips a version is ignored. Agreement does not
    /// wait for values that are about to expire.
    fn await_versions(&mut self, writer: usize) -> Result<(), Violation> {
        let end = self.world.now() + self.bound();
        while self.world.now() < end {
            let Some(id) = self.world.node(writer).map(|node| node.id()) else { break };
            let version = |index: usize| Some(self.world.node(index)?.node_state(id)?.max_version());
            if self.world.running().filter_map(version).all(|held| Some(held) >= version(writer)) {
                break;
            }
            self.advance(self.world.now() + self.scenario.protocol.interval)?;
        }
        Ok(())
    }

    fn delete(&mut self, index: usize, key: usize) {
        let key = format!("key{key}");
        if let Some(id) = self.world.node(index).map(|node| node.id().clone()) {
            self.checker.history.delete(&id, &key);
            self.world.delete(index, &key);
        }
    }

    fn delete_after_ttl(&mut self, index: usize, key: usize) {
        let key = format!("key{key}");
        if let Some(id) = self.world.node(index).map(|node| node.id().clone()) {
            let until = self.world.local_now(index) + self.scenario.protocol.grace;
            if matches!(self.world.delete_after_ttl(index, &key), Some(Ok(Some(_)))) {
                self.checker.history.delete_after(&id, &key, until);
            }
        }
    }
}
