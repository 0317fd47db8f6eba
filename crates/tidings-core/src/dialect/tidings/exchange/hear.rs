//! Applies what a peer's message says about its sender and about other nodes.
//!
//! A message may be late, and its sender may be wrong or lying. So second-hand entries count only within limits, and
//! some merely make this node ask the member itself.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::{NodeId, Run};
use crate::basics::identity::Proof;
use crate::basics::time::{LastSeen, Moment};
use crate::dialect::tidings::membership::Sender;
use crate::dialect::tidings::news::{Change, Origin};
use crate::dialect::tidings::replication::{SeenIn, VersionSource};
use crate::dialect::tidings::{MemberRef, Tidings};
use crate::knowledge::Knowledge;
use crate::members::{self, NodeReport, Peer, Provenance, ReportedVersions};
use crate::suspicion::{Accusation, Accuser, LivenessReport};
use crate::wire::tidings::{Entry, Kind, Message, Named, NodeHash, Receipt, Report, Status};

/// The results of processing a message.
#[derive(Debug, Default)]
pub(super) struct Heard {
    /// The nodes that the sender named and that are unknown here, or of which the sender has newer key-values.
    pub(in super::super) wants: Vec<NodeHash>,
    /// The immediate result for a probe that the sender requested, if there is one.
    pub(in super::super) report: Option<Report>,
    /// The receipt for the user messages that the message carried.
    pub(super) receipt: Option<Receipt>,
    /// The members under whose id the sender knows another run.
    pub(super) other_runs: Vec<NodeHash>,
    /// The nodes whose incarnation this message has already raised.
    raised: BTreeSet<NodeHash>,
}

/// An entry about a node other than its sender.
#[derive(Clone, Copy, Debug)]
struct Relayed<'a> {
    entry: &'a Entry,
    origin: Origin,
}

impl Tidings {
    /// Records a message as a sign of life of its sender, and applies what the sender says about itself. `origin`
    /// says whether the sender is news, if it is new here.
    ///
    /// Protocol: `message-counter`.
    pub(super) fn hear_sender(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        message: &Message,
        origin: Origin,
    ) {
        let known = knowledge.members.get(from.id);
        let same_run = known.filter(|peer| !peer.is_other_run(Some(message.run)));
        // A replayed or reordered message is not a sign of life.
        let is_stale = same_run.is_some_and(|peer| message.counter <= peer.pulse.heartbeat());
        if is_stale && from.proof == Proof::Presence {
            return;
        }

        let (max_version, last_gc_version) = match (&message.own, same_run) {
            (Some(own), _) => (own.max_version, own.last_gc_version),
            // Keep the known versions. During a reset, `last_gc_version` can be ahead of the versions that have arrived.
            (None, Some(peer)) => (peer.heard_version.max(peer.last_gc_version), peer.last_gc_version),
            (None, None) => (0, 0),
        };
        let report = NodeReport {
            id: from.id,
            run: Some(message.run),
            provenance: Provenance::Own(from.proof),
            written: from.lived,
            silence: Some(from.slack),
            allowance: from.slack,
            is_declared_live: true,
            heartbeat: message.counter,
            versions: ReportedVersions::complete_to(max_version, last_gc_version),
        };

        let is_new = known.is_none();
        // This node has dropped the news of a successor's key-values, which came while it was a claimant.
        let is_successor = is_new && knowledge.members.current_run(from.id.name()).is_some();
        let is_heard = self.hear_report(knowledge, at, from, from.hash, &report);
        if message.settings.if_known().is_some() {
            knowledge.members.hear_settings(from.id, message.settings, from.proof);
        }
        if !is_heard {
            return;
        }

        self.hear_busy(knowledge, at, from, message);
        self.prober(knowledge, at).hear_member_count(message.known as usize);
        if let Some(own) = &message.own {
            knowledge.members.hear_incarnation(from.id, own.incarnation, from.is_proved());
            let source = VersionSource { hash: from.hash, is_sure: from.is_proved() };
            let seen_in = if is_successor { SeenIn::Table } else { SeenIn::News };
            self.replication.note_lacking(&self.membership, knowledge, at, from.hash, source, seen_in);
        }

        self.prober(knowledge, at).hear_alive(from, MemberRef { hash: from.hash, id: from.id }, from.seen());
        if is_new && knowledge.members.is_live(from.id) {
            match origin {
                // Each member has to check a restart for itself.
                _ if is_successor => self.news.note(at, from.hash, Change::Appeared(Origin::Unasked)),
                Origin::Unasked => self.spread_join(knowledge, at, from.hash, message),
                Origin::Asked | Origin::Tree => self.news.note(at, from.hash, Change::Appeared(origin)),
            }
        }
    }

    /// Records whether the sender is busy, and which other members it has heard to be.
    fn hear_busy(&self, knowledge: &mut Knowledge, at: Moment, from: Sender<'_>, message: &Message) {
        // The ages in an opening message are too vague.
        let is_dated = matches!(message.kind, Kind::Answer | Kind::More);
        let is_peer = |member| member != self.membership.own && self.membership.table.is_live(member);
        let others = from.extras.busy_members.iter().filter(|reported| is_dated && is_peer(reported.member));
        knowledge.health.note_busy_reports(at.now, from.hash, from.extras.busy_for, from.lived, others);
    }

    /// Handles the answer to a probe. A member that had left would include its farewell, so an answer without one
    /// refutes the farewell.
    ///
    /// Protocol: `relayed-farewell`.
    pub(super) fn hear_no_farewell(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        probed: NodeHash,
        from: Sender<'_>,
        message: &Message,
    ) {
        let has_own_delta = message.delta.node_deltas.iter().any(|delta| delta.node_id == *from.id);
        let is_twin = knowledge.members.get(from.id).is_some_and(|peer| peer.is_other_run(Some(message.run)));
        // A `who` answer proves nothing: a peer that does not know this node sends only its introduction.
        if probed != from.hash || is_twin || has_own_delta || message.who || !from.is_proved() {
            return;
        }
        let (members, mut env) = knowledge.members(at);
        members.deny_farewell(&mut env, from.id, from.lived);
        members.deny_leave_report(from.id, from.lived);
    }

    /// Handles a report that a member has left, and was alive at `seen`. As with a relayed farewell, this node passes it
    /// on and asks the member.
    pub(super) fn hear_leave_report(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        member: MemberRef<'_>,
        seen: LastSeen,
    ) {
        let (members, env) = knowledge.members(at);
        if members.hear_leave_report(&env, member.id, seen)
            && let Some(peer) = members.get(member.id)
        {
            self.news.note(at, member.hash, Change::Left { above: peer.complete_version });
            self.prober(knowledge, at).probe_once(member.hash, member.id);
        }
    }

    /// Passes a report to the members. Returns whether its subject is now a member, with the reported run.
    fn hear_report(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        hash: NodeHash,
        report: &NodeReport<'_>,
    ) -> bool {
        let run_before = knowledge.members.get(report.id).and_then(Peer::run);
        let (members, mut env) = knowledge.members_reported_by(at, from.id, from.source);
        match members.position_of(report.id) {
            Some(position) => members.hear_of_peer(&mut env, position, report),
            None => {
                members.hear_of_stranger(&mut env, report);
            }
        }

        let is_known = members.get(report.id).is_some_and(|peer| !peer.is_other_run(report.run));
        if is_known && Run::differ(run_before, report.run) {
            self.detector.dismiss(hash);
        }

        // Only the callers know the origin of a new member, so `follow` must not report it.
        if knowledge.members.get(report.id).is_some() {
            self.membership.table.enter(hash, report.id);
        }
        self.follow(knowledge, at);
        if !is_known {
            self.prober(knowledge, at).hear_of_restart(report.id);
        }
        is_known
    }

    /// Processes the sender's entry about one node. Adds the node to `heard.wants` if it is named by an unknown hash,
    /// or if this node asked for the entry and lacks key-values that it shows.
    pub(super) fn hear_entry(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        entry: &Entry,
        origin: Origin,
        heard: &mut Heard,
    ) {
        let (hash, id) = match &entry.node {
            Named::Id(id) => (knowledge.hash_of(id), id.clone()),
            Named::Hash(hash) => match self.membership.id_of(knowledge, *hash) {
                Some(id) => (*hash, id.clone()),
                None => return heard.wants.push(*hash),
            },
        };

        if hash == self.membership.own {
            return self.refute(knowledge, at, from, entry, heard);
        }
        if hash == from.hash {
            self.hear_own_entry(knowledge, at, from, entry, origin);
        } else {
            let member = MemberRef { hash, id: &id };
            let is_member = self.hear_relayed_entry(knowledge, at, from, member, Relayed { entry, origin }, heard);
            if !is_member {
                return;
            }
        }

        knowledge.members.hear_last_gc(&id, entry.max_version, entry.last_gc_version);
        if origin == Origin::Asked
            && knowledge.members.get(&id).is_some_and(|peer| peer.complete_version < entry.max_version)
            && self.membership.declined_version(knowledge, at, hash).is_none()
        {
            heard.wants.push(hash);
        }
    }

    /// Processes the sender's entry about itself. The message already counts as a sign of life, but the entry may
    /// refute an accusation, and an unreachable member shows its versions only in the exchanges that it opens.
    fn hear_own_entry(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        entry: &Entry,
        origin: Origin,
    ) {
        let Sender { id, hash, .. } = from;
        if knowledge.members.get(id).is_none_or(|peer| peer.is_other_run(Some(entry.run))) {
            return;
        }

        if knowledge.members.hear_incarnation(id, entry.incarnation, from.is_proved()) {
            if let Some(known) = knowledge.members.get(id).map(Peer::liveness_report) {
                self.prober(knowledge, at).hear_liveness(MemberRef { hash, id }, known, Some(from), None);
            }
            self.news.note(at, hash, Change::Renumbered(origin));
        }

        let (members, mut env) = knowledge.members(at);
        let Some(position) = members.position_of(id) else { return };
        if from.is_proved() {
            members.correct(&mut env, position, entry.max_version);
        }
        // This needs no proof, because `last_gc_version` is accepted from relays too.
        if members.follow_gc(&mut env, position, entry.last_gc_version, entry.max_version) {
            self.news.note(at, hash, Change::Renumbered(origin));
        }

        // A seed that answers at another address than its own has no proof, but its table still sets a newcomer's goal.
        let is_believed = if from.is_proved() {
            members.raise_heard_version(id, entry.max_version)
        } else {
            !from.is_dialler && members.hear_relayed_version(&env, id, entry.max_version)
        };
        if is_believed {
            let source = VersionSource { hash, is_sure: from.is_proved() };
            self.replication.note_lacking(&self.membership, knowledge, at, hash, source, seen_in(origin));
        }
    }

    /// Processes the sender's entry about a third node. Returns whether that node is now a member, with the entry's
    /// run.
    ///
    /// Protocol: `stuck-farewell`.
    fn hear_relayed_entry(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        from: Sender<'_>,
        MemberRef { hash, id }: MemberRef<'_>,
        Relayed { entry, origin }: Relayed<'_>,
        heard: &mut Heard,
    ) -> bool {
        if matches!(entry.status, Status::Live { .. }) {
            knowledge.members.yield_remembered(id);
        }
        let was_known = knowledge.members.get(id).is_some();
        let is_outdated = self.is_outdated_by_verdict(knowledge, from, hash, entry);
        // An accusation gives only a lower bound on the silence. It does not say that the member was alive just before.
        let seen_ms = match entry.status {
            _ if is_outdated => None,
            Status::Live { seen_ms } | Status::Left { seen_ms } => Some(seen_ms),
            Status::Suspect { .. } | Status::Dead { .. } | Status::Replaced { .. } => None,
        };

        // There is no need to learn of an unknown node that is not live.
        if !was_known && !matches!(entry.status, Status::Live { .. }) {
            return false;
        }

        let report = NodeReport { is_declared_live: !was_known, ..report_of(entry, id, from, seen_ms) };
        if !self.hear_report(knowledge, at, from, hash, &report) {
            if was_known {
                heard.other_runs.push(hash);
            }
            return false;
        }

        let Some(known) = knowledge.members.get(id).map(Peer::liveness_report) else { return false };
        // One message raises an incarnation by at most one step, however often it repeats the entry.
        let may_rise = !is_outdated && !heard.raised.contains(&hash);
        let incarnation = members::capped_incarnation(known.incarnation, entry.incarnation);
        let incarnation = if may_rise { incarnation } else { incarnation.min(known.incarnation) };
        if incarnation > known.incarnation {
            heard.raised.insert(hash);
            if was_known {
                self.news.note(at, hash, Change::Renumbered(origin));
            }
        }

        let reported = if is_outdated { known } else { liveness_report_of(entry.status, incarnation, from, known) };
        let by =
            Accuser { id: from.id, strength: None, is_lone: false, port_refuses: from.extras.refusing.contains(hash) };
        let accuser = if reported.accusation == known.accusation { None } else { Some(by) };
        self.prober(knowledge, at).hear_liveness(MemberRef { hash, id }, reported, Some(from), accuser);
        if is_outdated && matches!(entry.status, Status::Live { .. }) {
            self.prober(knowledge, at).verify_disputed(MemberRef { hash, id });
        }
        if by.port_refuses && incarnation >= known.incarnation {
            self.prober(knowledge, at).hear_of_refusal(MemberRef { hash, id }, entry.status);
        }

        if knowledge.members.get(id).is_some_and(|peer| peer.complete_version < entry.max_version) {
            let seen_in = if matches!(entry.status, Status::Left { .. }) { SeenIn::Table } else { seen_in(origin) };
            let source = VersionSource { hash: from.hash, is_sure: false };
            self.replication.note_lacking(&self.membership, knowledge, at, hash, source, seen_in);
        }

        // The farewell is stuck behind key-values that do not arrive, and meanwhile this node tells newcomers that the
        // member is live.
        if let Status::Left { seen_ms } = entry.status {
            self.hear_leave_report(knowledge, at, MemberRef { hash, id }, from.instant(seen_ms));

            let lacking = self.replication.lacking.get(&hash);
            if lacking.is_some_and(|lacking| lacking.is_overdue(at.now, &knowledge.config)) {
                self.prober(knowledge, at).begin_probing(hash, at.now, false);
            }
            // Otherwise the grace period would begin here only with the probes, long after the member has left.
            let ended_by = known.seen.plus(knowledge.config.longest_farewell()).instant();
            self.prober(knowledge, at).backdate_probing(hash, ended_by);
        }

        if !was_known {
            self.news.note(at, hash, Change::Appeared(origin));
        }
        true
    }

    /// Returns whether the sign of life in `entry` must not overturn a verdict: it is too old, or the member has left
    /// since.
    ///
    /// Protocol: `stay-dead`.
    fn is_outdated_by_verdict(&self, knowledge: &Knowledge, from: Sender<'_>, hash: NodeHash, entry: &Entry) -> bool {
        if !self.detector.has_verdict(hash) {
            return false;
        }
        let Some(peer) = self.membership.peer(knowledge, hash) else { return false };
        if peer.run() != Some(entry.run) {
            return false;
        }

        match entry.status {
            Status::Live { seen_ms } => {
                entry.incarnation <= peer.incarnation
                    && self.detector.predates_verdict(hash, from.instant(seen_ms), knowledge.config.gossip_interval)
            }
            Status::Left { .. } => true,
            Status::Suspect { .. } | Status::Dead { .. } | Status::Replaced { .. } => false,
        }
    }

    /// Handles a peer's entry about this node's id. One of another run reports a namesake. Otherwise it shows which
    /// writes the peer holds. If it accuses the current incarnation or shows a higher one, the incarnation rises, once
    /// per message. After a rise or any accusation, this node spreads its own entry.
    ///
    /// Protocol: `self-correction`, `refutation`.
    fn refute(&mut self, knowledge: &mut Knowledge, at: Moment, from: Sender<'_>, entry: &Entry, heard: &mut Heard) {
        let own_id = knowledge.config.node_id.clone();
        let report = report_of(entry, &own_id, from, Some(0));
        if entry.run != knowledge.run {
            let (members, mut env) = knowledge.members(at);
            return members.hear_of_namesake(&mut env, &report);
        }

        knowledge.hear_own_held(at, from.id, &report, false);

        let is_accused = !matches!(entry.status, Status::Live { .. } | Status::Left { .. });
        let own = knowledge.own.incarnation;
        let must_rise = entry.incarnation > own || (is_accused && entry.incarnation == own);
        if must_rise && heard.raised.insert(self.membership.own) {
            knowledge.own.incarnation = members::capped_incarnation(own, entry.incarnation) + 1;
        } else if !is_accused {
            return;
        }
        self.membership.count_own(knowledge);
        self.news.note(at, self.membership.own, Change::OwnRefutation);
    }
}

/// Returns where an entry of this origin was seen.
fn seen_in(origin: Origin) -> SeenIn {
    match origin {
        Origin::Unasked | Origin::Tree => SeenIn::News,
        Origin::Asked => SeenIn::Table,
    }
}

/// Returns the `known` liveness report of a member, with the status and incarnation that `from` reports.
fn liveness_report_of(status: Status, incarnation: u64, from: Sender<'_>, known: LivenessReport) -> LivenessReport {
    match status {
        Status::Live { seen_ms } => LivenessReport { incarnation, seen: from.instant(seen_ms), ..known },
        // The member has already refuted this entry. Peers see that from its incarnation when they compare tables.
        _ if incarnation < known.incarnation => known,
        Status::Suspect { silent_ms, failed_ms } | Status::Dead { silent_ms, failed_ms } => {
            let accusation = Accusation::new(incarnation, from.instant(silent_ms), from.instant(failed_ms));
            LivenessReport { incarnation, accusation: Some(accusation), ..known }
        }
        Status::Replaced { silent_ms } => {
            let replaced_at = from.instant(silent_ms);
            let accusation = Accusation::new(incarnation, replaced_at, replaced_at);
            LivenessReport { incarnation, accusation: Some(accusation), replaced: Some(incarnation), ..known }
        }
        Status::Left { .. } => LivenessReport { incarnation, ..known },
    }
}

/// Converts the entry of `from` about the node `id` to a report. `seen_ms` is the age of that node's last sign of life.
pub(super) fn report_of<'a>(entry: &Entry, id: &'a NodeId, from: Sender<'_>, seen_ms: Option<u64>) -> NodeReport<'a> {
    NodeReport {
        id,
        run: Some(entry.run),
        provenance: Provenance::Relay,
        written: from.lived,
        silence: seen_ms.map(|seen_ms| Duration::from_millis(seen_ms).saturating_add(from.transit)),
        allowance: from.transit,
        is_declared_live: false,
        heartbeat: 0,
        versions: ReportedVersions::complete_to(entry.max_version, entry.last_gc_version),
    }
}
