//! Measures agents on one machine: idle traffic, CPU time and memory, and how fast they detect a death. Each agent has
//! its own loopback address, so root is not needed.

mod crowd;
mod flock;
mod history;
mod kills;
mod usage;

use std::fmt;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tidings_harness::{Program, interrupt};

use self::crowd::{Crowd, Keys};
use self::flock::Flock;
pub(crate) use self::usage::resets;
use self::usage::{Usage, Wire};
use crate::linux::encryption::{Encryption, Secrets};

/// How long a cluster runs before it is measured, so that the start-up traffic has subsided.
const SETTLING: Duration = Duration::from_secs(20);
/// How long one agent may take to learn all members of a crowd.
const JOINING: Duration = Duration::from_secs(300);

/// The options of the `measure` subcommand.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Measurement {
    /// Measure idle clusters of these sizes
    #[arg(long, value_name = "N,N", value_delimiter = ',', value_parser = clap::value_parser!(u8).range(2..=100))]
    agents: Vec<u8>,
    /// Kill and restart agents in clusters of these sizes
    #[arg(long, value_name = "N,N", value_delimiter = ',', value_parser = clap::value_parser!(u8).range(2..=100))]
    kills: Vec<u8>,
    /// How these clusters encrypt their connections
    #[arg(long, value_name = "WITH,WITH", value_delimiter = ',', default_value = "none")]
    encryption: Vec<Encryption>,
    /// Measure one agent among this many emulated members
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=15_000))]
    crowd: Option<u16>,
    /// Let each member of the crowd offer a service of its own, in place of its other key-values
    #[arg(long, requires = "crowd")]
    services: bool,
    /// Let each member of the crowd offer this many instances of one service, in place of its other key-values
    #[arg(long, value_name = "N", requires = "crowd", conflicts_with = "services", value_parser = clap::value_parser!(u8).range(1..=12))]
    instances: Option<u8>,
    /// Measure one agent with an empty history, and with a full one
    #[arg(long)]
    history: bool,
    /// How long to measure an idle cluster
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
}

const HEAD: &str = "| cluster | sent | received | on the wire | CPU | memory |\n|---|---|---|---|---|---|";

#[derive(Clone, Debug)]
struct Row {
    cluster: String,
    /// One entry per measured agent.
    usage: Vec<Usage>,
    /// The wire traffic per agent, or `None` if emulated members share the interface.
    on_wire: Option<Wire>,
}

/// Runs the requested measurements one after another and returns Markdown tables.
pub(crate) fn measure(program: &Program, wanted: &Measurement) -> Result<String> {
    let time = Duration::from_secs(wanted.seconds.into());
    let (mut quiet, mut killed) = (Vec::new(), Vec::new());
    for &encryption in &wanted.encryption {
        for &count in &wanted.agents {
            quiet.push(flock(program, count, encryption, time).with_context(|| format!("{count} agents"))?.to_string());
        }
        for &count in &wanted.kills {
            killed.push(kills::row(program, count, encryption).with_context(|| format!("{count} agents"))?);
        }
    }
    if let Some(count) = wanted.crowd {
        let keys =
            wanted.instances.map_or(if wanted.services { Keys::OwnService } else { Keys::Usual }, Keys::Instances);
        let row = among(program, count, keys, time);
        quiet.push(row.with_context(|| format!("one agent among {count} members"))?.to_string());
    }
    let histories = if wanted.history { history::rows(program)? } else { Vec::new() };

    let tables = [(HEAD, quiet), (kills::HEAD, killed), (history::HEAD, histories)];
    let tables = tables.into_iter().filter(|(_, rows)| !rows.is_empty());
    let tables: Vec<_> = tables.map(|(head, rows)| format!("{head}\n{}", rows.join("\n"))).collect();
    ensure!(!tables.is_empty(), "nothing to measure; give --agents, --kills, --crowd or --history");
    Ok(tables.join("\n\n"))
}

fn flock(program: &Program, count: u8, encryption: Encryption, time: Duration) -> Result<Row> {
    let flock = Flock::start(program, count, encryption)?;
    interrupt::sleep(SETTLING)?;
    let (usage, on_wire) = usage::over(time, flock.agents())?;
    let cluster = match encryption {
        Encryption::None => format!("{count} agents"),
        Encryption::Key => format!("{count} agents with a key"),
        Encryption::Tls => format!("{count} agents with TLS"),
        Encryption::Rsa => format!("{count} agents with TLS and RSA"),
    };
    Ok(Row { cluster, usage, on_wire: Some(on_wire.of_one(count)) })
}

fn among(program: &Program, count: u16, keys: Keys, time: Duration) -> Result<Row> {
    let crowd = Crowd::start(count, keys)?;
    let agent = flock::start_agent(program, 0, Some(&crowd.seed()), &mut Secrets::None)?;
    flock::wait_for_live(&agent, usize::from(count) + 1, JOINING)?;
    interrupt::sleep(SETTLING)?;
    let held: usize = agent.api.metric("tidings_key_values")?;
    let all = flock::KEYS + crowd.key_values();
    ensure!(held == all, "the agent holds {held} key-values, not {all}");
    let joining = agent.process.cpu_time()?.as_secs_f64();
    let services = agent.api.get("/v1/services")?;
    let serving: u64 =
        services["services"].as_array().into_iter().flatten().filter_map(|it| it["serving"].as_u64()).sum();
    ensure!(serving == u64::from(count) * keys.instances(), "the agent lists {serving} instances");

    let (usage, _) = usage::over(time, [&agent])?;
    // If the agent lost members meanwhile, the measurement was not of a quiet cluster.
    flock::wait_for_live(&agent, usize::from(count) + 1, Duration::ZERO)?;
    let cluster = format!("1 agent among {count} members with {serving} instances, joined for {joining:.2} s of CPU");
    Ok(Row { cluster, usage, on_wire: None })
}

/// Formats a Markdown table row with the medians over the agents.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let median = |of: fn(&Usage) -> f64| {
            let mut all: Vec<f64> = self.usage.iter().map(of).collect();
            all.sort_by(f64::total_cmp);
            all.get(all.len() / 2).copied().unwrap_or(f64::NAN)
        };
        let on_wire = self.on_wire.map_or_else(
            || "-".to_owned(),
            |Wire { bytes, packets, resets }| format!("{bytes:.0} B/s, {packets:.1} packets/s, {resets:.1} resets/s"),
        );
        write!(
            f,
            "| {} | {:.0} B/s | {:.0} B/s | {on_wire} | {:.2} % of a core | {:.1} MB |",
            self.cluster,
            median(|usage| usage.sent),
            median(|usage| usage.received),
            median(|usage| usage.cpu) * 100.0,
            median(|usage| usage.memory) / 1e6,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_medians_of_all_agents() {
        let usage = |sent| Usage { sent, received: 2.0 * sent, cpu: 0.0125, memory: 16.5e6 };
        let row = Row {
            cluster: "3 agents".into(),
            usage: [300.0, 100.0, 200.0].map(usage).to_vec(),
            on_wire: Some(Wire { bytes: 1875.4, packets: 27.0, resets: 0.0 }),
        };
        assert_eq!(
            row.to_string(),
            "| 3 agents | 200 B/s | 400 B/s | 1875 B/s, 27.0 packets/s, 0.0 resets/s | 1.25 % of a core | 16.5 MB |"
        );
    }
}
