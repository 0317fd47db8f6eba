//! A note about an event, as fields for pipes and as a sentence for the screen.

use std::time::Duration;

use tidings_tokio::{EventKind, NodeId, ValueStatus, VersionedValue};

use super::nodes::ROUTINE_KEYS;
use super::view::Server;
use crate::logfmt::Line;

#[derive(Clone, Debug)]
pub(crate) struct Note {
    /// Time since the demo started.
    pub(crate) at: Duration,
    pub(crate) line: Line,
    /// `None` if the screen leaves the event out.
    pub(crate) sentence: Option<String>,
}

impl Note {
    pub(crate) fn new(at: Duration, line: Line, sentence: impl Into<String>) -> Note {
        Note { at, line, sentence: Some(sentence.into()) }
    }

    /// Creates a note for each server that has left or entered the client's list.
    pub(crate) fn of_list(at: Duration, before: &[Server], after: &[Server]) -> Vec<Note> {
        let note = |event, verb, Server { name, address }: &Server| {
            let line = Line::new(event).field("node", name).field("address", address);
            Note::new(at, line, format!("the client's list {verb} {address} ({name})"))
        };

        let removed = before.iter().filter(|it| !after.contains(it)).map(|it| note("unlisted", "loses", it));
        let added = after.iter().filter(|it| !before.contains(it)).map(|it| note("listed", "gains", it));
        removed.chain(added).collect()
    }

    /// Creates a note for an event of node 0.
    pub(crate) fn of_event(at: Duration, kind: &EventKind) -> Note {
        let about = |event, node: &NodeId, sentence: String| {
            let line = Line::new(event)
                .field("node", node.name())
                .field("generation_id", node.generation_id())
                .field("address", node.gossip_advertise_addr());
            Note::new(at, line, sentence)
        };
        let other = || Line::new("other").field("text", kind);

        match kind {
            EventKind::NodeJoined { node } => about("joined", node, format!("{} has joined", node.name())),
            EventKind::NodeLeft { node } => about("left", node, format!("{} has left", node.name())),
            EventKind::NodeDied { node, evidence } => about(
                "died",
                node,
                format!("{} is declared dead after {:.1?} of silence", node.name(), evidence.silent_for),
            ),
            EventKind::NodeForgotten { node } => {
                about("forgotten", node, format!("the former process of {} is forgotten", node.name()))
            }
            EventKind::NodeRestarted { new, .. } => {
                about("restarted", new, format!("{} is recognised as a new process", new.name()))
            }
            EventKind::KeyChanged { node, key, old, new } => key_changed(at, node, key, old.as_ref(), new),
            EventKind::NodeSuspected { node, .. } => Note::new(at, other(), format!("{} does not answer", node.name())),
            _ => Note::new(at, other(), kind.to_string()),
        }
    }
}

fn key_changed(at: Duration, node: &NodeId, key: &str, old: Option<&VersionedValue>, new: &VersionedValue) -> Note {
    let name = node.name();
    let (event, sentence) = match new.status {
        ValueStatus::Deleted => ("deleted", format!("{name} deletes {key}")),
        ValueStatus::Set | ValueStatus::DeleteAfterTtl => ("set", format!("{name} sets {key} to {}", new.value)),
    };
    let mut line = Line::new(event).field("node", name).field("key", key);
    if let Some(old) = old {
        line = line.field("old", &old.value);
    }
    let line = line.field("value", &new.value).field("version", new.version);
    Note { at, line, sentence: (!ROUTINE_KEYS.contains(&key)).then_some(sentence) }
}
