//! The protocol's invariants as functions, which tests, simulators and fuzz targets call after every step.
//!
//! The invariants and the functions that check them:
//!
//! 1. Ownership: [`ownership`].
//! 2. Prefix completeness: [`prefix_completeness`].
//! 3. Monotonicity: [`Monitor::observe`], which remembers earlier states.
//! 4. No resurrection: [`Monitor::observe`].
//! 5. Convergence: [`convergence`].
//! 6. Completeness and accuracy: [`accuracy`].
//! 7. Budget: [`budget`] and [`check`].
//! 8. Isolation: [`isolation`].
//! 9. Determinism: [`determinism`].
//! 10. No panic: [`rejection`].
//!
//! Invariants 11 to 13 concern many nodes, so the simulator checks them. Invariant 14 bounds the work: [`work`], and
//! [`rejection`] for the packet passed to it.
//!
//! These functions never change the node. Their run time grows with the state that they check.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use crate::basics::id::{NodeId, Run};
use crate::basics::identity::PeerIdentity;
use crate::basics::protobuf::Fields;
use crate::basics::time::{Instant, LastSeen};
use crate::basics::work::Work;
use crate::config::Dialect;
use crate::config::limits::DecodeLimits;
use crate::exchange::MAX_PENDING_ABORTS;
use crate::exchange::{Reply, Via};
use crate::node::{Node, NodeIo};
use crate::state::{ENTRY_OVERHEAD, LEFT_KEY, MAX_FAREWELL_BYTES, NodeState, ValueStatus, VersionedValue};
use crate::status::snapshot::Member;
use crate::wire::tidings::Versions;

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The number of the invariant.
    pub invariant: u8,
    /// What was found, and where.
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invariant {}: {}", self.invariant, self.message)
    }
}

impl core::error::Error for Violation {}

/// Invariants 7 and 10 for the part of a packet that replicates key-values, which has no public type. `body` may be any
/// bytes. If they decode as a `VersionsPb`, the result is within `limits`, and is written as bytes that decode to the
/// same.
///
/// # Errors
/// Returns the violation.
pub fn versions_decoding(body: &[u8], limits: &DecodeLimits) -> Result<(), Violation> {
    let Ok((versions, _)) = Versions::decode(body, limits) else { return Ok(()) };
    let key_values = || versions.lists.iter().flat_map(|lists| &lists.updates).flat_map(|update| &update.key_values);
    let is_within = key_values().count() <= limits.max_key_values
        && key_values().all(|it| it.key.len() <= limits.max_key_bytes && it.value.len() <= limits.max_value_bytes);
    ensure(7, is_within, || format!("{versions:?} exceeds a limit"))?;
    let again = Versions::decode(&versions.to_vec(), limits);
    ensure(10, again.as_ref().is_ok_and(|(again, skipped)| *again == versions && *skipped == 0), || {
        format!("{versions:?} is read back as {again:?}")
    })
}

fn ensure(invariant: u8, holds: bool, message: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { invariant, message: message() }) }
}

/// Checks that a node's internal tables are consistent, and that its memory is within the limits (invariant 7).
///
/// # Errors
/// Returns the first violation.
pub fn check(node: &Node) -> Result<(), Violation> {
    let knowledge = node.knowledge();
    let limits = &knowledge.config.limits;
    let tables = [
        ("exchanges", node.exchanges().check()),
        ("datagrams", node.datagrams().check(|exchange| node.exchanges().is_open(exchange))),
        ("own state", knowledge.own.check()),
        ("members", knowledge.members.check(node.id())),
        ("events", knowledge.events.check(limits)),
        ("messages", knowledge.messages.check(limits)),
        ("table", node.tidings().map_or(Ok(()), |tidings| tidings.check(knowledge))),
    ];
    for (table, result) in tables {
        result.map_err(|what| Violation { invariant: 7, message: format!("{}: {table}: {what}", node.id()) })?;
    }

    let bounded = |what: &str, is: usize, limit: usize| {
        ensure(7, is <= limit, || format!("{}: holds {is} {what}, but the limit is {limit}", node.id()))
    };
    bounded("nodes", knowledge.members.len(), limits.max_nodes)?;
    bounded("names bound to certificates", knowledge.members.bindings_len(), limits.max_nodes)?;
    bounded("forgotten nodes", knowledge.members.forgotten_len(), limits.max_forgotten_nodes)?;
    let idle = knowledge.pool.check(|exchange| node.exchanges().is_open(exchange));
    let idle = idle.map_err(|what| Violation { invariant: 7, message: format!("{}: pool: {what}", node.id()) })?;
    bounded("accepted exchanges", node.exchanges().accepted() + idle, limits.max_accepted_exchanges)?;
    bounded("dialled exchanges", node.exchanges().dialled(), knowledge.config.max_dialled())?;

    let open = limits.max_accepted_exchanges
        + knowledge.config.max_dialled()
        + crate::transport::pool::MAX_WATCH_CONNECTIONS
        + MAX_PENDING_ABORTS;
    bounded(
        "connections waiting to be aborted",
        node.exchanges().aborts().len(),
        open + crate::transport::pool::MAX_DIALLED,
    )?;

    for (_, peer) in knowledge.members.iter() {
        // The farewell key does not count towards the limits.
        let farewell = peer.state.get_versioned(LEFT_KEY);
        let farewell_bytes = farewell.map_or(0, |farewell| LEFT_KEY.len() + farewell.value.len() + ENTRY_OVERHEAD);
        bounded("bytes of a farewell", farewell_bytes, LEFT_KEY.len() + MAX_FAREWELL_BYTES + ENTRY_OVERHEAD)?;
        let entries = peer.state.entries() - usize::from(farewell.is_some());
        bounded("keys of one node", entries, limits.max_keys_per_node)?;
        bounded("bytes of one node", peer.state.bytes() - farewell_bytes, limits.max_state_bytes_per_node)?;
    }

    let max = knowledge.config.max_payload_size as u64;
    let sent = knowledge.stats.max_packet_bytes_sent;
    ensure(7, sent <= max, || format!("{}: sent a packet of {sent} bytes, but the limit is {max}", node.id()))
}

/// Invariant 1: everything that `replica` holds of `owner` was written by `owner`. There is no version beyond the
/// owner's, and no value that it did not write.
///
/// If the two know different runs of the owner, nothing is compared. The owner must already have heard what peers
/// hold of it, which is not the case right after a restart with the same generation.
///
/// # Errors
/// Returns the first key-value that the owner did not write.
pub fn ownership(owner: &Node, replica: &Node) -> Result<(), Violation> {
    let Some((truth, copy)) = same_run(owner, replica) else { return Ok(()) };
    let place = || format!("{}'s copy of {}", replica.id(), owner.id());
    ensure(1, copy.max_version() <= truth.max_version(), || {
        format!("{}: max_version {} exceeds the owner's {}", place(), copy.max_version(), truth.max_version())
    })?;
    ensure(1, copy.last_gc_version() <= truth.last_gc_version(), || {
        let copy = copy.last_gc_version();
        let truth = truth.last_gc_version();
        format!("{}: last_gc_version {copy} exceeds the owner's {truth}", place())
    })?;

    for (key, held) in copy.iter_all() {
        let written = truth.get_versioned(key);
        let is_older = match written {
            Some(written) => written.version > held.version,
            None => truth.last_gc_version() >= held.version,
        };
        let is_same = written.is_some_and(|written| written.version == held.version && is_same_value(written, held));
        ensure(1, is_older || is_same, || {
            format!("{}: key {key:?} is {held:?}, but the owner has {written:?}", place())
        })?;
    }
    Ok(())
}

/// Returns the owner's state and the replica's copy of it, if both belong to the same run.
fn same_run<'a>(owner: &'a Node, replica: &'a Node) -> Option<(&'a NodeState, &'a NodeState)> {
    let known = replica.knowledge().members.get(owner.id());
    if known.is_some_and(|peer| peer.is_other_run(Some(owner.run()))) {
        return None;
    }
    Some((owner.node_state(owner.id())?, replica.node_state(owner.id())?))
}

/// Returns whether two values of the same version match. The grace period may already have ended on one side.
fn is_same_value(a: &VersionedValue, b: &VersionedValue) -> bool {
    (a.status == b.status && a.value == b.value) || has_expired(a, b) || has_expired(b, a)
}

fn has_expired(value: &VersionedValue, earlier: &VersionedValue) -> bool {
    value.status == ValueStatus::Deleted && earlier.status == ValueStatus::DeleteAfterTtl
}

/// Invariant 2: if `replica` is at `max_version` v of `owner`, it holds every key that the owner holds at versions up
/// to v, every tombstone in (`last_gc_version`, v], and nothing at these versions that the owner no longer holds.
/// Until it has caught up, it may still show values that it knows to be superseded.
///
/// # Errors
/// Returns the first key that is missing or left over.
pub fn prefix_completeness(owner: &Node, replica: &Node) -> Result<(), Violation> {
    let Some((truth, copy)) = same_run(owner, replica) else { return Ok(()) };
    let version = copy.max_version();
    let place = || format!("{}'s copy of {}, complete up to version {version}", replica.id(), owner.id());

    for (key, written) in truth.iter_all().filter(|(_, written)| written.version <= version) {
        let held = copy.get_versioned(key);
        let is_held = held.is_some_and(|held| held.version == written.version);
        let is_collected = !written.is_readable() && written.version <= copy.last_gc_version();
        ensure(2, is_held || is_collected, || {
            format!("{}: key {key:?} of version {} is missing; the copy has {held:?}", place(), written.version)
        })?;
    }

    for (key, held) in copy.iter_all().filter(|(_, held)| held.version <= version) {
        if copy.is_superseded(held.version) && version < truth.max_version() {
            continue;
        }
        // The owner may since have collected a deleted or expiring key without writing a new version.
        let moved_on = match truth.get_versioned(key) {
            Some(written) => written.version,
            None if held.status != ValueStatus::Set => held.version,
            None => truth.last_gc_version(),
        };
        ensure(2, moved_on == held.version || moved_on > version, || {
            format!(
                "{}: key {key:?} of version {} is stale; the owner replaced or removed it at version {moved_on}",
                place(),
                held.version
            )
        })?;
    }
    Ok(())
}

/// Invariant 5: these nodes consider each other live and hold the same readable key-values. They must have been live
/// and undisturbed for long enough.
///
/// # Errors
/// Returns the first node whose view differs from the owner's.
pub fn convergence(nodes: &[&Node]) -> Result<(), Violation> {
    for node in nodes {
        let live = node.live_nodes();
        for owner in nodes {
            ensure(5, live.contains(owner.id()), || format!("{} does not consider {} live", node.id(), owner.id()))?;
            let truth = readable(owner, owner.id());
            let copy = readable(node, owner.id());
            ensure(5, truth == copy, || {
                format!("{}'s copy of {} is {copy:?}, but the owner has {truth:?}", node.id(), owner.id())
            })?;
        }
    }
    Ok(())
}

fn readable(node: &Node, id: &NodeId) -> Vec<(String, Arc<str>)> {
    let state = node.node_state(id).map(|state| &**state);
    let entries = state.into_iter().flat_map(NodeState::iter);
    entries.map(|(key, value)| (String::from(key), value.value.clone())).collect()
}

/// Invariant 6: `node` considers exactly the nodes in `running` live, including itself. It must have been undisturbed
/// for long enough.
///
/// # Errors
/// Returns the first node that is wrongly considered dead or live.
pub fn accuracy(node: &Node, running: &[&NodeId]) -> Result<(), Violation> {
    let live = node.live_nodes();
    for id in running {
        ensure(6, live.contains(id), || format!("{} does not consider {id} live, although it is running", node.id()))?;
    }
    for id in &live {
        ensure(6, running.contains(&id), || format!("{} considers {id} live, although it is not running", node.id()))?;
    }
    Ok(())
}

/// Invariant 7: a packet sent by `node` does not exceed its `max_payload_size`.
///
/// # Errors
/// Returns an error if the packet is larger.
pub fn budget(node: &Node, packet: &[u8]) -> Result<(), Violation> {
    let is = packet.len();
    let max = node.config().max_payload_size;
    ensure(7, is <= max, || format!("{} produced a packet of {is} bytes, but the limit is {max}", node.id()))
}

/// Invariant 8: two nodes of different clusters know nothing of each other.
///
/// # Errors
/// Returns the node that one of them knows.
pub fn isolation(a: &Node, b: &Node) -> Result<(), Violation> {
    let is_apart = a.config().cluster_id != b.config().cluster_id;
    for (node, other) in [(a, b), (b, a)] {
        ensure(8, !is_apart || node.node_state(other.id()).is_none(), || {
            format!("{} knows {}, which belongs to another cluster", node.id(), other.id())
        })?;
    }
    Ok(())
}

/// Invariant 9: two nodes with the same config, seed and inputs have the same outputs. This compares their counters,
/// their snapshots and their pending outputs.
///
/// # Errors
/// Returns the first difference.
pub fn determinism(now: Instant, a: &Node, b: &Node) -> Result<(), Violation> {
    fn same<T: PartialEq + fmt::Debug>(what: &str, [a, b]: [T; 2]) -> Result<(), Violation> {
        ensure(9, a == b, || format!("{what} differ: {a:?} and {b:?}"))
    }
    fn drained<T>(nodes: &mut [Node; 2], poll: fn(&mut Node) -> Option<T>) -> [Vec<T>; 2] {
        nodes.each_mut().map(|node| core::iter::from_fn(|| poll(node)).collect())
    }
    same("counters", [a.stats(), b.stats()])?;
    same("snapshots", [a.snapshot(now), b.snapshot(now)])?;
    same("deadlines", [a.poll_timeout(), b.poll_timeout()])?;
    let mut nodes = [a.clone(), b.clone()];
    same("packets", drained(&mut nodes, Node::poll_transmit))?;
    same("aborts", drained(&mut nodes, Node::poll_abort))?;
    same("events", drained(&mut nodes, Node::poll_event))
}

/// Invariant 10: passes `packet` to a copy of `node`, and checks that it does not panic and that a rejected packet
/// changes no member. Also checks invariants 7 and 14, whether the packet is rejected or not.
///
/// Returns the copy and its reply.
///
/// # Errors
/// Returns the first violation.
pub fn rejection(now: Instant, node: &Node, via: Via, packet: &[u8]) -> Result<(Node, Reply), Violation> {
    let mut after = node.clone();
    let reply = after.handle_packet(now, via, packet, &PeerIdentity::default());
    if let Some(rejected) = &reply.rejected {
        let was = members_without_own_heartbeat(now, node);
        let is = members_without_own_heartbeat(now, &after);
        ensure(10, was == is, || format!("a rejected packet ({rejected}) changed the members from {was:?} to {is:?}"))?;
    }
    if let Some(answer) = &reply.packet {
        budget(&after, answer)?;
    }
    work(node.stats().work, &after, packet.len() + reply.packet.as_ref().map_or(0, Bytes::len))?;
    check(&after)?;
    Ok((after, reply))
}

/// The node's own heartbeat rises with each message sent, even with the answer to a rejected packet.
fn members_without_own_heartbeat(now: Instant, node: &Node) -> Vec<Member> {
    let mut members = node.snapshot(now).members;
    for own in members.iter_mut().filter(|member| member.id == *node.id()) {
        own.heartbeat = 0;
    }
    members
}

/// Invariant 14: the work for an input is limited by the size of the input and its answer, however much the node
/// knows. `before` is the node's work before the input, and `bytes` is the size of the input and its answer.
///
/// # Errors
/// Returns the actual and the allowed work.
pub fn work(before: Work, node: &Node, bytes: usize) -> Result<(), Violation> {
    let done = node.stats().work - before;
    let allowed = Work::allowed(bytes);
    ensure(14, done.total() <= allowed, || {
        let Work { visited, bytes: touched } = done;
        let what = format!("looked at {visited} entries and {touched} bytes");
        format!(
            "{}: for {bytes} bytes of input and answer, it {what}: work {}, limit {allowed}",
            node.id(),
            done.total()
        )
    })
}

/// Compares each state of a node with the previous ones. Create a new monitor when the node restarts.
#[derive(Clone, Debug, Default)]
pub struct Monitor {
    seen: BTreeMap<NodeId, Seen>,
    gone: BTreeMap<NodeId, Gone>,
    observed_at: Instant,
}

/// What was last seen of a node that is no longer in the snapshot.
#[derive(Clone, Debug)]
struct Gone {
    run: Option<Run>,
    heartbeat: u64,
    lived: LastSeen,
    /// When the observer stops remembering the node, at the earliest.
    remembered_until: Instant,
}

#[derive(Clone, Debug, Default)]
struct Seen {
    run: Option<Run>,
    since: Instant,
    /// When the member was last known to be alive.
    lived: LastSeen,
    heartbeat: u64,
    version: (u64, u64),
    readable: BTreeMap<Arc<str>, u64>,
    /// Keys that were deleted, and the highest version they had.
    deleted: BTreeMap<Arc<str>, u64>,
    /// The state that `version` and `readable` were read from. It cannot change while this reference is held, so an
    /// identical pointer means that nothing has changed.
    state: Option<Arc<NodeState>>,
}

impl Monitor {
    /// Invariant 3: every node's heartbeat and (`last_gc_version`, `max_version`) only grow. Invariant 4: no key or
    /// node that is gone comes back unchanged, at least during the two grace periods in which a node is remembered.
    ///
    /// # Errors
    /// Returns what decreased or came back.
    pub fn observe(&mut self, now: Instant, node: &Node) -> Result<(), Violation> {
        let snapshot = node.snapshot(now);
        let now = snapshot.at;
        let observer = node.id();
        let members = &snapshot.members;
        // The tidings dialect relays no heartbeats, only how long ago a member was alive.
        let tells_lives = node.dialect() == Dialect::Tidings;
        let remembered_until = self.observed_at + node.config().failure_detector.dead_node_grace_period * 2;
        self.observed_at = now;

        let absent: Vec<NodeId> =
            self.seen.keys().filter(|id| members.binary_search_by(|m| m.id.cmp(id)).is_err()).cloned().collect();
        for id in absent {
            let Seen { run, heartbeat, lived, .. } = self.seen.remove(&id).unwrap_or_default();
            self.gone.insert(id, Gone { run, heartbeat, lived, remembered_until });
        }

        for member in members {
            let id = &member.id;
            let lived = LastSeen::reported(now, member.silent_for.unwrap_or_default());
            let since = now - member.unchanged_for;
            if let Some(Gone { run, heartbeat, lived: last_lived, remembered_until }) = self.gone.get(id) {
                let lived_later = tells_lives && lived > *last_lived;
                let is_newer = member.heartbeat > *heartbeat || lived_later || Run::differ(*run, member.run);
                // A relay withholds the heartbeat of a member that it lists as dead. Such a member may have lived on, and
                // an observer that no longer remembers it cannot tell.
                let is_unknowable = !tells_lives && member.heartbeat == 0 && now >= *remembered_until;
                ensure(4, is_newer || is_unknowable, || {
                    format!(
                        "{observer} lists the removed node {id} again, with no newer heartbeat than {heartbeat} and no \
                         later sign of life than {last_lived:?}"
                    )
                })?;
                self.gone.remove(id);
            }

            let seen = self.seen.entry(id.clone()).or_default();
            // Another run may have held the name in between. The replica of this run then started from scratch.
            let began_anew = seen.since != since && member.state.max_version() < seen.version.1;
            if Run::differ(seen.run, member.run) || began_anew {
                *seen = Seen::default();
            }
            seen.observe(observer, member)?;
            seen.since = since;
            seen.lived = lived;
        }
        Ok(())
    }
}

impl Seen {
    fn observe(&mut self, observer: &NodeId, member: &Member) -> Result<(), Violation> {
        let place = || format!("{observer}'s view of {}", member.id);
        ensure(3, member.heartbeat >= self.heartbeat, || {
            format!("{}: the heartbeat went from {} to {}", place(), self.heartbeat, member.heartbeat)
        })?;
        self.run = member.run;
        self.heartbeat = member.heartbeat;
        if self.state.as_ref().is_some_and(|state| Arc::ptr_eq(state, &member.state)) {
            return Ok(());
        }

        let version = (member.state.last_gc_version(), member.state.max_version());
        ensure(3, version >= self.version, || {
            format!("{}: (last_gc_version, max_version) went from {:?} to {version:?}", place(), self.version)
        })?;

        let readable = member.state.iter_all().filter(|(_, value)| value.is_readable());
        let readable: BTreeMap<Arc<str>, u64> = readable.map(|(key, value)| (Arc::from(key), value.version)).collect();
        for (key, version) in &self.readable {
            if !readable.contains_key(key) {
                self.deleted.insert(key.clone(), *version);
            }
        }
        for (key, version) in &readable {
            if let Some(deleted) = self.deleted.remove(key) {
                ensure(4, *version > deleted, || {
                    format!(
                        "{}: key {key:?} of version {version} reappeared after version {deleted} was deleted",
                        place()
                    )
                })?;
            }
        }

        self.version = version;
        self.readable = readable;
        self.state = Some(member.state.clone());
        Ok(())
    }
}
