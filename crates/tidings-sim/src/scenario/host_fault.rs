//! The faults of realistic hosts.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Scenario;
use crate::text::{Who, duration};

/// A fault of realistic [`Hosts`](crate::Hosts), in addition to the scenario's [`Fault`](crate::Fault)s.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HostFault {
    /// The time of the fault since the start.
    #[serde(with = "duration")]
    pub at: Duration,
    /// The nodes that the fault affects.
    pub who: Who,
    /// The kind of fault.
    #[serde(flatten)]
    pub kind: HostFaultKind,
}

/// The kind of a [`HostFault`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum HostFaultKind {
    /// A firewall cuts the nodes off from all others. It drops datagrams, and answers TCP with resets.
    Reject {
        /// The length of the cut.
        #[serde(rename = "for", with = "duration")]
        duration: Duration,
    },
    /// The clocks that the nodes are given step back, at most to the start of their processes.
    ClockBack {
        /// The size of the step.
        #[serde(with = "duration")]
        by: Duration,
    },
    /// The hosts vanish, and their nodes restart at new addresses. The old addresses stay silent.
    Replace {
        /// The time until the restart.
        #[serde(with = "duration")]
        down: Duration,
    },
}

impl HostFault {
    pub(crate) fn validate(&self, scenario: &Scenario) -> Result<(), String> {
        if self.at >= scenario.duration {
            let (at, end) = (self.at, scenario.duration);
            return Err(format!("at is {at:?}, but the run ends after {end:?}; set an earlier at or a longer for"));
        }
        self.who.check("who", scenario.nodes, false)
    }
}
