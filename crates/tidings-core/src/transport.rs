//! What carries exchanges, apart from a connection of their own: datagrams, and connections that stay open.

pub(crate) mod datagrams;
#[cfg(feature = "key")]
pub(crate) mod keys;
pub(crate) mod lease;
pub(crate) mod link;
pub(crate) mod pool;
