//! When each member joined, ended and returned, as this node saw it.
//!
//! The core drops a member's past when it returns or restarts. The driver keeps it for the whole node, so that a group
//! created during an outage holds the same members as an older one. `group::hold` decides from this history, and
//! defines *backend* and *outage*.

use std::collections::BTreeSet;
use std::hash::RandomState;
use std::sync::Arc;
use std::time::Duration;

use indexmap::IndexMap;
use tidings_core::{Address, EventKind, Instant, Liveness, Member, Node, NodeId, Run};

use super::first_keys::FirstKeys;

/// An ending is *confirmed* if another backend has outlived it by this time. It was probably a scale-down.
pub(crate) const CONFIRMED_AFTER: Duration = Duration::from_secs(5);

/// A shorter outage is a restart of the survivors, and brings no confirmed ending back.
pub(crate) const RESTART_TIME: Duration = Duration::from_secs(10);

/// How long ended backends stay held after one of them has restarted. Operators start agents one by one.
pub(crate) const HOLD_AFTER_RESTART: Duration = Duration::from_secs(60);

/// How long ended backends stay held after one of them has answered again. With gossip back, all that run answer within
/// seconds.
pub(crate) const HOLD_AFTER_RECONNECT: Duration = Duration::from_secs(15);

/// The most absences that are kept for one name.
const MAX_ABSENCES: usize = 4;
/// The least time between two copies of the live members.
const COPY_INTERVAL: Duration = Duration::from_secs(1);

/// The past of one name, across restarts.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Timeline {
    /// When the name first became live.
    pub(crate) joined: Instant,
    /// Oldest first. Only the last can lack a return.
    pub(crate) absences: Vec<Absence>,
    /// The member advertises another host than this node.
    pub(crate) is_remote: bool,
}

impl Timeline {
    /// Returns the present absence, unless the member is live.
    pub(crate) fn absence(&self) -> Option<&Absence> {
        self.absences.last().filter(|absence| absence.returned.is_none())
    }

    pub(crate) fn last_restart(&self) -> Option<Instant> {
        self.absences.iter().rev().find_map(|absence| absence.returned.filter(|it| it.is_restart)).map(|it| it.at)
    }

    fn push(&mut self, absence: Absence) {
        self.absences.push(absence);
        if self.absences.len() <= MAX_ABSENCES {
            return;
        }
        // Merge the two oldest absences. If one was a quick restart, drop it instead, since the merged absence would
        // look like an outage.
        match self.absences[..2].iter().position(|absence| absence.until() < absence.since + RESTART_TIME) {
            Some(quick) => _ = self.absences.remove(quick),
            None => self.absences[0].returned = self.absences.remove(1).returned,
        }
    }
}

/// A time in which a member was not live.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Absence {
    pub(crate) since: Instant,
    /// The member's last sign of life before the absence.
    pub(crate) last_seen: Instant,
    /// When the cause of the absence began, which is earlier than `since` during a cut. An isolated node can take
    /// minutes to find all members of a large cluster dead.
    pub(crate) onset: Instant,
    pub(crate) has_left: bool,
    pub(crate) returned: Option<Return>,
}

impl Absence {
    pub(crate) fn until(&self) -> Instant {
        self.returned.map_or(Instant::FAR_FUTURE, |returned| returned.at)
    }
}

/// The end of an absence.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Return {
    pub(crate) at: Instant,
    /// Another process has the name now.
    pub(crate) is_restart: bool,
}

/// A time in which this node was isolated, or had lost all members on other hosts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Cut {
    pub(crate) since: Instant,
    /// The far future while it lasts.
    pub(crate) until: Instant,
}

impl Cut {
    pub(crate) fn is_open(&self) -> bool {
        self.until == Instant::FAR_FUTURE
    }
}

struct Record {
    /// The process that was last live.
    run: Option<Run>,
    first_keys: FirstKeys,
    timeline: Timeline,
    /// The state of a process when it ended, was suspected, or outlived another member. It is kept for as long as its
    /// restart can prolong a hold.
    former: Option<Arc<Member>>,
}

impl Record {
    fn keep_state(&mut self, member: Option<&Member>) {
        if let Some(member) = member.filter(|member| member.run == self.run) {
            self.former = Some(Arc::new(member.clone()));
        }
    }
}

/// The timelines of all other members that have been live here and are not yet forgotten.
#[derive(Default)]
pub(crate) struct LivenessHistory {
    records: IndexMap<Box<str>, Record, RandomState>,
    /// The number of records after the last sweep.
    swept_len: usize,
    last_cut: Option<Cut>,
    /// When to drop the former processes that no longer matter.
    next_pruning: Instant,
    /// When the live members were last copied.
    copied_at: Option<Instant>,
    /// The addresses of the remembered members that groups wait for.
    pub(crate) awaited: Vec<Address>,
    /// When the last of the members joined that first made up half as many as are `awaited`.
    pub(crate) rejoined: Option<Instant>,
    /// The ended members that the core still lists, although nobody expects them back.
    dismissed: BTreeSet<NodeId>,
}

impl LivenessHistory {
    pub(crate) fn new(awaited: Vec<Address>) -> LivenessHistory {
        LivenessHistory { awaited, ..LivenessHistory::default() }
    }

    pub(crate) fn of(&self, name: &str) -> Option<&Timeline> {
        self.records.get(name).map(|record| &record.timeline)
    }

    /// Stops waiting for the members that are gone. Returns whether there were any.
    pub(crate) fn give_up(&mut self, is_gone: impl Fn(&Address) -> bool) -> bool {
        let has_changed = self.awaited.extract_if(.., |address| is_gone(address)).count() > 0;
        self.note_rejoin();
        has_changed
    }

    fn note_rejoin(&mut self) {
        if self.rejoined.is_none() && 2 * self.records.len() >= self.awaited.len() {
            self.rejoined = self.records.values().map(|record| record.timeline.joined).max();
        }
    }

    /// Drops the past of a member that has ended, so that no group holds it, and the next run does not miss it.
    pub(crate) fn dismiss(&mut self, id: &NodeId, node: &Node) {
        if self.of(id.name()).is_some_and(|timeline| timeline.absence().is_some()) {
            self.records.swap_remove(id.name());
        }
        self.dismissed.insert(id.clone());
        self.dismissed.retain(|id| node.node_state(id).is_some() && !node.is_live(id));
    }

    pub(crate) fn is_dismissed(&self, id: &NodeId) -> bool {
        self.dismissed.contains(id)
    }

    /// Returns the process before a member's latest restart, if this node saw it go.
    pub(crate) fn former(&self, name: &str) -> Option<&Arc<Member>> {
        let record = self.records.get(name)?;
        record.former.as_ref().filter(|former| former.run != record.run)
    }

    /// Returns whether the first keys of a member's latest process are known to be missing.
    pub(crate) fn lacks_first_keys(&mut self, name: &str, node: &Node, now: Instant) -> bool {
        self.records.get_mut(name).is_some_and(|record| record.first_keys.are_missing(name, node, now))
    }

    /// Returns the names of all such members.
    pub(crate) fn lacking_first_keys(&mut self, node: &Node, now: Instant) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for (name, record) in &mut self.records {
            if record.first_keys.are_missing(name, node, now) {
                names.insert(name.to_string());
            }
        }
        names
    }

    /// Returns the latest cut, while it lasts or members are still returning from it.
    pub(crate) fn cut(&self, now: Instant) -> Option<Cut> {
        self.last_cut.filter(|cut| now < cut.until + HOLD_AFTER_RECONNECT)
    }

    /// Follows an event, and returns whether a cut has begun or ended. `node` may already be ahead of the event.
    pub(crate) fn note(&mut self, event: &EventKind, node: &Node, now: Instant) -> bool {
        self.prune(now);
        let name = match event {
            EventKind::NodeJoined { node }
            | EventKind::NodeLeft { node }
            | EventKind::NodeDied { node, .. }
            | EventKind::NodeForgotten { node }
            | EventKind::NodeRestarted { new: node, .. } => node.name(),
            EventKind::NodeSuspected { node: suspect, .. } => {
                if let Some(record) = self.records.get_mut(suspect.name()) {
                    record.keep_state(node.member(now, suspect.name()).as_ref());
                }
                return false;
            }
            EventKind::Isolated { .. } | EventKind::Reconnected { .. } => return self.follow_cut(node, now),
            _ => return false,
        };
        match node.member(now, name) {
            Some(member) => self.observe(&member, node, now),
            None => drop(self.records.swap_remove(name)),
        }

        if matches!(event, EventKind::NodeLeft { .. } | EventKind::NodeDied { .. }) {
            self.copy_survivors(node, now);
        }

        // A process that took over a name but never became live is forgotten without an event.
        if self.records.len() > 2 * self.swept_len {
            self.sweep(node, now);
        }

        let may_change_cut = matches!(event, EventKind::NodeDied { .. }) || self.cut(now).is_some();
        may_change_cut && self.follow_cut(node, now)
    }

    /// Reads all members, after events were lost.
    pub(crate) fn catch_up(&mut self, node: &Node, now: Instant) {
        self.follow_cut(node, now);
        for member in node.snapshot(now).members.iter().filter(|member| member.id != *node.id()) {
            self.observe(member, node, now);
        }
        self.sweep(node, now);
        self.follow_cut(node, now);
    }

    /// Returns whether a cut has begun or ended.
    fn follow_cut(&mut self, node: &Node, now: Instant) -> bool {
        // If this host has most members of a small cluster, the core reports no isolation when the host is cut off. So
        // the loss of all remote members counts too.
        let remote = || self.records.values().map(|record| &record.timeline).filter(|timeline| timeline.is_remote);
        let is_cut_off = node.reachable_ratio() < 0.5
            || (remote().next().is_some() && remote().all(|timeline| timeline.absence().is_some()));

        let recent = self.cut(now);
        let has_changed = is_cut_off != recent.is_some_and(|cut| cut.is_open());
        if has_changed {
            let until = if is_cut_off { Instant::FAR_FUTURE } else { now };
            self.last_cut = Some(Cut { since: recent.map_or(now, |cut| cut.since), until });
        }
        has_changed
    }

    /// Copies the state of the live members after another has ended. One of them may restart before it is even
    /// suspected, and the core then drops the keys that show which groups it was in. The copy matters only until the
    /// ending is confirmed.
    fn copy_survivors(&mut self, node: &Node, now: Instant) {
        if self.copied_at.is_some_and(|at| now < at + COPY_INTERVAL) {
            return;
        }
        self.copied_at = Some(now);
        for (name, record) in &mut self.records {
            let has_restarted = record.timeline.last_restart().is_some_and(|at| now < at + HOLD_AFTER_RESTART);
            if record.timeline.absence().is_none() && !has_restarted {
                record.keep_state(node.member(now, name).as_ref());
            }
        }
    }

    fn prune(&mut self, now: Instant) {
        if now < self.next_pruning || self.copied_at.is_some_and(|at| now < at + COPY_INTERVAL + CONFIRMED_AFTER) {
            return;
        }
        self.next_pruning = now + HOLD_AFTER_RESTART;
        for record in self.records.values_mut() {
            let matters =
                record.timeline.absences.last().is_some_and(|absence| now < absence.until() + HOLD_AFTER_RESTART);
            if !matters {
                record.former = None;
            }
        }
    }

    fn sweep(&mut self, node: &Node, now: Instant) {
        self.records.retain(|name, record| record.timeline.absence().is_none() || node.member(now, name).is_some());
        self.swept_len = self.records.len();
    }

    fn observe(&mut self, member: &Member, node: &Node, now: Instant) {
        let is_remote = member.address().host() != node.id().gossip_advertise_addr().host();
        let Some(record) = self.records.get_mut(member.name()) else {
            if member.is_live() {
                self.add(member, is_remote, now);
            }
            return;
        };

        if !member.is_live() {
            record.keep_state(Some(member));
        }
        let Record { run, first_keys, timeline, .. } = record;
        let has_left = member.liveness == Liveness::Left;
        if timeline.absence().is_none() && (!member.is_live() || member.run != *run) {
            let last_seen = if has_left { now } else { now - member.silent_for.unwrap_or_default() };
            let onset = self.last_cut.filter(Cut::is_open).map_or(now, |cut| cut.since.max(last_seen));
            timeline.push(Absence { since: now, last_seen, onset, has_left, returned: None });
        }

        let Some(absence) = timeline.absences.last_mut() else { return };
        absence.has_left |= has_left;
        if member.is_live() {
            timeline.is_remote = is_remote;
            // aiocluster nodes have no run, so any return of theirs may be a restart.
            let is_restart = run.is_none() || member.run != *run;
            if is_restart && absence.returned.is_none() {
                *first_keys = FirstKeys::new(now);
            }
            absence.returned.get_or_insert(Return { at: now, is_restart });
            *run = member.run;
        }
    }

    fn add(&mut self, member: &Member, is_remote: bool, now: Instant) {
        let timeline = Timeline { joined: now, absences: Vec::new(), is_remote };
        let record = Record { run: member.run, first_keys: FirstKeys::new(now), timeline, former: None };
        self.records.insert(member.name().into(), record);
        self.dismissed.remove(&member.id);
        self.note_rejoin();
    }
}
