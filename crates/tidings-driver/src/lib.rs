//! The network driver of tidings: it runs the pure protocol core over sockets, on any async runtime, behind the
//! [`Cluster`] handle.
//!
//! Most programs use it through `tidings-tokio`, `tidings-smol` or `tidings-async-std`, which re-export everything
//! here with the runtime filled in. Use this crate directly to bring your own [`Runtime`], or to write a service that
//! is generic over the runtime and can be tested in virtual time.
//!
//! Each node runs one task for gossip rounds and incoming connections, and one task per open exchange. The protocol
//! state sits behind a mutex that is held only briefly and never across an `await`, so keys can be read and set from
//! any thread without waiting.
//!
//! The feature `key` encrypts connections with a key that all members share: see `Builder::key_file`. The feature `tls`
//! does it with certificates, which also prove names: see `Builder::tls`. The feature `record`
//! writes a node's inputs to a file for replay: see `Builder::record`. The feature `serde` serialises snapshots,
//! events, counters and settings, and `json` stores values of your own types: see `Cluster::set_json`. The feature
//! `dnssrv` finds seeds by SRV records: see [`Builder::seed`].

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests of single parts run in real time"))]

mod advertise;
mod awaited;
mod blocking;
mod builder;
mod busy;
mod changes;
mod clock;
mod cluster;
mod companions;
mod connection;
mod cut;
mod datagrams;
mod deadline;
mod death;
mod error;
mod events;
mod exchange;
mod given;
mod history;
mod hooks;
mod host;
#[cfg(test)]
mod imaginary;
mod kept;
#[cfg(feature = "key")]
mod key;
#[cfg(not(feature = "key"))]
#[path = "no_key.rs"]
mod key;
mod lookups;
mod names;
mod port;
pub mod prelude;
mod protection;
#[cfg(feature = "record")]
mod record;
#[cfg(not(feature = "record"))]
#[path = "no_record.rs"]
mod record;
mod refusals;
mod remembered;
mod report;
mod run;
mod runtime;
mod seeds;
mod shared;
mod signal;
mod source;
#[cfg(feature = "dnssrv")]
mod srv;
mod stats;
#[doc(hidden)]
pub mod text;
#[cfg(feature = "tls-no-provider")]
mod tls;
#[cfg(not(feature = "tls-no-provider"))]
#[path = "no_tls.rs"]
mod tls;
mod transport;
mod watch;

#[doc(hidden)]
pub use advertise::Advertise;
pub use advertise::AdvertiseError;
pub use builder::{Builder, IntoValue};
#[doc(hidden)]
pub use builder::{Life, life};
pub use changes::{Change, Changes};
pub use cluster::{Answer, Answers, Cluster, JoinError, WaitError, WriteError};
pub use death::Death;
pub use error::StartError;
pub use events::{Lagged, Subscription};
pub use given::{IntoAddress, IntoAddresses, IntoKeyValues};
pub use history::{Direction, ExchangeOutcome, RecentExchange};
#[doc(hidden)]
pub use host::begin_connect;
#[cfg(feature = "key")]
pub use key::{ClusterKeys, KeyError};
pub use protection::Encryption;
pub use report::{LeaveReport, ShutdownReport};
pub use runtime::{DatagramSocket, Runtime, Sleep};
pub use seeds::{Seed, SeedState};
pub use stats::{ClusterStats, DriverStats, EventStats, HookStats, OutcomeCounts};
#[doc(hidden)]
pub use text::read_text;
#[cfg(feature = "tls-no-provider")]
pub use tls::{Tls, TlsError};
pub use transport::Transport;
#[expect(deprecated, reason = "a former name")]
pub use watch::LiveNodes;
pub use watch::Watch;

/// The protocol core, which does no I/O and reads no clock.
pub use tidings_core as core;
#[cfg(feature = "json")]
pub use tidings_core::JsonError;
pub use tidings_core::{
    Address, Batch, Config, ConfigError, Conflict, Contact, DetectionConfig, DialFailure, DialRule, Dialect, Event,
    EventKind, Evidence, FailureDetectorConfig, ForgetError, Lifetime, Limits, Liveness, Member, Message, MessageError,
    MessageKind, NodeId, NodeState, Outcome, Run, SetError, Settings, SettingsRange, Snapshot, Stats, ValueStatus,
    VersionedValue,
};

/// The version of rustls that [`Tls::from_configs`] accepts.
#[cfg(feature = "tls-no-provider")]
pub use rustls;
