//! Why a node is considered dead.

#[cfg(feature = "serde")]
mod stored;

use core::fmt;
use core::time::Duration;

use crate::basics::id::NodeId;

/// Why a member is suspected or dead, as of the moment when this was determined.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Evidence {
    /// How long the member had been silent.
    pub silent_for: Duration,
    /// The node that determined this: this node, or the member that reported it.
    pub detected_by: NodeId,
    /// The strength of the evidence if this node determined it. In [`Dialect::Aiocluster`](crate::Dialect) it is phi.
    /// In [`Dialect::Tidings`](crate::Dialect) it is -log10 of the probability that a live node shows such failures.
    pub strength: Option<f64>,
    /// Whether the member's port refuses connections: its host is up, and its process has probably ended.
    pub port_refuses: bool,
}

impl Evidence {
    /// Creates the evidence found by `detected_by`.
    #[must_use]
    pub const fn new(silent_for: Duration, detected_by: NodeId, strength: Option<f64>) -> Evidence {
        Evidence { silent_for, detected_by, strength, port_refuses: false }
    }
}

/// For example `silent for 8.2s, evidence 6.1`, or `silent for 8.2s, reported by three; its port refuses connections`.
impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "silent for {:.1?}", self.silent_for)?;
        match self.strength {
            Some(strength) => write!(f, ", evidence {strength:.1}"),
            None => write!(f, ", reported by {}", self.detected_by.name()),
        }?;
        f.write_str(if self.port_refuses { "; its port refuses connections" } else { "" })
    }
}
