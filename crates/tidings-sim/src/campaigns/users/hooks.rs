//! A hook that keeps a mirror of all members' keys, and that blocks now and then in a slow program.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::history::{History, Shared};
use super::settings::Reader;
use super::{Guarantee, millis, secs};
use crate::random::Random;
use crate::runtime::blocking::block_hooks_for;
use crate::runtime::{Builder, elapsed};

/// The prefix of the keys that a node writes itself, partly before its hooks begin.
const OWN_PREFIX: &str = "cluster.";

/// What a process's hook has heard.
#[derive(Default)]
pub(super) struct Mirror {
    /// The key-values of each process.
    values: BTreeMap<usize, BTreeMap<String, String>>,
    /// The processes that the node has ever ceased to list.
    pub(super) forgotten: BTreeSet<usize>,
    pub(super) blocked_until: Duration,
}

/// Adds the hook of the process `me`.
pub(super) fn keep_mirror(builder: Builder, history: Shared, me: usize, mut random: Random) -> Builder {
    let reader = history.lock().processes[me].habits.reader;
    history.lock().processes[me].mirror = Some(Mirror::default());
    builder.on_key_change("", move |node, key, old, new| {
        let mut history = history.lock();
        let Some(&owner) = history.by_id.get(node).filter(|_| !key.starts_with(OWN_PREFIX)) else { return };
        let Some(mirror) = &mut history.processes[me].mirror else { return };
        if reader == Reader::Slow && random.chance(0.2) {
            let duration = random.duration(millis(1), secs(40));
            mirror.blocked_until = elapsed() + duration;
            block_hooks_for(duration);
        }

        let values = mirror.values.entry(owner).or_default();
        let heard = match new {
            Some(new) => values.insert(key.to_owned(), new.to_owned()),
            None => values.remove(key),
        };
        if heard.as_deref() != old && !mirror.forgotten.contains(&owner) {
            let text = format!("has a hook that is told of an old value of {key:?} of {node} that it has not heard");
            history.violate(Guarantee::Events, me, text);
        }
    })
}

impl History {
    /// Checks that the mirror of `me` is complete, unless its hook is blocked. Call it when no task is ready to run.
    pub(super) fn check_mirror(&self, me: usize) {
        let observer = &self.processes[me];
        let Some(mirror) = &observer.mirror else { return };
        if elapsed() <= mirror.blocked_until || observer.resumed_at == Some(elapsed()) {
            return;
        }

        let none = BTreeMap::new();
        for (owner, listed) in &observer.listed {
            let (state, heard) = (&listed.member.state, mirror.values.get(owner).unwrap_or(&none));
            let present = state.iter().map(|(key, _)| key).filter(|key| !key.starts_with(OWN_PREFIX));
            // A hook that keeps up hears nothing of the keys that vanish with a forgotten member.
            let former = heard.keys().map(String::as_str).filter(|_| !mirror.forgotten.contains(owner));
            if let Some(key) = present.chain(former).find(|key| heard.get(*key).map(String::as_str) != state.get(key)) {
                let text = format!("has a hook that is out of date about {key:?} of {}", self.processes[*owner]);
                return self.violate(Guarantee::Events, me, text);
            }
        }
    }
}
