//! Measures how fast agents on separate hosts detect a crash, and their traffic, while the switch drops packets.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::Args;
use tidings_harness::{Program, Wait, interrupt, network_counter};

use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::cpu::Share;
use crate::linux::fault::Rule;

const HOSTS: u8 = 20;
/// How long to wait for the start-up traffic to subside.
const SETTLING: Duration = Duration::from_secs(30);
/// How long traffic is counted.
const COUNTED: Duration = Duration::from_secs(20);
/// How long the cluster rests after a crashed agent is back.
const REST: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

const HEAD: &str = "\
| packets lost | bytes/s a host | packets/s | all know of a vanished host after | of a killed agent | false deaths |
|---|---|---|---|---|---|";

/// The options of the `crashes` subcommand.
#[derive(Args, Debug)]
pub(crate) struct Plan {
    /// Packet loss in percent; each value is measured on a separate cluster
    #[arg(long, value_delimiter = ',', default_value = "0,30", value_parser = clap::value_parser!(u8).range(..=60))]
    loss: Vec<u8>,
    /// How many hosts vanish, one after another; as many agents are killed
    #[arg(long, value_name = "NUMBER", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=8))]
    times: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Crash {
    Vanishes,
    IsKilled,
}

/// Runs the crash measurements and returns a Markdown table.
pub(crate) fn measure(program: &Program, plan: &Plan) -> Result<String> {
    let _share = Share::first()?;
    let mut table = HEAD.to_owned();
    for &percent in &plan.loss {
        write!(table, "\n{}", row(program, percent, plan.times)?)?;
    }
    Ok(table)
}

fn row(program: &Program, percent: u8, times: u8) -> Result<String> {
    let setup = Setup { hosts: HOSTS, gossip_interval: Duration::from_secs(1), ..Setup::default() };
    let cluster = &mut Cluster::start(program, setup)?;
    cluster.everyone_is_live()?;
    let loss: Vec<Rule<'_>> = (percent > 0).then_some(Rule::Loss { percent }).into_iter().collect();
    cluster.break_network(&format!("{percent} % of all packets are lost"), &loss)?;

    interrupt::sleep(SETTLING)?;
    let (began, before) = (Instant::now(), sent(cluster)?);
    interrupt::sleep(COUNTED)?;
    let (after, host_seconds) = (sent(cluster)?, began.elapsed().as_secs_f64() * f64::from(HOSTS));
    let [bytes, packets] = [0, 1].map(|counter| (after[counter] - before[counter]) as f64 / host_seconds);

    let mut spared = cluster.all_hosts();
    let (mut vanished, mut killed) = (Vec::new(), Vec::new());
    for _ in 0..times {
        for (how, times) in [(Crash::Vanishes, &mut vanished), (Crash::IsKilled, &mut killed)] {
            let victim = spared.pop().context("no host is left")?;
            times.push(format!("{:.1}", crash(cluster, &victim, how, &loss)?.as_secs_f64()));
        }
    }
    // Count only at hosts that never crashed: a restarted agent starts a new log.
    let deaths = spared.iter().map(|name| Ok(cluster.deaths_told_by(name)?.len())).sum::<Result<usize>>()?;
    let mistakes = deaths - spared.len() * (vanished.len() + killed.len());
    let [vanished, killed] = [vanished, killed].map(|times| times.join(", "));
    Ok(format!("| {percent} % | {bytes:.0} | {packets:.1} | {vanished} s | {killed} s | {mistakes} |"))
}

/// Crashes `victim` and returns how long it takes until all other agents have logged its death. Then restarts the
/// victim.
fn crash(cluster: &mut Cluster<'_>, victim: &str, how: Crash, loss: &[Rule<'_>]) -> Result<Duration> {
    let before = deaths_of(cluster, victim)?;
    if how == Crash::Vanishes {
        cluster.break_network(&format!("{victim} vanishes"), &[&[Rule::Blackhole(victim)], loss].concat())?;
    }
    let crashed = Instant::now();
    cluster.kill(victim)?;
    let wait = Wait { timeout: SOON.saturating_sub(crashed.elapsed()), interval: POLL_INTERVAL };
    wait.until(&format!("all have declared {victim} dead"), || {
        Ok(deaths_of(cluster, victim)?.iter().zip(&before).all(|(now, before)| now != before))
    })?;
    let known = crashed.elapsed();
    cluster.tell(format_args!("all have declared {victim} dead ({:.1} s)", known.as_secs_f64()));

    if how == Crash::Vanishes {
        cluster.break_network(&format!("{victim} is back"), loss)?;
    }
    cluster.start_agent(victim)?;
    cluster.everyone_is_live()?;
    interrupt::sleep(REST)?;
    Ok(known)
}

/// Returns how often each of the others has declared the victim dead.
fn deaths_of(cluster: &Cluster<'_>, victim: &str) -> Result<Vec<usize>> {
    let count = |name| Ok(cluster.deaths_told_by(name)?.iter().filter(|dead| *dead == victim).count());
    cluster.others(&[victim]).into_iter().map(count).collect()
}

/// Returns the bytes and the IP packets that all hosts have sent. Requests to an agent's HTTP API count too.
pub(crate) fn sent(cluster: &Cluster<'_>) -> Result<[u64; 2]> {
    let mut sum = [0; 2];
    for name in cluster.others(&[]) {
        let process = cluster.process_id(name)?;
        for (sum, (file, protocol, counter)) in
            sum.iter_mut().zip([("netstat", "IpExt:", "OutOctets"), ("snmp", "Ip:", "OutRequests")])
        {
            *sum += network_counter(&format!("/proc/{process}/net/{file}"), protocol, counter)?;
        }
    }
    Ok(sum)
}
