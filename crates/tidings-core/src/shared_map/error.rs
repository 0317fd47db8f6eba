//! The errors and limits of the shared map.

use core::fmt;

use crate::knowledge::confirmation::MAX_COPIES;

/// Why a call of the shared map failed. A failed write has changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MapError {
    /// [`Endpoint::enable_shared_map`](crate::Endpoint::enable_shared_map) was not called.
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
    /// The number of copies is not from 1 to [`MAX_COPIES`].
    InvalidCount {
        /// The number.
        count: usize,
    },
}

impl fmt::Display for MapError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MapError::Disabled => f.write_str("this node has no shared map; call enable_shared_map first"),
            MapError::NotOpen => f.write_str("this node is still fetching the shared map; wait until it is open"),
            MapError::OtherDialect => f.write_str(
                "the shared map needs messages, and the cluster speaks aiocluster's dialect, which has none; upgrade the \
                 aiocluster nodes",
            ),
            MapError::Stopped => {
                f.write_str("the node has left or is shut down, so the change would reach nobody; start it again first")
            }
            MapError::EmptyKey => f.write_str("the key is empty; give it at least one character"),
            MapError::Limit { limit, needed } => {
                let (name, max, advice) = limit.describe();
                write!(f, "the shared map's limit {name} is {max}, and this write needs {needed}; {advice}")
            }
            MapError::InvalidCount { count } => write!(f, "count is {count}; ask for 1 to {MAX_COPIES} copies"),
        }
    }
}

impl core::error::Error for MapError {}

/// A limit on writes to the shared map. The limits are fixed, since all participants must agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SharedLimit {
    /// The length of a key: 512 bytes.
    KeyBytes,
    /// The length of a value: 16 KiB.
    ValueBytes,
    /// The number of keys with a value: 4,096.
    Values,
    /// The size of all values and their keys: 1 MiB.
    TotalBytes,
    /// A caller's stamp: below 2^52, so that the value can be overwritten.
    Stamp,
}

impl SharedLimit {
    /// The limit's name in errors, such as `max_values`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.describe().0
    }

    /// The highest number that the limit allows.
    #[must_use]
    pub const fn max(self) -> u64 {
        self.describe().1
    }

    pub(super) fn check(self, needed: u64) -> Result<(), MapError> {
        if needed > self.max() { Err(MapError::Limit { limit: self, needed }) } else { Ok(()) }
    }

    const fn describe(self) -> (&'static str, u64, &'static str) {
        match self {
            SharedLimit::KeyBytes => ("max_key_bytes", 512, "shorten the key"),
            SharedLimit::ValueBytes => ("max_value_bytes", 16 << 10, "shorten the value, or store a link to it"),
            SharedLimit::Values => ("max_values", 4_096, "delete other keys first"),
            SharedLimit::TotalBytes => ("max_total_bytes", 1 << 20, "delete or shorten other values first"),
            SharedLimit::Stamp => ("max_stamp", (1 << 52) - 1, "use a coarser stamp, or another key"),
        }
    }
}
