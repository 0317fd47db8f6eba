//! The shared map: a layer on a node's keys and messages, with keys that any participant may write.
//!
//! A [`Replica`] is the protocol, and knows no node. A [`MapParticipant`] connects the two. Its owner, an endpoint or the
//! async driver, hands it the node's events and the map's messages, calls `handle_timeout`, and then `flush`.

mod error;
pub(crate) mod host;
mod leave;
pub(crate) mod replica;
mod stats;

use alloc::collections::VecDeque;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use crate::basics::compact;
use crate::basics::id::Address;
use crate::basics::map_names::{MARKER_KEY, WRITE_PREFIX, marker, parse_marker};
use crate::basics::time::Instant;
use crate::knowledge::confirmation::MAX_COPIES;
use crate::node::Node;
use crate::state::Lifetime;
use crate::status::event::EventKind;
use crate::status::snapshot::{Liveness, Member};
use host::{MapHost, check_dialect};
use leave::{Leave, Step};
use replica::{Output, REUSE_AFTER, Replica};

pub use error::{MapError, SharedLimit};
pub use leave::MapHandover;
pub use replica::{SharedChange, SharedEntry};
pub use stats::SharedStats;

/// How long a write stays among its writer's keys.
const PUBLISHED_FOR: Lifetime = Lifetime::For(Duration::from_secs(60));

/// Identifies a call of [`Endpoint::ask_for_shared_copies`](crate::Endpoint::ask_for_shared_copies).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CopiesId(u64);

/// One member's copy of the shared map. See [`Endpoint::enable_shared_map`](crate::Endpoint::enable_shared_map).
#[derive(Debug)]
pub struct MapParticipant {
    // Public for the async driver, like the hidden methods below.
    #[doc(hidden)]
    pub replica: Replica,
    is_marker_outdated: bool,
    copied: VecDeque<CopiesId>,
    leave: Option<Leave>,
    /// What the next flush does for the leave.
    step: Option<Step>,
}

/// What a node knows of its cluster. Read it before handling the node's events, since those bring the markers.
#[derive(Clone, Copy, Debug)]
pub struct Readiness {
    /// Whether the node is synced, and can send the participants messages.
    can_open: bool,
    /// Whether the node is still learning of members. The first node is synced all the same.
    is_catching_up: bool,
}

impl Readiness {
    /// Reads the node's present state.
    #[must_use]
    pub fn of(node: &Node) -> Readiness {
        let can_open = node.is_synced() && check_dialect(node).is_ok();
        Readiness { can_open, is_catching_up: !node.knowledge().catch_up.is_done() }
    }
}

impl MapParticipant {
    /// Returns whether this node has fetched the map. Until then, reads may miss keys, and writes fail.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.replica.is_open()
    }

    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Arc<str>> {
        self.replica.view().get(key)?.value.clone()
    }

    /// A key with its stamp, even if it is deleted.
    #[must_use]
    pub fn entry(&self, key: &str) -> Option<SharedEntry> {
        self.replica.view().get(key).cloned()
    }

    /// The keys that begin with `prefix` and have a value, in order.
    #[must_use]
    pub fn list(&self, prefix: &str) -> Vec<SharedEntry> {
        self.replica.view().list(prefix)
    }

    /// All entries in order of key, including the deletions: what to save for the next start.
    #[must_use]
    pub fn entries(&self) -> Vec<SharedEntry> {
        self.replica.entries()
    }

    /// The values that the map has left out, in order of key. Set or delete a key to take it off this list.
    ///
    /// - Values that this node wrote before it had met any participant, if the cluster had another for the key.
    /// - Values that may have been deleted: they are older than thousands of deletions that this node has missed while it
    ///   was down or cut off, and its peers lack them.
    #[must_use]
    pub fn set_aside(&self) -> Vec<SharedEntry> {
        let mut values = Vec::from_iter(self.replica.written_alone().chain(self.replica.set_aside()).cloned());
        compact::sort_by(&mut values, |one, other| one.key.cmp(&other.key));
        values
    }

    /// What has become of the entries, once a [leaving](Node::leave) node has begun to notify its peers.
    #[must_use]
    pub fn handover(&self) -> Option<MapHandover> {
        self.leave.as_ref()?.outcome
    }

    /// The map's size and counters.
    #[must_use]
    pub fn stats(&self) -> SharedStats {
        self.replica.stats()
    }

    /// How many other participants have confirmed a request for copies. 0 once the request has ended.
    #[must_use]
    pub fn copies(&self, request: CopiesId) -> usize {
        self.replica.copies(request.0)
    }
}

// Users only read a participant, and its owner drives it through these. They are methods because they change the private
// state that the public getters read, and public because one owner, the async driver, is another crate.
#[doc(hidden)]
impl MapParticipant {
    /// Creates an empty map for a node that has published its marker.
    #[must_use]
    pub fn new(node: &Node) -> MapParticipant {
        MapParticipant {
            replica: Replica::new(node.id(), &[]),
            is_marker_outdated: false,
            copied: VecDeque::new(),
            leave: None,
            step: None,
        }
    }

    /// Handles an event of the node, which may have moved on since.
    pub fn handle_event(&mut self, node: &Node, now: Instant, event: &EventKind) {
        match event {
            EventKind::KeyChanged { node: writer, key, old, new } if key.starts_with(WRITE_PREFIX) => {
                if new.is_readable() {
                    self.replica.handle_published(now, writer, &new.value);
                } else if writer == node.id() && old.as_ref().is_some_and(|old| now < old.changed_at + REUSE_AFTER) {
                    // The write has yielded its room to another key, maybe before gossip carried it.
                    self.replica.spread_soon(now);
                }
            }
            EventKind::KeyChanged { key, .. } if **key != *MARKER_KEY => {}
            _ => {
                if let Some(id) = event.node() {
                    self.update_member(node, now, id.name());
                }
            }
        }
    }

    /// Starts afresh after events were lost. Writes among them are left to the repair.
    pub fn catch_up(&mut self, node: &Node, now: Instant) {
        self.replica.clear_participants();
        for id in node.live_nodes() {
            self.update_member(node, now, id.name());
        }
        self.replica.spread_soon(now);
    }

    /// Does what is due. All events from before `readiness` was read must have been handled.
    pub fn handle_timeout(&mut self, now: Instant, readiness: Readiness) {
        self.replica.set_synced(now, readiness.can_open);
        self.replica.set_catching_up(readiness.is_catching_up);
        self.replica.handle_timeout(now);
        self.advance_leave(now);
    }

    /// Returns when to call [`handle_timeout`](MapParticipant::handle_timeout) if no input comes first.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        let due = self.replica.poll_timeout();
        self.leave.as_ref().and_then(Leave::next_due).map_or(due, |of_leave| of_leave.min(due))
    }

    /// Hands the entries over, and then makes the node leave, so that both fit into `timeout`. Further calls do nothing.
    pub fn leave(&mut self, node: &Node, now: Instant, timeout: Duration) {
        if self.leave.is_none() {
            let has_seeds = !node.knowledge().catch_up.is_first() && !other_seeds(node).is_empty();
            self.leave = Some(Leave::new(now, timeout, has_seeds || self.stats().participants > 1));
            self.replica.begin_handover();
            self.advance_leave(now);
        }
    }

    fn advance_leave(&mut self, now: Instant) {
        if let Some((leave, handover)) = self.leave.as_mut().zip(self.replica.handover()) {
            self.step = leave.advance(now, handover).or(self.step);
        }
    }

    /// Stops waiting for keepers that are live, but have failed every dial of this node. Call it after `handle_timeout`.
    pub fn skip_unreachable(&mut self, node: &Node, now: Instant) {
        self.replica.skip_keepers(now, |keeper| {
            node.member(node.caller_clock().caller_time(now), keeper.name()).is_some_and(
                |Member { liveness, contact, .. }| {
                    liveness == Liveness::Live && contact.round_trip.is_none() && contact.failure.is_some()
                },
            )
        });
    }

    /// Writes a value or a deletion. It is published at once, so that it precedes a leave.
    pub fn write(
        &mut self,
        host: &mut dyn MapHost,
        now: Instant,
        unix_time: Duration,
        key: &str,
        value: Option<&str>,
        stamp: Option<u64>,
    ) -> Result<SharedEntry, MapError> {
        if self.leave.is_some() || host.node().is_leaving() {
            return Err(MapError::Stopped);
        }
        if !self.is_open() {
            check_dialect(host.node())?;
        }

        let wall_clock_ms = u64::try_from(unix_time.as_millis()).unwrap_or(u64::MAX);
        let entry = self.replica.write(now, wall_clock_ms, key, value, stamp)?;
        self.flush(host, now);
        Ok(entry)
    }

    /// Begins to collect `count` copies of an entry, until [`end_copies`](MapParticipant::end_copies).
    pub fn ask_for_copies(&mut self, now: Instant, entry: &SharedEntry, count: usize) -> Result<CopiesId, MapError> {
        if !(1..=MAX_COPIES).contains(&count) {
            return Err(MapError::InvalidCount { count });
        }
        entry.check()?;
        Ok(CopiesId(self.replica.confirm(now, entry.clone(), count)))
    }

    /// Forgets a request for copies.
    pub fn end_copies(&mut self, request: CopiesId) {
        self.replica.end_confirmation(request.0);
    }

    /// Returns the next request that has all its copies, and has not ended. Drain it after each flush.
    pub fn poll_copied(&mut self) -> Option<CopiesId> {
        loop {
            let request = self.copied.pop_front()?;
            if self.copies(request) > 0 {
                return Some(request);
            }
        }
    }

    /// Returns whether [`flush`](MapParticipant::flush) has anything to do.
    #[must_use]
    pub fn needs_flush(&self) -> bool {
        self.is_marker_outdated || self.replica.has_outputs() || self.step.is_some()
    }

    /// Sends and publishes what the inputs have caused.
    pub fn flush(&mut self, host: &mut dyn MapHost, now: Instant) {
        for output in self.replica.take_outputs() {
            match output {
                Output::Send { to, body } => {
                    // Best effort: the next offer repairs a loss.
                    let _ = host.send(now, &to, &body);
                }
                Output::Publish { slot, text } => {
                    if host.set(now, &format!("{WRITE_PREFIX}{slot}"), &text, PUBLISHED_FOR).is_err() {
                        self.replica.spread_soon(now);
                    }
                }
                Output::Opened => self.is_marker_outdated = true,
                Output::Confirmed { ticket } => self.copied.push_back(CopiesId(ticket)),
            }
        }

        if mem::take(&mut self.is_marker_outdated) {
            // A node that has left needs no marker.
            let _ = host.set(now, MARKER_KEY, marker(self.is_open()), Lifetime::Forever);
        }

        match self.step.take() {
            Some(Step::DialSeeds) => other_seeds(host.node()).iter().for_each(|seed| host.dial(now, seed)),
            Some(Step::SayFarewell) => host.leave(now),
            None => {}
        }
    }

    fn update_member(&mut self, node: &Node, now: Instant, name: &str) {
        let member = node.member(node.caller_clock().caller_time(now), name).filter(Member::is_live);
        let is_open = member.as_ref().and_then(|member| parse_marker(member.get(MARKER_KEY)?));

        if name == node.id().name() {
            // The application may have changed the marker.
            self.is_marker_outdated |= is_open != Some(self.is_open());
        } else if let Some((member, is_open)) = member.zip(is_open) {
            if let Some(leave) = self.leave.as_mut().filter(|_| !self.replica.has_participant(&member.id)) {
                leave.note_progress(now);
            }
            self.replica.insert_participant(&member.id, is_open);
        } else {
            self.replica.remove_participant(name);
        }
    }
}

fn other_seeds(node: &Node) -> Vec<Address> {
    node.seeds().iter().filter(|seed| *seed != node.id().gossip_advertise_addr()).cloned().collect()
}
