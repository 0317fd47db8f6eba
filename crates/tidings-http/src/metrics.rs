//! A node's metrics for Prometheus.

#[cfg_attr(not(feature = "router"), allow(unreachable_pub, reason = "only the router exports `Output`"))]
pub(crate) mod output;
mod shared;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use prometheus_client::encoding::prometheus_text;
use prometheus_client::registry::Registry;
use tidings_driver::core::PacketCounts;
use tidings_driver::core::internal::tombstone_size;
use tidings_driver::{Cluster, ClusterStats, Dialect, Encryption, Liveness, Member, OutcomeCounts, Runtime};
use tidings_services::internal::keys;

use self::output::{Output, Registered};

/// Phi is exported for at most this many members, those with the highest values, to bound the number of series.
const MEMBERS_WITH_PHI: usize = 20;
/// A member gets a phi series only after this many rounds in one state, or if it is a suspect that has answered before.
/// This keeps forged members from creating series.
const ROUNDS_BEFORE_PHI: u32 = 30;

/// The metrics of one node, under the names that the agent uses. Each scrape reads them from the node.
///
/// This holds a handle to the node, and so does each registry that it is registered in.
///
/// ```
/// use tidings_http::Metrics;
/// use tidings_http::prometheus_client::{encoding::text::encode, registry::Registry};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let cluster = tidings_tokio::Cluster::builder("web-1").start().await?;
/// let mut registry = Registry::default();
/// Metrics::new(&cluster).register(&mut registry);
///
/// let mut text = String::new();
/// encode(&mut text, &registry)?;
/// assert!(text.contains("tidings_members{state=\"live\"} 1"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Metrics {
    scrape: Arc<dyn Fn() -> Scrape + Send + Sync>,
    pub(crate) api: Arc<ApiCounts>,
    /// The metrics of optional parts: the shared keys, and those of the agent.
    pub(crate) extra: Vec<Collect>,
}

type Collect = Arc<dyn Fn(&mut Output<'_>) -> fmt::Result + Send + Sync>;

/// The HTTP API's own counters. They stay zero if no API is built.
#[derive(Debug, Default)]
pub(crate) struct ApiCounts {
    pub(crate) requests: Mutex<BTreeMap<RequestLabels, u64>>,
    /// Open event streams.
    pub(crate) streams: AtomicU64,
    /// Events that were evicted before a stream read them, summed over all streams.
    pub(crate) events_missed: AtomicU64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(not(feature = "router"), allow(dead_code, reason = "only the router counts requests"))]
pub(crate) struct RequestLabels {
    pub(crate) route: String,
    pub(crate) method: String,
    pub(crate) status: String,
}

impl Metrics {
    /// Creates the metrics for `cluster`. `tidings_uptime_seconds` counts from this call.
    #[must_use]
    pub fn new<R: Runtime>(cluster: &Cluster<R>) -> Metrics {
        let (cluster, started) = (cluster.clone(), R::now());
        let mut extra: Vec<Collect> = Vec::new();
        if let Ok(map) = cluster.shared_map() {
            extra.push(Arc::new(move |out| shared::encode(&map, out)));
        }

        let scrape = move || Scrape::of(&cluster, R::now().saturating_duration_since(started).as_secs_f64());
        Metrics { scrape: Arc::new(scrape), api: Arc::default(), extra }
    }

    /// Adds the metrics to `registry`, with the prefix `tidings`. The alerts and the dashboard expect no other prefix.
    pub fn register(&self, registry: &mut Registry) {
        registry.sub_registry_with_prefix("tidings").register_collector(Box::new(Registered(self.clone())));
    }

    /// Returns a registry that has only these metrics.
    pub(crate) fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        self.register(&mut registry);
        registry
    }
}

/// Writes the current metrics in Prometheus' text format (0.0.4). Append it to the output of another metrics library.
impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        prometheus_text::encode(f, &self.registry())
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

impl Metrics {
    fn collect(&self, out: &mut Output<'_>) -> fmt::Result {
        let Metrics { scrape, api, extra } = self;
        let scrape = scrape();
        scrape.encode(out)?;
        let requests = api.requests.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let requests = requests.iter().map(|(request, count)| {
            ([("route", &*request.route), ("method", &*request.method), ("status", &*request.status)], *count)
        });
        out.counters("http_requests", "HTTP requests answered", requests)?;
        out.gauge("event_streams", "Open event streams", api.streams.load(Ordering::Relaxed))?;
        let lost = scrape.stats.events.lost + api.events_missed.load(Ordering::Relaxed);
        out.counter("events_lost", "Events that readers missed, summed over all readers", lost)?;
        extra.iter().try_for_each(|collect| collect(out))
    }
}

/// The values read from the node for one scrape.
#[derive(Debug)]
struct Scrape {
    /// The labels of `tidings_node_info`.
    node: [(&'static str, String); 3],
    stats: ClusterStats,
    uptime_s: f64,
    reachable_ratio: f64,
    speaks_aiocluster: bool,
    /// The numbers of live, suspect, dead and left members, in that order.
    members: [u64; 4],
    unreached: u64,
    held: u64,
    busy_members: u64,
    /// Seconds for which this node has been CPU-starved.
    busy_s: f64,
    throttled_s: f64,
    congested_s: f64,
    name_conflicts: u64,
    is_drained: bool,
    /// The keys of this node's failing checks, each with the reason.
    failing_checks: Vec<(String, String)>,
    /// The names and phi values of the most suspected members, highest first.
    phi: Vec<(String, f64)>,
    phi_threshold: f64,
    key_values: u64,
    tombstones: u64,
    /// Age in seconds of this node's oldest unconfirmed write.
    unconfirmed_s: f64,
    versions_behind: u64,
    /// The longest time, in seconds, for which a member's missing key-values have made no progress.
    missing_s: f64,
    /// Expiry of the node's certificate as a Unix timestamp, or 0 without TLS.
    certificate_expiry: u64,
}

impl Scrape {
    fn of<R: Runtime>(cluster: &Cluster<R>, uptime_s: f64) -> Scrape {
        let snapshot = cluster.snapshot();
        let stats = cluster.stats();
        let count = |liveness| snapshot.members.iter().filter(|member| member.liveness == liveness).count() as u64;
        let a_while = cluster.config().gossip_interval * ROUNDS_BEFORE_PHI;
        let is_suspect = |it: &Member| it.liveness == Liveness::Suspect && it.contact.round_trip.is_some();
        let known = snapshot.members.iter().filter(|it| it.unchanged_for >= a_while || is_suspect(it));
        let with_phi = known.filter_map(|member| Some((member.id.name().to_string(), member.phi?)));
        let mut phi: Vec<_> = with_phi.collect();
        phi.sort_by(|(_, a), (_, b)| b.total_cmp(a));
        phi.truncate(MEMBERS_WITH_PHI);
        Scrape {
            node: [
                ("node", snapshot.self_id.name().to_owned()),
                ("cluster_id", snapshot.cluster_id.to_string()),
                ("transport", if cluster.encryption() == Encryption::Tls { "tls" } else { "tcp" }.to_owned()),
            ],
            uptime_s,
            reachable_ratio: cluster.reachable_ratio(),
            speaks_aiocluster: cluster.dialect() == Dialect::Aiocluster,
            members: [Liveness::Live, Liveness::Suspect, Liveness::Dead, Liveness::Left].map(count),
            unreached: snapshot.members.iter().filter(|member| member.is_out_of_reach()).count() as u64,
            held: cluster.held_members().len() as u64,
            busy_members: snapshot.members.iter().filter(|member| member.busy_for.is_some()).count() as u64,
            busy_s: cluster.busy_for().unwrap_or_default().as_secs_f64(),
            throttled_s: cluster.throttled_for().unwrap_or_default().as_secs_f64(),
            congested_s: cluster.congested_for().unwrap_or_default().as_secs_f64(),
            name_conflicts: cluster.conflicts().len() as u64,
            is_drained: snapshot.get(&snapshot.self_id).is_some_and(keys::is_drained),
            failing_checks: failing_checks(cluster),
            phi,
            phi_threshold: cluster.config().failure_detector.phi_threshold,
            key_values: snapshot.members.iter().map(|member| member.state.len() as u64).sum(),
            tombstones: snapshot.members.iter().map(|member| tombstone_size(&member.state).entries as u64).sum(),
            unconfirmed_s: cluster.unconfirmed_for().unwrap_or_default().as_secs_f64(),
            versions_behind: cluster.versions_behind(),
            missing_s: cluster.missing_key_values().map_or(0.0, |(_, time)| time.as_secs_f64()),
            certificate_expiry: certificate_expiry(cluster),
            stats,
        }
    }
}

fn failing_checks<R: Runtime>(cluster: &Cluster<R>) -> Vec<(String, String)> {
    let own = cluster.node_state(&cluster.id()).unwrap_or_default();
    keys::failing(&own).map(|(key, reason)| (key.to_owned(), reason.to_owned())).collect()
}

fn certificate_expiry<R: Runtime>(cluster: &Cluster<R>) -> u64 {
    let end = cluster.certificate_expiry().and_then(|end| end.duration_since(SystemTime::UNIX_EPOCH).ok());
    end.map_or(0, |end| end.as_secs())
}

impl Scrape {
    fn encode(&self, out: &mut Output<'_>) -> fmt::Result {
        out.info("build", "The version of tidings", [("version", env!("CARGO_PKG_VERSION"))])?;
        out.info("node", "This node", self.node.each_ref().map(|(label, value)| (*label, value.as_str())))?;
        self.gossip(out)?;
        self.members(out)?;
        self.checks(out)?;
        self.load(out)?;
        self.news(out)?;
        self.events(out)?;
        let help = "Fraction of the known members that are still live";
        out.gauge_f64("reachable_ratio", help, self.reachable_ratio)?;
        let help = "1 while the cluster speaks aiocluster's dialect for an aiocluster node, else 0";
        out.gauge("speaks_aiocluster", help, self.speaks_aiocluster.into())?;
        let help = "Expiry of the node's certificate in seconds since 1970; 0 without TLS";
        out.gauge("certificate_expiry_timestamp_seconds", help, self.certificate_expiry)?;
        out.seconds("uptime", "Time since the start", self.uptime_s)
    }

    fn checks(&self, out: &mut Output<'_>) -> fmt::Result {
        out.gauge("drained", "1 while this node's whole host is drained, else 0", self.is_drained.into())?;
        out.gauge("checks_failing", "Checks of this agent that fail", self.failing_checks.len() as u64)?;
        let rows = self.failing_checks.iter().map(|(key, reason)| ([("key", &**key), ("reason", &**reason)], 1));
        out.gauges("check_failing", "1 for each check of this agent that fails", rows)
    }

    fn gossip(&self, out: &mut Output<'_>) -> fmt::Result {
        let ClusterStats { core, driver, .. } = &self.stats;
        out.counter("rounds", "Gossip rounds run", core.rounds)?;
        let dialled = outcomes("dialled", &driver.dialled_outcomes);
        let accepted = outcomes("accepted", &driver.accepted_outcomes);
        out.counters("exchanges", "Exchanges that have ended", dialled.into_iter().chain(accepted))?;
        out.gauge("exchanges_open", "Open exchanges", driver.exchanges_open)?;
        out.counter(
            "exchanges_not_opened",
            "Exchanges skipped because of max_concurrent_gossip",
            core.exchanges_not_opened,
        )?;
        out.counter(
            "dials_unproven",
            "Exchanges opened to addresses that only other members have reported",
            core.dials_unproven,
        )?;
        out.counter("dials_deferred", "Addresses skipped in rounds because they do not answer", core.dials_deferred)?;
        out.counter(
            "dials_refused",
            "Addresses not dialled because of dial_allowed or the lack of a key",
            core.dials_refused,
        )?;
        out.counter("connections_opened", "Connections that this node dialled", core.connections_opened)?;
        out.counter(
            "connections_reused",
            "Exchanges that this node opened on a connection that it had kept",
            core.connections_reused,
        )?;
        out.counter("connections_refused", "Connections refused because of a limit", driver.accept_refused)?;
        out.counter("accept_errors", "Connections that the system failed to accept", driver.accept_errors)?;
        let bytes = [("sent", driver.bytes_sent), ("received", driver.bytes_received)];
        let bytes = bytes.map(|(direction, count)| ([("direction", direction)], count));
        out.counters("bytes", "Bytes of gossip, including length prefixes", bytes)?;
        let datagrams = [("sent", driver.datagrams_sent), ("received", core.datagrams_received)];
        let datagrams = datagrams.map(|(direction, count)| ([("direction", direction)], count));
        out.counters("datagrams", "UDP datagrams sent, and received from members", datagrams)?;
        let failed = [
            ("refused", driver.datagrams_refused),
            ("unsent", driver.datagrams_unsent),
            ("unanswered", core.datagrams_unanswered),
        ];
        let failed = failed.map(|(reason, count)| ([("reason", reason)], count));
        let help = "Datagrams received without the encryption key, not sent, or answered only over TCP";
        out.counters("datagrams_failed", help, failed)?;
        let handshakes = [("full", driver.tls_full_handshakes), ("resumed", driver.tls_resumed_handshakes)];
        let handshakes = handshakes.map(|(kind, count)| ([("kind", kind)], count));
        out.counters("tls_handshakes", "TLS handshakes, full or resumed", handshakes)?;
        let sent = packets("sent", &core.packets_sent);
        let received = packets("received", &core.packets_received);
        out.counters("packets", "Packets sent, and valid packets received", sent.into_iter().chain(received))?;
        let rejected = &core.rejected;
        let rejected = [
            ("malformed", rejected.malformed),
            ("other-cluster", rejected.other_cluster),
            ("unexpected-message", rejected.unexpected_message),
            ("unknown-exchange", rejected.unknown_exchange),
            ("wrong-peer", rejected.wrong_peer),
            ("own-packet", rejected.own_packet),
            ("wrong-name", rejected.wrong_name),
            ("frame", driver.frames_rejected),
        ];
        let rejected = rejected.map(|(reason, count)| ([("reason", reason)], count));
        out.counters("rejected_packets", "Packets rejected", rejected)?;
        out.counter("entries_skipped", "Entries of packets skipped because of a limit", core.entries_skipped)?;
        out.counter("nodes_refused", "Nodes ignored because of a limit", core.nodes_refused)?;
        out.counter("departed_ignored", "Reports of nodes that had already ended", core.departed_ignored)?;
        out.counter("names_refused", "Uses of a name that belongs to another certificate", core.names_refused)?;
        out.counter("versions_refused", "Implausible versions ignored", core.versions_refused)?;
        out.counter("key_values_applied", "Key-values applied from peers", core.key_values_applied)?;
        out.counter("deltas_truncated", "Deltas truncated to fit in a packet", core.deltas_truncated)?;
        out.counter("digests_truncated", "Digests truncated to fit in a packet", core.digests_truncated)?;
        out.counter("resets", "Members whose key-values were replaced completely", core.resets)?;
        out.counter("republished", "Times that this node gave its keys new versions", core.republished)?;
        out.counter("probes", "Exchanges opened to check a node that did not answer", core.probes)?;
        out.counter("accusations", "Suspicions that this node raised itself", core.accusations)?;
        out.counter(
            "broadcasts_dropped",
            "Broadcasts and queries dropped because the inbox was full, or too many came in their author's name",
            core.broadcasts_dropped,
        )
    }

    /// Encodes the metrics that show whether this node and its peers are CPU-starved.
    fn load(&self, out: &mut Output<'_>) -> fmt::Result {
        let core = &self.stats.core;
        let help = "How long this node has been CPU-starved, or 0";
        out.gauge_f64("busy_seconds", help, self.busy_s)?;
        out.gauge("members_busy", "Members that are CPU-starved, including this one", self.busy_members)?;
        out.gauge_f64("throttled_seconds", "How long this node has been throttled, or 0", self.throttled_s)?;
        out.gauge_f64("congested_seconds", "How long this node has been congested, or 0", self.congested_s)?;
        out.counter("timers_late", "Timers that ran at least 50 ms late", core.timers_late)?;
        out.counter("dials_shed", "Dials that were dropped after waiting for seconds", core.dials_shed)?;
        out.counter(
            "dials_dropped",
            "Connections that were not opened because a link seemed full",
            core.dials_dropped,
        )?;
        out.counter("pauses", "Pauses of this process", core.pauses)
    }

    /// Encodes the metrics of replication delay, for this node's writes and for those of its peers.
    fn news(&self, out: &mut Output<'_>) -> fmt::Result {
        let core = &self.stats.core;
        let help = "Writes of this node that another node confirmed, sampled if they are frequent";
        out.counter("writes_confirmed", help, core.writes_confirmed)?;
        #[expect(clippy::cast_precision_loss, reason = "285 years are exact")]
        let took = core.confirmation_micros as f64 / 1e6;
        let help = "Total time from these writes to their confirmation";
        out.counter_f64("write_confirmation_seconds", help, took)?;
        let help = "Versions that live members have reportedly written and this node does not hold yet";
        out.gauge("versions_behind", help, self.versions_behind)?;
        let help = "Longest time for which none of a live member's newer key-values has arrived, or 0";
        out.gauge_f64("key_values_missing_seconds", help, self.missing_s)?;
        let help = "Age of the oldest unconfirmed write of this node, or 0";
        out.gauge_f64("write_unconfirmed_seconds", help, self.unconfirmed_s)
    }

    fn members(&self, out: &mut Output<'_>) -> fmt::Result {
        let states = ["live", "suspect", "dead", "left"];
        let members = states.iter().zip(self.members).map(|(state, count)| ([("state", *state)], count));
        out.gauges("members", "Members, including this one", members)?;
        out.gauge("members_unreached", "Live members that this node only hears about from others", self.unreached)?;
        out.gauge("members_held", "Members that have ended, but that a group on this node still lists", self.held)?;
        out.gauge("name_conflicts", "Names that two running processes use", self.name_conflicts)?;
        let phi = self.phi.iter().map(|(name, phi)| ([("member", name.as_str())], *phi));
        out.gauges_f64("member_phi", "Phi of the most suspected members; while no aiocluster node is in the cluster, the strength of the evidence against them", phi)?;
        let highest = self.phi.first().map_or(0.0, |(_, phi)| *phi);
        out.gauge_f64("member_phi_max", "The highest phi of any member", highest)?;
        let help = "While an aiocluster node is in the cluster, members with a higher phi are dead";
        out.gauge_f64("phi_threshold", help, self.phi_threshold)?;
        out.gauge("key_values", "Key-values of all members", self.key_values)?;
        out.gauge("tombstones", "Tombstones of deleted keys, of all members", self.tombstones)
    }

    fn events(&self, out: &mut Output<'_>) -> fmt::Result {
        let events = &self.stats.events;
        let kinds = [
            ("member-live", events.joined),
            ("member-suspected", events.suspected),
            ("member-recovered", events.recovered),
            ("member-dead", events.died),
            ("member-left", events.left),
            ("member-forgotten", events.forgotten),
            ("member-restarted", events.restarted),
            ("key-changed", events.keys_changed),
            ("name-refused", events.names_refused),
            ("name-conflict", events.conflicts),
            ("other-cluster", events.other_cluster),
        ];
        out.counters(
            "events",
            "Events by kind; deletions count as key-changed",
            kinds.map(|(kind, count)| ([("kind", kind)], count)),
        )
    }
}

fn outcomes(direction: &'static str, counts: &OutcomeCounts) -> [([(&'static str, &'static str); 2], u64); 9] {
    [
        ("completed", counts.completed),
        ("rejected", counts.rejected),
        ("refused", counts.refused),
        ("skipped", counts.skipped),
        ("timed-out", counts.timed_out),
        ("failed", counts.failed),
        ("tls-refused", counts.tls_refused),
        ("key-refused", counts.key_refused),
        ("cancelled", counts.cancelled),
    ]
    .map(|(outcome, count)| ([("direction", direction), ("outcome", outcome)], count))
}

fn packets(direction: &'static str, counts: &PacketCounts) -> [([(&'static str, &'static str); 2], u64); 4] {
    [("syn", counts.syn), ("syn-ack", counts.syn_ack), ("ack", counts.ack), ("bad-cluster", counts.bad_cluster)]
        .map(|(kind, count)| ([("direction", direction), ("kind", kind)], count))
}
