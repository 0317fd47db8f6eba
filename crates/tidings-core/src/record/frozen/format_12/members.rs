//! The members and their key-values in a checkpoint of format 12.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use serde::Deserialize;

use super::super::super::summary::{MemberState, RecordedValue};
use super::super::id::NodeId;

/// The recorded node itself.
#[derive(Deserialize)]
pub(super) struct Own<'a> {
    _heartbeat: u64,
    _incarnation: u64,
    pub(super) key_values: KeyValues<'a>,
    _lifetimes: Vec<(&'a str, u64)>,
    _pinned: Option<&'a str>,
}

#[derive(Deserialize)]
pub(super) struct KeyValues<'a> {
    #[serde(borrow)]
    entries: Vec<Entry<'a>>,
    _max_version: u64,
    _last_gc_version: u64,
    _prefix_as_of: u64,
    _known_to: u64,
    _superseded: Vec<u64>,
    _awaited_version: u64,
    _doubted_to: u64,
}

#[derive(Deserialize)]
struct Entry<'a> {
    key: &'a str,
    value: &'a str,
    version: u64,
    status: ValueStatus,
    _changed_at: u64,
}

#[derive(Deserialize, PartialEq)]
enum ValueStatus {
    Set,
    Deleted,
    DeleteAfterTtl,
}

#[derive(Deserialize)]
pub(super) struct Peer<'a> {
    _run: Option<u32>,
    _round_trip: Option<u32>,
    _settings: Option<(u32, u32, u64)>,
    #[serde(borrow)]
    _pulse: Pulse<'a>,
    _incarnation: u64,
    _heard_version: u64,
    pub(super) key_values: KeyValues<'a>,
    _complete_version: u64,
    _last_gc_version: u64,
    _cold: Option<Box<ColdFields<'a>>>,
    life: Life,
    _since: u64,
    _proof: Option<(u32, u64)>,
    _run_is_proved: bool,
    _is_doubted: bool,
    _farewell: u32,
    _spoke: bool,
    _was_live: bool,
    _keys_reported: bool,
}

#[derive(Deserialize)]
enum Life {
    Silent,
    Live,
    Suspect,
    /// Declared dead, which users had not been told yet.
    Condemned {
        was_suspect: bool,
    },
    Dead,
    Left {
        _is_condemned: bool,
    },
}

#[derive(Deserialize)]
struct Pulse<'a> {
    _heartbeat: u64,
    _window: (u64, u32, f32),
    _base_round_trip: u16,
    _last_seen: i64,
    #[serde(borrow)]
    _heard_from: Option<NodeId<'a>>,
    _is_by_verdict: bool,
    _first_heard: u64,
}

#[derive(Deserialize)]
struct ColdFields<'a> {
    #[serde(borrow)]
    _predecessor: Option<(NodeId<'a>, Option<u32>)>,
    _challenger: Option<Box<Challenger<'a>>>,
    _accusation: Option<(u64, i64, i64)>,
    _replaced: Option<u64>,
    _evidence: Option<(Duration, NodeId<'a>, Option<f64>)>,
    _left_at: Option<i64>,
    _leave_report: Option<(i64, u64, bool)>,
    _failure: Option<(u32, u64, u32)>,
    _connection_failure: Option<(u32, u64, u32)>,
    _has_returned: bool,
    _is_fetched: bool,
    _released_version: Option<u64>,
    _holding: Option<(u64, u64, Option<u64>)>,
    _relayed_at: Option<u64>,
}

#[derive(Deserialize)]
struct Challenger<'a> {
    #[serde(borrow)]
    _id: NodeId<'a>,
    _run: Option<u32>,
    _pulse: Pulse<'a>,
    _heard_version: u64,
    _since: u64,
    _proof: Option<(u32, u64)>,
    _may_be_predecessor: bool,
    _was_replaced: bool,
    _conflict_reported: bool,
    _votes: Vec<(NodeId<'a>, bool)>,
}

impl Own<'_> {
    pub(super) fn state(&self) -> MemberState {
        let has_left = self.key_values.entries.iter().any(|entry| entry.key == "tidings.left");
        if has_left { MemberState::Left } else { MemberState::Live }
    }
}

impl Peer<'_> {
    /// Returns the state that users were shown.
    pub(super) fn state(&self) -> MemberState {
        match self.life {
            Life::Live | Life::Condemned { was_suspect: false } => MemberState::Live,
            Life::Suspect | Life::Condemned { was_suspect: true } => MemberState::Suspect,
            Life::Silent | Life::Dead => MemberState::Dead,
            Life::Left { .. } => MemberState::Left,
        }
    }
}

impl KeyValues<'_> {
    pub(super) fn by_key(&self) -> BTreeMap<String, RecordedValue> {
        let value = |entry: &Entry<'_>| RecordedValue {
            value: (entry.status != ValueStatus::Deleted).then(|| entry.value.into()),
            version: entry.version,
            expires: entry.status == ValueStatus::DeleteAfterTtl,
        };
        self.entries.iter().map(|entry| (entry.key.into(), value(entry))).collect()
    }
}
