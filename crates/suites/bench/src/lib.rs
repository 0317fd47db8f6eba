//! tidings beside its peers: [chitchat], [foca] and [kinship] over the same simulated links, the same as real processes,
//! and benchmarks of single operations.
//!
//! [`System`] is a cluster of one of them in virtual time, [`run`] measures one, and [`Outcome`] is what came of it, with
//! the fields of `tidings-sim run --json`. [`wire`] measures processes, also under CPU quotas.
//! [`operations`] are the single steps that `cargo bench` times and [`count`]
//! has valgrind count the instructions of. `docs/benchmarks.md` has the figures.
//!
//! What to keep in mind when comparing:
//!
//! - A crash is that of a whole host: it answers nothing, and refuses no connection.
//! - A lost datagram is one datagram. A lost TCP packet stands for a connection that stalls: the packets after it are lost
//!   too, until the system's own deadline.
//! - foca and kinship carry no key-values, so their traffic and processor time pay for less.
//! - kinship runs without encryption, which would add 36 bytes to each packet. It tries three times to join, and again every
//!   60 s.
//! - chitchat draws random numbers from the process, so its runs differ. Its encoder can only be reached through a transport
//!   that also decodes every packet, which takes about 3 % of its instructions.
//!
//! [chitchat]: https://docs.rs/chitchat
//! [foca]: https://docs.rs/foca
//! [kinship]: https://docs.rs/kinship-core

pub mod count;
mod harness;
mod links;
pub mod operations;
mod outcome;
mod system;
pub mod wire;

pub use harness::run;
pub use links::{Deliveries, Links};
pub use outcome::Outcome;
pub use system::{Change, Kind, News, System};
