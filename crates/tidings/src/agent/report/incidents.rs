//! Notices that the agent was paused, or cut off from its cluster.

use std::time::Duration;

use tidings_services::internal::health::Incident;
use tidings_tokio::core::Instant;
use tidings_tokio::{Cluster, ClusterStats, NodeId};

use super::witnesses::Witnesses;
use super::{Now, TICK};

/// This time between two ticks is a pause. A shorter one gets no member suspected.
const MIN_PAUSE: Duration = Duration::from_secs(3);

/// A node calls and is called in every round. Without an exchange for this many rounds, it is cut off. That is long before
/// it declares anybody dead, so a short loss of the link is noticed too.
const SILENT_ROUNDS: u32 = 3;

/// A node that is CPU-starved dials less and waits longer, so its silence must be this much longer.
const BUSY_FACTOR: u32 = 5;

pub(super) struct Incidents {
    pub(super) isolated: Option<Incident>,
    pub(super) paused: Option<Incident>,
    max_silence: Duration,
    last_tick: Instant,
    exchanges_completed: u64,
    /// The last tick that found a new exchange.
    heard_at: Instant,
    outage: Option<Outage>,
}

/// A time in which the node reaches nobody, or fewer than half of the members.
struct Outage {
    began: Instant,
    /// The members that it could not reach at the beginning.
    missed: Vec<NodeId>,
}

impl Incidents {
    pub(super) fn new(now: Instant, round: Duration) -> Incidents {
        Incidents {
            isolated: None,
            paused: None,
            max_silence: round * SILENT_ROUNDS,
            last_tick: now,
            exchanges_completed: 0,
            heard_at: now,
            outage: None,
        }
    }

    pub(super) fn tick(&mut self, now: Now, cluster: &Cluster, stats: &ClusterStats) {
        let gap = now.since(self.last_tick);
        self.last_tick = now.instant;
        if gap >= MIN_PAUSE {
            self.paused = Some(after(self.paused, now, gap));
        }

        // A stall of this process explains a silence, but does not end one.
        let has_stalled = gap >= 2 * TICK && self.outage.is_none();
        if has_stalled || stats.core.exchanges_completed != self.exchanges_completed {
            self.exchanges_completed = stats.core.exchanges_completed;
            self.heard_at = now.instant;
        }
        self.follow_outage(now, cluster);
    }

    fn follow_outage(&mut self, now: Now, cluster: &Cluster) {
        let is_excused = self.outage.is_none() && cluster.busy_for().is_some();
        let max_silence = if is_excused { self.max_silence * BUSY_FACTOR } else { self.max_silence };
        let is_silent = now.since(self.heard_at) >= max_silence;
        if is_silent || cluster.reachable_ratio() < 0.5 {
            self.outage.get_or_insert_with(|| Outage {
                began: self.heard_at,
                missed: if is_silent { cluster.live_nodes() } else { cluster.dead_nodes() },
            });
            return;
        }

        // If none of the same processes is back, they were down, and the network was not at fault.
        let Some(Outage { began, missed }) = self.outage.take() else { return };
        if missed.iter().any(|id| id.name() != cluster.name() && cluster.is_live(id)) {
            self.isolated = Some(after(self.isolated, now, now.since(began)));
        }
    }

    /// Forgets the incidents that enough other agents report.
    pub(super) fn drop_witnessed(&mut self, witnesses: &Witnesses<'_>) {
        self.isolated = self.isolated.and_then(|latest| witnesses.choose(|report| report.isolated, latest));
        self.paused = self.paused.and_then(|latest| witnesses.choose(|report| report.paused, latest));
    }
}

/// Returns an incident that ends now, and follows `previous`.
fn after(previous: Option<Incident>, now: Now, lasted: Duration) -> Incident {
    let recent = previous.filter(|previous| now.unix.abs_diff(previous.ended) < Incident::SHOWN_FOR);
    Incident { ended: now.unix, seconds: lasted.as_secs(), times: recent.map_or(1, |recent| recent.times + 1) }
}
