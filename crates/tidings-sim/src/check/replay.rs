//! Replays one node's events, to check what a user who relies on them alone would see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidings_core::{Event, EventKind, Liveness, NodeId, NodeState, Snapshot, VersionedValue};

use super::history::{History, write_of};
use super::runs::Runs;
use super::violation::Rule;

/// The view of the cluster that results from one node's events so far.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    last_sequence: u64,
    live: BTreeSet<NodeId>,
    /// The live nodes that are suspected.
    suspects: BTreeSet<NodeId>,
    nodes: BTreeMap<NodeId, BTreeMap<Arc<str>, Shown>>,
    /// The latest run of each name that an event has mentioned, with its position in the order of starts.
    latest: BTreeMap<String, (u64, NodeId)>,
    /// The states that matched the events at the last comparison. Holding the `Arc` keeps each state unchanged.
    compared: BTreeMap<NodeId, Arc<NodeState>>,
}

/// The state of one key according to the events.
#[derive(Debug, Default)]
struct Shown {
    /// `None` if the key is deleted.
    value: Option<Arc<str>>,
    /// The number and version of the newest write that any event has shown.
    newest: (u64, u64),
}

type Judgement = Result<(), (Rule, String)>;

impl Replay {
    /// Creates the view of a subscriber that begins with this snapshot.
    #[cfg(feature = "cli")]
    pub(crate) fn starting_at(snapshot: &Snapshot) -> Replay {
        let mut replay = Replay { last_sequence: snapshot.sequence, ..Replay::default() };
        for member in &snapshot.members {
            if member.is_live() && member.id != snapshot.self_id {
                replay.live.insert(member.id.clone());
            }
            if member.liveness == Liveness::Suspect {
                replay.suspects.insert(member.id.clone());
            }
            let keys = replay.nodes.entry(member.id.clone()).or_default();
            for (key, held) in member.state.iter() {
                keys.entry(key.into()).or_default().value = Some(held.value.clone());
            }
        }
        replay
    }

    #[cfg(feature = "cli")]
    pub(crate) fn last_sequence(&self) -> u64 {
        self.last_sequence
    }

    /// Applies the next event, and checks it against the earlier events and the users' actual writes.
    pub(crate) fn take(&mut self, event: &Event, history: &History, runs: &Runs) -> Judgement {
        self.in_order_of_runs(event, history, runs)?;
        self.apply(event)?;
        match &event.kind {
            EventKind::KeyChanged { node, key, old, new } => self.check_write(node, key, old.as_ref(), new, history),
            _ => Ok(()),
        }
    }

    /// Applies the next event, and checks it against the earlier events alone.
    pub(crate) fn apply(&mut self, event: &Event) -> Judgement {
        if event.sequence != self.last_sequence + 1 {
            let last = self.last_sequence;
            return Err((Rule::Events, format!("event {} follows event {last}", event.sequence)));
        }
        self.last_sequence = event.sequence;
        let must_be = |is: bool, node: &NodeId, what: &str| {
            if is { Ok(()) } else { Err((Rule::Events, format!("event {}: {node} {what}", event.sequence))) }
        };
        match &event.kind {
            EventKind::KeyChanged { node, .. } => drop(self.compared.remove(node)),
            EventKind::NodeForgotten { .. } | EventKind::NodeRestarted { .. } | EventKind::NodeMoved { .. } => {
                self.compared.clear();
            }
            _ => {}
        }
        let was_suspect = match &event.kind {
            EventKind::NodeSuspected { node, .. }
            | EventKind::NodeRecovered { node }
            | EventKind::NodeLeft { node }
            | EventKind::NodeDied { node, .. }
            | EventKind::NodeRestarted { old: node, .. } => self.suspects.remove(node),
            _ => false,
        };
        match &event.kind {
            EventKind::NodeSuspected { node, .. } => {
                self.suspects.insert(node.clone());
                must_be(
                    !was_suspect && self.live.contains(node),
                    node,
                    "is suspected, but was not live or was already suspected",
                )
            }
            EventKind::NodeRecovered { node } => must_be(was_suspect, node, "recovered, but was not suspected"),
            EventKind::NodeJoined { node } => {
                must_be(self.live.insert(node.clone()), node, "joined, but was already live")
            }
            EventKind::NodeLeft { node } => must_be(self.live.remove(node), node, "left, but was not live"),
            EventKind::NodeDied { node, .. } => must_be(self.live.remove(node), node, "died, but was not live"),
            EventKind::NodeRestarted { old, .. } => {
                self.nodes.remove(old);
                must_be(self.live.remove(old), old, "restarted, but was not live")
            }
            EventKind::NodeMoved { old, new } => {
                if let Some(known) = self.nodes.remove(old) {
                    self.nodes.insert(new.clone(), known);
                }
                if self.live.remove(old) {
                    self.live.insert(new.clone());
                }
                Ok(())
            }
            EventKind::NodeForgotten { node } => {
                self.nodes.remove(node);
                must_be(!self.live.contains(node), node, "is forgotten, but is still live")
            }
            EventKind::KeyChanged { node, key, old, new } => self.change(node, key, old.as_ref(), new),
            _ => Ok(()),
        }
    }

    /// Checks that no join, leave, death, restart or key change of a run follows an event about a later run of its
    /// name.
    fn in_order_of_runs(&mut self, event: &Event, history: &History, runs: &Runs) -> Judgement {
        let (subject, successor) = match &event.kind {
            EventKind::NodeJoined { node }
            | EventKind::NodeLeft { node }
            | EventKind::NodeDied { node, .. }
            | EventKind::KeyChanged { node, .. } => (node, None),
            EventKind::NodeRestarted { old, new } => (old, Some(new)),
            _ => return Ok(()),
        };
        // Concurrent and invented runs have no order.
        let Some(order) = runs.order(subject).filter(|_| !history.is_doubtful(subject)) else { return Ok(()) };
        if let Some((latest, run)) = self.latest.get(subject.name())
            && *latest > order
        {
            let message = format!("event {}: {}, after an event about {run}", event.sequence, event.kind);
            return Err((Rule::RunOrder, message));
        }
        let newest = successor.and_then(|new| Some((runs.order(new)?, new))).unwrap_or((order, subject));
        if newest.0 >= order {
            self.latest.insert(subject.name().to_string(), (newest.0, newest.1.clone()));
        }
        Ok(())
    }

    /// Discards a run that no event may mention any more.
    pub(crate) fn forget(&mut self, run: &NodeId) {
        if self.latest.get(run.name()).is_some_and(|(_, latest)| latest == run) {
            self.latest.remove(run.name());
        }
    }

    fn change(
        &mut self,
        node: &NodeId,
        key: &Arc<str>,
        old: Option<&VersionedValue>,
        new: &VersionedValue,
    ) -> Judgement {
        let readable = |value: &VersionedValue| value.is_readable().then(|| value.value.clone());
        let shown = self.nodes.entry(node.clone()).or_default().entry(key.clone()).or_default();
        let place = || format!("key {key:?} of {node}");
        if old.and_then(readable) != shown.value {
            let message = format!("{} was shown as {:?}, but the event's old value is {old:?}", place(), shown.value);
            return Err((Rule::Events, message));
        }
        shown.value = readable(new);
        Ok(())
    }

    /// Checks a change that has just been applied against the users' actual writes.
    fn check_write(
        &mut self,
        node: &NodeId,
        key: &Arc<str>,
        old: Option<&VersionedValue>,
        new: &VersionedValue,
        history: &History,
    ) -> Judgement {
        let shown = self.nodes.entry(node.clone()).or_default().entry(key.clone()).or_default();
        let place = || format!("key {key:?} of {node}");
        let had_value = old.is_some_and(VersionedValue::is_readable);
        let Some(value) = &shown.value else { return Ok(()) };
        if !history.has_written(node, key, value) {
            return Err((Rule::NeverWritten, format!("{} is {value:?}, which was never written", place())));
        }
        // A removed value may reappear only with a higher version from its owner. (A replica that is reset may
        // temporarily lose a key that its owner still has.)
        let shown_now = (write_of(value).unwrap_or_default(), new.version);
        let newest = shown.newest;
        shown.newest = shown_now.max(newest);
        let is_news = shown_now.0 > newest.0 || (shown_now.0 == newest.0 && (had_value || shown_now.1 > newest.1));
        if is_news || history.is_doubtful(node) {
            return Ok(());
        }
        let before = if had_value { "overwritten" } else { "deleted" };
        Err((Rule::Resurrection, format!("{} is {value:?} again, after write {} was {before}", place(), newest.0)))
    }

    /// Checks that the view built from the events matches the node's snapshot.
    pub(crate) fn compare(&mut self, snapshot: &Snapshot) -> Judgement {
        if snapshot.sequence != self.last_sequence {
            let message = format!("snapshot of event {} after event {}", snapshot.sequence, self.last_sequence);
            return Err((Rule::Events, message));
        }
        let others = snapshot.members.iter().filter(|member| member.id != snapshot.self_id);
        let live: BTreeSet<&NodeId> = others
            .filter(|member| matches!(member.liveness, Liveness::Live | Liveness::Suspect))
            .map(|member| &member.id)
            .collect();
        if let Some(node) = self.live.iter().find(|node| !live.contains(*node)) {
            return Err((Rule::Events, format!("{node} is live in the events, but not in the snapshot")));
        }
        if let Some(node) = live.iter().find(|node| !self.live.contains(**node)) {
            return Err((Rule::Events, format!("{node} is live in the snapshot, but not in the events")));
        }
        let suspects: BTreeSet<&NodeId> = snapshot
            .members
            .iter()
            .filter(|member| member.liveness == Liveness::Suspect)
            .map(|member| &member.id)
            .collect();
        if !self.suspects.iter().eq(suspects.iter().copied()) {
            let message = format!("suspects are {:?} in the events, but {suspects:?} in the snapshot", self.suspects);
            return Err((Rule::Events, message));
        }
        self.compared.retain(|id, state| snapshot.get(id).is_some_and(|member| Arc::ptr_eq(state, &member.state)));
        for (node, keys) in self.nodes.iter().filter(|(node, _)| !self.compared.contains_key(*node)) {
            let member = snapshot.get(node);
            let shown = |key: &str| member?.state.get(key);
            let differs = keys.iter().find(|(key, event)| event.value.as_deref() != shown(key));
            if let Some((key, event)) = differs {
                let message = format!(
                    "key {key:?} of {node} is {:?} in the events, but {:?} in the snapshot",
                    event.value,
                    shown(key)
                );
                return Err((Rule::Events, message));
            }
        }
        for member in &snapshot.members {
            if self.compared.contains_key(&member.id) {
                continue;
            }
            let keys = self.nodes.get(&member.id);
            let told = |key: &str| keys.is_some_and(|keys| keys.contains_key(key));
            if let Some((key, _)) = member.state.iter().find(|(key, _)| !told(key)) {
                return Err((
                    Rule::Events,
                    format!("key {key:?} of {} is in the snapshot, but in no event", member.id),
                ));
            }
            self.compared.insert(member.id.clone(), member.state.clone());
        }
        Ok(())
    }
}
