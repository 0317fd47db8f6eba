//! Logs when a service loses its last serving instance, and when that ends.

use tidings_http::Api;
use tidings_http::internal::{catalogue_of, history_of, is_leaving};
use tidings_services::internal::problems::{Line, OutageLog};
use tokio::time::sleep;
use tracing::{info, warn};

use crate::commands::visible;

pub(super) async fn log(api: Api) {
    let (Some(catalogue), Some(history)) = (catalogue_of(&api), history_of(&api)) else { return };
    let mut outages = OutageLog::new(catalogue, history);

    // An agent that is leaving drops out of its own lists, which is no outage.
    while !is_leaving(&api) {
        for line in outages.tick() {
            match line {
                Line::Began(text) => warn!("{}", visible(&text)),
                Line::Ended(text) => info!("{}", visible(&text)),
            }
        }
        sleep(OutageLog::INTERVAL).await;
    }
}
