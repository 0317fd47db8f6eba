//! Tests of the simulated runtime: its time, its network, its failure messages, and the driver on it.

mod accepting;
mod delays;
mod deploys;
mod ending;
mod excuses;
mod groups;
mod hooks;
mod key;
mod membership;
mod messages;
mod network;
mod pods;
mod racks;
mod remembered;
mod replication;
mod resizing;
mod seeds;
mod shared_map;
mod synced;
mod tcp;

use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
