//! Changes this node's own keys, one at a time or several at once.

use alloc::vec::Vec;

use super::Node;
use crate::basics::map_names::is_map_key;
use crate::basics::time::{Instant, Moment};
use crate::dialect::aiocluster;
use crate::knowledge::Knowledge;
use crate::state::{
    AGENT_KEY, AUTHORITIES_KEY, Batch, Change, Lifetime, MAX_AGENT_REPORT_BYTES, OwnState, SetError, VersionedValue,
    Write, check_key, tells_of_health,
};

impl Node {
    /// Sets one of this node's keys and returns its version.
    ///
    /// Setting an unchanged value has no effect, except that its lifetime starts again. On an
    /// [`Endpoint`](crate::Endpoint) with an encryption key, setting `cluster.key` returns `Ok` and changes nothing.
    ///
    /// # Errors
    /// Returns an error if the key is reserved, if the key or value exceeds a limit, or after [`Node::leave`]. Nothing
    /// changes in that case.
    pub fn set(&mut self, now: Instant, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, SetError> {
        let at = self.observe(now);
        self.set_at(at, key, value, lifetime)
    }

    /// Like [`Node::set`], in the node's own time.
    pub(crate) fn set_at(&mut self, at: Moment, key: &str, value: &str, lifetime: Lifetime) -> Result<u64, SetError> {
        self.input_at(at, |node, at| {
            check_set(&node.knowledge, &node.knowledge.own, Write::new(key, value), lifetime)?;
            make_room(&mut node.knowledge, at, key, value);
            Ok(node.knowledge.change_own(at, |own, changes| own.set(at.now, key, value, lifetime, changes)))
        })
    }

    /// Checks whether [`set`](Node::set) would accept a key-value now, without setting it. Use it to store a value
    /// elsewhere before any peer can see it.
    ///
    /// # Errors
    /// Returns the error that `set` would return.
    #[doc(hidden)]
    pub fn check_set(&self, key: &str, value: &str, lifetime: Lifetime) -> Result<(), SetError> {
        check_set(&self.knowledge, &self.knowledge.own, Write::new(key, value), lifetime)
    }

    /// Deletes one of this node's keys and returns the version of its tombstone, or `None` if the key does not exist.
    ///
    /// # Errors
    /// Returns [`SetError::ReservedKey`] for reserved keys, and [`SetError::Left`] after [`Node::leave`].
    pub fn delete(&mut self, now: Instant, key: &str) -> Result<Option<u64>, SetError> {
        check_writable(&self.knowledge.own, key)?;
        self.input(now, |node, at| Ok(node.knowledge.change_own(at, |own, changes| own.delete(at.now, key, changes))))
    }

    /// Schedules one of this node's keys for deletion after the grace period, and returns its version, or `None` if
    /// the key does not exist.
    ///
    /// # Errors
    /// Returns [`SetError::ReservedKey`] for reserved keys, and [`SetError::Left`] after [`Node::leave`].
    pub fn delete_after_ttl(&mut self, now: Instant, key: &str) -> Result<Option<u64>, SetError> {
        check_writable(&self.knowledge.own, key)?;
        self.input(now, |node, at| {
            Ok(node.knowledge.change_own(at, |own, changes| own.delete_after_ttl(at.now, key, changes)))
        })
    }

    /// Publishes the ids of this node's CAs under [`AUTHORITIES_KEY`], and returns the version. A driver with
    /// TLS calls this; docs/protocol.md describes the text. The ids are withdrawn when another key needs the capacity.
    ///
    /// # Errors
    /// Returns an error if the text exceeds a limit. The ids that were published before are then withdrawn.
    #[doc(hidden)]
    pub fn publish_authorities(&mut self, now: Instant, ids: &str) -> Result<u64, SetError> {
        self.input(now, |node, at| {
            let knowledge = &mut node.knowledge;
            if let Err(error) =
                check_limits(knowledge, &knowledge.own, Write::new(AUTHORITIES_KEY, ids), Lifetime::Forever)
            {
                knowledge.change_own(at, |own, changes| own.delete(at.now, AUTHORITIES_KEY, changes));
                return Err(error);
            }

            make_room(knowledge, at, AUTHORITIES_KEY, ids);
            Ok(knowledge
                .change_own(at, |own, changes| own.set(at.now, AUTHORITIES_KEY, ids, Lifetime::Forever, changes)))
        })
    }

    /// Publishes an agent's report on itself under [`AGENT_KEY`], and returns the version. docs/protocol.md describes the
    /// text. The report is withdrawn when any other key needs the capacity. It causes no event, and
    /// [`unconfirmed_for`](Node::unconfirmed_for) ignores it.
    ///
    /// # Errors
    /// Returns an error if the text exceeds [`MAX_AGENT_REPORT_BYTES`] or a limit; an earlier report is then withdrawn.
    /// After [`Node::leave`], returns an error and changes nothing.
    #[doc(hidden)]
    pub fn publish_agent_report(&mut self, now: Instant, report: &str) -> Result<u64, SetError> {
        self.input(now, |node, at| {
            let knowledge = &mut node.knowledge;
            if knowledge.own.has_left() {
                return Err(SetError::Left);
            }

            let fits = match report.len() {
                ..=MAX_AGENT_REPORT_BYTES => {
                    check_limits(knowledge, &knowledge.own, Write::new(AGENT_KEY, report), Lifetime::Forever)
                }
                bytes => Err(SetError::ValueTooLong { key: AGENT_KEY.into(), bytes, max: MAX_AGENT_REPORT_BYTES }),
            };
            let unseen = &mut Vec::new();
            if let Err(error) = fits {
                knowledge.own.delete(at.now, AGENT_KEY, unseen);
                return Err(error);
            }

            make_room(knowledge, at, AGENT_KEY, report);
            Ok(knowledge.own.set(at.now, AGENT_KEY, report, Lifetime::Forever, unseen))
        })
    }

    /// Gives each of this node's live keys a new version, with its value unchanged, so that every node receives it
    /// again. Returns the number of keys.
    ///
    /// Use it after an aiocluster node has joined through another aiocluster node and permanently lacks some of this node's
    /// keys (see docs/protocol-aiocluster.md). It sends all keys through the cluster again. Between tidings nodes it is
    /// never needed.
    pub fn republish(&mut self, now: Instant) -> usize {
        self.input(now, |node, at| node.aiocluster.republish(&mut node.knowledge, at))
    }

    /// Applies all changes of a batch, or none of them, and returns this node's new version. Every node that has this
    /// node's keys up to that version has all the changes, except to keys that were written again since.
    ///
    /// Other nodes do not always show a batch whole: [`Batch`] says when they do.
    ///
    /// # Errors
    /// Returns an error if a key's version differs from the expected one, or if [`Node::set`] or [`Node::delete`]
    /// would reject a change. Nothing changes in that case.
    pub fn write(&mut self, now: Instant, batch: &Batch) -> Result<u64, SetError> {
        self.input(now, |node, at| {
            check_expected(&node.knowledge.own, batch)?;

            // A check's key may have any name, but it changes together with the key that holds the check's failure.
            let is_urgent =
                batch.changes().iter().any(|(Change::Set { key, .. } | Change::Delete { key })| tells_of_health(key));

            let mut own = node.knowledge.own.draft();
            let mut changes = Vec::new();
            for change in batch.changes() {
                match change {
                    Change::Set { key, value, lifetime } => {
                        let write = Write { key, value, is_urgent };
                        check_set(&node.knowledge, &own, write, *lifetime)?;
                        own.make_room(at.now, write, &node.knowledge.config.limits, &mut changes);
                        own.set(at.now, key, value, *lifetime, &mut changes);
                    }
                    Change::Delete { key } => {
                        check_writable(&own, key)?;
                        own.delete(at.now, key, &mut changes);
                    }
                }
            }

            let version = own.state().max_version();
            node.knowledge.change_own(at, |state, made| {
                let written = batch.changes().iter().map(|(Change::Set { key, .. } | Change::Delete { key })| &**key);
                state.adopt(own, written.chain(changes.iter().map(|change| &*change.key)));
                *made = changes;
            });
            Ok(version)
        })
    }
}

fn make_room(knowledge: &mut Knowledge, at: Moment, key: &str, value: &str) {
    let mut withdrawn = Vec::new();
    knowledge.own.make_room(at.now, Write::new(key, value), &knowledge.config.limits, &mut withdrawn);
    knowledge.change_own(at, |_, changes| *changes = withdrawn);
}

/// Checks that each key on which `batch` depends has the expected version.
fn check_expected(own: &OwnState, batch: &Batch) -> Result<(), SetError> {
    for expected in batch.expected() {
        let held = own.state().get_versioned(&expected.key);
        let is_as_expected = match expected.version {
            Some(version) => held.is_some_and(|held| held.version == version),
            None => !held.is_some_and(VersionedValue::is_readable),
        };
        if !is_as_expected {
            let expected = expected.clone();
            let held = held.map(|held| held.version);
            return Err(SetError::VersionMismatch { key: expected.key, expected: expected.version, held });
        }
    }
    Ok(())
}

/// Checks that this key-value may be set in `own`: this node's current state, or the copy that a batch is changing.
pub(super) fn check_set(
    knowledge: &Knowledge,
    own: &OwnState,
    write: Write<'_>,
    lifetime: Lifetime,
) -> Result<(), SetError> {
    check_writable(own, write.key)?;
    check_limits(knowledge, own, write, lifetime)
}

/// Checks that the user may change this key. Peers stop asking for key-values once they have the farewell.
fn check_writable(own: &OwnState, key: &str) -> Result<(), SetError> {
    check_key(key)?;
    if own.reserves_map_keys && is_map_key(key) {
        return Err(SetError::ReservedKey { key: key.into() });
    }
    // The map lifts the reservation for its own writes.
    let is_leaving = own.has_left() || (own.awaits_handover && own.reserves_map_keys);
    if is_leaving { Err(SetError::Left) } else { Ok(()) }
}

fn check_limits(knowledge: &Knowledge, own: &OwnState, write: Write<'_>, lifetime: Lifetime) -> Result<(), SetError> {
    let packet_len = aiocluster::packet_len_with(knowledge, write.key, write.value);
    own.check_limits(write, lifetime, packet_len, knowledge.config.max_payload_size, &knowledge.config.limits)
}

/// Returns the own keys that were set with [`Lifetime::For`], each with the time that it has left.
pub fn lifetimes_left(node: &Node, now: Instant) -> impl Iterator<Item = (&str, core::time::Duration)> {
    node.knowledge.own.deadlines().map(move |(at, key)| (&**key, at.saturating_duration_since(now)))
}
