//! Reads the summary from a checkpoint of format 12, which commit ed416ffe writes. That format has no summary of its own.
//!
//! The types mirror that commit's `Node` field by field, as far as the last member.

mod config;
mod members;

use alloc::string::ToString;
use alloc::vec::Vec;

use serde::Deserialize;

use super::super::summary::{MemberState, RecordedMember, Summary, settings_of};
use super::id::NodeId;
use config::Config;
use members::{KeyValues, Own, Peer};

/// The start of a node's first field, `Knowledge`.
#[derive(Deserialize)]
struct Knowledge<'a> {
    #[serde(borrow)]
    config: Config<'a>,
    _run: u32,
    _started_at: u64,
    own: Own<'a>,
    peers: Vec<(NodeId<'a>, Peer<'a>)>,
}

/// Returns `None` if `checkpoint` does not begin like one of format 12.
pub(crate) fn summary(checkpoint: &[u8]) -> Option<Summary> {
    let (Knowledge { config, own, peers, .. }, _rest) = postcard::take_from_bytes(checkpoint).ok()?;
    let peers = peers.iter().map(|(id, peer)| (id, peer.state(), &peer.key_values));
    let members = peers.chain([(&config.node_id, own.state(), &own.key_values)]);
    Some(Summary {
        version: None,
        name: config.node_id.name.into(),
        cluster_id: config.cluster_id.into(),
        settings: settings_of(&config)?,
        members: members.map(|(id, state, key_values)| (id.name.into(), member(id, state, key_values))).collect(),
    })
}

fn member(id: &NodeId<'_>, state: MemberState, key_values: &KeyValues<'_>) -> RecordedMember {
    RecordedMember {
        generation_id: id.generation_id,
        address: id.address.to_string(),
        tls_name: id.tls_name.map(Into::into),
        state,
        keys: key_values.by_key(),
    }
}
