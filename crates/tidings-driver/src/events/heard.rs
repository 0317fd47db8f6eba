//! The values that the hooks for keys have heard of. After lost events, they show what the hooks have missed.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidings_core::{EventKind, NodeId, Snapshot};

type Values = BTreeMap<Arc<str>, Arc<str>>;

/// The last value of each key that has a hook. The node's own state bounds its size, and shares its values.
#[derive(Default)]
pub(super) struct HeardKeys(BTreeMap<NodeId, Values>);

/// A change that the hooks have missed. `None` means that the key is not set.
pub(super) struct Missed<'a> {
    pub(super) node: &'a NodeId,
    pub(super) key: &'a str,
    pub(super) old: Option<&'a str>,
    pub(super) new: Option<&'a str>,
}

impl HeardKeys {
    pub(super) fn of(snapshot: &Snapshot, has_hook: impl Fn(&str) -> bool) -> HeardKeys {
        let mut heard = HeardKeys::default();
        for member in &snapshot.members {
            for (key, held) in member.state.iter().filter(|(key, _)| has_hook(key)) {
                heard.0.entry(member.id.clone()).or_default().insert(key.into(), Arc::clone(&held.value));
            }
        }
        heard
    }

    /// Follows an event that the hooks get.
    pub(super) fn note(&mut self, event: &EventKind) {
        match event {
            EventKind::KeyChanged { node, key, new, .. } => {
                let values = self.0.entry(node.clone()).or_default();
                if new.is_readable() {
                    values.insert(Arc::clone(key), Arc::clone(&new.value));
                } else {
                    values.remove(key);
                }
            }
            EventKind::NodeForgotten { node } | EventKind::NodeRestarted { old: node, .. } => drop(self.0.remove(node)),
            EventKind::NodeMoved { old, new } => {
                if let Some(values) = self.0.remove(old) {
                    self.0.insert(new.clone(), values);
                }
            }
            _ => {}
        }
    }

    /// Returns the changes that lead to `present`. Deletions come first, so that those of a member's former process
    /// cannot undo the values of its successor in a map by name.
    pub(super) fn changes_to<'a>(&'a self, present: &'a HeardKeys) -> impl Iterator<Item = Missed<'a>> {
        let deletions = self.iter().filter(|(node, key, _)| present.get(node, key).is_none());
        let deletions = deletions.map(|(node, key, old)| Missed { node, key, old: Some(old), new: None });
        let values =
            present.iter().map(|(node, key, new)| Missed { node, key, old: self.get(node, key), new: Some(new) });
        deletions.chain(values.filter(|value| value.old != value.new))
    }

    fn get(&self, node: &NodeId, key: &str) -> Option<&str> {
        Some(self.0.get(node)?.get(key)?)
    }

    fn iter(&self) -> impl Iterator<Item = (&NodeId, &str, &str)> {
        self.0.iter().flat_map(|(node, values)| values.iter().map(move |(key, value)| (node, &**key, &**value)))
    }
}

#[cfg(test)]
mod tests {
    use tidings_core::{Address, NodeState};

    use super::*;

    #[test]
    fn nothing_is_kept_of_deleted_keys_and_former_members() {
        let id = |generation| NodeId::new("a", generation, Address::new("a", 1));
        let set = |node| {
            let new = NodeState::from_iter([("key", "value")]).get_versioned("key").unwrap().clone();
            EventKind::KeyChanged { node, key: "key".into(), old: None, new }
        };
        let mut deleted = set(id(1));
        if let EventKind::KeyChanged { new, .. } = &mut deleted {
            new.status = tidings_core::ValueStatus::Deleted;
        }

        let mut heard = HeardKeys::default();
        for (event, expected) in [
            (set(id(1)), Some(1)),
            (deleted, None),
            (set(id(1)), Some(1)),
            (EventKind::NodeMoved { old: id(1), new: id(2) }, Some(2)),
            (EventKind::NodeRestarted { old: id(2), new: id(3) }, None),
            (set(id(3)), Some(3)),
            (EventKind::NodeForgotten { node: id(3) }, None),
        ] {
            heard.note(&event);
            let owners = Vec::from_iter(heard.iter().map(|(node, ..)| node.generation_id()));
            assert_eq!(owners, Vec::from_iter(expected), "{event}");
        }
        assert!(heard.0.is_empty());
    }
}
