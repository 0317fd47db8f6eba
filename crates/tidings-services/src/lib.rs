//! Offers and finds services in a tidings cluster, on any runtime.
//!
//! Programs that use this crate, agents and Python programs all see each other's instances, failures and drains.
//!
//! ```
//! use tidings_services::Services;
//! use tidings_tokio::Cluster;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let node = Cluster::builder("web-1").start().await?;
//! let services = Services::new(&node);
//!
//! // A server offers an instance for as long as it keeps the offer.
//! let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
//! let offer = services.offer("orders", listener.local_addr()?)?;
//!
//! // A client finds the service once, and loads its instances for each request.
//! let orders = services.find("orders")?;
//! for instance in &orders.load() {
//!     println!("{} serves at {}", instance.member(), instance.address());
//! }
//!
//! // The server keeps serving until the others have had time to hear.
//! offer.drain("stopping").await;
//! assert!(orders.load().is_empty());
//! node.leave().await;
//! # Ok(())
//! # }
//! ```
//!
//! About half of this crate's source is for the agent and tidings-http: the history of members and instances, the
//! agents' health reports, and the list of present problems. That half has no public item, and only the feature
//! `history` compiles it.
#![cfg_attr(docsrs, feature(doc_cfg))]

mod catalogue;
mod drain;
#[cfg(feature = "history")]
mod forget;
#[cfg(feature = "history")]
mod health;
#[cfg(feature = "history")]
mod history;
mod keys;
mod library;
#[cfg(feature = "history")]
mod problems;
mod registry;
mod shares;
mod task;
mod time;
mod warning;

pub use tidings_driver::Address;

pub use crate::catalogue::service::Instance;
pub use crate::library::Services;
pub use crate::library::error::ServiceError;
pub use crate::library::found::{Instances, Service};
pub use crate::library::offer::Offer;

/// Parts that tidings-http and the `tidings` program share with this crate. They can change in any release.
#[doc(hidden)]
pub mod internal {
    #[cfg(feature = "history")]
    pub use tidings_core::internal::durations::{format_duration, parse_duration};

    pub use crate::catalogue::locality::Locality;
    pub use crate::catalogue::saved::{Saved, SavedServices};
    pub use crate::catalogue::service::{Instances, instance_at};
    pub use crate::catalogue::survey::{InstanceHealth, MAX_REASON_CHARS, ServiceHealth, State, survey};
    pub use crate::catalogue::{Catalogue, Lookup};
    pub use crate::library::found::{members_of, processes};
    pub use crate::library::node_slot::warn_of_open_offer;
    pub use crate::library::offer::abandon;
    pub use crate::shares::{Share, shares};
    pub use crate::task::Task;
    pub use crate::time::{now_ms, seconds};
    pub use crate::warning::Warning;

    /// How the keys of services are spelt.
    pub mod keys {
        pub use crate::keys::{
            ABSENT_KEY, ALL_IDS, Absence, DEFAULT_ID, FAILING_PREFIX, FORMER_MODE_KEY, HOST_DRAIN_KEY, List, Listed,
            MAINTENANCE, MAX_INSTANCES, MODE_KEY, RAISE_TIMEOUT, Role, SERVICE_PREFIX, STARTING_TIME, TIMED_OUT,
            absences, check_id, check_instance, checked_key, classify, doubt, doubt_of_check, drain_key, drain_reason,
            failing, failing_key_of, is_drain, is_drained, is_instance, is_loopback, list_key, parse_target, plain_key,
            spelt,
        };
    }

    /// What this host offers.
    pub mod registry {
        pub use crate::drain::{StillServing, last_instance, still_serving};
        pub use crate::library::offers::{Publisher, offers_of_key, registry_of};
        pub use crate::registry::registrations::Registrations;
        pub use crate::registry::{Change, Input, Registry, Scope, Source, Step, check_count, ids};
    }

    /// The agents' reports on themselves, and the warnings that follow from them.
    #[cfg(feature = "history")]
    pub mod health {
        pub use crate::health::{
            Incident, LOCAL_TROUBLES, MAX_NAMED, OUT_OF_DESCRIPTORS, Peer, Peers, Report, names, reported, slow_links,
        };
    }

    /// What is wrong now.
    #[cfg(feature = "history")]
    pub mod problems {
        pub use crate::forget::{EverywhereError, forget, forget_everywhere};
        pub use crate::problems::{
            COMMON_KINDS, Line, OutageLog, Problem, Problems, Severity, Sources, Verdict, is_command, why_in_state,
            with_flags,
        };
    }

    /// Which members and instances were away, when, and why.
    #[cfg(feature = "history")]
    pub mod history {
        pub use crate::history::{Answer, History, Key, Question, Record};
    }
}
