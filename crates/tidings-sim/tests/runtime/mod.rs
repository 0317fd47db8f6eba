//! Tests of the simulated runtime: its time, its network, its failure messages, and the driver on it.

mod accepting;
mod cluster;
mod conformance;
mod delays;
mod deploys;
mod ending;
mod excuses;
mod hooks;
mod key;
mod membership;
mod messages;
mod network;
mod pods;
mod remembered;
mod replication;
mod resizing;
mod synced;
mod tcp;

use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// In this seed, a dial for messages waits while their recipient is replaced by a new process at the same address.
#[test]
fn messages_for_a_forgotten_member_do_not_reach_its_successor() {
    let outcome = tidings_sim::users::run(31_373, false);
    assert!(outcome.violations.is_empty(), "{:?}", outcome.violations);
    assert_eq!(outcome.panic, None);
}
