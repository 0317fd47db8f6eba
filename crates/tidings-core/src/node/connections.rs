//! When an exchange opens, and what carries it: a new connection, a kept one, or datagrams. The state of those
//! carriers is in [`transport`](crate::transport).

mod datagrams;
mod kept;
pub(super) mod pacing;
pub(super) mod reuse;
mod window;
