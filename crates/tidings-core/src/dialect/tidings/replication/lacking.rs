//! The owners of which this node lacks key-values.

use alloc::vec::Vec;
use core::time::Duration;

use crate::basics::id::NodeId;
use crate::basics::time::{Instant, Moment};
use crate::knowledge::Knowledge;
use crate::wire::tidings::NodeHash;

use super::super::membership::Membership;
use super::Replication;

/// The wait for short key-values that the exchange which showed the lack may still bring.
const REST_OF_EXCHANGE: Duration = Duration::from_millis(50);

/// After this many fruitless transfers in a row, a node stops asking for an ended member's key-values.
const ATTEMPTS_FOR_ENDED: u8 = 3;

/// The record of a member that has written more than this node holds.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Lacking {
    /// When the wait began, or when key-values of the member last arrived.
    pub(super) since: Instant,
    /// Whether the owner itself reported the newer version. A record based on a second-hand report is dropped as soon
    /// as a peer shows the same fingerprint.
    pub(in super::super) is_sure: bool,
    /// The peer that last showed a newer version, or that was recommended.
    pub(super) source: NodeHash,
    /// When a transfer may ask for the key-values.
    pub(super) due: Instant,
    /// The number of transfers in a row that brought none of them.
    pub(super) failures: u8,
    /// Whether the last of these got no answer.
    pub(super) is_unreached: bool,
    /// The end of the wait for a piece that a caller was asked for. Until then, nobody is asked again.
    pub(super) invited_until: Instant,
    /// Whether a piece with them has exceeded this node's packet limit. The next piece is then for this owner alone.
    pub(super) may_be_too_long: bool,
}

impl Lacking {
    /// Records that some of the key-values have arrived.
    pub(in super::super) fn advance(&mut self, now: Instant) {
        self.since = now;
        self.invited_until = now;
        self.failures = 0;
        self.may_be_too_long = false;
    }
}

/// Where this node has seen a newer version, which decides how soon it asks for a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum SeenIn {
    /// In news. The key-values are probably short, and on their way.
    News,
    /// In a table, or in a comparison of tables.
    Table,
    /// The peer has said that the key-values are too long for its reply.
    LongList,
}

/// The peer that has shown a newer version.
#[derive(Clone, Copy, Debug)]
pub(in super::super) struct VersionSource {
    pub(in super::super) hash: NodeHash,
    /// Whether the peer is the owner, and has proved it.
    pub(in super::super) is_sure: bool,
}

impl Replication {
    /// Records that this node lacks key-values of `owner`, if it does.
    ///
    /// Protocol: `ended-kept-out`.
    pub(in super::super) fn note_lacking(
        &mut self,
        membership: &Membership,
        knowledge: &Knowledge,
        at: Moment,
        owner: NodeHash,
        VersionSource { hash: source, is_sure }: VersionSource,
        seen_in: SeenIn,
    ) {
        let Some((id, peer)) = membership.member(knowledge, owner) else { return };
        if peer.heard_version <= peer.complete_version {
            return;
        }
        // Nobody makes room for an ended member.
        let is_wanted = membership.table.is_in_fingerprint(owner)
            || (peer.has_ended() && !knowledge.members.waits_for_capacity(id));
        if !is_wanted || membership.declined_version(knowledge, at, owner).is_some() {
            return;
        }

        let due = match seen_in {
            SeenIn::News => at.now + knowledge.config.gossip_interval,
            SeenIn::Table => at.now + REST_OF_EXCHANGE,
            SeenIn::LongList => at.now,
        };
        let new = Lacking {
            since: at.now,
            is_sure,
            source,
            due,
            failures: 0,
            is_unreached: false,
            invited_until: at.now,
            may_be_too_long: knowledge.members.is_too_long(id),
        };
        let lacking = self.lacking.entry(owner).or_insert(new);
        lacking.is_sure |= is_sure;
        if seen_in != SeenIn::News {
            // A peer that has just failed to serve is not asked sooner because it repeats its offer.
            if lacking.failures == 0 || lacking.source != source {
                lacking.due = lacking.due.min(due);
            }
            lacking.source = source;
        }

        self.transfers.look_at(lacking.due);
    }

    /// Stops asking for the key-values of members outside the fingerprint that no peer serves: they cannot correct a
    /// false report of their versions. Returns these members, so that the caller looks for another holder.
    ///
    /// Protocol: `ended-attempts`.
    pub(in super::super) fn drop_unserved_claims(&mut self, membership: &Membership) -> Vec<NodeHash> {
        let mut owners = Vec::new();
        self.lacking.retain(|owner, lacking| {
            let is_hopeless = lacking.failures >= ATTEMPTS_FOR_ENDED && !membership.table.is_in_fingerprint(*owner);
            if is_hopeless {
                owners.push(*owner);
            }
            !is_hopeless
        });
        owners
    }

    pub(in super::super) fn lacking_owners(&self) -> impl Iterator<Item = NodeHash> {
        self.lacking.keys().copied()
    }

    /// Returns the live member whose newer key-values this node has awaited longest, and for how long.
    pub(crate) fn missing<'a>(&self, membership: &'a Membership, at: Moment) -> Option<(&'a NodeId, Duration)> {
        let live = self.lacking.iter().filter(|(hash, _)| membership.table.is_live(**hash));
        let (hash, lacking) = live.min_by_key(|(_, lacking)| lacking.since)?;
        Some((membership.table.id_of(*hash)?, at.now.saturating_duration_since(lacking.since)))
    }
}
