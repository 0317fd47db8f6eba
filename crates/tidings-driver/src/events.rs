//! Delivers events from the node to its subscribers.

pub(crate) mod death;
pub(crate) mod hooks;
pub(crate) mod watch;
