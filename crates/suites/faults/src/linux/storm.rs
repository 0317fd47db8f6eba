//! Measures the storm that a mass restart or a cut raises on the thin link between a cluster's two sites.

mod meter;
mod outcome;

use std::collections::BTreeSet;
use std::fmt;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum, value_parser};
use tidings_harness::{Attempt, Program, Wait, interrupt};
use tidings_sim::internal::parse_duration;

use self::meter::{Meter, PERIOD, Period};
use self::outcome::{Death, Outcome};
use crate::linux::cluster::{Cluster, SOON, Setup};
use crate::linux::encryption::Encryption;
use crate::linux::fault::Rule;
use crate::linux::{agent, trunk};

const SEED: &str = "host-1";
/// The host that vanishes after a cut. It is at the main site.
const VICTIM: &str = "host-2";

/// By this time after its start, each agent has written its first report.
const SETTLING: Duration = Duration::from_secs(15);
/// The factors by which idle traffic changes from one period to the next.
const STEADY: Range<f64> = 0.7..1.4;
/// How long a restarting member is away.
const AWAY: Duration = Duration::from_secs(3);
const CUT: Duration = Duration::from_secs(10);
/// The time from the end of a cut until the victim vanishes.
const VICTIM_LASTS: Duration = Duration::from_secs(7);

/// The options of the `storm` subcommand. It measures each combination of a fault, an encryption and a rate.
#[derive(Args, Debug)]
pub(crate) struct Plan {
    /// What starts the storm
    #[arg(long, value_delimiter = ',', default_value = "restart,cut")]
    fault: Vec<Fault>,
    /// How the agents encrypt their traffic
    #[arg(long, value_delimiter = ',', default_value = "key,tls")]
    encryption: Vec<Encryption>,
    /// The rate of the link in each direction, in kbit/s
    #[arg(long, value_delimiter = ',', default_value = "1000", value_parser = value_parser!(u32).range(1..))]
    kbits: Vec<u32>,
    /// The longest time for which the link queues a packet, in milliseconds
    #[arg(long, value_name = "NUMBER", default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    queue_ms: u32,
    /// How many hosts both sites have together
    #[arg(long, value_name = "NUMBER", default_value_t = 100, value_parser = value_parser!(u8).range(4..=126))]
    hosts: u8,
    /// How many of the hosts are behind the link
    #[arg(long, value_name = "NUMBER", default_value_t = 20, value_parser = value_parser!(u8).range(1..))]
    edge: u8,
    /// How many times each combination is measured, each time on a new cluster
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = value_parser!(u8).range(1..))]
    runs: u8,
    /// End a run once all lists have been right, and the link has had room, for this long
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = parse_duration)]
    calm: Duration,
    /// End a run at the latest this long after the fault
    #[arg(long, value_name = "TIME", default_value = "150s", value_parser = parse_duration)]
    watch: Duration,
    /// Run this `tidings` binary on half of the hosts of each site, such as that of a release
    #[arg(long, value_name = "PATH")]
    mix_with: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Fault {
    /// Every second host vanishes, and its member returns 3 s later at a new address
    Restart,
    /// The link drops everything for 10 s, and one host vanishes 7 s after that
    Cut,
}

/// One combination of a [`Plan`].
#[derive(Clone, Copy, Debug)]
struct Case {
    fault: Fault,
    encryption: Encryption,
    kbits: u32,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = format!("{:?}, {:?}", self.fault, self.encryption).to_lowercase();
        write!(f, "{words}, {} kbit/s", self.kbits)
    }
}

/// Prints the course of each run, and then a Markdown table. Fails if a run ended with a wrong list.
pub(crate) fn measure(program: &Program, plan: &Plan) -> Result<()> {
    let most = plan.hosts - 2;
    ensure!(plan.edge <= most, "--edge is {}, allowed: 1 to {most}; lower it, or raise --hosts", plan.edge);
    let other = plan.mix_with.clone().map(Program::at).transpose()?;

    let mut rows = Vec::new();
    let mut failed = Vec::new();
    for case in plan.cases() {
        writeln!(std::io::stdout(), "{case}")?;
        let mut cluster = form(program, other.as_ref(), plan, case.encryption)?;
        let outcome = run(&mut cluster, plan, case).with_context(|| case.to_string())?;
        cluster.tell(&outcome);
        rows.push(format!("| {case} {}", outcome.row()));
        failed.extend(outcome.wrong_list.map(|wrong| format!("{case}: {wrong}")));
    }
    writeln!(std::io::stdout(), "\n{}\n{}", outcome::HEAD, rows.join("\n"))?;
    ensure!(failed.is_empty(), "the member lists were wrong in the end:\n  {}", failed.join("\n  "));
    Ok(())
}

impl Plan {
    fn cases(&self) -> Vec<Case> {
        let mut cases = Vec::new();
        for &fault in &self.fault {
            for &encryption in &self.encryption {
                for &kbits in &self.kbits {
                    cases.extend(vec![Case { fault, encryption, kbits }; self.runs.into()]);
                }
            }
        }
        cases
    }

    /// Returns the names of the hosts that a restart affects, each with its new address.
    fn moves(&self) -> Vec<(String, Ipv4Addr)> {
        let numbers = (2..=self.hosts).step_by(2);
        numbers.map(|number| (format!("host-{number}"), Ipv4Addr::new(10, 77, 0, self.hosts + number))).collect()
    }
}

/// Forms a cluster on two sites, whose link has no limit yet.
fn form<'a>(
    program: &'a Program,
    other: Option<&'a Program>,
    plan: &Plan,
    encryption: Encryption,
) -> Result<Cluster<'a>> {
    let gossip_interval = Duration::from_secs(1);
    let setup =
        Setup { hosts: plan.hosts, seed: SEED, gossip_interval, encryption, has_priority: true, ..Setup::default() };
    let mut cluster = Cluster::without_agents(program, setup)?;

    let network = cluster.network();
    let mut owners = Vec::from_iter(network.hosts().iter().map(|host| (host, host.address())));
    for (name, address) in plan.moves() {
        owners.push((network.host(&name)?, address.into()));
    }
    trunk::pin_neighbours(network, owners.into_iter())?;
    trunk::install(network, plan.edge.into())?;

    for (index, name) in cluster.all_hosts().iter().enumerate() {
        // In pairs, so that each program has members that restart and members that stay.
        if let Some(other) = other.filter(|_| index % 4 >= 2) {
            cluster.install(name, other);
        }
        cluster.start_agent(name)?;
    }
    interrupt::sleep(SETTLING)?;
    let wait = Wait { timeout: SOON, interval: Duration::from_secs(1) };
    wait.poll(|| Ok(wrong_list(&cluster)?.map_or(Attempt::Done(()), Attempt::NotYet))).context("forming")?;
    Ok(cluster)
}

fn run(cluster: &mut Cluster<'_>, plan: &Plan, case: Case) -> Result<Outcome> {
    let mut meter = Meter::start(cluster, case.kbits)?;
    let idle = come_to_rest(cluster, &mut meter)?;
    cluster.nobody_was_declared_dead()?;
    trunk::limit(cluster.network(), case.kbits, plan.queue_ms)?;

    let moves = if case.fault == Fault::Restart { plan.moves() } else { Vec::new() };
    let moved = Vec::from_iter(moves.iter().map(|(name, _)| name.clone()));
    match case.fault {
        Fault::Restart => take_away(cluster, &moves)?,
        Fault::Cut => {
            cluster.break_network("the link is cut", &trunk::ENDS.map(Rule::Mute))?;
            interrupt::sleep(CUT)?;
        }
    }
    let during = meter.read(cluster)?;
    cluster.heal()?;
    let (healed, healed_at) = (Instant::now(), SystemTime::now());
    cluster.tell(format_args!("{:>6} {}\n    {:>6} {idle}\n    {:>6} {during}", "", meter::HEAD, "idle", "fault"));
    let seed = cluster.host(SEED)?.gossip_address();
    cluster.start_together(&moved, &seed)?;

    let mut periods: Vec<Period> = Vec::new();
    let (mut end, mut calm_for) = (Duration::ZERO, Duration::ZERO);
    let mut vanished = None;
    let sleep_until = |time: Duration| interrupt::sleep(time.saturating_sub(healed.elapsed()));
    while end < plan.watch && calm_for < plan.calm {
        end += PERIOD;
        if case.fault == Fault::Cut && vanished.is_none() && VICTIM_LASTS < end {
            sleep_until(VICTIM_LASTS)?;
            cluster.network_mut().break_it(&[Rule::Blackhole(VICTIM)])?;
            vanished = Some(healed.elapsed());
            cluster.kill(VICTIM)?;
        }
        sleep_until(end)?;

        let period = meter.read(cluster)?;
        // Asking costs the agents processor time, which a storm is short of.
        let is_calm = !period.is_overfull() && wrong_list(cluster)?.is_none();
        let is_all_over = case.fault == Fault::Restart || vanished.is_some();
        calm_for = if is_calm && is_all_over { calm_for + PERIOD } else { Duration::ZERO };
        cluster.tell(format_args!("{:>4} s {period}{}", end.as_secs(), if is_calm { "  calm" } else { "" }));
        periods.push(period);
    }

    let wrong_list = if calm_for.is_zero() { wrong_list(cluster)? } else { None };
    let mut deaths = Vec::new();
    for observer in cluster.others(&[]) {
        for (time, member) in agent::deaths(cluster.host(observer)?)? {
            if let (Ok(after), false) = (time.duration_since(healed_at), moved.contains(&member)) {
                deaths.push(Death { after, is_of_victim: member == VICTIM });
            }
        }
    }
    for state in ["CPU-starved", "congested"] {
        let logs = cluster.others(&[]).into_iter().map(|name| cluster.log_has(name, &format!("this node is {state}")));
        let count: usize = logs.map(|has| has.map(usize::from)).sum::<Result<_>>()?;
        cluster.tell(format_args!("{count} agents have logged that they are {state}"));
    }
    Ok(Outcome { idle, periods, calm_for, deaths, vanished, wrong_list })
}

/// Waits until two periods in a row have about the same traffic, and returns the second.
fn come_to_rest(cluster: &Cluster<'_>, meter: &mut Meter) -> Result<Period> {
    let mut before = 0.0;
    let wait = Wait { timeout: 2 * SOON, interval: Duration::ZERO };
    wait.poll(|| {
        interrupt::sleep(PERIOD)?;
        let period = meter.read(cluster)?;
        let change = period.load() / std::mem::replace(&mut before, period.load());
        let is_steady = STEADY.contains(&change);
        Ok(if is_steady { Attempt::Done(period) } else { Attempt::NotYet(format!("traffic is not steady: {period}")) })
    })
}

/// Makes the hosts vanish, and gives them their new addresses. Returns when their members are due back.
fn take_away(cluster: &mut Cluster<'_>, moves: &[(String, Ipv4Addr)]) -> Result<()> {
    let rules = Vec::from_iter(moves.iter().map(|(name, _)| Rule::Blackhole(name)));
    cluster.break_network(&format!("{} hosts vanish", moves.len()), &rules)?;
    let vanished = Instant::now();
    for (name, address) in moves {
        cluster.kill(name)?;
        cluster.network_mut().renumber(name, *address)?;
    }
    interrupt::sleep(AWAY.saturating_sub(vanished.elapsed()))
}

/// Describes the first agent that does not list exactly the running members, each at its present address.
fn wrong_list(cluster: &Cluster<'_>) -> Result<Option<String>> {
    let names = cluster.others(&[]);
    let running = names.iter().map(|name| Ok(((*name).to_owned(), cluster.host(name)?.gossip_address())));
    let running: BTreeSet<(String, String)> = running.collect::<Result<_>>()?;
    // The hosts behind the link come first, since they are the last to be right.
    for name in names.into_iter().rev() {
        let listed = agent::listed(cluster.host(name)?)?;
        if listed != running {
            return Ok(Some(format!(
                "{name} lacks {:?}, and wrongly lists {:?}",
                &running - &listed,
                &listed - &running
            )));
        }
    }
    Ok(None)
}
