//! The network driver of tidings: it runs the pure protocol core over sockets, on any async runtime, behind the
//! [`Cluster`] handle.
//!
//! Most programs use it through `tidings-tokio`, `tidings-smol` or `tidings-async-std`, which re-export everything
//! here with the runtime filled in. Use this crate directly to bring your own [`Runtime`], or to write a service that
//! is generic over the runtime and can be tested in virtual time.
//!
//! Each node runs one task for gossip rounds and incoming connections, and one task per open exchange. The protocol
//! state sits behind a mutex that is held only briefly and never across an `await`, so keys can be read and set from
//! any thread without waiting. For a lookup at each request, use a [`Group`], which is cheap to read.
//!
//! Without a key or certificates, a node stays on loopback: see [`Builder::allow_plaintext`].
//!
//! The feature `key` protects connections with an encryption key that all members share: see `Builder::key_file`. The
//! feature `tls` does it with certificates, which also prove names: see `Builder::tls`. The feature `record` writes a
//! node's inputs to a file for replay: see `Builder::record`. The feature `serde` serialises snapshots, events,
//! counters and settings, and `json` stores values of your own types: see `Cluster::set_json`. The feature `dnssrv`
//! finds seeds by SRV records: see [`Builder::seed`]. The feature `settings` reads a node's settings from a file or the
//! environment: see `NodeSettings`.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "unit tests run in real time"))]
#![cfg_attr(docsrs, feature(doc_cfg))]

mod builder;
mod changes;
mod check;
mod cluster;
mod convert;
mod encryption;
mod error;
mod events;
mod exchange;
mod files;
mod gossip;
mod group;
mod identity;
#[doc(hidden)]
pub mod internal;
mod last_writes;
mod map;
mod names;
pub mod network;
mod node;
mod notices;
mod overviews;
pub mod prelude;
#[cfg_attr(not(feature = "record"), path = "record/disabled.rs")]
mod record;
mod remembered;
#[cfg(feature = "tls-no-provider")]
mod renewal;
mod runtime;
mod shell;
mod stats;
mod streams;
mod text;
mod transport;

pub use builder::Builder;
#[cfg(feature = "settings")]
pub use builder::settings::{NodeSettings, SettingsError};
pub use changes::{Change, Changes};
pub use check::check_runtime;
pub use cluster::weak::WeakCluster;
pub use cluster::{Answer, Answers, AnyCluster, AnyRuntime, Cluster, JoinError, WriteError};
pub use convert::value::IntoValue;
pub use convert::{IntoAddress, IntoAddresses, IntoKeyValues};
pub use encryption::Encryption;
#[cfg(feature = "key")]
pub use encryption::key::ClusterKeys;
#[cfg(feature = "tls-no-provider")]
pub use encryption::tls::Tls;
pub use error::advertise::AdvertiseError;
#[cfg(feature = "key")]
pub use error::key::KeyError;
pub use error::plaintext::PlaintextError;
pub use error::start::StartError;
pub use error::stream::StreamError;
#[cfg(feature = "tls-no-provider")]
pub use error::tls::TlsError;
pub use error::wait::WaitError;
pub use events::death::Death;
pub use events::watch::Watch;
pub use group::{Group, Handover, MemberIter, MemberList, Placement, Rebalancer, TooFewOwners, Transfer};
pub use map::{SharedChanges, SharedError, SharedMap};
pub use node::bus::subscription::{Lagged, Subscription};
pub use node::report::{LeaveReport, ShutdownReport};
pub use node::seeds::{Seed, SeedState};
pub use runtime::{DatagramSocket, Runtime, Sleep};
pub use stats::history::{Direction, ExchangeOutcome, RecentExchange};
pub use stats::{ClusterStats, DriverStats, EventStats, HookStats, OutcomeCounts};
pub use streams::{MemberStream, StreamListener};
pub use transport::Transport;

/// The protocol core, which does no I/O and reads no clock.
pub use tidings_core as core;
#[cfg(feature = "json")]
pub use tidings_core::JsonError;
pub use tidings_core::{
    Address, Batch, Config, ConfigError, Conflict, Contact, DetectionConfig, DialFailure, DialRule, Dialect, Event,
    EventKind, Evidence, FailureDetectorConfig, ForgetError, KeptOut, Lifetime, Limit, Limits, Liveness, MAX_COPIES,
    MapHandover, Member, Message, MessageError, MessageKind, NodeId, NodeState, Outcome, ReportedSettings, Run,
    SetError, SettingsRange, SharedChange, SharedEntry, SharedLimit, SharedStats, Snapshot, Stats, ValueStatus,
    VersionedValue,
};

/// The version of rustls that [`Tls::from_configs`] accepts.
#[cfg(feature = "tls-no-provider")]
pub use rustls;
