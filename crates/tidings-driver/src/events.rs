//! Hooks and watches, which turn the node's events into calls and current values. `node::bus` queues those events.

pub(crate) mod death;
mod heard;
pub(crate) mod hooks;
pub(crate) mod watch;
