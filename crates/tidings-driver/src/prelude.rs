//! The types that most programs need, for any runtime.

pub use tidings_core::{Event, EventKind, Lifetime, Liveness, Member, Message, MessageKind, NodeId, Snapshot};

pub use crate::node::bus::subscription::{Lagged, Subscription};
