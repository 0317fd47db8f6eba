//! The driver on the simulated runtime, checked through its public methods.

mod accepting;
mod credentials;
mod delays;
mod deploys;
mod foreign_writes;
mod groups;
mod hooks;
mod kept_map;
mod key;
mod membership;
mod messages;
mod missing;
mod pods;
mod racks;
mod remembered;
mod replication;
mod resizing;
mod seeds;
mod shared_map;
mod streams;
mod synced;

use std::time::Duration;

use tidings_sim::LinkConfig;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Returns links that differ from the default in their bytes per second.
fn with_bandwidth(bandwidth: u64) -> LinkConfig {
    let mut links = LinkConfig::default();
    links.bandwidth = bandwidth;
    links
}
