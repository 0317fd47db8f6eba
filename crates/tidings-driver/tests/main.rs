//! The driver on the simulated runtime, checked through its public methods.

mod accepting;
mod credentials;
mod delays;
mod deploys;
mod groups;
mod hooks;
mod key;
mod membership;
mod messages;
mod pods;
mod racks;
mod remembered;
mod replication;
mod resizing;
mod seeds;
mod shared_map;
mod synced;

use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
