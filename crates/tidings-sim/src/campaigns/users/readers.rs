//! The tasks of a program that read events, changes, watches and messages.
//!
//! Each stream has a task of its own, so that no other stream makes up for a lost wake-up.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::{Member, MessageKind, NodeId, Snapshot};
use tidings_driver::{Change, Lagged, Watch};

use super::client::{Client, ROLE};
use super::settings::Reader;
use super::{Guarantee, secs};
use crate::check::Replay;
use crate::runtime::{Runtime, Simulated};

/// The value of the key `role` at the live members that have it.
type Roles = BTreeMap<NodeId, Arc<str>>;

/// What each reader has made of its stream. An optional field is set only while the reader waits for the next item.
#[derive(Default)]
pub(super) struct Readings {
    events: Option<Replay>,
    /// The last event up to which `events` was compared with a snapshot.
    compared: u64,
    changes: Option<Roles>,
    live_nodes: Option<Vec<NodeId>>,
    key: Option<Roles>,
    pub(super) is_inbox_empty: bool,
}

impl Readings {
    /// Checks that the readers that wait are up to date. Call it when no task is ready to run.
    pub(super) fn compare(&mut self, snapshot: &Snapshot) -> Result<(), (Guarantee, String)> {
        if let Some(replay) = &mut self.events
            && self.compared != snapshot.sequence
        {
            self.compared = snapshot.sequence;
            replay.compare(snapshot).map_err(|(_, text)| (Guarantee::Events, format!("finds that {text}")))?;
        }
        let current = roles(snapshot.live());
        for (guarantee, stream, read) in
            [(Guarantee::Changes, "changes", &self.changes), (Guarantee::Watches, "watch_key", &self.key)]
        {
            let Some(read) = read else { continue };
            if let Some(id) = read.keys().chain(current.keys()).find(|id| read.get(id) != current.get(id)) {
                return Err((guarantee, format!("has read all of {stream}, and is out of date about {id}")));
            }
        }
        if let Some(read) = &mut self.live_nodes {
            read.sort();
            if !read.iter().eq(snapshot.live().map(|member| &member.id)) {
                return Err((Guarantee::Watches, "has read all of watch_live_nodes, and is out of date".to_owned()));
            }
        }
        Ok(())
    }
}

pub(super) fn roles<'a>(members: impl IntoIterator<Item = &'a Member>) -> Roles {
    let members = members.into_iter().filter(|member| has_role(member));
    members.filter_map(|member| Some((member.id.clone(), member.state.get_versioned(ROLE)?.value.clone()))).collect()
}

pub(super) fn has_role(member: &Member) -> bool {
    member.get(ROLE).is_some()
}

pub(super) fn spawn(client: &mut Client) {
    Simulated::spawn(client.fork().read_snapshots());
    Simulated::spawn(client.fork().read_events());
    Simulated::spawn(client.fork().read_changes());
    Simulated::spawn(client.fork().read_messages());
    let watcher = client.fork();
    match client.random.below(3) {
        0 => Simulated::spawn(watcher.read_watch(client.node.watch_live_nodes(), |all| &mut all.live_nodes)),
        _ => Simulated::spawn(watcher.read_watch(client.node.watch_key(ROLE), |all| &mut all.key)),
    }
}

impl Client {
    /// Spends the time that this program needs before it reads the next item.
    pub(super) async fn work(&mut self) {
        match self.habits.reader {
            Reader::Prompt => {}
            Reader::Slow => self.sleep_up_to(secs(1)).await,
            Reader::Absent => pending().await,
        }
    }

    fn readings<T>(&self, access: impl FnOnce(&mut Readings) -> T) -> T {
        access(&mut self.history.lock().processes[self.me].readings)
    }

    /// Checks a snapshot after every change, until the node stops.
    async fn read_snapshots(self) {
        let check = |snapshot: &Snapshot| {
            self.history.lock().check_snapshot(self.me, snapshot);
            false
        };
        let _stopped = self.node.wait_for(check, Duration::MAX).await;
    }

    async fn read_events(mut self) {
        let mut events = self.node.subscribe();
        let mut replay = Replay::starting_at(events.snapshot());
        loop {
            self.work().await;
            self.readings(|all| all.events = Some(replay));
            let item = events.next().await;
            replay = self.readings(|all| all.events.take()).expect("only this task takes it");
            match item {
                Some(Ok(event)) => {
                    if let Err((_, text)) = replay.apply(&event) {
                        return self.violate(Guarantee::Events, format_args!("finds that {text}"));
                    }
                }
                Some(Err(Lagged(lost))) => {
                    let expected = replay.last_sequence() + lost + 1;
                    if !matches!(events.try_next(), Some(Ok(next)) if next.sequence == expected) {
                        self.violate(Guarantee::Events, format_args!("lost {lost} events, but {expected} is not next"));
                    }
                    events.resubscribe();
                    replay = Replay::starting_at(events.snapshot());
                }
                None => return,
            }
        }
    }

    async fn read_changes(mut self) {
        let mut changes = self.node.changes(has_role).keys([ROLE]);
        if self.random.chance(0.5) {
            changes = changes.ignore_other_keys();
        }
        let mut members: BTreeMap<String, Member> = BTreeMap::new();
        loop {
            self.work().await;
            self.readings(|all| all.changes = Some(roles(members.values())));
            let change = changes.next().await;
            self.readings(|all| all.changes = None);
            let Some(change) = change else { return };
            let name = change.member().name().to_owned();
            let run = change.member().run;
            let is_in_order = match change {
                Change::Added(new) => members.insert(name.clone(), new).is_none(),
                Change::Updated { new, .. } => members.insert(name.clone(), new).is_some_and(|old| old.run == run),
                Change::Removed(_) => members.remove(&name).is_some_and(|old| old.run == run),
            };
            if !is_in_order {
                self.violate(Guarantee::Changes, format_args!("got a change of {name} out of order"));
            }
        }
    }

    async fn read_watch<T: Clone + PartialEq + Unpin>(
        mut self,
        mut watch: Watch<T>,
        field: fn(&mut Readings) -> &mut Option<T>,
    ) {
        while let Some(value) = watch.changed().await {
            self.readings(|all| *field(all) = None);
            self.work().await;
            self.readings(|all| *field(all) = Some(value));
        }
    }

    async fn read_messages(mut self) {
        loop {
            self.work().await;
            self.readings(|all| all.is_inbox_empty = true);
            let message = self.node.receive().await;
            self.readings(|all| all.is_inbox_empty = false);
            let Some(message) = message else { return };
            self.history.lock().check_received(self.me, &message);
            if matches!(message.kind, MessageKind::Query { .. }) {
                // The query may be over. If it is not, only the first answer must count.
                let _ = self.node.answer(&message, &message.body);
                let _ = self.node.answer(&message, &message.body);
            }
        }
    }
}
