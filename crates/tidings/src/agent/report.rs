//! Publishes the agent's version and its own trouble, so that any member can show them.
//!
//! Every write reaches every member, and trouble tends to strike many agents at once. So a link must stay broken for a
//! while (`links`), an agent leaves out what others already report (`witnesses`), and its writes are rationed (`damper`).

mod damper;
mod incidents;
mod links;
mod witnesses;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tidings_http::internal::Diagnostics;
use tidings_services::internal::health::{LOCAL_TROUBLES, Report};
use tidings_tokio::core::Instant;
use tidings_tokio::internal::publish_agent_report;
use tidings_tokio::{Cluster, Dialect};
use tokio::time::sleep;
use tracing::debug;

use self::damper::Damper;
use self::incidents::Incidents;
use self::links::Links;
use self::witnesses::Witnesses;

/// How often the agent reads its counters.
const TICK: Duration = Duration::from_secs(1);

/// The news of a join carries the newcomer's key-values only if they are short. So the first report waits until that news
/// has spread: for this many rounds, and at least as many seconds.
const JOIN_ROUNDS: u32 = 10;

/// The time between two looks at all members grows with their number, as does the cost of a look.
const MIN_SCAN_INTERVAL: Duration = Duration::from_secs(2);
const SCAN_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(3);

/// The present, by the node's clock and in Unix seconds.
#[derive(Clone, Copy, Debug)]
struct Now {
    instant: Instant,
    unix: u64,
}

impl Now {
    fn of(cluster: &Cluster) -> Now {
        let unix = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        Now { instant: cluster.now(), unix }
    }

    fn since(self, earlier: Instant) -> Duration {
        self.instant.saturating_duration_since(earlier)
    }
}

/// Keeps the agent's report up to date. It includes the trouble of `parts`.
pub(super) async fn publish(cluster: Cluster, parts: Vec<Arc<dyn Diagnostics>>) {
    let mut reporter = Reporter::new(cluster);
    loop {
        sleep(TICK).await;
        reporter.tick(&parts);
    }
}

struct Reporter {
    cluster: Cluster,
    join_time: Duration,
    /// When the node was first synced and not alone.
    joined_at: Option<Instant>,
    links: Links,
    incidents: Incidents,
    local: BTreeMap<&'static str, u64>,
    damper: Damper,
    next_scan: Instant,
    /// The last report that was written, or that found no room. It is not tried again, since making room for the user's
    /// keys a second time would reset all copies of them.
    written: Option<Report>,
}

impl Reporter {
    fn new(cluster: Cluster) -> Reporter {
        let now = cluster.now();
        let round = cluster.config().gossip_interval.max(Duration::from_secs(1));
        Reporter {
            join_time: round * JOIN_ROUNDS,
            joined_at: None,
            links: Links::default(),
            incidents: Incidents::new(now, round),
            local: BTreeMap::new(),
            damper: Damper::new(cluster.run()),
            next_scan: now,
            written: None,
            cluster,
        }
    }

    fn tick(&mut self, parts: &[Arc<dyn Diagnostics>]) {
        let now = Now::of(&self.cluster);
        let stats = self.cluster.stats();
        self.incidents.tick(now, &self.cluster, &stats);
        self.links.tick(now, &self.cluster, &stats);

        let notices = parts.iter().flat_map(|part| part.notices()).filter(|it| LOCAL_TROUBLES.contains(&it.code));
        self.local = notices.map(|it| (it.code, *self.local.get(it.code).unwrap_or(&now.unix))).collect();

        if self.joined_at.is_none() && self.cluster.is_synced() && self.cluster.live_nodes().len() > 1 {
            self.joined_at = Some(now.instant);
        }

        // A healthy agent never looks at all members again once it has written its version.
        let has_news = self.written.as_ref().map_or(self.joined_at.is_some(), |written| *written != self.own_report());
        if now.instant >= self.next_scan && (has_news || self.links.needs_scan()) {
            self.scan(now);
        }
    }

    /// Returns the report without the links, which only a scan finds.
    fn own_report(&self) -> Report {
        Report {
            software: Some(env!("CARGO_PKG_VERSION").to_owned()),
            is_tcp_only: !self.cluster.uses_datagrams(),
            isolated: self.incidents.isolated,
            paused: self.incidents.paused,
            local: self.local.clone(),
            ..Report::default()
        }
    }

    /// Looks at all members, and writes the report if it has changed and its time has come.
    fn scan(&mut self, now: Now) {
        let snapshot = self.cluster.snapshot();
        let members = u32::try_from(snapshot.live().count()).unwrap_or(u32::MAX);
        self.next_scan = now.instant + MIN_SCAN_INTERVAL.max(SCAN_INTERVAL_PER_MEMBER * members);
        self.links.scan(now, &snapshot, self.cluster.congested_for().is_some());

        let others = snapshot.live().filter(|member| member.id != snapshot.self_id);
        let witnesses = Witnesses::new(self.written.as_ref(), others.map(Report::of));
        self.incidents.drop_witnessed(&witnesses);
        let mut report = self.own_report();
        self.links.add_to(&mut report, &witnesses);

        if self.written.as_ref() == Some(&report) || !self.may_write(now, &report) {
            self.damper.cancel();
        } else if self.damper.allows(now.instant, members) {
            let text = report.encode();
            match publish_agent_report(&self.cluster, &text) {
                Ok(_) => debug!(report = text, "published the agent's report"),
                Err(error) => debug!(%error, "the agent's report is left out"),
            }
            self.written = Some(report);
        }
    }

    fn may_write(&self, now: Now, report: &Report) -> bool {
        if self.written.is_some() {
            return true;
        }

        match self.joined_at {
            // Programs on aiocluster nodes would take the report for a key of the user's.
            Some(joined_at) => now.since(joined_at) >= self.join_time && self.cluster.dialect() == Dialect::Tidings,
            // A wrong key may be the very reason why this agent is alone.
            None => report.wrong_key.is_some() && self.cluster.is_synced(),
        }
    }
}
