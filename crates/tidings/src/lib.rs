//! This crate is the agent of tidings and its CLI, which `cargo install tidings` installs. **It has no API.** To make a
//! Rust program a member of a cluster, remove this dependency, and add one of these:
//!
//! | if your program | add |
//! |---|---|
//! | runs on tokio | [`tidings-tokio`](https://docs.rs/tidings-tokio) |
//! | runs on smol | [`tidings-smol`](https://docs.rs/tidings-smol) |
//! | runs on async-std | [`tidings-async-std`](https://docs.rs/tidings-async-std) |
//! | has another runtime | [`tidings-driver`](https://docs.rs/tidings-driver) |
//! | has its own event loop, or no std | [`tidings-core`](https://docs.rs/tidings-core) |

/// Makes the compiler answer `use tidings::Cluster` with the crate to add.
#[doc(hidden)]
#[deprecated(note = "the crate `tidings` is only the agent; add `tidings-tokio`, and use `tidings_tokio::Cluster`")]
pub enum Cluster {}
