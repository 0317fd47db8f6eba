//! What agents take on one machine: bytes, processor time and memory while nothing happens, and how soon they see a death.
//! Everything is on loopback, each agent at an address of its own, and needs no root.

mod crowd;
mod flock;
mod usage;

use std::fmt::{self, Write as _};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tidings_program::Program;

use self::crowd::Crowd;
use self::flock::Flock;
pub(crate) use self::usage::resets;
use self::usage::{Usage, Wire};
use crate::linux::encryption::{Encryption, Secrets};
use crate::linux::interrupt;

/// How long a cluster lives before it is measured: what it said at its start has died away.
const SETTLING: Duration = Duration::from_secs(20);
/// So many agents of each cluster are killed, one after the other.
const KILLS: usize = 3;
/// How long one agent may take to learn all members of a crowd.
const JOINING: Duration = Duration::from_secs(300);

/// What is to be measured.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Measurement {
    /// Clusters of so many agents
    #[arg(long, value_name = "N,N", value_delimiter = ',', value_parser = clap::value_parser!(u8).range(2..=100))]
    agents: Vec<u8>,
    /// What encrypts the connections of these clusters
    #[arg(long, value_name = "WITH,WITH", value_delimiter = ',', default_value = "none")]
    encryption: Vec<Encryption>,
    /// One agent among so many members that this program plays
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=15_000))]
    crowd: Option<u16>,
    /// For so many seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
}

/// The results, as a table in Markdown.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table(Vec<Row>);

#[derive(Clone, Debug)]
struct Row {
    cluster: String,
    /// One for each agent that was looked at.
    usage: Vec<Usage>,
    /// What each puts on the wire; `None`: others send there, too.
    on_wire: Option<Wire>,
    /// How long after the death of another each agent declared it dead, in order.
    detection: Vec<Duration>,
}

/// Measures one after the other.
pub(crate) fn measure(program: &Program, wanted: &Measurement) -> Result<Table> {
    ensure!(!wanted.agents.is_empty() || wanted.crowd.is_some(), "nothing is to be measured; give --agents or --crowd");
    let time = Duration::from_secs(wanted.seconds.into());
    let mut table = Table::default();
    for &count in &wanted.agents {
        for &encryption in &wanted.encryption {
            table.0.push(flock(program, count, encryption, time).with_context(|| format!("{count} agents"))?);
        }
    }
    if let Some(count) = wanted.crowd {
        table.0.push(among(program, count, time).with_context(|| format!("one agent among {count} members"))?);
    }
    Ok(table)
}

fn flock(program: &Program, count: u8, encryption: Encryption, time: Duration) -> Result<Row> {
    let mut flock = Flock::start(program, count, encryption)?;
    interrupt::sleep(SETTLING)?;
    let (usage, on_wire) = usage::over(time, flock.agents())?;
    let mut detection = Vec::new();
    for victim in 0..KILLS {
        detection.extend(flock.kill(victim)?);
        interrupt::sleep(SETTLING)?;
    }
    detection.sort_unstable();
    let cluster = match encryption {
        Encryption::None => format!("{count} agents"),
        Encryption::Key => format!("{count} agents with a key"),
        Encryption::Tls => format!("{count} agents with TLS"),
    };
    Ok(Row { cluster, usage, on_wire: Some(on_wire.of_one(count)), detection })
}

fn among(program: &Program, count: u16, time: Duration) -> Result<Row> {
    let crowd = Crowd::start(count)?;
    let agent = flock::Agent::start(program, 0, Some(&crowd.seed()), &mut Secrets::None)?;
    agent.waits_for_live(usize::from(count) + 1, JOINING)?;
    interrupt::sleep(SETTLING)?;
    let (held, all) = (agent.metric("tidings_key_values")?, flock::KEYS * (usize::from(count) + 1));
    ensure!(held == all, "the agent holds {held} key-values, not {all}");
    let (usage, _) = usage::over(time, [&agent])?;
    // Whoever lost members on the way was not as quiet as it should be.
    agent.waits_for_live(usize::from(count) + 1, Duration::ZERO)?;
    Ok(Row { cluster: format!("1 agent among {count} members"), usage, on_wire: None, detection: Vec::new() })
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "| cluster | sent | received | on the wire | CPU | memory | `kill -9` seen, median / last |\n|---|---|---|---|---|---|---|",
        )?;
        self.0.iter().try_for_each(|row| write!(f, "\n{row}"))
    }
}

/// Medians over the agents.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let median = |of: fn(&Usage) -> f64| {
            let mut all: Vec<f64> = self.usage.iter().map(of).collect();
            all.sort_by(f64::total_cmp);
            all.get(all.len() / 2).copied().unwrap_or(f64::NAN)
        };
        let mut seen = String::from("-");
        if let (Some(middle), Some(last)) = (self.detection.get(self.detection.len() / 2), self.detection.last()) {
            seen.clear();
            write!(seen, "{:.1} / {:.1} s", middle.as_secs_f64(), last.as_secs_f64())?;
        }
        let on_wire = self.on_wire.map_or_else(
            || "-".to_owned(),
            |Wire { bytes, packets, resets }| format!("{bytes:.0} B/s, {packets:.1} packets/s, {resets:.1} resets/s"),
        );
        write!(
            f,
            "| {} | {:.0} B/s | {:.0} B/s | {on_wire} | {:.2} % of a core | {:.1} MB | {seen} |",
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
        let detection = [3_000, 4_100, 9_000].map(Duration::from_millis).to_vec();
        let row = Row {
            cluster: "3 agents".into(),
            usage: [300.0, 100.0, 200.0].map(usage).to_vec(),
            on_wire: Some(Wire { bytes: 1875.4, packets: 27.0, resets: 0.0 }),
            detection,
        };
        assert_eq!(
            row.to_string(),
            "| 3 agents | 200 B/s | 400 B/s | 1875 B/s, 27.0 packets/s, 0.0 resets/s | 1.25 % of a core | 16.5 MB | 4.1 / 9.0 s |"
        );
    }
}
