//! The key-values of all nodes.

mod batch;
mod claim;
mod entry;
#[cfg(feature = "json")]
mod json;
mod limit;
mod node_state;
mod own;
mod tree;
mod value;
mod version;

pub(crate) use batch::Change;
pub use batch::{Batch, protect_key};
pub(crate) use claim::Claim;
pub use entry::ENTRY_OVERHEAD;
#[cfg(feature = "json")]
pub use json::JsonError;
pub(crate) use limit::Excess;
pub use limit::Limit;
pub use node_state::{
    ABSENT_KEY, AGENT_KEY, AUTHORITIES_KEY, FORGOTTEN_KEY, MAX_AGENT_REPORT_BYTES, NodeState, RESERVED_PREFIX,
    TombstoneSize, changed_keys, tombstone_size,
};
pub(crate) use node_state::{Applied, KeyChange, LEFT_KEY, MAX_FAREWELL_BYTES};
pub use own::{Lifetime, SetError};
pub(crate) use own::{OwnState, Write, check_key, tells_of_health};
pub use value::{KeyValueUpdate, ValueStatus, VersionedValue};
pub(crate) use version::{Complete, LastHeld};
