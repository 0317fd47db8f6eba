//! Makes the summary of a running node.

use alloc::string::ToString;

use super::summary::{MemberState, RecordedMember, RecordedValue, Summary, settings_of};
use crate::basics::time::Instant;
use crate::node::Node;
use crate::state::{ValueStatus, VersionedValue};
use crate::status::snapshot::{Liveness, Member};

pub(super) fn summarise(node: &Node) -> Option<Summary> {
    // The time affects only the ages in a snapshot, and a summary has none.
    let members = node.snapshot(Instant::ZERO).members;
    Some(Summary {
        version: Some(env!("CARGO_PKG_VERSION").into()),
        name: node.id().name().into(),
        cluster_id: node.config().cluster_id.clone(),
        settings: settings_of(node.config())?,
        members: members.iter().map(|known| (known.name().into(), member(known))).collect(),
    })
}

fn member(known: &Member) -> RecordedMember {
    RecordedMember {
        generation_id: known.id.generation_id(),
        address: known.address().to_string(),
        tls_name: known.id.tls_name().map(Into::into),
        state: match known.liveness {
            Liveness::Live => MemberState::Live,
            Liveness::Suspect => MemberState::Suspect,
            Liveness::Dead => MemberState::Dead,
            Liveness::Left => MemberState::Left,
        },
        keys: known.state.iter_all().map(|(key, held)| (key.into(), value(held))).collect(),
    }
}

fn value(held: &VersionedValue) -> RecordedValue {
    RecordedValue {
        value: held.is_readable().then(|| held.value.to_string()),
        version: held.version,
        expires: held.status == ValueStatus::DeleteAfterTtl,
    }
}
