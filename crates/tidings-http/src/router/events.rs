//! A ring buffer of recent events, each encoded once and shared by all streams.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::body::Bytes;
use serde_json::{Value, json};
use tidings_driver::AnyCluster;
use tidings_driver::internal::is_fetched;
use tidings_services::internal::{now_ms, seconds};
use tidings_tokio::{Event, EventKind, Evidence, NodeId, Subscription};
use tokio::sync::watch;
use tokio::time::Instant;

use super::value::ValueJson;

/// An idle stream sends a keep-alive comment at this interval.
pub(super) const ALIVE_EVERY: Duration = Duration::from_secs(15);
/// Maximum number of events in the ring.
const MAX_EVENTS: usize = 4_096;
/// Maximum total size of the encoded events in the ring.
const MAX_BYTES: usize = 16 << 20;
/// Maximum size of one read from the log. A single larger event is returned whole.
const CHUNK_BYTES: usize = 32 << 10;
/// All streams wake after this many bytes of events, so that none falls out of the ring while it skips them.
const WAKE_ALL_BYTES: usize = 32 << 10;

/// One node's recent events, which any number of streams read at their own pace.
pub(crate) struct EventLog {
    /// The id of the local node.
    own: NodeId,
    ring: Mutex<Ring>,
    /// The sequence number of the last event before this log was created.
    first_floor: u64,
}

struct Ring {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Events up to this sequence number are no longer available.
    floor: u64,
    /// When the newest of those events happened. `None` if none was dropped.
    dropped_until: Option<Instant>,
    /// The sequence number of the newest event, including kinds that the API does not expose.
    last: u64,
    /// Whether the node has stopped, so that no more events will arrive.
    ended: bool,
    /// When the node became isolated: able to reach fewer than half of its known members.
    isolated_since: Option<Instant>,
    /// Each stream's filter, and what wakes it.
    streams: Vec<(Filter, watch::Sender<()>)>,
    /// The size of the events since all streams were last woken.
    unannounced_bytes: usize,
}

struct Entry {
    sequence: u64,
    at: Instant,
    node: NodeId,
    key: Option<Arc<str>>,
    frame: Bytes,
}

/// Selects the events that a stream sends.
#[derive(Clone, Debug, Default)]
pub(crate) struct Filter {
    /// If set, only events about the member with this name pass.
    pub(crate) member: Option<String>,
    /// If set, key events pass only if their key has this prefix. Other events are unaffected.
    pub(crate) key_prefix: Option<String>,
}

impl Filter {
    fn takes(&self, entry: &Entry) -> bool {
        self.member.as_deref().is_none_or(|name| entry.node.name() == name)
            && match (&self.key_prefix, &entry.key) {
                (Some(prefix), Some(key)) => key.starts_with(prefix),
                _ => true,
            }
    }
}

/// The result of reading the log after a given sequence number.
#[derive(Debug, PartialEq)]
pub(crate) enum Read {
    /// The encoded events up to `sequence`. `frames` is empty if the filter dropped them all.
    Frames { frames: Bytes, sequence: u64 },
    /// The reader fell behind and lost `missed` events. It can resume after `sequence`.
    Lagged { missed: u64, sequence: u64 },
    /// There are no new events yet.
    Nothing,
    /// The node has stopped, and all events have been read.
    End,
}

/// The position at which a new stream starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// Start after this sequence number.
    After(u64),
    /// The requested event is not from this run, or the requested time is no longer covered. Send `lagged`, then start after this sequence number.
    Lost(u64),
}

impl EventLog {
    /// Creates the log and spawns a task that fills it until the node stops. The task does not keep the node alive.
    pub(crate) fn follow(cluster: &AnyCluster) -> Arc<EventLog> {
        let events = cluster.subscribe();
        let sequence = events.snapshot().sequence;
        let log = Arc::new(EventLog::new(cluster.id().clone(), sequence));
        tokio::spawn(follow(events, Arc::clone(&log), is_fetched(cluster)));
        log
    }

    fn new(own: NodeId, sequence: u64) -> EventLog {
        let ring = Ring {
            entries: VecDeque::new(),
            bytes: 0,
            floor: sequence,
            dropped_until: None,
            last: sequence,
            ended: false,
            isolated_since: None,
            streams: Vec::new(),
            unannounced_bytes: 0,
        };
        EventLog { own, ring: Mutex::new(ring), first_floor: sequence }
    }

    /// Returns a receiver that is notified when a stream with this filter should read.
    pub(crate) fn news(&self, filter: Filter) -> watch::Receiver<()> {
        let (sender, receiver) = watch::channel(());
        let mut ring = self.lock();
        ring.streams.retain(|(_, sender)| !sender.is_closed());
        ring.streams.push((filter, sender));
        receiver
    }

    /// Chooses where a stream starts: after `seen`, the client's last event id or sequence number, or else after
    /// `newest`, the node's latest event, which may not be in the log yet. Returns `None` if `seen` is malformed.
    pub(crate) fn start(&self, seen: Option<&str>, newest: u64) -> Option<Start> {
        let Some(seen) = seen else { return Some(Start::After(newest)) };
        let (generation_id, sequence) = match seen.split_once('-') {
            Some((generation_id, sequence)) => (number(generation_id)?, number(sequence)?),
            None => (self.own.generation_id(), number(seen)?),
        };
        let is_ours = generation_id == self.own.generation_id() && sequence <= newest;
        Some(if is_ours { Start::After(sequence) } else { Start::Lost(newest) })
    }

    /// Chooses the start of a stream that begins with the events of the last `time`.
    pub(crate) fn start_within(&self, time: Duration) -> Start {
        let ring = self.lock();
        let is_within = |at: Instant| at.elapsed() <= time;
        if ring.dropped_until.is_some_and(is_within) {
            return Start::Lost(ring.floor);
        }

        let first = ring.entries.partition_point(|entry| !is_within(entry.at));
        Start::After(ring.entries.get(first).map_or(ring.last, |entry| entry.sequence - 1))
    }

    pub(crate) fn read(&self, after: u64, filter: &Filter) -> Read {
        let ring = self.lock();
        if after < ring.floor {
            return Read::Lagged { missed: ring.floor - after, sequence: ring.floor };
        }
        if after >= ring.last {
            return if ring.ended { Read::End } else { Read::Nothing };
        }
        let first = ring.entries.partition_point(|entry| entry.sequence <= after);
        let mut chunk = Chunk::default();
        for entry in ring.entries.range(first..) {
            if filter.takes(entry) && !chunk.push(&entry.frame) {
                return Read::Frames { frames: chunk.into_bytes(), sequence: entry.sequence - 1 };
            }
        }
        Read::Frames { frames: chunk.into_bytes(), sequence: ring.last }
    }

    /// Counts the events that a reader missed between `after` and `floor`, excluding those that predate this log.
    pub(crate) fn missed_between(&self, after: u64, floor: u64) -> u64 {
        floor - after.max(self.first_floor)
    }

    /// Encodes the `lagged` event, which tells a client that it missed events and must reload the state.
    pub(crate) fn lagged(&self, missed: Option<u64>, sequence: u64) -> Bytes {
        let detail = "events are missing here; read /v1/state again and continue after its sequence";
        self.frame("lagged", sequence, &json!({"missed": missed, "sequence": sequence, "detail": detail}))
    }

    /// Encodes an SSE comment with an id from which the client can resume. Browsers dispatch no event for it.
    pub(crate) fn comment(&self, text: &str, sequence: u64) -> Bytes {
        format!(": {text}\nid: {}-{sequence}\n\n", self.own.generation_id()).into()
    }

    fn frame(&self, event: &str, sequence: u64, data: &Value) -> Bytes {
        format!("event: {event}\nid: {}-{sequence}\ndata: {data}\n\n", self.own.generation_id()).into()
    }

    /// Returns how long the node has been able to reach fewer than half of its known members.
    pub(crate) fn isolated_for(&self) -> Option<Duration> {
        self.lock().isolated_since.map(|since| since.elapsed())
    }

    /// `is_fetched` says that the event brings the last keys of a member that had ended before.
    fn push(&self, event: &Event, at_ms: u64, is_fetched: bool) {
        let entry = describe(&event.kind, &self.own, at_ms).map(|(name, node, key, mut data)| {
            if is_fetched {
                data["fetched"] = true.into();
            }
            let (node, key) = (node.clone(), key.cloned());
            let frame = self.frame(name, event.sequence, &data);
            Entry { sequence: event.sequence, at: Instant::now(), node, key, frame }
        });
        let mut ring = self.lock();
        ring.last = event.sequence;
        match event.kind {
            EventKind::Isolated { .. } => ring.isolated_since = Some(Instant::now()),
            EventKind::Reconnected { .. } => ring.isolated_since = None,
            _ => {}
        }
        if let Some(entry) = entry {
            ring.push(entry);
        }
    }

    /// Empties the ring after a gap before the event `next`, so that all readers get `lagged`.
    fn lose_all_before(&self, next: u64) {
        let mut ring = self.lock();
        ring.entries.clear();
        ring.bytes = 0;
        ring.floor = next.saturating_sub(1).max(ring.last);
        ring.dropped_until = Some(Instant::now());
        ring.last = ring.floor;
        ring.wake_all();
    }

    fn end(&self) {
        let mut ring = self.lock();
        ring.ended = true;
        ring.wake_all();
    }

    fn lock(&self) -> MutexGuard<'_, Ring> {
        self.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ring {
    fn wake_all(&mut self) {
        self.unannounced_bytes = 0;
        self.streams.retain(|(_, sender)| sender.send(()).is_ok());
    }

    fn push(&mut self, entry: Entry) {
        self.unannounced_bytes += entry.frame.len();
        if self.unannounced_bytes >= WAKE_ALL_BYTES {
            self.wake_all();
        } else {
            self.streams.retain(|(filter, sender)| !filter.takes(&entry) || sender.send(()).is_ok());
        }

        self.bytes += entry.frame.len();
        self.entries.push_back(entry);
        while self.entries.len() > MAX_EVENTS || self.bytes > MAX_BYTES {
            let Some(oldest) = self.entries.pop_front() else { return };
            self.bytes -= oldest.frame.len();
            self.floor = oldest.sequence;
            self.dropped_until = Some(oldest.at);
        }
    }
}

/// A batch of frames for one reader. A lone frame shares the log's buffer instead of being copied.
#[derive(Default)]
struct Chunk {
    first: Bytes,
    rest: Vec<u8>,
}

impl Chunk {
    /// Appends `frame`, or returns `false` if the chunk is too full. The first frame always fits.
    fn push(&mut self, frame: &Bytes) -> bool {
        if self.first.is_empty() {
            self.first = frame.clone();
            return true;
        }
        let held = if self.rest.is_empty() { self.first.len() } else { self.rest.len() };
        if held + frame.len() > CHUNK_BYTES {
            return false;
        }
        if self.rest.is_empty() {
            self.rest.extend_from_slice(&self.first);
        }
        self.rest.extend_from_slice(frame);
        true
    }

    fn into_bytes(self) -> Bytes {
        if self.rest.is_empty() { self.first } else { self.rest.into() }
    }
}

async fn follow(mut events: Subscription, log: Arc<EventLog>, is_fetched: impl Fn(&NodeId) -> bool) {
    let mut lost = false;
    while let Some(event) = events.next().await {
        match event {
            Ok(event) => {
                if std::mem::take(&mut lost) {
                    log.lose_all_before(event.sequence);
                }
                let is_old = matches!(&event.kind, EventKind::KeyChanged { node, old: None, .. } if is_fetched(node));
                log.push(&event, now_ms(), is_old);
            }
            Err(_) => lost = true,
        }
    }
    log.end();
}

/// Returns an event's API name, node, key and JSON data, or `None` if the API does not expose that kind of event.
fn describe<'a>(
    kind: &'a EventKind,
    own: &'a NodeId,
    at_ms: u64,
) -> Option<(&'static str, &'a NodeId, Option<&'a Arc<str>>, Value)> {
    let member = |node| Some((node, None, member_json(node, at_ms)));
    let silence = |node, evidence: &Evidence| {
        let mut data = member_json(node, at_ms);
        data["silent_for"] = seconds(evidence.silent_for).into();
        data["detected_by"] = evidence.detected_by.name().into();
        data["port_refuses"] = evidence.port_refuses.into();
        Some((node, None, data))
    };
    let (node, key, data) = match kind {
        EventKind::NodeJoined { node }
        | EventKind::NodeLeft { node }
        | EventKind::NodeForgotten { node }
        | EventKind::NodeRecovered { node } => member(node),
        EventKind::NodeDied { node, evidence } | EventKind::NodeSuspected { node, evidence } => silence(node, evidence),
        EventKind::NodeConflict { node, other } => {
            let mut data = member_json(node, at_ms);
            data["other"] = json!({
                "generation_id": other.generation_id(), "address": other.gossip_advertise_addr().to_string(),
            });
            Some((node, None, data))
        }
        EventKind::NodeRestarted { old, new } => {
            let mut data = member_json(new, at_ms);
            data["previous_generation_id"] = old.generation_id().into();
            Some((new, None, data))
        }
        EventKind::NodeMoved { old, new } => {
            let mut data = member_json(new, at_ms);
            data["previous_generation_id"] = old.generation_id().into();
            data["previous_address"] = old.gossip_advertise_addr().to_string().into();
            Some((new, None, data))
        }
        EventKind::NameRefused { node, other } => {
            let mut data = member_json(node, at_ms);
            data["refused"] = json!({
                "generation_id": other.generation_id(), "address": other.gossip_advertise_addr().to_string(),
                "tls_name": other.tls_name(),
            });
            Some((node, None, data))
        }
        EventKind::Isolated { reachable, known } | EventKind::Reconnected { reachable, known } => {
            Some((own, None, json!({"name": own.name(), "reachable": reachable, "known": known, "at_ms": at_ms})))
        }
        EventKind::DialectChanged { dialect } => {
            Some((own, None, json!({"name": own.name(), "dialect": dialect.to_string(), "at_ms": at_ms})))
        }
        EventKind::KeyChanged { node, key, old, new } => {
            let new = ValueJson::of(new);
            let data = json!({
                "name": node.name(), "generation_id": node.generation_id(), "key": &**key, "value": new.value, "version": new.version, "status": new.status,
                "previous": old.as_ref().map(ValueJson::of), "at_ms": at_ms,
            });
            Some((node, Some(key), data))
        }
        _ => None,
    }?;
    Some((kind.code(), node, key, data))
}

fn member_json(node: &NodeId, at_ms: u64) -> Value {
    let address = node.gossip_advertise_addr().to_string();
    json!({"name": node.name(), "generation_id": node.generation_id(), "address": address, "at_ms": at_ms})
}

/// Parses a number that consists of digits only, without a sign or spaces.
fn number(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

#[cfg(test)]
mod tests;
