//! The features of random scenarios, and the failure rate of the runs with each feature.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use tidings_core::Dialect;
use tidings_sim::{Fault, Scenario, Setup};

/// The label of the row that counts all scenarios.
const ANY: &str = "any scenario";

/// Returns the names of the faults and conditions that a scenario contains.
fn features(setup: &Setup) -> BTreeSet<String> {
    let (scenario, hosts) = (&setup.scenario, setup.hosts.as_ref());
    let Scenario { link, workload, protocol, .. } = scenario;
    let other = [
        (true, ANY),
        (scenario.nodes <= 3, "up to 3 nodes"),
        (scenario.nodes > 12, "more than 12 nodes"),
        (scenario.clusters > 1, "two clusters"),
        (scenario.virtual_seed, "virtual seed"),
        (!scenario.boot_over.is_zero(), "slow start"),
        (scenario.tls, "certificates"),
        (hosts.is_some_and(|hosts| hosts.key), "encryption key"),
        (hosts.is_some_and(|hosts| !hosts.quotas.is_empty()), "short processors"),
        (hosts.is_some_and(|hosts| hosts.tcp_only_links > 0.0), "links without datagrams"),
        (hosts.is_none(), "ideal hosts"),
        (!protocol.detect_refusals, "no detection of refusals"),
        (!protocol.detect_lateness, "no detection of lateness"),
        (hosts.is_some_and(|hosts| !hosts.reuse_connections), "no reuse of connections"),
        (scenario.faults.is_empty(), "no fault"),
        (link.loss > 0.0, "lossy links"),
        (link.duplicate > 0.0, "repeated packets"),
        (link.reorder > 0.0, "reordered packets"),
        (link.latency.tail > 0.0, "long latencies"),
        (link.bandwidth > 0, "narrow links"),
        (workload.writes_per_s > 0.0, "writes"),
        (workload.writes_per_s > 0.0 && workload.deletes, "deletions"),
        (workload.messages_per_s > 0.0 && protocol.dialect == Dialect::Tidings, "messages"),
        (protocol.max_payload_size.iter().any(|size| *size < 8_192), "small packets"),
        (protocol.aiocluster_guests && protocol.dialect == Dialect::Tidings, "changes of dialect"),
    ];
    let other = other.into_iter().filter(|(is_drawn, _)| *is_drawn).map(|(_, name)| name.to_string());
    scenario.faults.iter().filter_map(kind).chain(other).collect()
}

/// Returns a fault's label, with its kind spelled as in scenario files.
fn kind(fault: &Fault) -> Option<String> {
    let value = serde_json::to_value(&fault.kind).ok()?;
    let kind = value.get("kind")?.as_str()?;
    let generation = value.get("generation").and_then(|generation| generation.as_str());
    Some(generation.map_or(format!("fault {kind}"), |generation| format!("fault {kind}, generation {generation}")))
}

#[derive(Clone, Copy, Default)]
struct Count {
    runs: u64,
    failed: u64,
}

/// Runs and failures by feature, in each dialect.
pub(crate) struct Tally {
    dialects: Vec<Dialect>,
    counts: BTreeMap<String, Vec<Count>>,
}

impl Tally {
    pub(crate) fn new(dialects: &[Dialect]) -> Tally {
        let any = (ANY.to_string(), vec![Count::default(); dialects.len()]);
        Tally { dialects: dialects.to_vec(), counts: BTreeMap::from([any]) }
    }

    pub(crate) fn add(&mut self, setup: &Setup, has_failed: bool) {
        let Some(column) = self.dialects.iter().position(|dialect| *dialect == setup.scenario.protocol.dialect) else {
            return;
        };
        for feature in features(setup) {
            let counts = self.counts.entry(feature).or_insert_with(|| vec![Count::default(); self.dialects.len()]);
            counts[column].runs += 1;
            counts[column].failed += u64::from(has_failed);
        }
    }

    pub(crate) fn failed(&self) -> u64 {
        self.counts[ANY].iter().map(|count| count.failed).sum()
    }
}

/// Formats a table: the totals, then the features by descending failure rate.
impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = |count: &Count| count.failed as f64 * 1_000.0 / count.runs.max(1) as f64;
        write!(f, "{:36}", "failures per thousand runs with")?;
        for dialect in &self.dialects {
            write!(f, "  {:>24}", dialect.to_string())?;
        }
        let mut rows: Vec<_> = self.counts.iter().collect();
        let worst = |counts: &[Count]| counts.iter().map(rate).fold(0.0, f64::max);
        rows.sort_by(|(a, ours), (b, theirs)| {
            (*b == ANY).cmp(&(*a == ANY)).then(worst(theirs).total_cmp(&worst(ours)))
        });
        for (feature, counts) in rows {
            write!(f, "\n{feature:36}")?;
            for count in counts {
                let cell = format!("{:.1} ({} of {})", rate(count), count.failed, count.runs);
                write!(f, "  {cell:>24}")?;
            }
        }
        Ok(())
    }
}
