//! Detects a killed process sooner than a silent host: the operating system closes its connections and refuses new
//! ones.
//!
//! A firewall or a proxy can do the same for a live member. But that member still calls its *watcher* in each round:
//! the next member in hash order, which keeps a connection to it. So only the watcher may start an early verdict, and
//! only once for each connection that ends. The watcher accuses the member when several nodes are refused, and declares
//! it dead if no call arrives. Other nodes follow that verdict: *witnesses* if their own dial was refused, *bystanders*
//! after the time to refute.
//!
//! All of this only brings forward what [`Cases`](crate::suspicion::Cases) would do by silence alone.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use crate::exchange::Purpose;
use crate::id::NodeId;
use crate::knowledge::Knowledge;
use crate::members::Peer;
use crate::suspicion::{BATCH, time_to_refute};
use crate::time::{Instant, LastSeen, Moment, Timers};
use crate::wire::tidings::{Message, Named, NodeHash, ProbeOutcome, Status};

use super::round::NEVER;
use super::rumours::Topic;
use super::{Dial, Tidings};

/// The number of other nodes that must be refused before the watcher accuses. If fewer answer, all of them must be.
const CONFIRMATIONS: usize = 4;

/// The approximate number of nodes that dial an accused member, whatever the size of the cluster.
const WITNESSES: usize = 100;

/// A member calls its first reachable successor in hash order, which is nearly always among this many.
const CALLED: usize = 3;

/// If more members than this do not answer, their cases need the whole probe budget.
const FEW: usize = 8;

/// The state of early verdicts on members whose ports refuse connections.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Refusals {
    hangup: Option<Hangup>,
    roles: BTreeMap<NodeHash, Role>,
    /// When a suspect may be declared dead early.
    verdicts: Timers<NodeHash>,
}

/// The end of the connection to the watched member.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Hangup {
    member: NodeHash,
    at: Instant,
    /// The other nodes that the member has refused since.
    confirmed_by: BTreeSet<NodeHash>,
}

/// This node's part in the early verdict on a suspect.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
enum Role {
    /// A refused dial from `due` on decides the verdict. A process that is back by then has restarted, not died.
    Watcher {
        due: Instant,
    },
    Witness {
        heard_at: Instant,
    },
    Bystander {
        heard_at: Instant,
    },
}

impl Refusals {
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.verdicts.next()
    }

    /// Returns whether an accusation or an early verdict has to reach all members at once.
    pub(super) fn is_urgent(&self) -> bool {
        !self.roles.is_empty()
    }

    /// Ends the roles that silence alone would have settled by now.
    pub(super) fn expire(&mut self, now: Instant, suspicion_time: Duration) {
        self.roles.retain(|_, role| {
            let (Role::Watcher { due: at } | Role::Witness { heard_at: at } | Role::Bystander { heard_at: at }) = *role;
            now < at + suspicion_time
        });
    }

    /// Drops the early verdict on a member that is no longer accused.
    pub(super) fn forget(&mut self, member: NodeHash) {
        if let Some(Role::Watcher { .. }) = self.roles.remove(&member) {
            self.hangup.take_if(|hangup| hangup.member == member);
        }
        self.verdicts.cancel(&member);
    }

    /// Handles a call from a member, which cancels its hangup. A call right after the hangup does not, because it may
    /// be the member's last message.
    pub(super) fn called(&mut self, now: Instant, by: NodeHash) {
        self.hangup.take_if(|hangup| hangup.member == by && now > hangup.at + BATCH);
    }

    /// Records that `member` refused a probe that `by` sent at `sent`. `by` dialled this node to report it, so a live
    /// `member` could call this node too.
    pub(super) fn confirm(&mut self, member: NodeHash, by: NodeHash, sent: Instant) {
        if let Some(hangup) = self.hangup.as_mut().filter(|hangup| hangup.member == member && sent >= hangup.at)
            && hangup.confirmed_by.len() < CONFIRMATIONS
        {
            hangup.confirmed_by.insert(by);
        }
    }
}

impl Tidings {
    /// Handles the end of the connection that was kept to a member.
    pub(crate) fn hung_up(&mut self, knowledge: &mut Knowledge, at: Moment, member: NodeHash) {
        self.refusals.hangup = Some(Hangup { member, at: at.now, confirmed_by: BTreeSet::new() });
        self.open_case(knowledge, at, member, at.now, false);
    }

    /// Returns the hangup of a member if it is recent and the member has not been seen since.
    fn hangup(&self, knowledge: &Knowledge, at: Moment, member: NodeHash) -> Option<&Hangup> {
        let hangup = self.refusals.hangup.as_ref().filter(|hangup| hangup.member == member)?;
        let is_silent = self.peer(knowledge, member)?.pulse.last_seen() <= LastSeen::at(hangup.at);
        (is_silent && at.now < hangup.at + knowledge.config.detection.suspicion_time).then_some(hangup)
    }

    /// Returns whether a member refused this node's last dial, and refusals count as evidence.
    pub(super) fn is_refused_by(&self, knowledge: &Knowledge, member: NodeHash) -> bool {
        knowledge.detects_refusals && self.peer(knowledge, member).and_then(Peer::refused_at).is_some()
    }

    /// Handles a member's refusal of a dial that started at `sent`.
    pub(super) fn refused(&mut self, knowledge: &mut Knowledge, at: Moment, member: NodeHash, sent: Instant) {
        if self.hangup(knowledge, at, member).is_none() {
            return;
        }
        match self.refusals.roles.get(&member) {
            Some(Role::Watcher { due }) if sent >= *due => self.judge_early(knowledge, at, member),
            // The member's last message may have closed the earlier case.
            _ => self.open_case(knowledge, at, member, at.now, false),
        }
    }

    /// Asks more peers about a case. The watcher asks for the confirmations that it still needs; any other node asks
    /// the peers that the member may call.
    pub(super) fn ask_to_confirm(&mut self, knowledge: &mut Knowledge, at: Moment, member: NodeHash) {
        if self.cases.len() > FEW {
            return;
        }
        let Some(hangup) = self.hangup(knowledge, at, member) else {
            let count = if self.is_refused_by(knowledge, member) {
                CALLED
            } else {
                usize::from(knowledge.detects_refusals && self.cases.is_time_for_watchers(member))
            };
            let behind: Vec<_> = self.table.successors(member, count).map(|(hash, id)| (hash, id.clone())).collect();
            for helper in behind {
                if ![self.own, member].contains(&helper.0) {
                    self.ask_about(knowledge, at, member, Some(helper));
                }
            }
            return;
        };
        let mut asked: Vec<NodeHash> = hangup.confirmed_by.iter().copied().chain([member]).collect();
        while asked.len() <= CONFIRMATIONS {
            let Some(helper) = self.draw_live(knowledge, &asked, NEVER) else { return };
            asked.push(helper.0);
            self.ask_about(knowledge, at, member, Some(helper));
        }
    }

    /// Returns when the watcher's verdict on a member is due, or `None` if it has too few refusals to accuse.
    pub(super) fn early_verdict_at(&self, knowledge: &Knowledge, at: Moment, member: NodeHash) -> Option<Instant> {
        let (hangup, peer) = self.hangup(knowledge, at, member).zip(self.peer(knowledge, member))?;
        let others = self.table.live().saturating_sub(1 + self.cases.len());
        let is_confirmed = hangup.confirmed_by.len() >= others.clamp(usize::from(self.table.live() > 2), CONFIRMATIONS);
        let (round, usual) = (round_of(knowledge, peer), knowledge.config.detection.suspicion_time);
        let silence = time_to_refute(&knowledge.config).max(round * 3 / 2).max(usual * 3 / 8);
        // On a lossy network, the member's call may need several tries.
        let due = hangup.at + silence + usual.mul_f64(self.cases.failure_ratio());
        (is_confirmed && peer.refused_at() >= Some(hangup.at + BATCH)).then(|| due.max(at.now + round))
    }

    /// Starts the wait for a call from the watched member, which this node has just accused.
    pub(super) fn await_call(&mut self, member: NodeHash, due: Instant) {
        if self.cases.is_suspected(member) {
            self.refusals.roles.insert(member, Role::Watcher { due });
            self.refusals.verdicts.set(member, due);
        }
    }

    /// Handles a peer's report that a member's port refuses connections.
    pub(super) fn hear_of_refusal(
        &mut self,
        knowledge: &mut Knowledge,
        at: Moment,
        (member, id): (NodeHash, &NodeId),
        status: Status,
    ) {
        if let Status::Live { .. } = status {
            // The member is unreachable but calls the sender, which will notice if the calls stop.
            if self.cases.unanswered(member) > 0
                && self.hangup(knowledge, at, member).is_none()
                && !self.one_way.is_unreachable(member)
            {
                self.cases.close(member);
                self.one_way.mark_unreachable(member);
            }
            return;
        }
        let may_hurry = knowledge.detects_refusals && self.cases.may_hurry(at.now, member, &knowledge.config);
        if !may_hurry || self.one_way.is_unreachable(member) {
            return;
        }
        if !self.refusals.roles.contains_key(&member) && self.cases.len() <= FEW {
            let heard_at = at.now;
            let is_witness = knowledge.random.chance(WITNESSES, self.table.live().max(WITNESSES));
            if is_witness {
                self.probe_once(knowledge, at, member, id);
            }
            let role = if is_witness { Role::Witness { heard_at } } else { Role::Bystander { heard_at } };
            self.refusals.roles.insert(member, role);
        }
        let Some(peer) = knowledge.members.get(id).filter(|_| matches!(status, Status::Dead { .. })) else { return };
        let (round, time_to_refute) = (round_of(knowledge, peer), time_to_refute(&knowledge.config));
        let due = match self.refusals.roles.get(&member) {
            Some(Role::Witness { heard_at }) => *heard_at + round.max(time_to_refute * 2 / 3),
            Some(Role::Bystander { heard_at }) => *heard_at + round.max(time_to_refute),
            _ => return,
        };
        self.refusals.verdicts.set(member, due.max(at.now));
    }

    /// Makes the early verdicts that are due.
    pub(super) fn judge_refusing(&mut self, knowledge: &mut Knowledge, at: Moment) {
        while let Some((_, member)) = self.refusals.verdicts.pop(at.now) {
            let Some(id) = self.table.id_of(member).cloned() else { continue };
            let refused_at = knowledge.members.get(&id).and_then(Peer::refused_at);
            match self.refusals.roles.get(&member) {
                Some(Role::Watcher { .. }) => self.dials.push_back(Dial::to(&id, Purpose::Keep(member))),
                Some(Role::Witness { heard_at }) if refused_at < Some(*heard_at) => {}
                Some(_) => self.judge_early(knowledge, at, member),
                None => {}
            }
        }
    }

    fn judge_early(&mut self, knowledge: &mut Knowledge, at: Moment, member: NodeHash) {
        // A challenger for the member's name may be the same process at another port.
        let is_unclaimed = self.peer(knowledge, member).is_some_and(|peer| peer.challenger().is_none());
        if is_unclaimed
            && self.cases.may_hurry(at.now, member, &knowledge.config)
            && let Some(id) = self.table.id_of(member).cloned()
        {
            self.cases.decide(member, at.now);
            self.declare_dead(knowledge, at, &id);
            self.follow(knowledge, at, true);
            self.spread(at, member, Topic::Silence);
        }
    }

    /// Returns the members to flag as refusing in a message: accused or probed members whose ports refuse connections,
    /// and live members that are unreachable and whose calls this node awaits.
    pub(super) fn refusing(&self, knowledge: &Knowledge, message: &Message) -> Vec<NodeHash> {
        let peer = |member: &NodeHash| self.peer(knowledge, *member);
        let hash = |node: &Named| match node {
            Named::Hash(hash) => *hash,
            Named::Id(id) => knowledge.hash_of(id),
        };
        let failed = message.report.filter(|report| matches!(report.outcome, ProbeOutcome::Failed { .. }));
        let probed = failed.map(|report| report.target).filter(|of| peer(of).and_then(Peer::refused_at).is_some());
        // If the message also has an entry for the probed member, the reader would apply the flag to that entry.
        let probed = probed.filter(|of| message.rumours.iter().all(|entry| hash(&entry.node) != *of));
        let listed = message.rumours.iter().filter_map(|entry| {
            let member = hash(&entry.node);
            let refuses = match entry.status {
                Status::Suspect { .. } | Status::Dead { .. } => peer(&member)?.evidence()?.port_refuses,
                Status::Live { .. } => {
                    knowledge.detects_refusals && self.one_way.is_awaited(member) && !self.cases.is_about(member)
                }
                _ => false,
            };
            refuses.then_some(member)
        });
        probed.into_iter().chain(listed).collect()
    }
}

/// Returns how long a member may take from one call to the next.
fn round_of(knowledge: &Knowledge, peer: &Peer) -> Duration {
    knowledge.config.gossip_interval.max(peer.settings().unwrap_or_default().gossip_interval())
}
