//! Compares tidings with [chitchat], [foca] and [kinship]: over the same simulated links, as real processes, and in
//! benchmarks of single operations.
//!
//! [`System`] is a cluster of one of them in virtual time, [`run`] measures one, and [`Outcome`] is the result, with
//! the fields of `tidings-sim run --json`. [`wire`] measures processes, also under CPU quotas. [`operations`] are the
//! single steps that `cargo bench` times and whose instructions [`count`] counts with valgrind. [`lookups`] measures
//! what a request pays for finding members. `docs/benchmarks.md` has the figures.
//!
//! Keep in mind when comparing:
//!
//! - A crash takes down the whole host, which neither answers nor refuses connections.
//! - A lost datagram affects nothing else. A lost TCP packet stalls its connection: later packets are lost too, until
//!   the system's own deadline.
//! - foca and kinship carry no key-values, so they do less for their traffic and CPU time.
//! - kinship runs without encryption, which would add 36 bytes to each packet. It tries three times to join, and again
//!   every 60 s.
//! - chitchat uses the process's random generator, so its runs differ. Its encoder can only be reached through a
//!   transport that also decodes every packet, which takes about 3 % of its instructions.
//!
//! [chitchat]: https://docs.rs/chitchat
//! [foca]: https://docs.rs/foca
//! [kinship]: https://docs.rs/kinship-core

pub mod count;
mod harness;
mod links;
pub mod lookups;
pub mod operations;
mod outcome;
mod system;
pub mod wire;

pub use harness::run;
pub use links::{Deliveries, Links};
pub use outcome::Outcome;
pub use system::{Change, Kind, News, System};
