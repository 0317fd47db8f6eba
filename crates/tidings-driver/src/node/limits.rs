//! Logs when members' key-values are over one of this node's limits.

use std::time::{Duration, Instant};

use litemap::LiteMap;
use tidings_core::Limit;
use tracing::warn;

use crate::node::Shared;

/// The minimum time between two warnings about one limit.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// Logs one line for each limit that is reached, however many members it affects.
#[derive(Debug, Default)]
pub(crate) struct LimitLog {
    warned_at: LiteMap<Limit, Instant>,
}

impl LimitLog {
    pub(crate) fn check(&mut self, now: Instant, shared: &Shared) {
        for kept_out in shared.read(|node, now| node.kept_out(now)) {
            if self.warned_at.get(&kept_out.limit).is_none_or(|at| now >= *at + WARNING_INTERVAL) {
                self.warned_at.insert(kept_out.limit, now);
                warn!("{kept_out}; raise that limit, or have the members publish less");
            }
        }
    }
}
