//! Resolves conflicts between processes that use the same name, and refuses a name that belongs to another certificate.
//! Also lists the nodes that a round of the aiocluster dialect should ask directly, even those without a conflict.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::compact;
use crate::basics::id::{Address, NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::time::Instant;
use crate::members::claimant::Claimant;
use crate::members::conflict::Conflict;
use crate::members::ended::{EndedRun, RunId};
use crate::members::hear::is_reported_ended;
use crate::members::peer::Finding;
use crate::members::precedence::{History, Provenance, Ruling, is_dated_since, is_later, rule, weigh};
use crate::members::{Env, Members, NodeReport, Peer};
use crate::status::event::EventKind;
use crate::status::snapshot::Liveness;
use crate::suspicion::PhiDetector;

/// The reason to ask a node directly.
#[derive(Clone, Copy, Debug)]
pub(crate) enum VerifyReason {
    /// It is an unproved claimant, one of the two runs in a conflict, or the subject of implausible second-hand
    /// reports.
    Claim,
    /// It has answered before and will soon be declared dead.
    Silence,
    /// Its relayed farewell will soon be believed.
    Farewell,
}

/// The outcome of weighing the current run against its claimant.
struct Contest {
    /// Whether both keep running.
    is_conflict: bool,
    /// The claimant, if it replaces the current run.
    winner: Option<Box<Claimant>>,
}

impl Peer {
    /// Weighs the current run `id` against its claimant, if it has one, and reports any conflict. A claimant that wins
    /// is taken out of this record, and the caller must install it.
    fn contest(&mut self, env: &mut Env<'_>, id: &NodeId) -> Option<Contest> {
        let mut claimant = self.take_claimant()?;

        let standing = self.standing(id, env);
        let other = claimant.standing(env);
        let has_stayed_alive = claimant.has_stayed_alive(env);
        let both_stayed_alive =
            has_stayed_alive && self.is_alive(env) && self.pulse.has_stayed_alive_since(claimant.since, env);
        let is_by_verdict = claimant.pulse.is_by_verdict();
        let history = History {
            was_replaced: claimant.was_replaced,
            is_successor_expected: self.liveness_report().is_replaced()
                || (!is_by_verdict && self.liveness() == Liveness::Live),
            is_by_verdict,
            has_stayed_alive,
            both_stayed_alive,
            is_conflict_known: claimant.conflict_reported,
            has_majority: claimant.has_majority(is_later(other, standing)),
            is_suspect_under_key: self.is_suspect_under_key(env),
            believes_callers: env.has_key && env.saves_cpu,
        };
        let other = weigh(standing, other, history);
        let ruling = rule(standing, other, history);

        let is_seen_twice = history.was_replaced && standing.beats && other.proof > Some(Proof::Presence);
        let is_conflict = both_stayed_alive || is_seen_twice;
        claimant.conflict_reported &= claimant.is_alive(env) || other.proof.is_some();
        if is_conflict && !claimant.conflict_reported {
            claimant.conflict_reported = true;
            env.emit(EventKind::NodeConflict { node: id.clone(), other: claimant.id.clone() });
        }

        if ruling == Ruling::Yields {
            return Some(Contest { is_conflict, winner: Some(claimant) });
        }
        self.cold_mut().claimant = Some(claimant);
        Some(Contest { is_conflict, winner: None })
    }

    /// See [`History::is_suspect_under_key`].
    pub(super) fn is_suspect_under_key(&self, env: &Env<'_>) -> bool {
        env.has_key && self.liveness_report().standing().is_some()
    }

    /// Returns the reason to dial this member out of turn, if there is one.
    fn question(&self, active: Instant, detector: &PhiDetector, is_in_conflict: bool) -> Option<VerifyReason> {
        let may_leave = self.has_doubtful_farewell();
        if (may_leave || self.has_proved_itself()) && self.is_overdue(active, detector) {
            Some(if may_leave { VerifyReason::Farewell } else { VerifyReason::Silence })
        } else if self.is_doubted || is_in_conflict {
            Some(VerifyReason::Claim)
        } else {
            None
        }
    }
}

impl Members {
    /// Handles a report about a run that does not hold its name. Returns whether the run has become the current run.
    pub(super) fn hear_of_claimant(&mut self, env: &mut Env<'_>, position: usize, report: &NodeReport<'_>) -> bool {
        // Count two visits: to the current run and to the claimant.
        env.stats.work.visit(2);

        let Some((_, peer)) = self.peers.at(position) else { return false };
        let is_reported = |run: &&RunId| run.id == *report.id && !Run::differ(run.run, report.run);
        let replaced = peer.predecessor().filter(is_reported).and_then(|run| self.ended.get(run));
        let is_old_news = replaced.is_some_and(|run| !report.is_news(run.heartbeat, peer.pulse.last_seen()))
            || self.ended.is_old_news(report);
        let was_replaced = replaced.is_some();
        let conflict_reported = replaced.is_some_and(EndedRun::was_conflict_reported);
        let last_heartbeat = replaced.map(|run| run.heartbeat).or_else(|| self.ended.heartbeat_of(report));

        let is_heard = self.change(position, |id, peer| {
            let is_same_process = report.run.is_some() && report.run == peer.run();
            // A delayed report about the current run itself, under the id that it had before it moved.
            if is_same_process && report.id.generation_id() < id.generation_id() {
                // The current run's versions are the same under both ids. A joining node must learn them, or it would
                // count as synced too early.
                if report.provenance == Provenance::Relay {
                    peer.hear_version(env, report);
                }
                env.stats.departed_ignored += 1;
                return false;
            }

            // A report about the current run's own process needs no date: its generation rises with each move, which
            // orders its ids.
            let is_recent = is_same_process || is_dated_since(env, report, peer.pulse.first_heard());
            match peer.claimant_mut() {
                Some(claimant) if claimant.is(report) => claimant.hear(env, report, is_recent),
                Some(claimant) if !claimant.goes_on_as(report) && !claimant.gives_way(env, report.provenance) => {
                    return false;
                }
                _ if is_reported_ended(env, report) || is_old_news => {
                    env.stats.departed_ignored += 1;
                    return false;
                }
                _ => {
                    let report = report.with_at_least(last_heartbeat);
                    let claimant = Claimant::new(env, &report, is_recent, was_replaced, conflict_reported);
                    peer.cold_mut().claimant = Some(Box::new(claimant));
                }
            }
            true
        });
        is_heard == Some(true) && self.settle(env, position)
    }

    /// Decides whether the claimant of the node at `position` replaces it, and reports any conflict. Returns whether
    /// the current run was replaced.
    pub(super) fn settle(&mut self, env: &mut Env<'_>, position: usize) -> bool {
        let contest = self.change(position, |id, peer| Some((id.clone(), peer.contest(env, id)?)));
        let Some((id, Contest { is_conflict, winner })) = contest.flatten() else { return false };
        if is_conflict {
            self.conflicts.insert(id);
        }
        let Some(winner) = winner else {
            self.note(env, position);
            return false;
        };
        self.take_over(env, position, *winner);
        true
    }

    /// Replaces the node at `position` with its claimant. If that is the same process at a new address, it keeps its
    /// key-values; any other run starts with none.
    fn take_over(&mut self, env: &mut Env<'_>, position: usize, claimant: Claimant) {
        // A replaced run can no longer confirm that it has left. Believe the report now, or its leave would look like a
        // crash.
        self.change(position, |id, old| {
            let is_said_to_leave = old.has_doubtful_farewell() || old.leave_report(env.config).is_some();
            if is_said_to_leave && !claimant.is_moved(id, old.run()) {
                old.conclude(env, id, Finding::Left);
            }
        });
        let Some((old_id, old)) = self.peers.at(position) else { return };

        let old_id = old_id.clone();
        let new_id = claimant.id.clone();
        let has_moved = claimant.is_moved(&old_id, old.run());
        let old_run = RunId { id: old_id.clone(), run: old.run() };
        let ended = old.replaced_by(env, &claimant);
        let successor = if has_moved {
            Peer::moved(env, &claimant, old_run, old)
        } else {
            Peer::succeeding(env, claimant, old_run, self.no_state.clone())
        };

        let is_conflict = self.conflicts.contains(&old_id);
        let Some((_, old)) = self.replace(env, position, new_id.clone(), successor) else { return };
        if is_conflict {
            self.conflicts.insert(new_id.clone());
        }
        self.ended.replace(env, &old_id, &old, ended, &new_id);

        let former_source = self.unproven.remove(position);
        if self.peers.at(position).is_some_and(|(_, successor)| !successor.was_live()) {
            let source = if has_moved { former_source.unwrap_or(env.source) } else { env.source };
            self.unproven.insert(source, old.spoke, position);
        }

        match old.liveness() {
            _ if has_moved && (old.was_live() || old.keys_reported) => {
                // The suspicion applied to the old address.
                if old.shown() == Liveness::Suspect {
                    env.emit(EventKind::NodeRecovered { node: old_id.clone() });
                }
                env.emit(EventKind::NodeMoved { old: old_id, new: new_id })
            }
            Liveness::Live => env.emit(EventKind::NodeRestarted { old: old_id, new: new_id }),
            _ if old.was_live() || old.keys_reported => env.emit(EventKind::NodeForgotten { node: old_id }),
            _ => {}
        }
        self.refresh(env, position);
    }

    /// Handles a report about another process with this node's own name. Locally, this node always keeps the name,
    /// whatever others say. Emits `NodeConflict` if both keep running.
    pub(crate) fn hear_of_namesake(&mut self, env: &mut Env<'_>, report: &NodeReport<'_>) {
        match &mut self.namesake {
            Some(namesake) if namesake.is(report) => namesake.hear(env, report, true),
            Some(namesake) if !namesake.gives_way(env, report.provenance) => return,
            _ if is_reported_ended(env, report) => {
                env.stats.departed_ignored += 1;
                return;
            }
            slot => *slot = Some(Box::new(Claimant::new(env, report, true, false, false))),
        }
        self.settle_namesake(env);
    }

    /// Emits `NodeConflict` once if another process with this node's name keeps running, and drops its record when it
    /// has long been silent.
    pub(super) fn settle_namesake(&mut self, env: &mut Env<'_>) {
        let Some(namesake) = &mut self.namesake else { return };
        namesake.conflict_reported &= namesake.is_alive(env);
        if namesake.has_stayed_alive(env) && !namesake.conflict_reported {
            namesake.conflict_reported = true;
            env.emit(EventKind::NodeConflict { node: env.config.node_id.clone(), other: namesake.id.clone() });
        }
        if namesake.is_spent(env) {
            self.namesake = None;
        }
    }

    /// Returns the names that two running processes use, this node's own first. Each entry has the current run, the
    /// claimant and the duration of the conflict.
    pub(crate) fn conflicts<'a>(&'a self, own: &'a NodeId, active: Instant) -> impl Iterator<Item = Conflict> {
        let with_namesake = self.namesake.as_deref().map(|namesake| (own, namesake));
        let of_others = self.conflicts.iter().filter_map(|id| Some((id, self.peers.get(id)?.claimant()?)));
        let all = with_namesake.into_iter().chain(of_others).filter(|(_, claimant)| claimant.conflict_reported);
        all.map(move |(current, claimant)| Conflict {
            node: current.clone(),
            other: claimant.id.clone(),
            active_for: active.saturating_duration_since(claimant.since),
        })
    }

    /// Returns the `tls_name` that owns `id`'s name, if `id` has a different one or none. Counts the refusal and
    /// reports it to the user.
    pub(crate) fn refuses_name(&mut self, env: &mut Env<'_>, id: &NodeId) -> Option<String> {
        let binding = self.bindings.refuses(id)?;
        env.stats.names_refused += 1;
        if binding.notice_other(env.now) {
            env.emit(EventKind::NameRefused { node: binding.owner.clone(), other: id.clone() });
        }
        binding.owner.tls_name().map(String::from)
    }

    /// Returns the node to whose certificate the name of `id` is bound, if it is.
    pub(crate) fn owner_of_name(&self, id: &NodeId) -> Option<&NodeId> {
        self.bindings.owner(id.name())
    }

    /// Binds a node's name to the certificate that it has shown.
    pub(crate) fn bind(&mut self, id: &NodeId, max: usize) {
        self.bindings.bind(id, max);
    }

    /// If the table of bindings is full, releases the names that belong to neither a member nor a forgotten node.
    pub(super) fn free_names(&mut self, env: &Env<'_>) {
        if self.bindings.len() < env.config.limits.max_nodes {
            return;
        }
        let forgotten: BTreeSet<&str> = compact::collect(self.ended.forgotten_names());
        self.bindings.retain(|name| self.peers.current_run(name.as_bytes()).is_some() || forgotten.contains(name));
    }

    /// Records `member`'s votes: for each name in conflict, the run that it lists as the current run in `listed`.
    pub(crate) fn take_votes<'a>(&mut self, member: &NodeId, listed: impl Iterator<Item = &'a NodeId>) {
        const MAX_CONFLICTS_SCANNED: usize = 8;
        let currents =
            self.conflicts.iter().take(MAX_CONFLICTS_SCANNED).filter(|current| current.name() != member.name());
        let mut votes: Vec<(NodeId, Option<&NodeId>)> = currents.map(|current| (current.clone(), None)).collect();
        if votes.is_empty() {
            return;
        }

        for id in listed {
            for (current, shown) in &mut votes {
                // A name's current run is listed before its claimant.
                if shown.is_none() && id.name() == current.name() {
                    *shown = Some(id);
                }
            }
        }

        for (current, shown) in votes {
            self.change_by_id(&current, |peer| {
                if let (Some(claimant), Some(shown)) = (peer.claimant_mut(), shown) {
                    claimant.vote(member, *shown == claimant.id);
                }
            });
        }
    }

    /// Returns the addresses to dial for a first-hand answer, and why.
    pub(crate) fn in_question(
        &self,
        active: Instant,
        detector: PhiDetector,
        max_interval: Duration,
    ) -> impl Iterator<Item = (&Address, VerifyReason)> {
        self.peers.iter().flat_map(move |(id, peer)| {
            let claimant = peer.claimant();
            let claimant = claimant.filter(|claimant| claimant.is_worth_asking(active, max_interval));
            let is_in_conflict = claimant.is_some_and(|claimant| claimant.conflict_reported);
            let question = peer.question(active, &detector, is_in_conflict);
            let claimant = claimant.map(|claimant| (claimant.id.gossip_advertise_addr(), VerifyReason::Claim));
            claimant.into_iter().chain(question.map(|question| (id.gossip_advertise_addr(), question)))
        })
    }

    /// Returns whether `id` is a live member.
    pub(crate) fn is_live(&self, id: &NodeId) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.liveness() == Liveness::Live)
    }
}
