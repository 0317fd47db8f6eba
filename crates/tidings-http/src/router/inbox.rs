//! Takes the node's messages, and keeps the latest ones for any number of listeners, which read at their own pace.

mod ring;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::body::Bytes;
use axum::http::StatusCode;
use base64ct::{Base64, Encoding};
use futures_lite::future::or;
use serde_json::{Value, json};
use tidings_driver::AnyCluster;
use tidings_driver::internal::refuse_direct_messages;
use tidings_services::internal::{now_ms, seconds};
use tidings_tokio::{MessageError, MessageKind};
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

pub(super) use self::ring::{Asker, Kind};
use self::ring::{Entry, Ring};
use super::events::ALIVE_EVERY;
use super::problem::Problem;

/// The node's latest messages. Dropping it stops taking them, and releases the node.
pub(crate) struct Inbox {
    log: Arc<Log>,
    task: AbortHandle,
}

/// A direct message that no listener has read.
#[derive(Debug)]
pub struct UnreadMessage {
    /// The sender's name.
    pub from: String,
    /// The body.
    pub body: Bytes,
    /// When it arrived, in Unix milliseconds.
    pub at_ms: u64,
}

struct Log {
    /// The first part of each id. It tells this process's messages from those of an earlier one.
    run: String,
    ring: Mutex<Ring>,
    /// Wakes the listeners when a message is added or the log ends.
    news: watch::Sender<()>,
    /// Wakes the task that takes the node's messages when a direct one has been read.
    room: Notify,
}

impl Inbox {
    /// Spawns the task that takes the node's messages. They follow the `unread` ones of an earlier run.
    pub(crate) fn start(cluster: &AnyCluster, unread: Vec<UnreadMessage>) -> Inbox {
        let run = cluster.run().to_string();
        let log = Arc::new(Log { run, ring: Mutex::default(), news: watch::Sender::new(()), room: Notify::new() });
        for UnreadMessage { from, body, at_ms } in unread {
            log.lock().push(Entry { from, body, at_ms, kind: Kind::Direct { is_read: false } });
        }
        let task = tokio::spawn(receive(cluster.clone(), Arc::clone(&log))).abort_handle();
        Inbox { log, task }
    }

    pub(super) fn push(&self, from: &str, body: &[u8], kind: Kind) {
        self.log.push(from, Bytes::copy_from_slice(body), kind);
    }

    /// Takes the unread direct messages, oldest first. If the node has stopped, they include the last that it has confirmed.
    pub(super) async fn take_unread(&self, cluster: &AnyCluster) -> Vec<UnreadMessage> {
        if !cluster.is_running() {
            let _ = self.log.news.subscribe().wait_for(|()| self.log.lock().has_ended).await;
        }
        let unread = self.log.lock().take_unread();
        unread.map(|Entry { from, body, at_ms, .. }| UnreadMessage { from, body, at_ms }).collect()
    }

    pub(super) fn has_query_listeners(&self) -> bool {
        self.log.lock().query_listeners > 0
    }

    /// Returns a listener for the messages of these kinds that follow the id `seen`, or else for those from now on.
    /// If it `confirms`, a direct message counts as read only once it is [answered](Inbox::answer).
    pub(super) fn listen(
        &self,
        seen: Option<&str>,
        kinds: Vec<&'static str>,
        confirms: bool,
    ) -> Result<Listener, Problem> {
        let seen = seen.map(parse_id).transpose()?;
        let mut ring = self.log.lock();
        let (start, greeting) = match seen {
            None => (ring.newest(), self.log.comment("messages follow", ring.newest())),
            Some((run, sequence)) if run == self.log.run && sequence <= ring.newest() => {
                (sequence, self.log.comment("messages follow", sequence))
            }
            // The listener has outlived a restart, and has seen nothing of this run.
            Some(_) => (0, self.log.lagged(None, 0)),
        };
        ring.query_listeners += usize::from(kinds.contains(&"query"));
        let log = Arc::clone(&self.log);
        Ok(Listener { news: log.news.subscribe(), log, kinds, confirms, start, passed: 0, greeting: Some(greeting) })
    }

    /// Answers the query with this id. After an error, it can be answered again. An empty answer to a direct message
    /// confirms that it is read.
    pub(super) fn answer(&self, cluster: &AnyCluster, id: &str, body: Bytes) -> Result<(), Problem> {
        let (run, sequence) = parse_id(id)?;
        let mut ring = self.log.lock();
        let asker = match ring.get(sequence).filter(|_| run == self.log.run).map(|entry| &mut entry.kind) {
            Some(Kind::Query { asker, .. }) => asker,
            Some(Kind::Direct { .. }) if body.is_empty() => {
                self.log.mark_read(&mut ring, sequence);
                return Ok(());
            }
            _ => return Err(MessageError::NotAsked.into()),
        };
        match asker {
            Some(Asker::Member(query)) => cluster.answer(query, body)?,
            Some(Asker::ThisNode(sender)) => sender.try_send(body).map_err(|_| MessageError::NotAsked)?,
            None => {
                let detail = "another listener has answered this query, and each member answers once";
                return Err(Problem::new(StatusCode::CONFLICT, "already-answered", detail));
            }
        }
        *asker = None;
        Ok(())
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.task.abort();
        self.log.end();
        let unread = self.log.lock().unread();
        if unread > 0 {
            warn!(unread, "stopping with direct messages that no listener has read, and that are now lost");
        }
    }
}

/// Moves the node's messages to the log. While that is full of unread direct messages, the node refuses further ones.
async fn receive(cluster: AnyCluster, log: Arc<Log>) {
    let mut is_refusing = false;
    let mut has_warned = false;
    loop {
        let (is_full, unread) = {
            let ring = log.lock();
            (ring.is_full(), ring.unread())
        };
        if is_full != is_refusing {
            is_refusing = is_full;
            refuse_direct_messages(&cluster, is_full);
        }
        if is_full && !has_warned {
            warn!(unread, "refusing direct messages until those that wait are read; run 'tidings listen'");
        }
        has_warned = is_full || (has_warned && unread > 0);

        let has_room = async {
            log.room.notified().await;
            None
        };
        let Some(received) = or(async { Some(cluster.receive().await) }, has_room).await else { continue };
        let Some(mut message) = received else { break };
        // A slice would keep its whole packet in memory.
        message.body = Bytes::copy_from_slice(&message.body);
        let kind = match message.kind {
            MessageKind::Direct => Kind::Direct { is_read: false },
            MessageKind::Query { until, .. } => {
                Kind::query(until.saturating_duration_since(cluster.now()), Asker::Member(message.clone()))
            }
            _ => Kind::Broadcast,
        };
        log.push(message.from.name(), message.body, kind);
        // Let the listeners read during a burst.
        tokio::task::yield_now().await;
    }
    log.end();
}

/// Splits a message's id into the run and the sequence number.
fn parse_id(id: &str) -> Result<(&str, u64), Problem> {
    if let Some((run, sequence)) = id.split_once('-')
        && let Ok(sequence) = sequence.parse()
    {
        return Ok((run, sequence));
    }
    let detail = format!("{id:?} is not the id of a message; use one that /v1/messages has sent");
    Err(Problem::new(StatusCode::BAD_REQUEST, "bad-event-id", detail))
}

impl Log {
    fn push(&self, from: &str, body: Bytes, kind: Kind) {
        self.lock().push(Entry { from: from.to_owned(), body, at_ms: now_ms(), kind });
        self.news.send_replace(());
    }

    fn mark_read(&self, ring: &mut Ring, sequence: u64) {
        if ring.mark_read(sequence) {
            self.room.notify_one();
        }
    }

    fn end(&self) {
        self.lock().has_ended = true;
        self.news.send_replace(());
    }

    fn id(&self, sequence: u64) -> String {
        format!("{}-{sequence}", self.run)
    }

    fn comment(&self, text: &str, sequence: u64) -> Bytes {
        format!(": {text}\nid: {}\n\n", self.id(sequence)).into()
    }

    fn lagged(&self, missed: Option<u64>, sequence: u64) -> Bytes {
        format!("event: lagged\nid: {}\ndata: {}\n\n", self.id(sequence), json!({"missed": missed})).into()
    }

    fn lock(&self) -> MutexGuard<'_, Ring> {
        self.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One stream's position among the messages. It does not keep the node alive.
pub(super) struct Listener {
    log: Arc<Log>,
    news: watch::Receiver<()>,
    kinds: Vec<&'static str>,
    /// Whether the client confirms each direct message when it handles it. What it has only queued stays unread.
    confirms: bool,
    /// Of the messages up to this sequence number, the listener gets only the direct ones that nobody has read.
    start: u64,
    /// The sequence number of the last message that was sent or skipped.
    passed: u64,
    greeting: Option<Bytes>,
}

impl Listener {
    /// Waits for the next server-sent event or comment. Returns `None` once the node has stopped.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        if let Some(greeting) = self.greeting.take() {
            return Some(greeting);
        }
        let alive_at = Instant::now() + ALIVE_EVERY;
        loop {
            self.news.mark_unchanged();
            let has_ended = self.log.lock().has_ended;
            let event = self.read();
            if event.is_some() || has_ended {
                return event;
            }
            if timeout_at(alive_at, self.news.changed()).await.is_err() {
                return Some(self.log.comment("alive", self.position()));
            }
        }
    }

    /// Returns the sequence number after which the client resumes if it loses the connection.
    fn position(&self) -> u64 {
        self.start.max(self.passed)
    }

    fn read(&mut self) -> Option<Bytes> {
        let mut ring = self.log.lock();
        loop {
            let gap_end = ring.gap_after(self.passed);
            let missed = gap_end.saturating_sub(self.position());
            self.passed = gap_end;
            if missed > 0 {
                return Some(self.log.lagged(Some(missed), self.passed));
            }

            let entry = ring.get(self.passed + 1)?;
            self.passed += 1;
            if self.wants(entry) {
                let event = self.event(entry);
                if !self.confirms {
                    self.log.mark_read(&mut ring, self.passed);
                }
                return Some(event);
            }
        }
    }

    fn wants(&self, entry: &Entry) -> bool {
        let is_new = self.passed > self.start;
        let is_due = match entry.kind {
            Kind::Broadcast => is_new,
            Kind::Direct { is_read } => is_new || !is_read,
            Kind::Query { until, .. } => is_new && Instant::now() < until,
        };
        is_due && self.kinds.contains(&entry.kind.name())
    }

    fn event(&self, entry: &Entry) -> Bytes {
        let mut data = message_json(&entry.from, &entry.body);
        data["id"] = self.log.id(self.passed).into();
        data["kind"] = entry.kind.name().into();
        data["at_ms"] = entry.at_ms.into();
        match entry.kind {
            Kind::Direct { is_read: false } if self.confirms => data["confirm"] = true.into(),
            Kind::Broadcast | Kind::Direct { .. } => {}
            Kind::Query { until, .. } => {
                data["answer_within"] = seconds(until.saturating_duration_since(Instant::now())).into();
            }
        }
        format!("event: message\nid: {}\ndata: {data}\n\n", self.log.id(self.position())).into()
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.log.lock().query_listeners -= usize::from(self.kinds.contains(&"query"));
    }
}

/// Describes a message or an answer. Programs that use the library may send bytes that JSON cannot hold as text.
pub(super) fn message_json(from: &str, body: &[u8]) -> Value {
    match str::from_utf8(body) {
        Ok(text) => json!({"from": from, "body": text}),
        Err(_) => json!({"from": from, "body_base64": Base64::encode_string(body)}),
    }
}
