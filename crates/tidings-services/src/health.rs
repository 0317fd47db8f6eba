//! The agents' reports on themselves, and the warnings that follow from them.

mod checks;
pub(crate) mod report;
mod slow_links;
mod troubles;

pub(crate) use self::checks::{FailingCheck, failing_checks};
pub use self::report::{Incident, LOCAL_TROUBLES, MAX_NAMED, OUT_OF_DESCRIPTORS, Peer, Peers, Report};
pub use self::slow_links::slow_links;
pub use self::troubles::{names, reported};
