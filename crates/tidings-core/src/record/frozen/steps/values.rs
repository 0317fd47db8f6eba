//! The values that both inputs and outputs contain.

use core::fmt;

use serde::Deserialize;

use super::super::id::NodeId;

#[derive(Deserialize)]
pub(super) struct ExchangeId(u64);

#[derive(Deserialize)]
pub(super) struct Message<'a> {
    #[serde(borrow)]
    pub(super) from: NodeId<'a>,
    pub(super) body: &'a [u8],
    _kind: MessageKind,
}

#[derive(Deserialize)]
enum MessageKind {
    Direct,
    Broadcast,
    Query { _query: u64, _until: u64 },
}

impl fmt::Display for ExchangeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exchange {}", self.0)
    }
}
