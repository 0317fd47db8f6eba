//! Logs that the links are too slow for the agent's timing.

use std::time::{Duration, Instant};

use tidings_services::internal::health::slow_links;
use tidings_tokio::Cluster;
use tokio::time::sleep;
use tracing::warn;

const BETWEEN_LOOKS: Duration = Duration::from_secs(5);
const BETWEEN_WARNINGS: Duration = Duration::from_hours(1);

pub(super) async fn log(cluster: Cluster) {
    loop {
        sleep(BETWEEN_LOOKS).await;
        if let Some(warning) = slow_links(&cluster, Instant::now()) {
            warn!("{}; {}", warning.text, warning.advice);
            sleep(BETWEEN_WARNINGS).await;
        }
    }
}
