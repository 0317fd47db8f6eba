//! The program of a member. It writes, waits and sends at random, through public methods of `Cluster`.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use tidings_core::{Batch, Lifetime, NodeId};
use tidings_driver::{StartError, WriteError};

use super::check::{Groups, PATIENCE};
use super::handle::Handle;
use super::history::{Shared, Stop};
use super::settings::{Habits, LONG, ended_window};
use super::{Guarantee, endpoint, hooks, millis, one_of, readers, secs, shared_map};
use crate::random::Random;
use crate::runtime::{Cluster, Runtime, Simulated, elapsed};

/// The key that conditions and watches read.
pub(super) const ROLE: &str = "role";

/// One task of a program.
pub(super) struct Client {
    pub(super) node: Cluster,
    pub(super) history: Shared,
    /// The index of the process.
    pub(super) me: usize,
    pub(super) habits: Habits,
    pub(super) random: Random,
}

/// Runs the latest process of `host` until the operator stops it.
pub(super) async fn main(history: Shared, host: usize, mut random: Random) -> Result<(), StartError> {
    let (me, habits, builder) = {
        let history = history.lock();
        let me = history.processes.iter().rposition(|process| process.host == host).expect("the operator added it");
        let process = &history.processes[me];
        let mut builder = history.settings.builder(&process.name).restore_shared_map(history.saved_map(me).to_vec());
        builder = builder.shared_map(history.settings.is_participant(me));
        if let Some(files) = &history.members_files {
            builder = builder.remember_members(files.path(host));
        }
        (me, process.habits, builder)
    };
    if habits.is_endpoint {
        endpoint::main(history, me, random).await;
        return Ok(());
    }

    let builder = hooks::keep_mirror(builder, history.clone(), me, random.fork());
    let node = builder.event_buffer(habits.event_buffer).fetch_ended_within(ended_window(me)).start().await?;
    history.lock().by_id.insert(node.id(), me);
    history.lock().processes[me].node = Some(Handle::Cluster(node.clone()));
    history.lock().processes[me].groups = Some(Groups::new(&node, me));

    let mut client = Client { node, history, me, habits, random };
    let (count, length) = habits.initial;
    for number in 0..count {
        client.set(&format!("initial/{number}"), length, Lifetime::Forever);
    }
    readers::spawn(&mut client);
    shared_map::spawn(&mut client);
    Simulated::spawn(client.fork().await_sync());
    Simulated::spawn(client.fork().keep_writing());
    Simulated::spawn(client.fork().keep_sending());
    Simulated::spawn(client.fork().keep_broadcasting());
    if habits.churns {
        Simulated::spawn(client.fork().keep_deleting());
    }
    if client.signal().await == Stop::Leave {
        client.leave().await;
    } else {
        client.shut_down().await;
    }
    client.history.lock().observe(me);
    Ok(())
}

/// Returns a value that no process has written, for a process that has reached `version`.
pub(super) fn unique_value(process: usize, version: u64, length: usize) -> String {
    let unique = format!("{process}.{version}");
    let padding = "-".repeat(length.saturating_sub(unique.len()));
    unique + &padding
}

impl Client {
    pub(super) fn fork(&mut self) -> Client {
        Client { node: self.node.clone(), history: self.history.clone(), random: self.random.fork(), ..*self }
    }

    pub(super) fn violate(&self, guarantee: Guarantee, text: impl std::fmt::Display) {
        self.history.lock().violate(guarantee, self.me, text);
    }

    pub(super) async fn sleep_up_to(&mut self, longest: Duration) {
        Simulated::sleep(self.random.duration(millis(1), longest)).await;
    }

    /// Waits until the operator asks the process to stop.
    async fn signal(&self) -> Stop {
        poll_fn(|context| {
            let process = &mut self.history.lock().processes[self.me];
            process.main_task = Some(context.waker().clone());
            process.stop.map_or(Poll::Pending, |(_, how)| Poll::Ready(how))
        })
        .await
    }

    async fn leave(&mut self) {
        let length = one_of(&mut self.random, [10, 5_000]);
        self.set("last", length, Lifetime::Forever);
        if self.random.chance(0.5) {
            self.broadcast();
        }

        let version = self.node.version();
        let began = elapsed();
        let report = self.node.leave().await;
        self.history.lock().check_leave(self.me, began, version, report);
        if self.node.set("late", 1) != Err(WriteError::Stopped) {
            self.violate(Guarantee::Leaving, "accepted a write after it had left");
        }
    }

    async fn shut_down(&mut self) {
        let length = one_of(&mut self.random, [10, 5_000]);
        self.set("last", length, Lifetime::Forever);

        let (version, began) = (self.node.version(), elapsed());
        let report = self.node.shutdown().await;
        self.history.lock().check_shutdown(self.me, began, version, report);
    }

    async fn await_sync(self) {
        if self.node.wait_until_synced(Duration::MAX).await.is_ok() {
            self.history.lock().check_synced(self.me);
        }
    }
}

/// Writes.
impl Client {
    async fn keep_writing(mut self) {
        loop {
            self.sleep_up_to(self.habits.write_gap).await;
            let key = one_of(&mut self.random, [ROLE, ROLE, "a", "b", "c", "d"]);
            let lease = self.random.duration(millis(100), secs(20));
            match self.random.below(20) {
                0..=6 => self.set(key, 10, Lifetime::Forever),
                7..=9 => self.set(key, 5_000, Lifetime::Forever),
                10 | 11 => self.set(key, 10, Lifetime::For(lease)),
                12 => self.set(key, 10, Lifetime::GracePeriod),
                13 | 14 => self.delete(key),
                15..=17 => self.write_pair(0),
                18 => (0..one_of(&mut self.random, [2, 2, 12])).for_each(|pair| self.write_pair(pair)),
                _ => self.write_invalid_batch(),
            }
            if self.random.chance(0.5) {
                Simulated::spawn(self.fork().await_copies(self.node.version()));
            }
        }
    }

    async fn keep_deleting(mut self) {
        for number in (0..30).cycle() {
            Simulated::sleep(secs(1)).await;
            let key = format!("job/{number}");
            self.set(&key, 10, Lifetime::Forever);
            self.delete(&key);
        }
    }

    fn new_value(&self, length: usize) -> String {
        unique_value(self.me, self.node.version(), length)
    }

    pub(super) fn set(&mut self, key: &str, length: usize, lifetime: Lifetime) {
        let value = self.new_value(length);
        let before = self.node.get_versioned(key);
        match self.node.set_with(key, &value, lifetime) {
            Ok(version) => self.note_write(key, Some(&value), version, lifetime),
            Err(error) if self.node.get_versioned(key) != before => {
                self.violate(Guarantee::Limits, format_args!("changed {key:?}, though the write failed: {error}"));
            }
            Err(_) => {}
        }
    }

    pub(super) fn delete(&mut self, key: &str) {
        if self.node.get(key).is_some()
            && let Ok(Some(version)) = self.node.delete(key)
        {
            self.note_write(key, None, version, Lifetime::Forever);
        }
    }

    fn write_pair(&mut self, pair: usize) {
        let keys = [format!("host/{pair}"), format!("port/{pair}")];
        let value = self.new_value(10);
        let Ok(last) = self.node.write(Batch::new().set(&keys[0], &value).set(&keys[1], &value)) else { return };
        for (key, version) in keys.iter().zip([last - 1, last]) {
            self.note_write(key, Some(&value), version, Lifetime::Forever);
        }
        self.history.lock().note_batch(self.me, keys);
    }

    fn write_invalid_batch(&mut self) {
        let batch = Batch::new().set("refused", 1).set("too long", self.new_value(2 * LONG));
        match self.node.write(batch) {
            Ok(_) => {
                self.violate(Guarantee::Limits, "did not refuse a value that is longer than a packet");
            }
            Err(_) if self.node.get("refused").is_some() => {
                self.violate(Guarantee::Batches, "applied a part of a batch that it refused");
            }
            Err(_) => {}
        }
    }

    fn note_write(&self, key: &str, value: Option<&str>, version: u64, lifetime: Lifetime) {
        let mut history = self.history.lock();
        history.note_write(self.me, key, value, version, lifetime);
        if key == ROLE {
            history.check_own_role(self.me, value);
        }
    }

    async fn await_copies(mut self, version: u64) {
        let began = elapsed();
        if self.random.chance(0.5) {
            let count = one_of(&mut self.random, [1, 1, 2, 3, 4, 6]);
            let result = self.node.wait_for_copies(version, count, PATIENCE).await;
            return self.history.lock().check_copies(self.me, began, version, count, result);
        }
        let was_synced = self.node.is_synced();
        let result = self.node.wait_until_replicated(version, PATIENCE).await;
        let others = self.node.live_nodes().iter().filter(|id| **id != self.node.id()).count();
        let is_connected = was_synced && others > 0 && self.node.reachable_ratio() >= 0.5;
        self.history.lock().check_replicated(self.me, began, version, others.min(3), is_connected, result);
    }
}

/// Messages.
impl Client {
    async fn keep_sending(mut self) {
        loop {
            self.sleep_up_to(secs(100)).await;
            match self.random.below(3) {
                0 => self.query().await,
                _ => {
                    let Some(to) = self.random.choose(&self.node.live_nodes()).cloned() else { return };
                    for _ in 0..self.random.between(1, 3) {
                        Simulated::spawn(self.fork().send(to.clone()));
                    }
                }
            }
        }
    }

    async fn keep_broadcasting(mut self) {
        loop {
            self.sleep_up_to(secs(100)).await;
            self.broadcast();
        }
    }

    /// Sends one broadcast, or sometimes a burst that the inboxes have room for.
    fn broadcast(&mut self) {
        let is_burst = self.random.chance(0.05) && !self.history.lock().settings.is_short_of_room();
        let length = one_of(&mut self.random, [20, 100, 1_200]);
        for _ in 0..if is_burst { 40 } else { 1 } {
            let (index, body) = self.history.lock().note_sent(self.me, None, length);
            if self.node.broadcast(body).is_ok() {
                self.history.lock().note_broadcast(self.me, index);
            }
        }
    }

    async fn send(mut self, to: NodeId) {
        let length = one_of(&mut self.random, [20, 20, 3_000]);
        let (number, body) = self.history.lock().note_sent(self.me, Some(&to), length);
        let result = self.node.send(&to, body).await;
        self.history.lock().check_sent(number, result);
    }

    async fn query(&mut self) {
        let (_, body) = self.history.lock().note_sent(self.me, None, 20);
        let Ok(answers) = self.node.query(&body, secs(2)) else { return };
        let mut answered = Vec::new();
        for answer in answers.all().await {
            if answer.body != body || answered.contains(&answer.from) {
                self.violate(Guarantee::Messages, format_args!("got a wrong or second answer from {}", answer.from));
            }
            answered.push(answer.from);
        }
    }
}
