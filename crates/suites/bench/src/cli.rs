//! The command line, and the `run` and `count` subcommands.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use tidings_bench::operations::Operation;
use tidings_bench::wire::{CLUSTER, JANITOR, MEMBER};
use tidings_bench::{Kind, Outcome, count};
use tidings_sim::internal::parse_duration;
use tidings_sim::{Fault, FaultKind, Latency, Scenario, Share, Who};

use crate::fleets::FleetArgs;
use crate::freshness::{DrawArgs, FreshnessArgs};
use crate::lookup_tables::LookupsArgs;
use crate::processes::WireArgs;
use crate::timetables::{CostsArgs, QuotaArgs, WritesArgs};

/// Compares tidings, chitchat, foca and kinship over the same simulated links.
#[derive(Debug, Parser)]
#[command(name = "tidings-bench", version, about)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a cluster of one system.
    Run(RunArgs),
    /// Run clusters of several systems, sizes and losses, and print one table.
    Compare(CompareArgs),
    /// Measure lookups of members, idle watches and waits, while all members write.
    Lookups(LookupsArgs),
    /// Run real processes of several systems on loopback, and print one table. Needs Linux and root.
    Wire(WireArgs),
    /// Take real processes through forming, a deploy and kills, and print one table. Needs Linux and root.
    Fleet(FleetArgs),
    /// Run real processes under CPU quotas, and fail if tidings misses a criterion. Needs Linux, root and cgroups.
    Quota(QuotaArgs),
    /// Run real processes with steady writes, heavy writes or large states, and print one table. Needs Linux, root and
    /// cgroups.
    Writes(WritesArgs),
    /// Measure what tidings and chitchat cost against the age of values, at several intervals. Needs Linux, root and
    /// cgroups.
    Freshness(FreshnessArgs),
    /// Compare the results that `freshness` has saved at equal ages, and draw them.
    Draw(DrawArgs),
    /// Measure the CPU time of datagrams, connections and handshakes. Needs Linux, root and cgroups.
    Costs(CostsArgs),
    /// Remove the control groups and files of a run once standard input ends.
    #[command(hide = true, name = JANITOR)]
    WireJanitor {
        /// The name of the run's top-level control group.
        name: String,
    },
    /// Run one cluster of processes in the current network namespace.
    #[command(hide = true, name = CLUSTER)]
    WireCluster {
        /// The job to run, as JSON.
        inside: String,
    },
    /// Run one node of such a cluster.
    #[command(hide = true, name = MEMBER)]
    WireMember {
        /// The node's settings, as JSON.
        member: String,
    },
    /// Count the instructions of single operations, with valgrind.
    Count(CountArgs),
    /// Perform an operation so that valgrind can count its instructions.
    #[command(hide = true)]
    Perform {
        /// The operation to perform.
        operation: Operation,
        /// The size of the cluster.
        nodes: usize,
        /// How many times to perform the operation.
        times: usize,
    },
}

#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    /// The membership system to run.
    #[arg(long)]
    pub(crate) system: Kind,

    /// The number of nodes.
    #[arg(long, default_value_t = 10)]
    pub(crate) nodes: usize,

    /// The probability that a packet is lost, 0 to 1.
    #[arg(long, default_value_t = 0.0)]
    pub(crate) loss: f64,

    #[command(flatten)]
    pub(crate) shared: SharedArgs,

    /// Print the outcome as one JSON object.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Args, Debug)]
pub(crate) struct CompareArgs {
    /// The systems to compare.
    #[arg(long, value_delimiter = ',', default_value = "tidings,chitchat,foca,kinship")]
    pub(crate) systems: Vec<Kind>,

    /// The cluster sizes to run.
    #[arg(long, value_delimiter = ',', default_value = "10,100,300")]
    pub(crate) nodes: Vec<usize>,

    /// The packet loss probabilities to run.
    #[arg(long, value_delimiter = ',', default_value = "0,0.1,0.3,0.5")]
    pub(crate) loss: Vec<f64>,

    #[command(flatten)]
    pub(crate) shared: SharedArgs,

    /// Print each outcome as a line of JSON after the table.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The options shared by `run` and `compare`, named as in `tidings-sim run`.
#[derive(Args, Debug)]
pub(crate) struct SharedArgs {
    /// The random seed for the links and for all nodes except chitchat's.
    #[arg(long, default_value_t = 1)]
    seed: u64,

    /// How long a packet takes: 5ms, 1ms..20ms, or "1ms..20ms tail 0.05".
    #[arg(long, default_value = "1ms..20ms")]
    latency: Latency,

    /// The number of keys per node.
    #[arg(long, default_value_t = 10)]
    keys: usize,

    /// Time between two gossip rounds; foca and kinship probe as often.
    #[arg(long, default_value = "1s", value_parser = parse_duration)]
    interval: Duration,

    /// How long the run lasts, in virtual time.
    #[arg(long = "for", value_name = "TIME", default_value = "120s", value_parser = parse_duration)]
    duration: Duration,

    /// Nodes whose hosts vanish: 3, or 10%.
    #[arg(long, value_name = "NUMBER", default_value = "0")]
    crash: Share,

    /// When those hosts vanish.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    crash_at: Duration,
}

#[derive(Args, Debug)]
pub(crate) struct CountArgs {
    /// The cluster sizes; for the operations on large states, the numbers of key-values.
    #[arg(long, value_delimiter = ',', default_value = "100,1000")]
    nodes: Vec<usize>,

    /// The operations to count [default: all].
    #[arg(long, value_delimiter = ',')]
    only: Vec<Operation>,

    /// The path of the valgrind program.
    #[arg(long, value_name = "FILE", default_value = "valgrind")]
    valgrind: PathBuf,
}

impl SharedArgs {
    pub(crate) fn scenario(&self, nodes: usize, loss: f64) -> Scenario {
        let mut scenario = Scenario::default();
        scenario.nodes = nodes;
        scenario.seed = self.seed;
        scenario.duration = self.duration;
        scenario.link.loss = loss;
        scenario.link.latency = self.latency;
        scenario.protocol.interval = self.interval;
        // Stagger the starts, or chitchat and foca would run in lockstep at whole seconds, as no real cluster does.
        scenario.boot_over = self.interval;
        scenario.workload.keys = self.keys;
        if self.crash != Share::Count(0) {
            let (stagger, every) = (Duration::ZERO, Duration::ZERO);
            let kind = FaultKind::Crash { power: true };
            scenario.faults =
                vec![Fault { at: self.crash_at, who: Who::Some(self.crash), stagger, times: 0, every, kind }];
        }
        scenario
    }
}

/// Runs a cluster of one system.
pub(crate) fn run(args: &RunArgs) -> anyhow::Result<()> {
    let outcome = tidings_bench::run(args.system, &args.shared.scenario(args.nodes, args.loss))?;
    if args.json {
        println!("{}", serde_json::to_string_pretty(&outcome)?);
    } else {
        print(&outcome);
    }
    Ok(())
}

/// Prints the instruction count of each operation at each cluster size.
pub(crate) fn count(args: &CountArgs) -> anyhow::Result<()> {
    let operations = if args.only.is_empty() { Operation::all() } else { &args.only[..] };
    let this = std::env::current_exe()?;
    println!("{:<32} {:>6} {:>16} {:>16} {:>10}", "operation", "nodes", "instructions", "per node", "bytes");
    for nodes in &args.nodes {
        for operation in operations {
            let counted = count::count(&args.valgrind, &this, *operation, *nodes)?;
            let (name, instructions) = (operation.to_string(), counted.instructions);
            let each = instructions / *nodes as f64;
            println!("{name:<32} {nodes:>6} {instructions:>16.0} {each:>16.0} {:>10}", counted.bytes);
        }
    }
    Ok(())
}

fn print(outcome: &Outcome) {
    let Outcome { system, nodes, virtual_s, seed, .. } = outcome;
    println!("{nodes} nodes of {system} for {virtual_s:.0} s, seed {seed}");
    let rounds = outcome.rounds_to_converge.map_or("never".to_string(), |rounds| format!("{rounds:.0} rounds"));
    println!("  converged after  {rounds}");
    let detection = &outcome.detection_s;
    if detection.count > 0 {
        let (median, p99, max, count) = (detection.median, detection.p99, detection.max, detection.count);
        println!("  detected after   {median:.1} s median, {p99:.1} s p99, {max:.1} s last, {count} times");
    }
    println!("  false positives  {}", outcome.false_positives);
    println!(
        "  traffic a node   {:.0} bytes/s, {:.1} packets/s, largest packet {} bytes",
        outcome.bytes_per_node_per_s, outcome.messages_per_node_per_s, outcome.max_packet_bytes
    );
    if let Some(links) = outcome.deliveries {
        let lost = 100.0 * links.lost as f64 / links.sent.max(1) as f64;
        let millis = |time: Option<Duration>| time.unwrap_or_default().as_secs_f64() * 1e3;
        let (shortest, longest) = (millis(links.shortest), millis(links.longest));
        println!("  links            lost {lost:.1} %, took {shortest:.1} to {longest:.1} ms");
    }
    let cpu = outcome.cpu_us_per_node_per_s();
    println!(
        "  simulated        {:.2} node-hours per CPU second ({cpu:.1} us of a node a second)",
        outcome.node_hours_per_cpu_s
    );
    println!("  trace            {}", outcome.trace_hash.as_deref().unwrap_or("differs in each run"));
}
