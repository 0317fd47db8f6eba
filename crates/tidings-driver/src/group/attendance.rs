//! When each member joined, ended and returned, as this node saw it.
//!
//! The core drops a member's past when it returns or restarts. The driver keeps it for the whole node, so that a group
//! created during an outage holds the same members as an older one.

use std::collections::BTreeMap;

use tidings_core::{EventKind, Instant, Member, Node, Run};

/// The most absences that are kept for one name. Beyond that, the two oldest become one.
const MAX_ABSENCES: usize = 4;

/// The past of one name, across restarts.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Presence {
    /// When the name first became live.
    pub(super) joined: Instant,
    /// Oldest first. Only the last can lack a return.
    pub(super) absences: Vec<Absence>,
}

impl Presence {
    /// Returns when the member ended, unless it is live.
    pub(super) fn ended(&self) -> Option<Instant> {
        self.absences.last().filter(|absence| absence.returned.is_none()).map(|absence| absence.since)
    }
}

/// A time in which a member was not live.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Absence {
    pub(super) since: Instant,
    /// When the trouble began. An isolated node can take minutes to find all members of a large cluster dead.
    pub(super) onset: Instant,
    pub(super) returned: Option<Return>,
}

/// The end of an absence.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Return {
    pub(super) at: Instant,
    /// Another process has the name now.
    pub(super) is_restart: bool,
}

struct Record {
    /// The process that was last live.
    run: Option<Run>,
    presence: Presence,
}

/// The presence of all other members that have been live here and are not yet forgotten.
#[derive(Default)]
pub(crate) struct Attendance {
    records: BTreeMap<Box<str>, Record>,
    /// The number of records after the last sweep.
    swept_len: usize,
    pub(super) isolated_since: Option<Instant>,
    /// The number of members that this node remembered at its start.
    pub(super) remembered: usize,
    /// When it first knew half that number.
    pub(super) rejoined: Option<Instant>,
}

impl Attendance {
    pub(crate) fn new(remembered: usize) -> Attendance {
        Attendance { remembered, ..Attendance::default() }
    }

    pub(super) fn of(&self, name: &str) -> Option<&Presence> {
        self.records.get(name).map(|record| &record.presence)
    }

    /// Follows an event. `node` may already be ahead of it.
    pub(crate) fn note(&mut self, event: &EventKind, node: &Node, now: Instant) {
        let name = match event {
            EventKind::NodeJoined { node }
            | EventKind::NodeLeft { node }
            | EventKind::NodeDied { node, .. }
            | EventKind::NodeForgotten { node }
            | EventKind::NodeRestarted { new: node, .. } => node.name(),
            EventKind::Isolated { .. } | EventKind::Reconnected { .. } => return self.follow_isolation(node, now),
            _ => return,
        };
        match node.member(now, name) {
            Some(member) => self.observe(&member, now),
            None => drop(self.records.remove(name)),
        }

        // A process that took over a name but never became live is forgotten without an event.
        if self.records.len() > 2 * self.swept_len {
            self.sweep(node, now);
        }
    }

    /// Reads all members, after events were lost.
    pub(crate) fn catch_up(&mut self, node: &Node, now: Instant) {
        self.follow_isolation(node, now);
        for member in node.snapshot(now).members.iter().filter(|member| member.id != *node.id()) {
            self.observe(member, now);
        }
        self.sweep(node, now);
    }

    fn follow_isolation(&mut self, node: &Node, now: Instant) {
        self.isolated_since = if node.reachable_ratio() < 0.5 { self.isolated_since.or(Some(now)) } else { None };
    }

    fn sweep(&mut self, node: &Node, now: Instant) {
        self.records.retain(|name, record| record.presence.ended().is_none() || node.member(now, name).is_some());
        self.swept_len = self.records.len();
    }

    fn observe(&mut self, member: &Member, now: Instant) {
        let Some(Record { run, presence }) = self.records.get_mut(member.name()) else {
            if member.is_live() {
                self.add(member, now);
            }
            return;
        };

        if presence.ended().is_none() && (!member.is_live() || member.run != *run) {
            let last_seen = now - member.silent_for.unwrap_or_default();
            let onset = self.isolated_since.map_or(now, |since| since.max(last_seen));
            presence.absences.push(Absence { since: now, onset, returned: None });
            if presence.absences.len() > MAX_ABSENCES {
                presence.absences[0].returned = presence.absences.remove(1).returned;
            }
        }

        if member.is_live()
            && let Some(absence) = presence.absences.last_mut()
        {
            // aiocluster nodes have no run, so any return of theirs may be a restart.
            absence.returned.get_or_insert(Return { at: now, is_restart: run.is_none() || member.run != *run });
            *run = member.run;
        }
    }

    fn add(&mut self, member: &Member, now: Instant) {
        let presence = Presence { joined: now, absences: Vec::new() };
        self.records.insert(member.name().into(), Record { run: member.run, presence });
        if 2 * self.records.len() >= self.remembered {
            self.rejoined.get_or_insert(now);
        }
    }
}
