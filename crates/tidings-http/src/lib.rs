//! The HTTP API, the web UI and the metrics of a tidings node, for a service's own server.
//!
//! `Api` provides the routes of `tidings agent` as an axum router. The agent itself uses this crate, so its commands,
//! alerts and dashboard also work for a service that mounts the router. [`Metrics`] adds the node's metrics to a
//! registry of the service.
//!
//! The feature `router`, which is on by default, provides `Api` and needs tokio. [`Metrics`] works on any runtime.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod metrics;
#[cfg(feature = "router")]
mod router;

/// The version of prometheus-client whose registry [`Metrics::register`] accepts.
pub use prometheus_client;

pub use self::metrics::Metrics;
#[cfg(feature = "router")]
#[doc(hidden)]
pub use self::router::internal;
#[cfg(feature = "router")]
pub use self::router::{Api, ApiBuilder, Token, TokenError};
