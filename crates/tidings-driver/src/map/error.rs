//! The errors of the shared map.

use std::fmt;

use tidings_core::{MapError, SharedLimit};

use crate::error::wait::WaitError;

/// Why a call of the [`SharedMap`](crate::SharedMap) failed. A failed write has changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SharedError {
    /// The node was started without [`Builder::shared_map`](crate::Builder::shared_map).
    Disabled,
    /// The node is still fetching the map, so it cannot write yet.
    NotOpen,
    /// The cluster speaks aiocluster's dialect, which lacks the messages that the map needs.
    OtherDialect,
    /// The node has left or is shut down.
    Stopped,
    /// The key is empty.
    EmptyKey,
    /// The write exceeds a limit.
    Limit {
        /// The limit.
        limit: SharedLimit,
        /// What the limit would have to be.
        needed: u64,
    },
    /// A wait has ended without its result.
    Wait(WaitError),
}

impl fmt::Display for SharedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SharedError::Disabled => f.write_str("this node has no shared map; turn on shared_map when you start it"),
            SharedError::NotOpen => MapError::NotOpen.fmt(f),
            SharedError::OtherDialect => MapError::OtherDialect.fmt(f),
            SharedError::Stopped => MapError::Stopped.fmt(f),
            SharedError::EmptyKey => MapError::EmptyKey.fmt(f),
            &SharedError::Limit { limit, needed } => MapError::Limit { limit, needed }.fmt(f),
            SharedError::Wait(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for SharedError {}

impl SharedError {
    pub(super) fn from_core(error: MapError) -> SharedError {
        match error {
            MapError::NotOpen => SharedError::NotOpen,
            MapError::OtherDialect => SharedError::OtherDialect,
            MapError::Stopped => SharedError::Stopped,
            MapError::EmptyKey => SharedError::EmptyKey,
            MapError::Limit { limit, needed } => SharedError::Limit { limit, needed },
            MapError::InvalidCount { count } => SharedError::Wait(WaitError::InvalidCount { count }),
            _ => SharedError::Disabled,
        }
    }
}
