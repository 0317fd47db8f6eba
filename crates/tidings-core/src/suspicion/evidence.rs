//! Why a node is considered dead.

use core::fmt;
use core::time::Duration;

use crate::basics::id::NodeId;

/// Why a member is suspected or dead, as of the moment when this was determined.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Evidence {
    /// How long the member had been silent.
    #[cfg_attr(feature = "serde", serde(with = "crate::basics::readable::seconds"))]
    pub silent_for: Duration,
    /// This node if it determined this, or else the member from which it heard. That one may only have passed it on.
    pub detected_by: NodeId,
    /// The strength of the evidence if this node determined it. In [`Dialect::Aiocluster`](crate::Dialect) it is phi.
    /// In [`Dialect::Tidings`](crate::Dialect) it is -log10 of the probability that a live node shows such failures.
    pub strength: Option<f64>,
    /// Whether the member's port refuses connections: its host is up, and its process has probably ended.
    #[cfg_attr(feature = "serde", serde(default))]
    pub port_refuses: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) grounds: Grounds,
}

/// What an accusation rests on. It only words the log, and users can neither read nor set it, so all values compare and
/// print alike.
#[derive(Clone, Copy, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub(crate) enum Grounds {
    /// Another member's word, or unknown.
    #[default]
    SecondHand,
    /// This node has heard nothing of the member.
    Silence,
    /// So many probes have failed, sent by so many members.
    Probes { failed: u16, members: u16 },
}

impl fmt::Debug for Grounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl PartialEq for Grounds {
    fn eq(&self, _: &Grounds) -> bool {
        true
    }
}

impl Evidence {
    /// Creates the evidence found by `detected_by`.
    #[must_use]
    pub const fn new(silent_for: Duration, detected_by: NodeId, strength: Option<f64>) -> Evidence {
        Evidence { silent_for, detected_by, strength, port_refuses: false, grounds: Grounds::SecondHand }
    }
}

/// For example `silent for 8.2s, 12 probes by 5 members failed`, or `silent for 8.2s, heard from three`.
impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "silent for {:.1?}", self.silent_for)?;
        match (self.grounds, self.strength) {
            (Grounds::Probes { failed: 1, .. }, _) => f.write_str(", a probe failed"),
            (Grounds::Probes { failed, members: 1 }, _) => write!(f, ", {failed} probes failed"),
            (Grounds::Probes { failed, members }, _) => write!(f, ", {failed} probes by {members} members failed"),
            (_, Some(strength)) => write!(f, ", evidence {strength:.1}"),
            (Grounds::Silence, None) => Ok(()),
            (Grounds::SecondHand, None) => write!(f, ", heard from {}", self.detected_by.name()),
        }?;
        f.write_str(if self.port_refuses { "; its port refuses connections" } else { "" })
    }
}
