//! Guarantees 1 and 12: membership and leaving.

use std::time::Duration;

use tidings_core::{Liveness, NodeId};
use tidings_driver::{LeaveReport, ShutdownReport};

use super::{DETECTION, PATIENCE, RECOVERY};
use crate::campaigns::users::history::{History, Stop};
use crate::campaigns::users::{Guarantee, secs};
use crate::runtime::elapsed;

/// The sum of the default `leave_timeout` and `shutdown_timeout`.
const LONGEST_STOP: Duration = secs(10);
/// The default `shutdown_timeout`, and the precision of a timer.
const LONGEST_SHUTDOWN: Duration = Duration::from_millis(5_010);
const HEALTHY_STOP: Duration = secs(2);
/// For how long a false verdict slows the next one.
const LENIENCY: Duration = secs(300);
/// For how long after a pause a member that has stopped may stay live, because its peers take it for busy.
const AFTER_PAUSE: Duration = secs(40);
/// By how much the grace period of a member may begin before its stop: "within the 3 s before the member stops".
pub(super) const LAST_CONTACT: Duration = secs(3);

impl History {
    /// Checks a change of a member's state in the view of `me`.
    pub(super) fn check_liveness(&self, me: usize, other: usize, old: Option<Liveness>, new: Liveness) {
        let subject = &self.processes[other];
        self.trace(format_args!("{} lists {subject} as {new}", self.processes[me]));
        if new == Liveness::Left && !matches!(subject.stop, Some((_, Stop::Leave))) {
            self.violate(Guarantee::Leaving, me, format_args!("lists {subject} as left, which did not leave"));
        }
        let has_died = new == Liveness::Dead && old.is_some_and(Liveness::is_live);
        if !has_died {
            return;
        }
        match subject.stop {
            // "During a fault, running members may be declared dead"
            None if self.is_healthy_since(elapsed()) || self.moving.is_some() => {
                self.violate(Guarantee::Membership, me, format_args!("declares {subject} dead in a healthy cluster"));
            }
            // "No member reports the leaving node as dead, unless other members stop at the same time."
            Some((at, Stop::Leave)) if self.is_healthy_since(at) && self.stops_around(at) == 1 => {
                self.violate(Guarantee::Leaving, me, format_args!("declares {subject} dead, which has left"));
            }
            _ => {}
        }
    }

    /// Checks that `me` lists exactly the running members as live, and forgets the others in time.
    pub(super) fn check_members(&self, me: usize) {
        let now = elapsed();
        let observer = &self.processes[me];
        // "In a healthy cluster:"
        if !self.is_healthy_since(now) {
            return;
        }
        for (other, subject) in self.processes.iter().enumerate() {
            let is_live = observer.lists_as_live(other);
            let Some(stopped_at) = subject.stopped_at() else {
                // "within 10 s, if one of its seeds is running"
                let due = self.joinable_at(me).max(self.joinable_at(other)) + PATIENCE;
                if !is_live && now > due && !self.may_await_name(me, other) {
                    self.violate(Guarantee::Membership, me, format_args!("does not list {subject} as live"));
                }
                continue;
            };

            // "Nodes may list that member as live until 40 s after the pause or starvation ended."
            let may_seem_busy = subject.resumed_at.is_some_and(|at| at <= stopped_at && now <= at + AFTER_PAUSE);
            if is_live && !may_seem_busy && now > stopped_at + DETECTION {
                self.violate(Guarantee::Membership, me, format_args!("still lists {subject} as live"));
            }

            let Some(listed) = observer.listed.get(&other) else { continue };
            // "A fault can make the period start earlier or later."
            let grace_from = if self.is_healthy_since(stopped_at) { stopped_at } else { stopped_at.max(listed.since) };
            if now > grace_from + self.settings.dead_grace + RECOVERY {
                self.violate(Guarantee::Membership, me, format_args!("has not forgotten {subject}"));
            }
        }
    }

    /// Checks that `me`, which has ceased to list `other`, has not forgotten it early.
    pub(super) fn check_forgotten(&self, me: usize, other: usize) {
        let [observer, subject] = [me, other].map(|index| &self.processes[index]);
        self.trace(format_args!("{observer} forgets {subject}"));

        // "unless another process takes its name, or live members [need the room]"
        if self.is_replaced(me, other) || self.settings.is_short_of_room() {
            return;
        }
        // "A fault can make the period start earlier or later."
        let stopped_at = subject.stopped_at().unwrap_or(elapsed());
        let kept_for = elapsed() - stopped_at;
        if self.is_healthy_since(stopped_at) && kept_for + LAST_CONTACT < self.settings.dead_grace {
            self.violate(
                Guarantee::Membership,
                me,
                format_args!("forgets {subject} only {kept_for:.1?} after its stop"),
            );
        }
    }

    /// Returns whether `me` lists another process under the name of `former`.
    pub(super) fn is_replaced(&self, me: usize, former: usize) -> bool {
        let mut listed = self.processes[me].listed.keys();
        listed.any(|other| *other != former && self.processes[*other].name == self.processes[former].name)
    }

    /// Records that a process continues under a new id.
    pub(in super::super) fn note_move(&mut self, me: usize, id: NodeId) {
        self.by_id.insert(id, me);
        // "In a healthy cluster:"
        self.moving = self.is_healthy_since(elapsed()).then_some(me);
    }

    /// If the fault that ends was a move, checks that all members list the new address.
    pub(in super::super) fn check_moved(&mut self) {
        let Some(mover) = self.moving.take() else { return };
        let id_at = |me: usize| self.processes[me].listed.get(&mover).map(|listed| &listed.member.id);
        if let Some((me, _)) = self.running().find(|(me, _)| id_at(*me) != id_at(mover)) {
            self.violate(Guarantee::Membership, me, format_args!("has missed the move of {}", self.processes[mover]));
        }
    }

    /// Returns whether `me` may still give the benefit of the doubt to a former process with the name of `successor`:
    /// "restarts at another address within five minutes after any fault"
    fn may_await_name(&self, me: usize, successor: usize) -> bool {
        let successor = &self.processes[successor];
        let is_lenient = self.healed_at.is_some_and(|at| !at.is_zero() && successor.started_at < at + LENIENCY);
        let mut processes = self.processes.iter().enumerate();
        is_lenient
            && processes.any(|(index, former)| {
                former.name == successor.name
                    && former.host != successor.host
                    && self.processes[me].lists_as_live(index)
            })
    }

    /// The time since which a running process and another one among its seeds have both been running.
    pub(super) fn joinable_at(&self, me: usize) -> Duration {
        let others = self.running().filter(|(other, seed)| *other != me && self.settings.is_seed(seed.host));
        let seed_started_at = match others.map(|(_, seed)| seed.started_at).min() {
            Some(started_at) => started_at,
            None if self.is_sole_seed(me) => Duration::ZERO,
            None => elapsed(),
        };
        seed_started_at.max(self.processes[me].started_at)
    }

    /// Returns whether a process that was asked to stop at `asked_at` may still be running.
    pub(in super::super) fn check_stopping(&self, me: usize, asked_at: Duration) -> bool {
        let is_in_time = elapsed() <= asked_at + LONGEST_STOP;
        if !is_in_time {
            self.violate(Guarantee::Leaving, me, format_args!("has not stopped within {LONGEST_STOP:?}"));
        }
        is_in_time
    }

    /// Checks the result of a `shutdown` that began when the node had written `version`.
    pub(in super::super) fn check_shutdown(
        &mut self,
        me: usize,
        began: Duration,
        version: u64,
        report: ShutdownReport,
    ) {
        let (took, handed_over) = (elapsed() - began, report.handed_over);
        let summary = format!("shut down in {took:.1?}, handed over: {handed_over}");
        self.trace(format_args!("{} {summary}", self.processes[me]));
        if handed_over && version > 0 && self.copies(me, version) == 0 {
            self.violate(Guarantee::Leaving, me, format_args!("{summary}, but nobody holds its last write"));
        }

        // "in a healthy cluster that no member is joining, and in which no other has just stopped"
        let has_peers = self.running().count() > 0 && self.stops_around(began) == 1;
        let has_participants =
            !self.settings.is_participant(me) || self.running().any(|(it, _)| self.settings.is_participant(it));
        let must_succeed = self.is_settled_since(began) && has_peers && has_participants;
        if took > LONGEST_SHUTDOWN || (must_succeed && !handed_over) {
            self.violate(Guarantee::Leaving, me, summary);
        }
    }

    /// Checks the result of a `leave` that began when the node had written `version`.
    pub(in super::super) fn check_leave(&mut self, me: usize, began: Duration, version: u64, report: LeaveReport) {
        let LeaveReport { notified, timed_out, .. } = report;
        let took = elapsed() - began;
        let summary = format!("left in {took:.1?}, notified {notified}, timed out: {timed_out}");
        self.trace(format_args!("{} {summary}", self.processes[me]));
        let copies = self.copies(me, version);
        if copies < notified {
            self.violate(Guarantee::Leaving, me, format_args!("{summary}, but {copies} hold its last write"));
        }

        // "In a healthy cluster that no member is joining"; "With six members or more, that holds even if one other
        // member has just stopped answering."
        let silent = self.stops_around(began).saturating_sub(1);
        let has_enough_peers = silent == 0 || (silent == 1 && self.running().count() >= 4);
        // "plus the time that it waits for the node's hooks"
        let blocked_until = self.processes[me].mirror.as_ref().map_or(began, |mirror| mirror.blocked_until);
        let is_slow = took > HEALTHY_STOP + blocked_until.saturating_sub(began);
        if self.is_settled_since(began) && has_enough_peers && (timed_out || is_slow) {
            self.violate(Guarantee::Leaving, me, format_args!("{summary} in a healthy cluster"));
        }
    }
}
