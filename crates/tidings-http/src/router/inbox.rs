//! Takes the node's messages, and keeps the latest ones for any number of listeners, which read at their own pace.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::StatusCode;
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};
use tidings_driver::AnyCluster;
use tidings_services::internal::{now_ms, seconds};
use tidings_tokio::{Message, MessageError, MessageKind};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::events::ALIVE_EVERY;
use super::problem::Problem;

/// Maximum number of messages that are kept.
const MAX_MESSAGES: usize = 4_096;
/// Maximum total size of their bodies.
const MAX_BYTES: usize = 16 << 20;

/// The node's latest messages. Dropping it stops taking them, and releases the node.
pub(crate) struct Inbox {
    log: Arc<Log>,
    task: AbortHandle,
}

struct Log {
    /// The first part of each id. It tells this process's messages from those of an earlier one.
    run: String,
    ring: Mutex<Ring>,
    /// Wakes the listeners when a message is added or the log ends.
    news: watch::Sender<()>,
}

#[derive(Default)]
struct Ring {
    /// The messages with the sequence numbers from `dropped + 1` on.
    entries: VecDeque<Entry>,
    dropped: u64,
    bytes: usize,
    query_listeners: usize,
    has_ended: bool,
}

struct Entry {
    from: String,
    body: Bytes,
    at_ms: u64,
    kind: Kind,
}

pub(super) enum Kind {
    Broadcast,
    /// Its sender was told that it arrived, so it waits for a listener until one has read it.
    Direct {
        is_read: bool,
    },
    /// `asker` is `None` once the query is answered.
    Query {
        until: Instant,
        asker: Option<Asker>,
    },
}

/// Where the answer to a query goes.
pub(super) enum Asker {
    Member(Message),
    ThisNode(mpsc::Sender<Bytes>),
}

impl Kind {
    pub(super) const NAMES: [&str; 3] = ["broadcast", "direct", "query"];

    pub(super) fn query(time_left: Duration, asker: Asker) -> Kind {
        Kind::Query { until: Instant::now() + time_left, asker: Some(asker) }
    }

    fn name(&self) -> &'static str {
        match self {
            Kind::Broadcast => "broadcast",
            Kind::Direct { .. } => "direct",
            Kind::Query { .. } => "query",
        }
    }
}

impl Inbox {
    /// Spawns the task that takes the node's messages.
    pub(crate) fn start(cluster: &AnyCluster) -> Inbox {
        let log =
            Arc::new(Log { run: cluster.run().to_string(), ring: Mutex::default(), news: watch::Sender::new(()) });
        let task = tokio::spawn(receive(cluster.clone(), Arc::clone(&log))).abort_handle();
        Inbox { log, task }
    }

    pub(super) fn push(&self, from: &str, body: &[u8], kind: Kind) {
        self.log.push(from, Bytes::copy_from_slice(body), kind);
    }

    pub(super) fn has_query_listeners(&self) -> bool {
        self.log.lock().query_listeners > 0
    }

    /// Returns a listener for the messages of these kinds that follow the id `seen`, or else for those from now on.
    pub(super) fn listen(&self, seen: Option<&str>, kinds: Vec<&'static str>) -> Result<Listener, Problem> {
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
        Ok(Listener { news: log.news.subscribe(), log, kinds, start, passed: 0, greeting: Some(greeting) })
    }

    /// Answers the query with this id. After an error, it can be answered again.
    pub(super) fn answer(&self, cluster: &AnyCluster, id: &str, body: Bytes) -> Result<(), Problem> {
        let (run, sequence) = parse_id(id)?;
        let mut ring = self.log.lock();
        let asker = match ring.get(sequence) {
            Some(Entry { kind: Kind::Query { asker, .. }, .. }) if run == self.log.run => asker,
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
    }
}

async fn receive(cluster: AnyCluster, log: Arc<Log>) {
    while let Some(mut message) = cluster.receive().await {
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

impl Ring {
    fn newest(&self) -> u64 {
        self.dropped + self.entries.len() as u64
    }

    fn get(&mut self, sequence: u64) -> Option<&mut Entry> {
        let index = sequence.checked_sub(self.dropped + 1)?;
        self.entries.get_mut(usize::try_from(index).ok()?)
    }

    fn push(&mut self, entry: Entry) {
        self.bytes += entry.body.len();
        self.entries.push_back(entry);
        while (self.entries.len() > MAX_MESSAGES || self.bytes > MAX_BYTES)
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.body.len();
            self.dropped += 1;
            if let Kind::Direct { is_read: false } = oldest.kind {
                warn!(from = oldest.from, "dropped a message that nobody has read; run 'tidings listen'");
            }
        }
    }
}

/// One stream's position among the messages. It does not keep the node alive.
pub(super) struct Listener {
    log: Arc<Log>,
    news: watch::Receiver<()>,
    kinds: Vec<&'static str>,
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
        let missed = ring.dropped.saturating_sub(self.position());
        self.passed = self.passed.max(ring.dropped);
        if missed > 0 {
            return Some(self.log.lagged(Some(missed), self.passed));
        }
        while let Some(entry) = ring.get(self.passed + 1) {
            self.passed += 1;
            if self.wants(entry) {
                return Some(self.deliver(entry));
            }
        }
        None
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

    fn deliver(&self, entry: &mut Entry) -> Bytes {
        let mut data = message_json(&entry.from, &entry.body);
        data["id"] = self.log.id(self.passed).into();
        data["kind"] = entry.kind.name().into();
        data["at_ms"] = entry.at_ms.into();
        match &mut entry.kind {
            Kind::Broadcast => {}
            Kind::Direct { is_read } => *is_read = true,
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
