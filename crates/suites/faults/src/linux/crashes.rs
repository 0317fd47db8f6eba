//! How soon agents on separate hosts know of a crash, and what they send, while the switch loses packets.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use tidings_harness::{Program, network_counter};

use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::cpu::Share;
use crate::linux::fault::Rule;
use crate::linux::interrupt;

const HOSTS: u8 = 20;
/// The traffic of the start has died away after this.
const SETTLING: Duration = Duration::from_secs(30);
/// For so long the bytes are counted.
const COUNTED: Duration = Duration::from_secs(20);
/// The cluster rests for so long once a victim is back.
const REST: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

const HEAD: &str = "\
| packets lost | bytes/s a host | packets/s | all know of a vanished host after | of a killed agent | false deaths |
|---|---|---|---|---|---|";

/// What is measured.
#[derive(Args, Debug)]
pub(crate) struct Plan {
    /// The percentage of packets that is lost; a cluster for each
    #[arg(long, value_delimiter = ',', default_value = "0,30", value_parser = clap::value_parser!(u8).range(..=60))]
    loss: Vec<u8>,
    /// So many hosts vanish, one after the other, and as many agents are killed
    #[arg(long, value_name = "NUMBER", default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=8))]
    times: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Crash {
    Vanishes,
    IsKilled,
}

/// Returns a table in Markdown.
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
    // A victim's log begins again with its new agent.
    let deaths = spared.iter().map(|name| Ok(cluster.deaths_told_by(name)?.len())).sum::<Result<usize>>()?;
    let mistakes = deaths - spared.len() * (vanished.len() + killed.len());
    let [vanished, killed] = [vanished, killed].map(|times| times.join(", "));
    Ok(format!("| {percent} % | {bytes:.0} | {packets:.1} | {vanished} s | {killed} s | {mistakes} |"))
}

/// Returns how long it takes until the logs of all others tell of the death. The victim then gets a new agent.
fn crash(cluster: &mut Cluster<'_>, victim: &str, how: Crash, loss: &[Rule<'_>]) -> Result<Duration> {
    let before = deaths_of(cluster, victim)?;
    if how == Crash::Vanishes {
        cluster.break_network(&format!("{victim} vanishes"), &[&[Rule::Blackhole(victim)], loss].concat())?;
    }
    let crashed = Instant::now();
    cluster.kill(victim)?;
    while deaths_of(cluster, victim)?.iter().zip(&before).any(|(now, before)| now == before) {
        ensure!(crashed.elapsed() < SOON, "not all have declared {victim} dead within {SOON:?}");
        interrupt::sleep(POLL_INTERVAL)?;
    }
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
