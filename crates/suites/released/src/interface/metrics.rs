//! Checks that an agent's ready line and metrics still have everything that a release had.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use tidings_harness::{Attempt, Program, Wait};

use crate::agent;

/// How long two agents may take to produce all metrics. It is generous; a passing run never waits it out.
const WAIT: Wait = Wait { timeout: Duration::from_secs(90), interval: Duration::from_millis(200) };

/// Labels with a fixed set of values, which are part of the released interface too.
const WORDS: [&str; 6] = ["direction", "outcome", "kind", "reason", "state", "transport"];

/// Lists the ready-line fields, metric families and series of `released` that `today` lacks.
pub(super) fn lost_metrics(released: &Program, today: &Program) -> Result<Vec<String>> {
    let ((old_ready, old), (ready, new)) = (measure(released)?, measure(today)?);
    let fields = old_ready.split(' ').filter_map(|field| Some(field.split_once('=')?.0));
    let fields = fields.filter(|name| tidings_harness::field_of(&ready, name).is_none());
    Ok(fields.map(|name| format!("the ready line lacks {name}")).chain(lost(&old, &new)).collect())
}

/// Starts two agents and returns the second one's ready line and metrics.
fn measure(program: &Program) -> Result<(String, String)> {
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
            return Ok(Attempt::Done((two.process.ready().to_owned(), metrics)));
        }
        Ok(Attempt::NotYet(format!("{} shows no tidings_member_phi:\n{metrics}", program.path().display())))
    })
}

/// Lists the metric families and series of `released` that `today` lacks. A series may gain labels.
fn lost(released: &str, today: &str) -> Vec<String> {
    let families = released.lines().filter(|line| line.starts_with("# TYPE "));
    let families = families.filter(|family| !today.lines().any(|line| line == *family));
    let now: Vec<_> = series(today).collect();
    let series =
        series(released).filter(|(name, labels)| !now.iter().any(|it| it.0 == *name && it.1.is_superset(labels)));
    let series = series.map(|(name, labels)| format!("/metrics lacks {name} with {labels:?}"));
    families.map(|family| format!("/metrics lacks {family}")).chain(series).collect()
}

/// Parses each series into its name and labels. Only the labels in [`WORDS`] keep their values.
fn series(metrics: &str) -> impl Iterator<Item = (&str, BTreeSet<&str>)> {
    let samples = metrics.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
    samples.map(|(series, _)| {
        let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap_or((series, ""));
        let labels = labels.split(',').filter_map(|label| {
            let (name, _) = label.split_once('=')?;
            Some(if WORDS.contains(&name) { label } else { name })
        });
        (name, labels.collect())
    })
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
            assert_eq!(lost(released, today).len(), count, "{today}");
        }
    }
}
