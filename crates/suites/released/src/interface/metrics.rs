//! Checks that an agent's ready line and metrics still have everything that a release had.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use tidings_harness::{Attempt, Program, Wait};

use crate::agent;

/// How long two agents may take to produce all metrics. It is generous; a passing run never waits it out.
const WAIT: Wait = Wait { timeout: Duration::from_secs(90), interval: Duration::from_millis(200) };

/// Labels with a fixed set of values, which are part of the released interface too.
const WORDS: [&str; 6] = ["direction", "outcome", "kind", "reason", "state", "transport"];

/// The names in an agent's ready line and metrics, without their values.
#[derive(Deserialize, PartialEq, Serialize)]
pub(super) struct Reported {
    ready: BTreeSet<String>,
    /// Each is a name and a type.
    families: BTreeSet<String>,
    /// Each is a name and its labels, with commas between them. Only the labels in [`WORDS`] keep their values.
    series: BTreeSet<String>,
}

/// Starts two agents and returns what the second one reports.
pub(super) fn observe(program: &Program) -> Result<Reported> {
    let start = |name: &str, more: &[&str]| {
        let flags = [&["--name", name, "--listen", "127.0.0.1:0", "--set", "k=v"], more].concat();
        agent::start(program, &flags.into_iter().map(str::to_owned).collect::<Vec<_>>())
    };
    let one = start("one", &[])?;
    let two = start("two", &["--seed", one.address()?])?;
    let api = two.api.accepting("application/openmetrics-text, application/json");
    WAIT.poll(|| {
        let metrics = api.call("GET", "/metrics", "")?;
        // The last series to appear.
        if metrics.contains("\ntidings_member_phi{") {
            return Ok(Attempt::Done(parse(two.process.ready(), &metrics)));
        }
        Ok(Attempt::NotYet(format!("{} shows no tidings_member_phi:\n{metrics}", program.path().display())))
    })
}

/// Lists the ready-line fields, metric families and series of `released` that `today` lacks. A series may gain labels.
pub(super) fn lost_metrics(released: &Reported, today: &Reported) -> Vec<String> {
    let now = Vec::from_iter(today.series.iter().map(|series| BTreeSet::from_iter(series.split(','))));
    let is_lost = |series: &&String| !now.iter().any(|parts| series.split(',').all(|part| parts.contains(part)));

    let fields = released.ready.difference(&today.ready).map(|name| format!("the ready line lacks {name}"));
    let metrics = released.families.difference(&today.families).chain(released.series.iter().filter(is_lost));
    fields.chain(metrics.map(|metric| format!("/metrics lacks {metric}"))).collect()
}

fn parse(ready: &str, metrics: &str) -> Reported {
    let samples = metrics.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
    let series = samples.map(|(series, _)| {
        let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap_or((series, ""));
        let labels = labels.split(',').filter_map(|label| {
            let (name, _) = label.split_once('=')?;
            Some(if WORDS.contains(&name) { label } else { name })
        });
        Vec::from_iter([name].into_iter().chain(labels)).join(",")
    });

    Reported {
        ready: ready.split(' ').filter_map(|field| Some(field.split_once('=')?.0.to_owned())).collect(),
        families: metrics.lines().filter_map(|line| line.strip_prefix("# TYPE ")).map(str::to_owned).collect(),
        series: series.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_comparison_reports_losses_and_ignores_additions() {
        let released = "# TYPE a counter\na_total{kind=\"x\",member=\"m\"} 1\n";
        let cases = [
            ("# TYPE a counter\na_total{kind=\"x\",member=\"n\",more=\"1\"} 2\nb 1\n", 0),
            ("# TYPE a gauge\na_total{kind=\"x\",member=\"m\"} 1\n", 1),
            ("# TYPE a counter\na_total{kind=\"y\",member=\"m\"} 1\n", 1),
            ("# TYPE a counter\na_total{kind=\"x\"} 1\n", 1),
            ("", 2),
        ];
        for (today, count) in cases {
            assert_eq!(lost_metrics(&parse("", released), &parse("", today)).len(), count, "{today}");
        }
    }
}
