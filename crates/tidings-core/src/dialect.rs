//! The two dialects, and the only code that decides which one is spoken with a peer.
//!
//! Tidings and aiocluster nodes share the dialect [`aiocluster`]. The dialect [`tidings`] is only spoken between tidings
//! nodes; the config decides whether it is used.

use alloc::boxed::Box;

use crate::basics::error::ConfigError;
use crate::config::{self, Config};
use crate::knowledge::Knowledge;

pub(crate) mod aiocluster;
pub(crate) mod tidings;

/// Returns fresh state for the tidings dialect if the cluster speaks it, and turns the tracking of member changes on or
/// off to match.
pub(crate) fn tidings_of(knowledge: &mut Knowledge) -> Option<Box<tidings::Tidings>> {
    let is_spoken = knowledge.dialect() == config::Dialect::Tidings;
    knowledge.members.set_change_tracking(is_spoken);
    if is_spoken { Some(Box::new(tidings::Tidings::new(knowledge))) } else { None }
}

impl Config {
    /// Returns how many outgoing exchanges may be open at once. In the tidings dialect, probes and user messages come on
    /// top of gossip.
    pub(crate) fn max_dialled(&self) -> usize {
        self.max_concurrent_gossip + if self.speaks_tidings() { 256 } else { 0 }
    }

    /// Checks every field.
    ///
    /// # Errors
    /// The first field that is outside its range.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let smallest = if self.speaks_tidings() { tidings::MIN_PAYLOAD_SIZE } else { 0 };
        self.check(aiocluster::smallest_payload(self).max(smallest))
    }

    /// Returns whether this node may speak the tidings dialect.
    fn speaks_tidings(&self) -> bool {
        self.dialect != Some(config::Dialect::Aiocluster)
    }
}
