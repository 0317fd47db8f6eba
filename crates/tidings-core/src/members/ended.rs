//! The runs that have ended: replaced by another run of their name, or forgotten. Old reports must not bring them back.
//!
//! Protocol: `stay-forgotten`.

use alloc::collections::BTreeMap;

use crate::basics::id::{NodeId, Run};
use crate::basics::time::{Instant, LastSeen, Timers};
use crate::config::limits::SECOND_HAND_STEP;
use crate::members::precedence::Provenance;
use crate::members::{Env, NodeReport, Peer};

/// The number of consecutive heartbeats that bring a forgotten node back. A single one proves nothing.
pub(super) const BEATS_TO_RETURN: u32 = 3;

/// The table of ended runs.
///
/// A member's predecessor stays until the member is replaced or forgotten. It then counts as forgotten itself, unless
/// it shares its id with a later run. A forgotten id stays while there is capacity and a peer might still report it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct EndedRuns {
    /// At most two rows share an id: the forgotten run, and the one that it had replaced.
    rows: BTreeMap<RunId, EndedRun>,
    /// When each id was forgotten (in active time). The oldest are evicted first.
    order: Timers<NodeId>,
    /// The forgotten nodes that aiocluster nodes have recently relayed, so that a digest need not scan all of them.
    relayed: BTreeMap<NodeId, Relayed>,
}

/// Identifies one run of a node. aiocluster nodes have no run numbers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct RunId {
    pub(crate) id: NodeId,
    pub(crate) run: Option<Run>,
}

/// What is remembered of an ended run.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct EndedRun {
    pub(super) heartbeat: u64,
    pub(crate) incarnation: u64,
    /// When its successor proved itself, or else when it last failed to answer. `None` if other nodes need not be told.
    pub(crate) replaced_at: Option<Instant>,
    fate: Fate,
}

/// What has become of an ended run.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Fate {
    /// A member has replaced the run, or a forgotten run of the same id had.
    Replaced {
        conflict_reported: bool,
    },
    Forgotten(Signs),
}

/// The versions that an aiocluster node last relayed for a forgotten node, and when (in active time).
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Relayed {
    at: Instant,
    max_version: u64,
    last_gc_version: u64,
}

/// The signs of life of a forgotten run, which decide whether it is back.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Signs {
    /// The latest sign of life from any source.
    last_seen: LastSeen,
    /// When the heartbeat last rose (in active time). `beats` counts the consecutive rises since `beats_since`.
    beat_at: Instant,
    beats: u32,
    beats_since: Instant,
}

/// A node that is no longer listed, as digests for aiocluster nodes show it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnlistedNode<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) heartbeat: u64,
    pub(crate) max_version: u64,
    pub(crate) last_gc_version: u64,
}

impl EndedRuns {
    pub(super) fn get(&self, run: &RunId) -> Option<&EndedRun> {
        self.rows.get(run)
    }

    /// Returns the rows from the first one of `id` on.
    fn rows_from(&self, id: &NodeId) -> impl Iterator<Item = (&RunId, &EndedRun)> {
        self.rows.range(RunId { id: id.clone(), run: None }..)
    }

    fn rows_of(&self, id: &NodeId) -> impl Iterator<Item = (&RunId, &EndedRun)> {
        self.rows_from(id).take_while(move |(of, _)| of.id == *id)
    }

    /// Returns the run number, the last heartbeat and the signs of life of a forgotten node.
    fn forgotten(&self, id: &NodeId) -> Option<(Option<Run>, u64, Signs)> {
        self.rows_of(id).find_map(|(of, row)| Some((of.run, row.heartbeat, row.signs()?)))
    }

    /// Updates the heartbeat and the signs of life of a forgotten run.
    fn update(&mut self, of: &RunId, heartbeat: u64, signs: Signs) {
        if let Some(row) = self.rows.get_mut(of) {
            row.heartbeat = heartbeat;
            row.fate = Fate::Forgotten(signs);
        }
    }

    pub(super) fn forgotten_len(&self) -> usize {
        self.order.len()
    }

    pub(super) fn is_forgotten(&self, id: &NodeId) -> bool {
        self.order.get(id).is_some()
    }

    pub(super) fn forgotten_names(&self) -> impl Iterator<Item = &str> {
        self.order.iter().map(|(_, id)| id.name())
    }

    /// Records that the member `id` was replaced by a run with the id `successor`. The member's own predecessor is
    /// forgotten.
    pub(super) fn replace(&mut self, env: &Env<'_>, id: &NodeId, peer: &Peer, row: EndedRun, successor: &NodeId) {
        match peer.predecessor() {
            Some(earlier) if earlier.id != *id && earlier.id != *successor => self.forget_replaced(env, earlier),
            _ => self.discard_predecessor(peer),
        }
        self.remove(successor);
        self.rows.insert(RunId { id: id.clone(), run: peer.run() }, row);
    }

    /// Records a member that is being forgotten, and forgets its predecessor too. Otherwise old reports about that run
    /// would find the name free.
    pub(super) fn forget(&mut self, env: &Env<'_>, id: NodeId, peer: &Peer) {
        if let Some(earlier) = peer.predecessor().filter(|earlier| earlier.id != id) {
            self.forget_replaced(env, earlier);
        }
        let row = EndedRun::forgotten(env, peer.pulse.heartbeat(), peer.pulse.last_seen());
        self.insert_forgotten(env, RunId { id: id.clone(), run: peer.run() }, row);
        if let Some(at) = peer.relayed_at() {
            let max_version = peer.heard_version.max(peer.complete_version);
            self.relayed.insert(id, Relayed { at, max_version, last_gc_version: peer.last_gc_version });
        }
    }

    /// Turns a replaced run into a forgotten one, which counts as last seen now.
    fn forget_replaced(&mut self, env: &Env<'_>, run: &RunId) {
        if let Some(row) = self.rows.remove(run) {
            let fate = Fate::Forgotten(Signs::new(env, LastSeen::at(env.now)));
            self.insert_forgotten(env, run.clone(), EndedRun { fate, ..row });
        }
    }

    /// Drops the predecessor of a member that is gone.
    pub(super) fn discard_predecessor(&mut self, peer: &Peer) {
        if let Some(earlier) = peer.predecessor() {
            self.rows.remove(earlier);
        }
    }

    /// Handles a forgotten id that becomes a member again, as `run`. If another run was forgotten, that one becomes the
    /// member's predecessor, and is returned.
    pub(super) fn readmit(&mut self, id: &NodeId, run: Option<Run>) -> Option<RunId> {
        let (earlier, heartbeat, _) = self.forgotten(id)?;
        self.remove(id);
        if !Run::differ(earlier, run) {
            return None;
        }
        let predecessor = RunId { id: id.clone(), run: earlier };
        self.rows.insert(predecessor.clone(), EndedRun::replaced(heartbeat, 0, None, false));
        Some(predecessor)
    }

    /// Records that a forgotten node will have ended by `end`, so that no earlier sign of life brings it back. A
    /// leaving node still talks to others after its farewell has arrived here.
    pub(super) fn note_end(&mut self, id: &NodeId, end: Instant) {
        if let Some((run, heartbeat, signs)) = self.forgotten(id) {
            let last_seen = signs.last_seen.max(LastSeen::at(end));
            self.update(&RunId { id: id.clone(), run }, heartbeat, Signs { last_seen, ..signs });
        }
    }

    /// Inserts a forgotten run, evicting the oldest if there is no capacity.
    fn insert_forgotten(&mut self, env: &Env<'_>, run: RunId, row: EndedRun) {
        while !self.has_capacity(env) {
            let Some((_, oldest)) = self.order.first().cloned() else { break };
            self.remove(&oldest);
        }
        self.order.set(run.id.clone(), env.active);
        self.rows.insert(run, row);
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
    pub(super) fn decide_return(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) -> bool {
        let Some((run, heartbeat, mut signs)) = self.forgotten(report.id) else {
            let is_welcome = matches!(report.provenance, Provenance::Own(_)) || !self.has_later(report.id);
            if !is_welcome {
                env.stats.forgotten_ignored += 1;
            }
            if !is_welcome && self.has_capacity(env) {
                let row = EndedRun::forgotten(env, report.heartbeat, LastSeen::at(env.now));
                self.insert_forgotten(env, RunId { id: report.id.clone(), run: report.run }, row);
            }
            return is_welcome;
        };

        let is_other_run = Run::differ(run, report.run) && !self.is_of_replaced(report);
        // The last packets of a node that has left may arrive after it was forgotten.
        let is_leaving = signs.last_seen > LastSeen::at(env.now);
        // Even the node's own message may be old, if it waited while this process was paused.
        let says_so = matches!(report.provenance, Provenance::Own(_))
            && report.is_news(heartbeat, signs.last_seen)
            && !is_leaving;
        let has_returned = is_other_run || says_so || report.lived_after(self.presumed_end(env, report.id, signs));

        let is_beat = !has_returned && signs.count_beat(env, report.heartbeat.saturating_sub(heartbeat));
        if is_leaving {
            // Its heartbeat rises with each of those packets.
            signs.beats = 0;
        }
        if is_beat {
            self.update(&RunId { id: report.id.clone(), run }, report.heartbeat, signs);
        }
        let has_beaten = is_beat && signs.beats >= BEATS_TO_RETURN;
        let has_gone_on = env.detector.is_long_after(signs.beats_since, env.active);
        let is_back = has_returned || (has_beaten && (has_gone_on || !self.has_later(report.id)));
        env.stats.forgotten_ignored += u64::from(!is_back);

        if report.provenance == Provenance::UnmarkedRelay {
            let (max_version, last_gc_version) = (report.versions.max, report.versions.last_gc);
            self.relayed.insert(report.id.clone(), Relayed { at: env.active, max_version, last_gc_version });
        }
        is_back
    }

    /// Returns whether another node can be remembered without evicting one.
    pub(super) fn has_capacity(&self, env: &Env<'_>) -> bool {
        self.forgotten_len() < env.config.limits.max_forgotten_nodes
    }

    /// Returns the instant after which a forgotten run must have been seen to return by second-hand reports: its last
    /// sign of life, or the time when a later generation was forgotten. It may have run unnoticed until that generation
    /// began.
    fn presumed_end(&self, env: &Env<'_>, id: &NodeId, signs: Signs) -> LastSeen {
        let Some(forgotten_at) = self.later(id).and_then(|later| self.order.get(later)) else { return signs.last_seen };
        signs.last_seen.max(LastSeen::reported(env.now, env.active.saturating_duration_since(forgotten_at)))
    }

    /// Returns whether a later generation of `id`'s name is among the forgotten runs.
    pub(super) fn has_later(&self, id: &NodeId) -> bool {
        self.later(id).is_some()
    }

    /// Returns the next later generation of `id`'s name among the forgotten runs.
    fn later(&self, id: &NodeId) -> Option<&NodeId> {
        // Few ids share a generation (they differ in address, say), so a short scan is enough.
        const MAX_SCANNED: usize = 4;
        let of_name = self.rows_from(id).take_while(|(other, _)| other.id.name() == id.name());
        let forgotten = of_name.filter(|(other, row)| other.id != *id && row.signs().is_some());
        forgotten.take(MAX_SCANNED).map(|(other, _)| &other.id).find(|other| other.generation_id() > id.generation_id())
    }

    /// Returns whether the report says nothing newer than what was known when the node was forgotten.
    pub(super) fn is_old_news(&self, report: &NodeReport<'_>) -> bool {
        self.forgotten(report.id).is_some_and(|(run, heartbeat, signs)| {
            let is_of_run = !Run::differ(run, report.run);
            (is_of_run && !report.is_news(heartbeat, signs.last_seen)) || self.is_of_replaced(report)
        })
    }

    /// Returns whether the report is an old one about a replaced run.
    fn is_of_replaced(&self, report: &NodeReport<'_>) -> bool {
        let row = self.get(&RunId { id: report.id.clone(), run: report.run });
        row.is_some_and(|row| row.signs().is_none() && report.heartbeat <= row.heartbeat)
    }

    /// Returns the last heartbeat of the reported run, if that run was forgotten.
    pub(super) fn heartbeat_of(&self, report: &NodeReport<'_>) -> Option<u64> {
        let (run, heartbeat, _) = self.forgotten(report.id)?;
        if Run::differ(run, report.run) { None } else { Some(heartbeat) }
    }

    /// Returns the forgotten nodes that aiocluster nodes still relay, with the versions that those reported.
    pub(super) fn unlisted_nodes(&self) -> impl Iterator<Item = UnlistedNode<'_>> {
        self.relayed.iter().filter_map(|(id, relayed)| {
            let Relayed { max_version, last_gc_version, .. } = *relayed;
            let (_, heartbeat, _) = self.forgotten(id)?;
            Some(UnlistedNode { id, heartbeat, max_version, last_gc_version })
        })
    }

    /// Removes all runs of an id.
    fn remove(&mut self, id: &NodeId) {
        while let Some(run) = self.first_of(id) {
            self.rows.remove(&run);
        }
        self.order.cancel(id);
        self.relayed.remove(id);
    }

    fn first_of(&self, id: &NodeId) -> Option<RunId> {
        self.rows_of(id).next().map(|(run, _)| run.clone())
    }

    /// Checks the table against its indexes and against the members' `predecessors`, for `invariants`.
    pub(super) fn check<'a>(&self, predecessors: impl Iterator<Item = &'a RunId>) -> Result<(), &'static str> {
        let forgotten = self.rows.values().filter(|row| row.signs().is_some()).count();
        if self.order.len() != forgotten || self.order.iter().any(|(_, id)| self.forgotten(id).is_none()) {
            return Err("the ordered index of forgotten nodes does not match their rows");
        }
        if self.relayed.keys().any(|id| !self.is_forgotten(id)) {
            return Err("a node is marked as relayed but is not forgotten");
        }

        let mut unclaimed = self.rows.keys().filter(|run| !self.is_forgotten(&run.id)).count();
        for run in predecessors {
            if self.get(run).is_none() || self.is_forgotten(&run.id) {
                return Err("a member's predecessor is not among the replaced runs");
            }
            unclaimed = unclaimed.saturating_sub(1);
        }
        if unclaimed == 0 { Ok(()) } else { Err("an ended run is neither forgotten nor a member's predecessor") }
    }

    /// Returns the highest counter value, so that a restore can reject one that might overflow.
    #[cfg(feature = "record")]
    pub(super) fn highest_number(&self) -> u64 {
        let of_one = |row: &EndedRun| row.heartbeat.max(row.signs().map_or(0, |signs| u64::from(signs.beats) << 32));
        self.rows.values().map(of_one).max().unwrap_or(0)
    }
}

impl EndedRun {
    pub(super) fn replaced(heartbeat: u64, incarnation: u64, at: Option<Instant>, conflict_reported: bool) -> EndedRun {
        EndedRun { heartbeat, incarnation, replaced_at: at, fate: Fate::Replaced { conflict_reported } }
    }

    fn forgotten(env: &Env<'_>, heartbeat: u64, last_seen: LastSeen) -> EndedRun {
        EndedRun { heartbeat, incarnation: 0, replaced_at: None, fate: Fate::Forgotten(Signs::new(env, last_seen)) }
    }

    /// Returns whether users were told of a conflict between the run and its successor.
    pub(super) fn was_conflict_reported(&self) -> bool {
        matches!(self.fate, Fate::Replaced { conflict_reported: true })
    }

    /// Returns the signs of life, if the run is forgotten.
    fn signs(&self) -> Option<Signs> {
        match self.fate {
            Fate::Forgotten(signs) => Some(signs),
            Fate::Replaced { .. } => None,
        }
    }
}

impl Signs {
    fn new(env: &Env<'_>, last_seen: LastSeen) -> Signs {
        Signs { last_seen, beat_at: env.active, beats: 0, beats_since: env.active }
    }

    /// Counts a heartbeat that is `ahead` of the remembered one. Returns whether it is new and plausible.
    fn count_beat(&mut self, env: &mut Env<'_>, ahead: u64) -> bool {
        if ahead == 0 {
            return false;
        }
        if ahead > SECOND_HAND_STEP {
            env.stats.versions_refused += 1;
            return false;
        }
        if self.beats == 0 || env.detector.is_long_after(self.beat_at, env.active) {
            self.beats = 0;
            self.beats_since = env.active;
        }
        self.beats += 1;
        self.beat_at = env.active;
        true
    }
}
