//! Prints the measurements of a run on realistic hosts.

use tidings_sim::{FalseDeaths, HostReport};

use crate::say::say;

pub(crate) fn print(report: &HostReport) {
    if !report.starved.is_empty() {
        let FalseDeaths { healthy_by_healthy, healthy_by_starved, starved_by_healthy, starved_by_starved, .. } =
            report.false_deaths;
        say!("  healthy, dead    {healthy_by_healthy} times for healthy nodes, {healthy_by_starved} for starved ones");
        say!("  starved, dead    {starved_by_healthy} times for healthy nodes, {starved_by_starved} for starved ones");
        for crash in &report.crashes {
            let after = crash.known_after_s.map_or("never".to_string(), |seconds| format!("after {seconds:.1} s"));
            let watcher = if crash.is_watcher_starved { "starved" } else { "healthy" };
            say!("  crash of {:<7} known to all healthy nodes {after}; its watcher is {watcher}", crash.node);
        }
    }
    say!("  a node, each s   connections (most)  wire bytes  packets  % of a core  age of values, median / p99");
    let HostReport { whole, before, during, after, .. } = report;
    let calm = if during.is_some() { "before quota" } else { "undisturbed" };
    for (name, usage) in [("whole run", whole), (calm, before), ("under quota", during), ("after quota", after)] {
        let Some(usage) = usage else { continue };
        let age = usage.value_age_s;
        let age = if age.count == 0 { "-".to_string() } else { format!("{:.1} / {:.1} s", age.median, age.p99) };
        let connections = format!("{:.2} ({:.2})", usage.connections_per_s, usage.most_connections_per_s);
        let (bytes, packets, percent) = (usage.wire_bytes_per_s, usage.wire_packets_per_s, usage.processor_percent);
        say!("    {name:<14} {connections:>18}  {bytes:>10.0}  {packets:>7.1}  {percent:>11.3}  {age}");
    }
}
