//! An endpoint's part in the shared map.
//!
//! The functions here take the caller's time, and give the participant the node's.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use super::{Endpoint, Output};
use crate::basics::error::ConfigError;
use crate::basics::id::{Address, NodeId};
use crate::basics::map_names::{MARKER_KEY, marker};
use crate::basics::time::Instant;
use crate::messages::{Message, MessageError, MessageId, Response};
use crate::node::Node;
use crate::shared_map::host::{MIN_PAYLOAD_SIZE, MapHost, Obstacle, check_start, take_messages};
use crate::shared_map::replica::View;
use crate::shared_map::{CopiesId, MapError, MapParticipant, Readiness, SharedChange, SharedEntry};
use crate::state::{Lifetime, SetError};
use crate::status::event::Event;

/// How long a leave may take, for the purposes of handing the map over. The async driver has the same default.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// # The shared map
///
/// Its keys belong to the cluster: any participant may write them, and they outlive their writer. **The last writer
/// wins. Of two concurrent writes to a key, one is lost, and neither writer is told.**
///
/// Drain [`Endpoint::poll_output`] after each command.
impl Endpoint {
    /// Takes part in the shared map, starting from the [`entries`](MapParticipant::entries) that an earlier run has
    /// saved, if any. [`Output::SharedMapOpened`] follows once the node is synced and has fetched the map. Check
    /// [`set_aside`](MapParticipant::set_aside) then, for saved values that may have been deleted meanwhile.
    ///
    /// From now on, the node refuses your writes of `cluster.shared` and of keys that begin with `cluster.shared/`.
    ///
    /// # Errors
    /// Returns an error, and changes nothing, if the map is on already, the node speaks aiocluster's dialect,
    /// `max_payload_size` is below 24,000, an entry is invalid, or the node cannot set one more key.
    pub fn enable_shared_map(&mut self, now: Instant, saved: &[SharedEntry]) -> Result<(), ConfigError> {
        if self.map.is_some() {
            return Err(ConfigError::new("shared_map", "on already", "one call of enable_shared_map"));
        }
        check_start(&self.node, saved).map_err(describe)?;
        if let Err(error) = self.node.set(now, MARKER_KEY, marker(false), Lifetime::Forever) {
            return Err(ConfigError::new("shared_map", "on", format!("only if the node can publish that; {error}")));
        }
        self.node.own_mut().reserves_map_keys = true;

        let mut participant = MapParticipant::new(&self.node);
        participant.replica.restore(saved);
        participant.catch_up(&self.node, self.node.last_input());
        self.map = Some(Box::new(EndpointMap {
            participant,
            sending: BTreeSet::new(),
            last_event: 0,
            reported: Arc::default(),
            unreported: Vec::new(),
            has_reported_opening: false,
        }));
        Ok(())
    }

    /// The shared map for reading, if it is on.
    #[must_use]
    pub fn shared_map(&self) -> Option<&MapParticipant> {
        self.map.as_ref().map(|map| &map.participant)
    }

    /// Sets a shared key, and returns its entry. `unix_time` is the wall clock's time since 1970. The stamp is that time
    /// in milliseconds, raised above the key's last stamp.
    ///
    /// # Errors
    /// Returns an error if the map is not open, the node has left, the key is empty or a limit is exceeded.
    pub fn set_shared(
        &mut self,
        now: Instant,
        unix_time: Duration,
        key: &str,
        value: &str,
    ) -> Result<SharedEntry, MapError> {
        self.write_shared(now, unix_time, key, Some(value), None)
    }

    /// Sets a shared key with your own stamp, such as a position in a log. Returns the entry that the map then has, which
    /// is the former one if that has a higher stamp.
    ///
    /// # Errors
    /// The same as for [`set_shared`](Endpoint::set_shared). The stamp must be below 2^52.
    pub fn set_shared_stamped(
        &mut self,
        now: Instant,
        key: &str,
        value: &str,
        stamp: u64,
    ) -> Result<SharedEntry, MapError> {
        self.write_shared(now, Duration::ZERO, key, Some(value), Some(stamp))
    }

    /// Deletes a shared key, and returns the deletion. It is recorded even if this node has no value, since one may be on
    /// its way.
    ///
    /// # Errors
    /// The same as for [`set_shared`](Endpoint::set_shared), but a full map is no obstacle.
    pub fn delete_shared(&mut self, now: Instant, unix_time: Duration, key: &str) -> Result<SharedEntry, MapError> {
        self.write_shared(now, unix_time, key, None, None)
    }

    /// Sends an entry to other participants until `count` of them hold it, or a later one for its key.
    /// [`Output::SharedCopied`] then ends the request. It has no timeout: to give up, call
    /// [`cancel_shared_copies`](Endpoint::cancel_shared_copies).
    ///
    /// # Errors
    /// Returns an error if the map is off, the entry is invalid, or `count` is not from 1 to
    /// [`MAX_COPIES`](crate::MAX_COPIES).
    pub fn ask_for_shared_copies(
        &mut self,
        now: Instant,
        entry: &SharedEntry,
        count: usize,
    ) -> Result<CopiesId, MapError> {
        let map = self.map.as_mut().ok_or(MapError::Disabled)?;
        map.participant.ask_for_copies(self.node.caller_clock_mut().observe(now), entry, count)
    }

    /// Ends a request for copies without an output. The write stands. Does nothing if the request has ended.
    pub fn cancel_shared_copies(&mut self, request: CopiesId) {
        if let Some(map) = &mut self.map {
            map.participant.end_copies(request);
        }
    }

    fn write_shared(
        &mut self,
        now: Instant,
        unix_time: Duration,
        key: &str,
        value: Option<&str>,
        stamp: Option<u64>,
    ) -> Result<SharedEntry, MapError> {
        let map = self.map.as_mut().ok_or(MapError::Disabled)?;
        let now = self.node.caller_clock_mut().observe(now);
        let mut host = EndpointHost { node: &mut self.node, sending: &mut map.sending };
        map.participant.write(&mut host, now, unix_time, key, value, stamp)
    }
}

fn describe(obstacle: Obstacle) -> ConfigError {
    match obstacle {
        Obstacle::Dialect => ConfigError::new("dialect", "aiocluster", "tidings, since the shared map needs messages"),
        Obstacle::PayloadSize(size) => ConfigError::new(
            "max_payload_size",
            size.to_string(),
            format!("{MIN_PAYLOAD_SIZE} or more with a shared map"),
        ),
        Obstacle::Entry(key) => {
            let allowed = "keys of 1 to 512 bytes, values of up to 16384, and stamps below 2^53";
            ConfigError::new("saved", format!("invalid at the key {key:?}"), allowed)
        }
    }
}

/// The map, and what the user has been told of it.
pub(super) struct EndpointMap {
    participant: MapParticipant,
    /// The map's messages that have no result yet. The user must not see their results.
    sending: BTreeSet<MessageId>,
    last_event: u64,
    /// The entries that the user knows after reading `unreported`.
    reported: Arc<View>,
    unreported: Vec<SharedChange>,
    has_reported_opening: bool,
}

impl EndpointMap {
    pub(super) fn handle_event(&mut self, node: &mut Node, now: Instant, event: &Event) {
        let now = node.caller_clock_mut().observe(now);
        if mem::replace(&mut self.last_event, event.sequence) + 1 != event.sequence {
            self.participant.catch_up(node, now);
        }
        self.participant.handle_event(node, now, &event.kind);
    }

    pub(super) fn read_messages(&mut self, node: &mut Node, now: Instant) {
        for message in take_messages(node, now) {
            self.participant.replica.handle_message(node.last_input(), &message.from, &message.body);
        }
    }

    /// Returns whether a response is the map's.
    pub(super) fn take_response(&mut self, response: &Response) -> bool {
        matches!(response, Response::Sent { message, .. } if self.sending.remove(message))
    }

    /// Does what is due, once the node's events are drained. Returns whether the node may have new outputs.
    pub(super) fn advance(&mut self, node: &mut Node, now: Instant) -> bool {
        let now = node.caller_clock_mut().observe(now);
        if node.is_leaving() {
            self.participant.leave(node, now, LEAVE_TIMEOUT);
        }
        self.participant.handle_timeout(now, Readiness::of(node));
        self.participant.skip_unreachable(node, now);
        let needs_flush = self.participant.needs_flush();
        self.participant.flush(&mut EndpointHost { node, sending: &mut self.sending }, now);
        needs_flush
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        let present = self.participant.replica.view();
        if self.unreported.is_empty() && !Arc::ptr_eq(present, &self.reported) {
            self.unreported = present.changes_since(&self.reported, "", false);
            self.reported = Arc::clone(present);
        }
        if let Some(change) = self.unreported.pop() {
            return Some(Output::SharedChange(change));
        }
        if self.participant.is_open() && !mem::replace(&mut self.has_reported_opening, true) {
            return Some(Output::SharedMapOpened);
        }

        let request = self.participant.poll_copied()?;
        self.participant.end_copies(request);
        Some(Output::SharedCopied(request))
    }

    /// Returns the next deadline in the node's time.
    pub(super) fn poll_timeout(&self) -> Instant {
        self.participant.poll_timeout()
    }
}

/// The endpoint's node, for a participant that runs in the node's own time.
struct EndpointHost<'a> {
    node: &'a mut Node,
    sending: &'a mut BTreeSet<MessageId>,
}

impl MapHost for EndpointHost<'_> {
    fn node(&self) -> &Node {
        self.node
    }

    fn set(&mut self, now: Instant, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, SetError> {
        let at = self.node.advance_time(now);
        self.node.own_mut().reserves_map_keys = false;
        let version = self.node.set_at(at, key, value, lifetime);
        self.node.own_mut().reserves_map_keys = true;
        version
    }

    fn send(&mut self, now: Instant, to: &NodeId, body: &[u8]) -> Result<MessageId, MessageError> {
        let at = self.node.advance_time(now);
        let message = self.node.send_at(at, to, body)?;
        self.sending.insert(message);
        Ok(message)
    }

    fn receive(&mut self, now: Instant) -> Option<Message> {
        let at = self.node.advance_time(now);
        self.node.receive_at(at)
    }

    fn dial(&mut self, now: Instant, address: &Address) {
        let _ = self.node.dial(self.node.caller_clock().caller_time(now), address);
    }

    fn leave(&mut self, now: Instant) {
        self.node.say_farewell(self.node.caller_clock().caller_time(now));
    }
}
