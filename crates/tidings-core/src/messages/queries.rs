//! This node's open queries.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;
use litemap::LiteMap;

use super::{MessageId, Response, weight};
use crate::basics::id::NodeId;
use crate::basics::time::Instant;
use crate::config::limits::Limits;
use crate::wire::tidings::NodeHash;

/// The maximum number of open queries.
const MAX_OPEN: usize = 64;

/// The queries that wait for answers.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Queries(#[cfg_attr(feature = "record", serde(with = "crate::basics::pairs"))] LiteMap<u64, Query>);

#[derive(Clone, Debug)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
struct Query {
    until: Instant,
    answered: BTreeSet<NodeHash>,
    /// The total size of all answers so far.
    bytes: usize,
}

impl Queries {
    pub(crate) fn has_room(&self) -> bool {
        self.0.len() < MAX_OPEN
    }

    pub(crate) fn begin(&mut self, id: u64, until: Instant) {
        self.0.insert(id, Query { until, answered: BTreeSet::new(), bytes: 0 });
    }

    /// Records a member's answer. Returns `None` if the query is not open, the member has already answered, or the
    /// answers would exceed `max_queued_message_bytes`.
    pub(super) fn answered(
        &mut self,
        id: u64,
        hash: NodeHash,
        from: &NodeId,
        body: &Bytes,
        limits: &Limits,
    ) -> Option<Response> {
        let query = self.0.get_mut(&id)?;
        let bytes = query.bytes.saturating_add(weight(body));
        if bytes > limits.max_queued_message_bytes || !query.answered.insert(hash) {
            return None;
        }
        query.bytes = bytes;
        Some(Response::Answer { query: MessageId(id), from: from.clone(), body: body.clone() })
    }

    /// Ends a query early. Later answers are dropped.
    pub(crate) fn end(&mut self, id: MessageId) {
        self.0.remove(&id.0);
    }

    pub(super) fn next_due(&self) -> Option<Instant> {
        self.0.values().map(|query| query.until).min()
    }

    /// Removes the queries whose deadline has come, and returns their ids.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<MessageId> {
        let over: Vec<u64> = self.0.iter().filter(|(_, query)| query.until <= now).map(|(id, _)| *id).collect();
        for id in &over {
            self.0.remove(id);
        }
        over.into_iter().map(MessageId).collect()
    }

    pub(super) fn clear(&mut self) -> Vec<MessageId> {
        core::mem::take(&mut self.0).keys().copied().map(MessageId).collect()
    }
}
