//! Detects a killed process sooner than a silent host: the operating system closes its connections and refuses new
//! ones.
//!
//! A firewall or a proxy can do the same for a live member. But that member still calls its *watcher* in each round:
//! the next member in hash order, which keeps a connection to it. So only the watcher may start an early verdict, and
//! only once for each connection that ends. The watcher accuses the member when several nodes are refused, and declares
//! it dead if no call arrives. Other nodes follow that verdict if their own dial is refused too. *Witnesses* dial at
//! once, and *bystanders* only after the time to refute, so that a false accusation costs a live member few dials.
//!
//! All of this only brings forward the [verdict](super::verdict) that silence alone would bring.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::time::{Instant, LastSeen};
use crate::dialect::tidings::{MemberRef, news::Change};
use crate::exchange::{Priority, Purpose};
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::pacer::Dial;
use crate::suspicion::{Account, Accusation};
use crate::wire::tidings::{NodeHash, Status};

use super::Prober;
use super::case::{BATCH, Case};
use super::doubt::{Input, Role};
use super::doubts::Timer;
use super::verdict::time_to_refute;

/// The number of other nodes that must be refused before the watcher accuses. If fewer answer, all of them must be.
const CONFIRMATIONS: usize = 4;

/// The approximate number of nodes that dial an accused member, whatever the size of the cluster.
const WITNESSES: usize = 100;

/// A member calls its first reachable successor in hash order, which is nearly always among this many.
const LIKELY_SUCCESSORS: usize = 3;

/// If more members than this do not answer, their cases need the whole probe budget.
const MAX_CASES: usize = 8;

/// The end of the connection to the watched member.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Hangup {
    pub(super) member: NodeHash,
    pub(super) at: Instant,
    /// The other nodes that the member has refused since.
    confirmed_by: BTreeSet<NodeHash>,
}

impl Prober<'_> {
    /// Handles the end of the connection that was kept to a member.
    pub(crate) fn hung_up(&mut self, member: NodeHash) {
        self.note_hangup(member);
        self.open_case(member, self.at.now, false);
        self.call_orphan(member);
    }

    /// Calls the first of this node's predecessors that is not in doubt, if `watcher` is among those in between. Nobody
    /// sees the hangup of a member that is killed together with its watcher.
    ///
    /// Protocol: `orphan-call`.
    pub(super) fn call_orphan(&mut self, watcher: NodeHash) {
        let mut predecessors = self.membership.table.predecessors(self.membership.own, MAX_CASES);
        let mut in_doubt = predecessors.by_ref().take_while(|(hash, _)| self.detection.doubts.contains(*hash));
        if in_doubt.any(|(hash, _)| hash == watcher)
            && let Some((orphan, id)) = predecessors.find(|(hash, _)| !self.detection.doubts.contains(*hash))
            && orphan != self.membership.own
        {
            let dial = Dial::to(id, Purpose::Round(orphan)).with(Priority::Vital);
            self.want(Dial { expects_refusal: true, ..dial });
        }
    }

    /// Returns whether a case, this node's or another's, needs no allowance for its dials. A busy node's allowance cannot
    /// pay for a whole case before it is given up. But refusals cost no handshake, and soon end the case.
    ///
    /// Protocol: `urgent-case`.
    pub(super) fn is_urgent(&self, port_refuses: bool) -> bool {
        port_refuses && self.pace(None).is_cpu_starved && self.detection.doubts.cases_len() < MAX_CASES
    }

    /// Returns whether this node checks a peer's claim of a refusing port without trying a datagram. A busy node would take
    /// seconds to miss the answer. Its own cases always try datagrams, because the member may refuse only TCP.
    pub(super) fn skips_datagram(&self, is_said_to_refuse: bool) -> bool {
        is_said_to_refuse && self.knowledge.config.detect_refusals && self.pace(None).is_cpu_starved
    }

    /// Returns whether this node has a case on a member that has refused its last dial.
    pub(super) fn has_refused_case(&self, member: NodeHash) -> bool {
        self.detection.doubts.case(member).is_some() && self.is_refused_by(member)
    }

    /// Queues a dial that serves a case.
    pub(super) fn want_for_case(&mut self, dial: Dial, port_refuses: bool) {
        if self.is_urgent(port_refuses) {
            self.knowledge.pacer.want_urgently(self.at.now, dial, &self.knowledge.config);
        } else {
            self.want(dial);
        }
    }

    /// Handles the end of the connection that a member has kept to this node. Members close those for many reasons, so the
    /// case waits until a dial has failed.
    pub(crate) fn note_hangup(&mut self, member: NodeHash) {
        self.detection.hangup = Some(Hangup { member, at: self.at.now, confirmed_by: BTreeSet::new() });
    }

    /// Handles a failed dial: opens a case if the member has hung up and is not in doubt yet.
    pub(super) fn confirm_hangup(&mut self, member: NodeHash) {
        if self.hangup(member).is_some() && !self.detection.doubts.contains(member) {
            self.open_case(member, self.at.now, false);
            self.call_orphan(member);
        }
    }

    /// Returns the hangup of a member if the member has not been seen since.
    fn hangup(&self, member: NodeHash) -> Option<&Hangup> {
        let hangup = self.detection.hangup.as_ref().filter(|hangup| hangup.member == member)?;
        let is_silent = self.peer(member)?.pulse.last_seen() <= LastSeen::at(hangup.at);
        if is_silent { Some(hangup) } else { None }
    }

    /// Returns whether a member refused this node's last dial, and refusals count as evidence.
    pub(super) fn is_refused_by(&self, member: NodeHash) -> bool {
        self.knowledge.config.detect_refusals && self.peer(member).and_then(Peer::refused_at).is_some()
    }

    /// Returns whether there are signs that a member's process has ended.
    pub(super) fn expects_refusal(&self, member: NodeHash) -> bool {
        self.is_said_to_refuse(member) || self.is_refused_by(member) || self.hangup(member).is_some()
    }

    /// Returns whether the accusation of a member says that its port refuses connections.
    pub(super) fn is_said_to_refuse(&self, member: NodeHash) -> bool {
        let evidence = self.peer(member).and_then(Peer::evidence);
        evidence.is_some_and(|evidence| evidence.port_refuses)
    }

    /// Handles a member's refusal of a dial that started at `sent`. If a bystander's or the watcher's verdict was due by
    /// then, it brings that verdict. Otherwise it counts only after a hangup, and opens a case.
    ///
    /// Protocol: `silence-decides`.
    pub(super) fn refused(&mut self, member: NodeHash, sent: Instant) {
        if let Some(Role::Bystander { heard_at }) = self.role(member)
            && sent >= heard_at + time_to_refute(&self.knowledge.config)
        {
            self.follow_early_verdict(member);
        }
        if self.hangup(member).is_none() {
            return;
        }
        match self.role(member) {
            Some(Role::Watcher { due }) if sent >= due => {
                self.renew_accusation(member, sent);
                self.judge_early(member);
            }
            // The member's last message may have closed the earlier case.
            _ if !self.detection.doubts.contains(member) => self.confirm_hangup(member),
            _ => self.accuse_if_complete(member),
        }
    }

    /// Moves the accusation's last failure forward to the dial that the member refused at `sent`. The first refusals
    /// follow the member's last sign of life so closely that, after a few slow relays, that sign would seem to refute
    /// them.
    fn renew_accusation(&mut self, hash: NodeHash, sent: Instant) {
        let Some((id, peer)) = self.membership.member(self.knowledge, hash) else { return };
        let (id, known) = (id.clone(), peer.account());
        let Some(standing) = known.standing() else { return };
        let accusation = Some(Accusation::new(known.incarnation, standing.silent_since, LastSeen::at(sent)));
        self.hear_account(MemberRef { hash, id: &id }, Account { accusation, ..known }, None, None);
    }

    /// Asks more peers about a case. The watcher asks for the confirmations that it still needs; any other node asks
    /// the peers that the member may call.
    pub(super) fn ask_to_confirm(&mut self, member: NodeHash) {
        let Some(hangup) = self.hangup(member) else {
            // On a CPU-starved node, each helper's report takes seconds, so several helpers are asked at once.
            if self.is_urgent(self.is_refused_by(member)) {
                self.ask_more(member, self.helpers(member).collect(), 2 * CONFIRMATIONS);
            }
            return self.ask_successors(member);
        };
        if self.detection.doubts.cases_len() <= MAX_CASES {
            self.ask_more(member, hangup.confirmed_by.iter().copied().collect(), CONFIRMATIONS);
        }
    }

    /// Asks random peers about a member, until there are `count` together with those in `asked`.
    fn ask_more(&mut self, member: NodeHash, mut asked: Vec<NodeHash>, count: usize) {
        asked.push(member);
        while asked.len() <= count {
            let Some(helper) = self.draw_helper(&asked) else { return };
            asked.push(helper.0);
            self.ask_about(member, Some(helper));
        }
    }

    /// Asks the peers that a member may call: several if its port refuses, and otherwise at most its watcher.
    fn ask_successors(&mut self, member: NodeHash) {
        let count = if self.detection.doubts.undecided_len() > MAX_CASES {
            return;
        } else if self.is_refused_by(member) {
            LIKELY_SUCCESSORS
        } else if self.knowledge.config.detect_refusals
            && self.detection.doubts.case(member).is_some_and(Case::is_time_for_watchers)
        {
            1
        } else {
            return;
        };
        for (helper, id) in self.membership.table.successors(member, count) {
            if helper != self.membership.own && helper != member {
                self.ask_about(member, Some((helper, id.clone())));
            }
        }
    }

    /// Returns when the watcher's verdict on a member is due, or `None` if it has too few refusals to accuse.
    ///
    /// Protocol: `refusal-accusation`.
    pub(super) fn early_verdict_at(&self, member: NodeHash) -> Option<Instant> {
        let hangup = self.hangup(member)?;
        let peer = self.peer(member)?;

        let live = self.membership.table.live();
        let answering = live.saturating_sub(1 + self.detection.doubts.undecided_len());
        // In a cluster of two, nobody can confirm.
        let fewest = if live > 2 { 1 } else { 0 };
        let is_confirmed = hangup.confirmed_by.len() >= answering.clamp(fewest, CONFIRMATIONS);
        let still_refuses = peer.refused_at().is_some_and(|refused_at| refused_at >= hangup.at + BATCH);
        if !is_confirmed || !still_refuses {
            return None;
        }

        let round = round_of(self.knowledge, peer);
        let usual = self.knowledge.config.detection.suspicion_time;
        let silence = time_to_refute(&self.knowledge.config).max(round * 3 / 2).max(usual * 3 / 8);
        // On a lossy network, the member's call may need several tries.
        let due = hangup.at + silence + usual.mul_f64(self.detection.links.failure_ratio());
        Some(due.max(self.at.now + round))
    }

    /// Records that `member` refused a probe that `by` sent at `sent`. `by` dialled this node to report it, so a live
    /// `member` could call this node too.
    pub(super) fn confirm_refusal(&mut self, member: NodeHash, by: NodeHash, sent: Instant) {
        let hangup = self.detection.hangup.as_mut().filter(|hangup| hangup.member == member && sent >= hangup.at);
        if let Some(hangup) = hangup.filter(|hangup| hangup.confirmed_by.len() < CONFIRMATIONS) {
            hangup.confirmed_by.insert(by);
        }
    }

    fn role(&self, member: NodeHash) -> Option<Role> {
        self.detection.doubts.suspicion(member)?.role
    }

    /// Ends this node's roles in early verdicts after `suspicion_time`, when an ordinary verdict is due anyway.
    pub(crate) fn expire_roles(&mut self) {
        let roles = self.detection.doubts.suspicions().filter_map(|(member, it)| Some((member, it.role?)));
        for (member, role) in roles.collect::<Vec<_>>() {
            let (Role::Watcher { due: at } | Role::Witness { heard_at: at } | Role::Bystander { heard_at: at }) = role;
            if at + self.knowledge.config.detection.suspicion_time <= self.at.now {
                self.detection.doubts.apply(member, Input::Role(None));
            }
        }
    }

    /// Returns whether a suspect may be declared dead early: the accusation is fresh, and the suspect gets no extra time.
    fn may_hurry(&self, member: NodeHash) -> bool {
        let Some(suspicion) = self.detection.doubts.suspicion(member) else { return false };
        let is_fresh = suspicion.failed_at.silence(self.at.now) < self.knowledge.config.detection.suspicion_time;
        let has_extra_time = suspicion.is_lone || self.detection.damping.multiplier(self.at.now, member) > 1;
        is_fresh && !has_extra_time && self.detection.doubts.verdict_at(member).is_none()
    }

    /// Handles a peer's report that a member's port refuses connections. If `status` is live, this node may drop its
    /// case and mark the member as unreachable. Otherwise it may become a witness, which probes the member, or a
    /// bystander. If `status` is dead, either one schedules its own verdict.
    ///
    /// Protocol: `witnesses`.
    pub(crate) fn hear_of_refusal(&mut self, MemberRef { hash: member, id }: MemberRef<'_>, status: Status) {
        if let Status::Live { .. } = status {
            // The member is unreachable but calls the sender, which will notice if the calls stop.
            if self.detection.doubts.case(member).is_some_and(|case| case.unanswered() > 0)
                && self.hangup(member).is_none()
                && !self.detection.one_way.is_unreachable(member)
            {
                self.detection.doubts.apply(member, Input::CaseDropped);
                self.detection.one_way.mark_unreachable(member);
            }
            return;
        }

        let may_hurry = self.knowledge.config.detect_refusals && self.may_hurry(member);
        if !may_hurry || self.detection.one_way.is_unreachable(member) {
            return;
        }

        if self.role(member).is_none() && self.detection.doubts.undecided_len() <= MAX_CASES {
            let heard_at = self.at.now;
            let is_witness = self.knowledge.random.chance(WITNESSES, self.membership.table.live().max(WITNESSES));
            if is_witness {
                self.probe_once(member, id);
            }
            let role = if is_witness { Role::Witness { heard_at } } else { Role::Bystander { heard_at } };
            self.detection.doubts.apply(member, Input::Role(Some(role)));
        }

        if matches!(status, Status::Dead { .. }) {
            self.follow_early_verdict(member);
        }
    }

    /// Sets the time at which a witness or a bystander follows the watcher's verdict on a member.
    fn follow_early_verdict(&mut self, member: NodeHash) {
        let Some(peer) = self.peer(member) else { return };
        let round = round_of(self.knowledge, peer);
        let time_to_refute = time_to_refute(&self.knowledge.config);
        let due = match self.role(member) {
            Some(Role::Witness { heard_at }) => heard_at + round.max(time_to_refute * 2 / 3),
            Some(Role::Bystander { heard_at }) => heard_at + round.max(time_to_refute),
            _ => return,
        };
        self.detection.doubts.set(Timer::EarlyVerdict, member, due.max(self.at.now));
    }

    /// Acts on the early verdicts that are due. The watcher dials once more, and leaves the verdict to that refusal. A
    /// witness judges only if it was refused since it heard the report; a bystander dials now, unless it was.
    ///
    /// Protocol: `early-verdict`.
    pub(crate) fn judge_refusing(&mut self) {
        while let Some((_, member)) = self.detection.doubts.pop(Timer::EarlyVerdict, self.at.now) {
            let Some(id) = self.membership.table.id_of(member).cloned() else { continue };
            let refused_at = self.knowledge.members.get(&id).and_then(Peer::refused_at);
            match self.role(member) {
                Some(Role::Watcher { .. }) => {
                    let dial = Dial::to(&id, Purpose::Keep(member)).with(Priority::Vital);
                    self.want(Dial { expects_refusal: true, ..dial });
                }
                Some(Role::Witness { heard_at }) if refused_at < Some(heard_at) => {}
                Some(Role::Bystander { .. }) if !self.detection.doubts.may_spread(member) => {}
                Some(Role::Bystander { heard_at }) if refused_at < Some(heard_at) => {
                    let dial = Dial::to(&id, Purpose::Probe(member));
                    self.want_for_case(Dial { expects_refusal: true, connects_at_once: true, ..dial }, true);
                }
                Some(_) => self.judge_early(member),
                None => {}
            }
        }
    }

    /// Declares a suspect dead before its silence would, and spreads that. Does nothing if the suspect has a
    /// challenger, or its verdict may not be hurried.
    fn judge_early(&mut self, member: NodeHash) {
        // A challenger for the member's name may be the same process at another port.
        let is_unclaimed = self.peer(member).is_some_and(|peer| peer.challenger().is_none());
        if is_unclaimed && self.may_hurry(member) {
            self.judge(member, self.at.now, self.basis(member));
            self.news.note(self.at, member, Change::Judged);
        }
    }
}

/// Returns how long a member may take from one call to the next.
fn round_of(knowledge: &Knowledge, peer: &Peer) -> Duration {
    knowledge.config.gossip_interval.max(peer.settings().unwrap_or_default().gossip_interval())
}
