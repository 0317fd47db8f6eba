//! Special rules for Python aiocluster 1.1.0, whose nodes do not know tidings' extensions.
//!
//! Such peers are called *unmarked*, because their packets carry no protocol revision. They relay key-values with
//! gaps, claim versions that they do not hold, collect other nodes' tombstones on their own clock, and drop live keys
//! below a collected tombstone. Each function here handles one of these problems, by the numbers
//! of docs/protocol-aiocluster.md. Without such peers, this file could be deleted: for marked peers, every function has a
//! trivial result.

use core::time::Duration;

use crate::basics::id::{Address, NodeId};
use crate::basics::time::Instant;
use crate::config::Config;
use crate::members::{Members, Peer};
use crate::reconcile::{Delta, Known, Lengths, News, NodeDelta};
use crate::state::{Claim, NodeState};
use crate::status::snapshot::Liveness;
use crate::wire::aiocluster::size::Sizes;

use super::Sender;
use crate::wire::aiocluster::Digest;

/// Returns what a delta can be trusted to claim, given its sender.
///
/// - The claim of a tidings node is accepted as it is.
/// - An unmarked owner sends its own key-values in order, but with its full `max_version` even if it cut the delta
///   (defect 1). The delta is complete only up to its last key-value.
/// - An unmarked relay may have gaps. Its key-values are accepted, but its versions are not (defects 1, 3, 20).
pub(crate) fn claim_of(delta: &NodeDelta, sender: Sender<'_>) -> Claim {
    if sender.is_marked() {
        return delta.claim();
    }
    let from = delta.from_version_excluded;
    let last_sent = delta.last_sent();
    let last_gc = delta.last_gc_version;
    let as_of = delta.max_version.unwrap_or(last_sent).max(last_gc);
    if *sender.id == delta.node_id {
        return Claim { from, complete_to: Some(last_sent), as_of, last_gc, marks_truncation: false };
    }
    Claim { from, complete_to: None, as_of, last_gc: 0, marks_truncation: false }
}

/// Returns the (`max_version`, `complete_version`) that a digest shows for a member.
///
/// An unmarked relay with gaps resends the same key-values for ever to any peer that shows a lower version than its
/// own. So the digest shows the highest version heard of, and an extension field carries the complete version. An
/// unmarked owner is shown the complete version, because only the owner can fill the gaps. A tidings owner reads both,
/// and moves past a version that it never had.
#[inline]
pub(crate) fn versions_to_show(peer: &Peer, to_owner: impl FnOnce() -> bool) -> (u64, Option<u64>) {
    let complete = peer.complete_version;
    let heard = peer.heard_version.max(complete);
    if heard == complete || (!peer.is_marked() && to_owner()) { (complete, None) } else { (heard, Some(complete)) }
}

/// Returns the claim that an unmarked owner implies by sending none of its own key-values in a SynAck.
///
/// A node whose keys were all collected sends no delta, so a key whose tombstone was missed lives on (defect 5). But
/// the owner sends digest and delta together. If its digest shows more collected tombstones than this node has seen,
/// and its delta does not reset the replica, the owner has no live key. (Its own delta comes first, so nothing crowds
/// it out.)
///
/// This holds only if the owner was shown the version that this node holds, which is certain at the owner's own
/// address. At the address of an earlier run, it may have been shown the highest version heard of
/// ([`versions_to_show`]), and simply have nothing newer.
pub(crate) fn claim_of_silence<'a>(
    dialled: &Address,
    digest: &'a Digest,
    delta: &Delta,
    sender: Sender<'_>,
) -> Option<(&'a NodeId, Claim)> {
    if sender.is_marked() {
        return None;
    }
    let own = digest.entries.first()?;
    let was_asked = own.node_id.gossip_advertise_addr() == dialled;
    if !was_asked
        || own.last_gc_version == 0
        || delta.node_deltas.iter().any(|node_delta| node_delta.node_id == own.node_id)
    {
        return None;
    }
    let as_of = own.max_version;
    let last_gc = own.last_gc_version;
    Some((&own.node_id, Claim { from: 0, complete_to: Some(0), as_of, last_gc, marks_truncation: false }))
}

/// The delta gets an eighth of a SynAck if digest and delta do not both fit. The share is small because an unmarked
/// peer resends the whole state of every node that a partial digest omits.
pub(crate) const DELTA_SHARE_DIVISOR: usize = 8;

/// Limits the key-values of one node that are sent to an unmarked peer. Returns `None` if nothing may be sent.
///
/// - Nothing beyond the released version is sent: see [`version_to_release`].
/// - The peer drops every key at or below the `last_gc_version` that it receives, live keys too (defect 3). So except
///   in a reset, it never gets a higher `last_gc_version` than it already knows.
/// - In a reset, the peer filters the delta against its old `max_version` (defect 4), and loses the keys below it. The
///   owner gives such keys new versions first (see `OwnState::keep_live_above_gc`), so only the owner may send a reset.
pub(crate) fn bound_news<'a>(
    mut news: News<'a>,
    known: Option<Known>,
    released: Option<u64>,
    is_owner: bool,
) -> Option<News<'a>> {
    let Known { complete_version: known_version, last_gc_version: known_gc, .. } = known.unwrap_or_default();
    let is_reset = news.from < known_version;
    if is_reset && !is_owner {
        return None;
    }
    if !is_reset && known_version > 0 {
        news.last_gc = news.last_gc.min(known_gc);
    }
    news.up_to = news.up_to.min(released.unwrap_or(u64::MAX));
    if news.up_to > known_version { Some(news) } else { None }
}

/// Returns whether any live member is unmarked, and so may hold a replica of this node's state.
pub(crate) fn has_unmarked(members: &Members) -> bool {
    members.iter().any(|(_, peer)| !peer.is_marked() && peer.liveness() == Liveness::Live)
}

/// How many versions an owner lets unmarked peers get ahead of the slowest of them.
const MAX_VERSIONS_AHEAD: usize = 300;

/// Returns the version up to which this node's key-values may be sent to unmarked peers, or `None` if there is no such
/// peer to wait for.
///
/// An unmarked peer that is far behind another gets a truncated delta from it with the full `max_version` (defect 1),
/// which leaves a permanent gap. So the owner keeps these peers together: it releases at most 300 versions, or half a
/// packet, beyond the slowest live one. Relays that run tidings respect the same bound.
pub(crate) fn version_to_release(own: &NodeState, members: &Members, active: Instant, config: &Config) -> Option<u64> {
    let floor = slowest_unmarked(members, active, config)?;
    let mut bytes = 0;
    let mut released = floor;
    for entry in own.news(floor, own.max_version()).take(MAX_VERSIONS_AHEAD) {
        let value = &entry.value;
        bytes += Sizes.key_value_len(&entry.key, &value.value, value.version, value.status);
        // The first key-value is always released, however large.
        if bytes > config.max_payload_size / 2 && released > floor {
            return Some(released);
        }
        released = value.version;
    }
    let is_all = own.news(released, own.max_version()).next().is_none();
    Some(if is_all { own.max_version() } else { released })
}

/// Returns the lowest version of this node's state that a live unmarked peer reports holding.
///
/// A newly discovered peer counts as live and as holding nothing. A peer does not count if it has been out of touch for
/// long, or has been behind without progress for as long, because it would hold up all others.
fn slowest_unmarked(members: &Members, active: Instant, config: &Config) -> Option<u64> {
    let rounds = u32::try_from(members.len()).unwrap_or(u32::MAX).max(30);
    let patience = config.gossip_interval.saturating_mul(rounds);
    members.iter().filter_map(|(_, peer)| awaited_version(peer, active, patience, config)).min()
}

/// Returns the version of this node that `peer` holds, if it is an aiocluster node that is still worth waiting for.
fn awaited_version(peer: &Peer, active: Instant, patience: Duration, config: &Config) -> Option<u64> {
    let first_heard = peer.pulse.first_heard();
    let is_new = active <= first_heard + config.max_interval();
    if peer.is_marked() || !(peer.liveness() == Liveness::Live || is_new) {
        return None;
    }
    match peer.holding() {
        // The peer is in touch but accepts nothing. It may not even be a real member.
        Some(held) if held.behind_since.is_some_and(|since| active > since + patience) => None,
        Some(held) if active <= held.said_at + patience => Some(held.version),
        None if active <= first_heard + patience => Some(0),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
