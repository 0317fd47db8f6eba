//! Runs the builder's hooks one at a time, outside the gossip loop.

use std::any::Any;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures_lite::future::yield_now;
use tidings_core::internal::compact;
use tidings_core::{EventKind, Liveness, Member, NodeId, Snapshot, VersionedValue};
use tracing::{error, warn};

use crate::events::death::Death;
use crate::events::heard::{HeardKeys, Missed};
use crate::node::Shared;
use crate::node::bus::feed::Feed;
use crate::node::bus::subscription::{Lagged, Subscription};
use crate::node::hook_watch::HookWatch;
use crate::node::live::live;
use crate::stats::HookCounters;

type OnNode = Box<dyn FnMut(&NodeId) + Send>;
type OnDeath = Box<dyn FnMut(&Death) + Send>;
type OnKeyChange = Box<dyn FnMut(&NodeId, &str, Option<&str>, Option<&str>) + Send>;

/// The hooks from the builder, and the members and keys that have been reported to them.
#[derive(Default)]
pub(crate) struct Hooks {
    pub(crate) join: Vec<OnNode>,
    pub(crate) leave: Vec<OnNode>,
    pub(crate) death: Vec<OnDeath>,
    /// Each hook with its key prefix.
    pub(crate) key_change: Vec<(String, OnKeyChange)>,
    /// The nodes reported as joined and not yet as gone. Ensures that each join is matched by one departure.
    live: BTreeSet<NodeId>,
    heard: HeardKeys,
}

impl Hooks {
    pub(crate) fn is_empty(&self) -> bool {
        self.join.is_empty() && self.leave.is_empty() && self.death.is_empty() && self.key_change.is_empty()
    }

    /// Returns a task that calls the hooks for every event from now on, until the node has stopped and all events are
    /// handled.
    pub(crate) fn subscribe(mut self, shared: &Arc<Shared>) -> impl Future<Output = ()> + use<> {
        let events = Subscription::new(shared, None);
        self.heard = self.keys_in(events.snapshot());
        let feed = Feed::new(shared, events, Box::new(self.filter()));
        self.run(Arc::clone(shared), feed)
    }

    /// Returns a test of whether an event concerns these hooks. Any hook for members needs all joins and departures.
    fn filter(&self) -> impl Fn(&EventKind) -> bool + use<> {
        use EventKind::{KeyChanged, NodeDied, NodeForgotten, NodeJoined, NodeLeft, NodeMoved, NodeRestarted};
        let follows_members = !(self.join.is_empty() && self.leave.is_empty() && self.death.is_empty());
        let prefixes: Vec<String> = self.key_change.iter().map(|(prefix, _)| prefix.clone()).collect();
        move |event| match event {
            NodeJoined { .. } | NodeLeft { .. } | NodeDied { .. } => follows_members,
            NodeRestarted { .. } | NodeMoved { .. } => true,
            NodeForgotten { .. } => !prefixes.is_empty(),
            KeyChanged { key, .. } => prefixes.iter().any(|prefix| key.starts_with(prefix.as_str())),
            _ => false,
        }
    }

    async fn run(mut self, shared: Arc<Shared>, feed: Arc<Feed>) {
        while let Some(item) = poll_fn(|context| feed.poll_next(context)).await {
            match item {
                Ok(event) => self.dispatch(&event.kind, |node| member(&shared, node), &Guard::of(&shared)),
                Err(lagged) => self.catch_up(&shared, &feed, lagged).await,
            }
            // Yield after each event, because there may be many, and hooks may be slow.
            yield_now().await;
        }
    }

    /// Calls the hooks for one event. `look` returns a member's current state.
    fn dispatch(&mut self, event: &EventKind, look: impl Fn(&NodeId) -> Option<Member>, guard: &Guard<'_>) {
        self.heard.note(event);
        match event {
            EventKind::NodeJoined { node } => self.joined(node, guard),
            EventKind::NodeLeft { node } => self.left(node, guard),
            EventKind::NodeDied { node, evidence } => {
                self.died(&Death::of(node.clone(), Some(evidence.clone()), look(node).as_ref()), guard);
            }
            EventKind::NodeRestarted { old, new } => {
                self.died(&Death::by_restart(old.clone(), new.clone()), guard);
            }
            EventKind::NodeMoved { old, new } if self.live.contains(old) => {
                self.left(old, guard);
                self.joined(new, guard);
            }
            EventKind::KeyChanged { node, key, old, new } => {
                self.key_changed(node, key, old.as_ref().and_then(readable_text), readable_text(new), guard);
            }
            _ => {}
        }
    }

    fn key_changed(&mut self, node: &NodeId, key: &str, old: Option<&str>, new: Option<&str>, guard: &Guard<'_>) {
        for (_, hook) in self.key_change.iter_mut().filter(|(prefix, _)| key.starts_with(prefix.as_str())) {
            guard.call("on_key_change", || hook(node, key, old, new));
        }
    }

    fn joined(&mut self, node: &NodeId, guard: &Guard<'_>) {
        if self.live.insert(node.clone()) {
            for hook in &mut self.join {
                guard.call("on_join", || hook(node));
            }
        }
    }

    fn left(&mut self, node: &NodeId, guard: &Guard<'_>) {
        if self.live.remove(node) {
            for hook in &mut self.leave {
                guard.call("on_leave", || hook(node));
            }
        }
    }

    fn died(&mut self, death: &Death, guard: &Guard<'_>) {
        if self.live.remove(&death.node) {
            for hook in &mut self.death {
                guard.call("on_died", || hook(death));
            }
        }
    }

    /// Recovers from lost events: skips to the present state, and reports how it differs from what the hooks have heard.
    async fn catch_up(&mut self, shared: &Arc<Shared>, feed: &Feed, Lagged(lost): Lagged) {
        let events = Subscription::new(shared, None);
        let snapshot = events.snapshot().clone();
        let lost = lost + feed.replace(events);
        let guard = &Guard::of(shared);
        guard.counters.lost.add(lost);
        warn!(
            lost,
            "hooks are too slow, and skip to the present state; make them return faster, or raise event_buffer and \
             limits.max_queued_event_bytes"
        );

        self.catch_up_with_members(&snapshot, guard);
        let present = self.keys_in(&snapshot);
        let heard = mem::take(&mut self.heard);
        for Missed { node, key, old, new } in heard.changes_to(&present) {
            self.key_changed(node, key, old, new, guard);
            yield_now().await;
        }
        self.heard = present;
    }

    fn keys_in(&self, snapshot: &Snapshot) -> HeardKeys {
        HeardKeys::of(snapshot, |key| self.key_change.iter().any(|(prefix, _)| key.starts_with(prefix.as_str())))
    }

    fn catch_up_with_members(&mut self, snapshot: &Snapshot, guard: &Guard<'_>) {
        let others = live(snapshot).filter(|member| member.id != snapshot.self_id);
        let now: BTreeSet<NodeId> = compact::collect(others.map(|member| member.id.clone()));

        for node in self.live.difference(&now).cloned().collect::<Vec<_>>() {
            let member = snapshot.get(&node);
            if member.is_some_and(|member| member.liveness == Liveness::Left) {
                self.left(&node, guard);
            } else if let Some(new) = now.iter().find(|new| new.name() == node.name()) {
                self.died(&Death::by_restart(node, new.clone()), guard);
            } else {
                self.died(&Death::of(node, None, member), guard);
            }
        }

        for node in &now {
            self.joined(node, guard);
        }
    }
}

fn readable_text(value: &VersionedValue) -> Option<&str> {
    if value.is_readable() { Some(&value.value) } else { None }
}

/// Returns the member's current state, unless its name now belongs to another id.
fn member(shared: &Shared, id: &NodeId) -> Option<Member> {
    shared.read(|node, now| node.member(now, id.name())).filter(|member| member.id == *id)
}

/// Calls hooks on behalf of a node.
struct Guard<'a> {
    counters: &'a HookCounters,
    watch: &'a HookWatch,
    report_panic: fn(&str),
}

impl Guard<'_> {
    fn of(shared: &Shared) -> Guard<'_> {
        Guard { counters: &shared.counters.hooks, watch: &shared.hook_watch, report_panic: shared.report_panic }
    }

    /// Calls a hook. A panic is counted, reported to the runtime and logged.
    fn call(&self, kind: &'static str, hook: impl FnOnce()) {
        self.counters.calls.increment();
        if let Err(panic) = self.watch.during(kind, || catch_unwind(AssertUnwindSafe(hook))) {
            self.counters.panics.increment();
            (self.report_panic)(&format!("a hook panicked: {}", text_of(&*panic)));
            error!(message = text_of(&*panic), "a hook panicked; the node and its hooks continue");
        }
    }
}

pub(crate) fn text_of(panic: &(dyn Any + Send)) -> &str {
    let owned = || panic.downcast_ref::<String>().map(String::as_str);
    panic.downcast_ref::<&str>().copied().or_else(owned).unwrap_or("no text")
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use tidings_core::{Address, Evidence};

    use super::*;

    fn id(name: &str, generation: u64) -> NodeId {
        NodeId::new(name, generation, Address::new(name, 1))
    }

    #[test]
    fn hooks_pair_joins_with_departures_and_survive_panics() {
        let calls = Arc::new(Mutex::new(Vec::new()));
        let hook = |what: &'static str| -> OnNode {
            let calls = Arc::clone(&calls);
            Box::new(move |node| {
                calls.lock().unwrap().push(format!("{what} {}", node.generation_id()));
            })
        };
        let mut hooks = Hooks { join: vec![hook("join")], leave: vec![hook("leave")], ..Hooks::default() };
        let mut death = hook("death");
        hooks.death = vec![Box::new(|_| panic!("on purpose")), Box::new(move |dead| death(&dead.node))];
        let counters = HookCounters::default();
        for event in [
            EventKind::NodeLeft { node: id("a", 1) },
            EventKind::NodeJoined { node: id("a", 1) },
            EventKind::NodeMoved { old: id("a", 1), new: id("a", 2) },
            EventKind::NodeMoved { old: id("self", 1), new: id("self", 2) },
            EventKind::NodeRestarted { old: id("a", 2), new: id("a", 3) },
            EventKind::NodeDied { node: id("a", 2), evidence: Evidence::new(Duration::ZERO, id("self", 1), None) },
            EventKind::NodeJoined { node: id("a", 3) },
            EventKind::NodeLeft { node: id("a", 3) },
        ] {
            hooks.dispatch(
                &event,
                |_| None,
                &Guard { counters: &counters, watch: &HookWatch::default(), report_panic: |_| {} },
            );
        }
        let expected = ["join 1", "leave 1", "join 2", "death 2", "join 3", "leave 3"];
        assert_eq!(*calls.lock().unwrap(), expected);
        assert_eq!((counters.calls.get(), counters.panics.get()), (7, 1));
    }
}
