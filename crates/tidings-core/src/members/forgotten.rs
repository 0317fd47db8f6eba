//! Remembers forgotten nodes, so that old reports do not bring them back.

use alloc::collections::BTreeMap;
use core::ops::Bound;

use crate::id::{NodeId, Run};
use crate::limits::HEARSAY_STEP;
use crate::members::peer::Former;
use crate::members::precedence::Provenance;
use crate::members::{Env, NodeReport, Peer};
use crate::time::{Instant, LastSeen, Timers};

/// The number of consecutive heartbeats that bring a forgotten node back. A single one proves nothing.
pub(super) const BEATS_TO_RETURN: u32 = 3;

/// The forgotten nodes, kept while there is room and a peer might still report them.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Forgotten {
    nodes: BTreeMap<NodeId, Memory>,
    /// When each node was forgotten (in active time). The oldest are evicted first.
    order: Timers<NodeId>,
    /// The forgotten nodes that aiocluster nodes have recently relayed, so that a digest need not scan all of them.
    relayed: BTreeMap<NodeId, Relayed>,
}

/// The versions that an aiocluster node last relayed for a forgotten node, and when (in active time).
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Relayed {
    at: Instant,
    max_version: u64,
    last_gc_version: u64,
}

/// What is remembered of one forgotten node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Memory {
    heartbeat: u64,
    run: Option<Run>,
    /// The previous run with the same id, and its last heartbeat.
    former: Option<(Run, u64)>,
    /// The latest sign of life from any source.
    last_seen: LastSeen,
    /// When the heartbeat last rose (in active time). `beats` counts the consecutive rises since `beats_since`.
    beat_at: Instant,
    beats: u32,
    beats_since: Instant,
}

/// A node that is no longer listed, as digests for aiocluster nodes show it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Echo<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) heartbeat: u64,
    pub(crate) max_version: u64,
    pub(crate) last_gc_version: u64,
}

impl Forgotten {
    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn contains(&self, id: &NodeId) -> bool {
        self.nodes.contains_key(id)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(NodeId::name)
    }

    /// Remembers a node that is being forgotten, and the run that it replaced. Otherwise old reports about that run
    /// would find the name free.
    pub(super) fn remember(&mut self, env: &Env<'_>, id: NodeId, peer: &Peer) {
        if let Some(former) = peer.former() {
            self.remember_former(env, former, &id);
        }
        let relayed = peer.relayed_at().map(|at| Relayed {
            at,
            max_version: peer.heard_version.max(peer.complete_version),
            last_gc_version: peer.last_gc_version,
        });
        let same_id = peer.former().filter(|former| former.id == id);
        let memory = Memory::new(env, peer.pulse.heartbeat(), peer.run(), peer.pulse.last_seen());
        self.insert(
            env,
            id.clone(),
            Memory { former: same_id.and_then(|former| Some((former.run?, former.heartbeat))), ..memory },
        );
        if let Some(relayed) = relayed {
            self.relayed.insert(id, relayed);
        }
    }

    /// Records that a forgotten node will have ended by `end`, so that no earlier sign of life brings it back. A
    /// leaving node still talks to others after its farewell has arrived here.
    pub(super) fn note_end(&mut self, id: &NodeId, end: Instant) {
        if let Some(memory) = self.nodes.get_mut(id) {
            memory.last_seen = memory.last_seen.max(LastSeen::at(end));
        }
    }

    /// Remembers a replaced run, unless it has the same id as `holder`.
    pub(super) fn remember_former(&mut self, env: &Env<'_>, former: &Former, holder: &NodeId) {
        if former.id != *holder {
            let ended = LastSeen::at(env.now);
            self.insert(env, former.id.clone(), Memory::new(env, former.heartbeat, former.run, ended));
        }
    }

    /// Inserts a node, evicting the oldest if there is no room.
    fn insert(&mut self, env: &Env<'_>, id: NodeId, memory: Memory) {
        self.remove(&id);
        while self.nodes.len() >= env.config.limits.max_forgotten_nodes {
            let Some((_, oldest)) = self.order.first().cloned() else { break };
            self.remove(&oldest);
        }
        self.order.set(id.clone(), env.active);
        self.nodes.insert(id, memory);
    }

    /// Drops the nodes that no peer can report any more. Tidings nodes report nothing that ended more than one grace
    /// period ago; behind aiocluster relays it takes two. A pause does not count, because it may be a jump of this
    /// node's clock alone. Called once per round.
    pub(super) fn expire(&mut self, env: &Env<'_>) {
        let grace = env.config.failure_detector.dead_node_grace_period;
        while let Some((_, id)) = self.order.first().filter(|(at, _)| env.active >= *at + grace * 2).cloned() {
            self.remove(&id);
        }
        self.relayed.retain(|_, relayed| !env.detector.is_long_after(relayed.at, env.active));
    }

    /// Handles a report about a node, and returns whether it may be admitted: it is not a forgotten node, or it is
    /// back.
    ///
    /// It is back if it is another run, reports a higher heartbeat itself or disproves the remembered one, is reported
    /// alive since, or has had enough heartbeats. An earlier generation of a forgotten node must show the same. By
    /// heartbeats alone it returns only if they go on for a long time, because its last ones may still be in transit.
    pub(super) fn lets_return(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) -> bool {
        let Some(memory) = self.nodes.get_mut(report.id) else {
            let is_welcome = matches!(report.provenance, Provenance::Own(_)) || !self.has_later(report.id);
            if !is_welcome {
                env.stats.forgotten_ignored += 1;
            }
            if !is_welcome && self.has_room(env) {
                let heard = LastSeen::at(env.now);
                self.insert(env, report.id.clone(), Memory::new(env, report.heartbeat, report.run, heard));
            }
            return is_welcome;
        };
        let is_other_run = Run::differ(memory.run, report.run) && !memory.is_of_former(report);
        // The last packets of a node that has left may arrive after it was forgotten.
        let is_leaving = memory.last_seen > LastSeen::at(env.now);
        // Even the node's own message may be old, if it waited while this process was paused.
        let says_so = matches!(report.provenance, Provenance::Own(_))
            && report.is_news(memory.heartbeat, memory.last_seen)
            && !is_leaving;
        let has_returned = is_other_run || says_so || report.lived_after(memory.last_seen);
        let has_beaten = !has_returned && memory.is_back(env, report.heartbeat);
        let has_gone_on = env.detector.is_long_after(memory.beats_since, env.active);
        let is_back = has_returned || (has_beaten && (has_gone_on || !self.has_later(report.id)));
        env.stats.forgotten_ignored += u64::from(!is_back);
        if report.provenance == Provenance::UnmarkedRelay {
            let NodeReport { max_version, last_gc_version, .. } = *report;
            self.relayed.insert(report.id.clone(), Relayed { at: env.active, max_version, last_gc_version });
        }
        is_back
    }

    /// Returns whether another node can be remembered without evicting one.
    pub(super) fn has_room(&self, env: &Env<'_>) -> bool {
        self.nodes.len() < env.config.limits.max_forgotten_nodes
    }

    /// Returns whether a later generation of `id`'s name is remembered.
    fn has_later(&self, id: &NodeId) -> bool {
        // Few ids share a generation (they differ in address, say), so a short scan is enough.
        const MOST_SCANNED: usize = 4;
        let behind =
            self.nodes.range((Bound::Excluded(id), Bound::Unbounded)).take(MOST_SCANNED).map(|(other, _)| other);
        let mut of_name = behind.take_while(|other| other.name() == id.name());
        of_name.any(|other| other.generation_id() > id.generation_id())
    }

    /// Returns whether the report says nothing newer than what was known when the node was forgotten.
    pub(super) fn is_old_news(&self, report: &NodeReport<'_>) -> bool {
        self.nodes.get(report.id).is_some_and(|memory| {
            let is_of_run = !Run::differ(memory.run, report.run);
            (is_of_run && !report.is_news(memory.heartbeat, memory.last_seen)) || memory.is_of_former(report)
        })
    }

    /// Returns the last heartbeat of the reported run, if that run was forgotten.
    pub(super) fn heartbeat_of(&self, report: &NodeReport<'_>) -> Option<u64> {
        self.nodes.get(report.id).filter(|memory| !Run::differ(memory.run, report.run)).map(|memory| memory.heartbeat)
    }

    /// Returns the forgotten nodes that aiocluster nodes still relay, with the versions that those reported.
    pub(super) fn echoes(&self) -> impl Iterator<Item = Echo<'_>> {
        self.relayed.iter().filter_map(|(id, relayed)| {
            let Relayed { max_version, last_gc_version, .. } = *relayed;
            Some(Echo { id, heartbeat: self.nodes.get(id)?.heartbeat, max_version, last_gc_version })
        })
    }

    /// Removes a node, and returns its last known run and heartbeat.
    pub(super) fn remove(&mut self, id: &NodeId) -> Option<Former> {
        let Memory { heartbeat, run, .. } = self.nodes.remove(id)?;
        self.order.cancel(id);
        self.relayed.remove(id);
        Some(Former { id: id.clone(), run, heartbeat, conflict_reported: false, incarnation: 0, ended_at: None })
    }

    /// Checks internal consistency, for `invariants`.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        let is_ordered = |id: &NodeId| self.order.get(id).is_some();
        if self.order.len() != self.nodes.len() || !self.nodes.keys().all(is_ordered) {
            return Err("the forgotten nodes in order are not those that are remembered");
        }
        if self.relayed.keys().any(|id| !self.nodes.contains_key(id)) {
            return Err("a node that is relayed is not a forgotten one");
        }
        Ok(())
    }

    /// Returns the highest counter value, so that a restore can reject one that might overflow.
    #[cfg(feature = "record")]
    pub(super) fn highest_number(&self) -> u64 {
        let of_one = |memory: &Memory| memory.heartbeat.max(u64::from(memory.beats) << 32);
        self.nodes.values().map(of_one).max().unwrap_or(0)
    }
}

impl Memory {
    fn new(env: &Env<'_>, heartbeat: u64, run: Option<Run>, last_seen: LastSeen) -> Memory {
        Memory { heartbeat, run, former: None, last_seen, beat_at: env.active, beats: 0, beats_since: env.active }
    }

    /// Returns whether the report is an old one about the previous run, rather than about a third run.
    fn is_of_former(&self, report: &NodeReport<'_>) -> bool {
        self.former.is_some_and(|(run, end)| report.run == Some(run) && report.heartbeat <= end)
    }

    /// Records a heartbeat, and returns whether enough have arrived in a row.
    fn is_back(&mut self, env: &mut Env<'_>, heartbeat: u64) -> bool {
        if heartbeat <= self.heartbeat {
            return false;
        }
        if heartbeat - self.heartbeat > HEARSAY_STEP {
            env.stats.versions_refused += 1;
            return false;
        }
        if self.beats == 0 || env.detector.is_long_after(self.beat_at, env.active) {
            (self.beats, self.beats_since) = (0, env.active);
        }
        self.beats += 1;
        self.beat_at = env.active;
        self.heartbeat = heartbeat;
        self.beats >= BEATS_TO_RETURN
    }
}
