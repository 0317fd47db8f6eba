//! A deterministic simulator for clusters of tidings nodes.
//!
//! The simulator runs real [`Node`](tidings_core::Node)s, and simulates the clock, the network and the machines. All
//! randomness comes from one seed, and the same seed produces the same run, byte for byte, on any machine. So you can
//! replay every failure as often as you need.
//!
//! - [`World`] is the cluster for your own tests: add nodes, let time pass, and crash, pause, cut off or heal them.
//! - [`Scenario`] describes a run as data. [`run()`] executes it and checks the core's invariants, the key-values
//!   against what their owners wrote, and the nodes' events. Its [`Report`] contains the measurements.
//! - [`Setup`] puts a scenario on realistic [`Hosts`], with processor time, quotas and TCP's retransmissions.
//! - [`Network`], [`Queue`] and [`Measure`] are the links, the event queue and the measurements on their own, so that
//!   you can simulate other systems under the same conditions.
//! - [`swarm`] generates a scenario from any seed, and shrinks scenarios that fail.
//! - [`replay`] and [`play`] replay a [recording](record) of a production node, or of a node in a [`World`], so that
//!   a problem in production becomes a test.
//!
//! The feature `runtime` adds the module `runtime`, which runs a complete service in virtual time: the driver's
//! `Cluster`, its subscriptions and your own async code.
//!
//! The command `tidings-sim` provides `run`, `swarm`, `users`, `ordinary`, `life`, `report` and `replay`.
//! Only the command needs the feature `cli`, which is on by default.
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "cli")]
mod campaigns;
mod check;
mod measure;
mod net;
mod outcome;
mod random;
mod run;
#[cfg(feature = "runtime")]
pub mod runtime;
mod scenario;
pub mod swarm;
mod text;
mod world;

pub use check::Rule;
pub use measure::staleness::Staleness;
pub use measure::usage::{Crash, FalseDeaths, HostReport, Usage};
pub use measure::{FalsePositives, Measure, Percentiles, Sample};
pub use net::queue::Queue;
pub use net::uplink::Uplink;
pub use net::{Delivery, Latency, LinkConfig, Network};
pub use outcome::Report;
pub use random::Random;
pub use run::setup::Setup;
pub use run::{RunOptions, run, run_with};
pub use scenario::fault::{Fault, FaultKind, Generation};
pub use scenario::host_fault::{HostFault, HostFaultKind};
pub use scenario::hosts::{Hosts, Quota, WriteRate};
pub use scenario::{Checks, Protocol, Scenario, ScenarioError, Workload};
pub use text::{Share, Who};
pub use tidings_core::record::{self, play, replay};
pub use world::forgery::{ForgedStatus, Forgery};
pub use world::host::Process;
pub use world::stranger::{ForgedAddress, ForgedGeneration, Lie};
pub use world::{Listens, Traffic, World, address};

/// Parts that the `tidings-sim` command and this crate's tests use. They can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::check::Violation;
    pub use crate::net::Detour;
    #[cfg(feature = "runtime")]
    pub use crate::runtime::blocking::block_hooks_for;
    #[cfg(feature = "runtime")]
    pub use crate::runtime::sim::set_balancer;
    pub use crate::text::parse_duration;
    pub use crate::world::host::{Middlebox, Refuser};
    pub use crate::world::stranger::{Holding, Stranger};
    pub use crate::world::trace::PacketText;
    pub use crate::world::{Introduction, QuotaId};

    /// The simulation behind `tidings-sim ordinary`.
    #[cfg(feature = "cli")]
    pub mod ordinary {
        pub use crate::campaigns::ordinary::{Farewells, Outcome, run};
    }

    /// The simulations behind `tidings-sim users`.
    #[cfg(feature = "cli")]
    pub mod users {
        pub use crate::campaigns::users::{Guarantee, Outcome, routing, run};
    }
}
