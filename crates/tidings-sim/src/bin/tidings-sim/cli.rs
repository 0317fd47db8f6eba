//! The command line, and the command `run`.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use tidings_core::Dialect;
use tidings_sim::internal::parse_duration;
use tidings_sim::swarm::Kind;
use tidings_sim::{Checks, Fault, FaultKind, Hosts, Latency, Report, RunOptions, Scenario, Setup, Share, Who};

use crate::input::read;
use crate::ordinary::OrdinaryArgs;
use crate::say::say;
use crate::swarm::check_dialect;
use crate::users::UsersArgs;

/// Simulate clusters of tidings nodes in virtual time, with faulty networks and reproducible randomness.
#[derive(Debug, Parser)]
#[command(name = "tidings-sim", version, about)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run one scenario, from a file, from flags, or from both.
    #[command(after_help = "Example:\n  tidings-sim run --nodes 100 --loss 0.3 --for 120s --crash 3 --plot run.svg")]
    Run(Box<RunArgs>),
    /// Run the scenarios of many seeds, and shrink the first one that fails.
    Swarm(SwarmArgs),
    /// Run the scenarios of fresh random seeds in each dialect, and shrink each one that fails.
    Search(SearchArgs),
    /// Check the documented guarantees with random programs, deploys and faults, on the real driver.
    Users(UsersArgs),
    /// Check that pauses, deploys and changes of the network leave no trace, against clusters to which nothing happened.
    Ordinary(OrdinaryArgs),
    /// Run clusters for a long time, and show their size and traffic day by day.
    Life(LifeArgs),
    /// Run all scenarios in a folder, and write a report with tables and plots.
    Report(ReportArgs),
    /// Replay the recording of a node, and compare its outputs with the recorded ones.
    ///
    /// If the recording has an earlier format, show what it holds, and exit with 1.
    #[command(after_help = "Example:\n  tidings-sim replay node1.tidings --from 812")]
    Replay(ReplayArgs),
}

#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    /// The scenario in TOML. Flags override it.
    #[arg(long, value_name = "FILE")]
    pub(crate) scenario: Option<PathBuf>,

    /// Start with the scenario that `swarm` generates from this seed.
    #[arg(long, value_name = "SEED", conflicts_with = "scenario")]
    pub(crate) swarm_seed: Option<u64>,

    /// Kind of scenario that --swarm-seed describes.
    #[arg(long, value_name = "small|large|recovery", default_value_t, requires = "swarm_seed")]
    pub(crate) kind: Kind,

    /// Run on realistic hosts, with processor time and TCP's retransmissions, using this transport.
    #[arg(long, value_name = "TRANSPORT")]
    pub(crate) hosts: Option<Transport>,

    /// Number of nodes.
    #[arg(long)]
    pub(crate) nodes: Option<usize>,

    /// Seed of all randomness.
    #[arg(long)]
    pub(crate) seed: Option<u64>,

    /// Probability that a packet is lost, 0 to 1.
    #[arg(long)]
    pub(crate) loss: Option<f64>,

    /// Latency of a packet: 5ms, 1ms..20ms, or "1ms..20ms tail 0.05".
    #[arg(long)]
    pub(crate) latency: Option<Latency>,

    /// Number of keys per node.
    #[arg(long)]
    pub(crate) keys: Option<usize>,

    /// Number of writes per second in the whole cluster.
    #[arg(long)]
    pub(crate) writes: Option<f64>,

    /// Time between two gossip rounds.
    #[arg(long, value_parser = parse_duration)]
    pub(crate) interval: Option<Duration>,

    /// Duration in virtual time.
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    pub(crate) duration: Option<Duration>,

    /// Nodes that crash, such as 3 or 10%.
    #[arg(long, value_name = "NUMBER")]
    pub(crate) crash: Option<Share>,

    /// Time of the crash.
    #[arg(long, value_name = "TIME", default_value = "60s", requires = "crash", value_parser = parse_duration)]
    pub(crate) crash_at: Duration,

    /// Dialect of the nodes. The default is tidings, unless the scenario file names another.
    #[arg(long, value_name = "aiocluster|tidings", value_parser = dialect)]
    pub(crate) dialect: Option<Dialect>,

    /// Start with nodes that already know each other, as in a cluster that formed long ago.
    #[arg(long)]
    pub(crate) formed: bool,

    /// Crash the whole hosts, so connections to them hang instead of being refused.
    #[arg(long, requires = "crash")]
    pub(crate) power: bool,

    /// How thoroughly to check the run.
    #[arg(long, value_name = "off|sampled|full", value_parser = checks)]
    pub(crate) checks: Option<Checks>,

    /// Print the results as a JSON object.
    #[arg(long)]
    pub(crate) json: bool,

    /// Print a line for everything that happens.
    #[arg(long, conflicts_with = "json")]
    pub(crate) trace: bool,

    /// Plot convergence, detection and traffic over time into this SVG file.
    #[arg(long, value_name = "FILE.svg")]
    pub(crate) plot: Option<PathBuf>,

    /// Record this node, for use with `replay`.
    #[arg(long, value_name = "NODE", requires = "record")]
    pub(crate) record_node: Option<usize>,

    /// File for the recording.
    #[arg(long, value_name = "FILE", requires = "record_node")]
    pub(crate) record: Option<PathBuf>,

    /// Write the resulting scenario, including all flags, to this file.
    #[arg(long, value_name = "FILE")]
    pub(crate) save: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct SwarmArgs {
    /// Number of seeds.
    #[arg(long, default_value_t = 1_000)]
    pub(crate) seeds: u64,

    /// The first seed.
    #[arg(long, default_value_t = 0)]
    pub(crate) from: u64,

    /// Number of parallel runs. By default, the number of processors.
    #[arg(long)]
    pub(crate) jobs: Option<usize>,

    /// Stop after this time.
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    pub(crate) run_for: Option<Duration>,

    /// Dialect of the nodes.
    #[arg(long, value_name = "aiocluster|tidings", value_parser = dialect, default_value = "tidings")]
    pub(crate) dialect: Dialect,

    /// Kind of scenario that a seed describes.
    #[arg(long, value_name = "small|large|recovery", default_value_t)]
    pub(crate) kind: Kind,

    /// Continue after a seed fails, without shrinking it.
    #[arg(long)]
    pub(crate) keep_going: bool,

    /// Folder for the shrunk scenario of a failed seed.
    #[arg(long, value_name = "FOLDER", default_value = ".")]
    pub(crate) save_to: PathBuf,
}

#[derive(Args, Debug)]
pub(crate) struct SearchArgs {
    /// Number of seeds, each in every dialect.
    #[arg(long, default_value_t = 1_000)]
    pub(crate) seeds: u64,

    /// Number of parallel runs. By default, the number of processors.
    #[arg(long)]
    pub(crate) jobs: Option<usize>,

    /// Stop after this time.
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    pub(crate) run_for: Option<Duration>,

    /// Search only in this dialect.
    #[arg(long, value_name = "aiocluster|tidings", value_parser = dialect)]
    pub(crate) dialect: Option<Dialect>,

    /// Kind of scenario that a seed describes.
    #[arg(long, value_name = "small|large|recovery", default_value_t)]
    pub(crate) kind: Kind,

    /// Folder for the shrunk scenarios of failed seeds.
    #[arg(long, value_name = "FOLDER", default_value = ".")]
    pub(crate) save_to: PathBuf,
}

#[derive(Args, Debug)]
pub(crate) struct LifeArgs {
    /// Run only this scenario. Its `day` sets the length of a day.
    #[arg(long, value_name = "FILE", conflicts_with = "only")]
    pub(crate) scenario: Option<PathBuf>,

    /// Folder with the scenarios to run.
    #[arg(long, value_name = "FOLDER", default_value = "crates/tidings-sim/lives")]
    pub(crate) scenarios: PathBuf,

    /// Run only scenarios whose file name contains this text.
    #[arg(long, value_name = "TEXT")]
    pub(crate) only: Option<String>,

    /// How thoroughly to check the runs. A violation ends a run. With `off`, only growth is checked.
    #[arg(long, value_name = "off|sampled|full", value_parser = checks)]
    pub(crate) checks: Option<Checks>,

    /// Print the results as a JSON array.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Args, Debug)]
pub(crate) struct ReportArgs {
    /// Folder with the scenarios.
    #[arg(long, value_name = "FOLDER", default_value = "crates/tidings-sim/scenarios")]
    pub(crate) scenarios: PathBuf,

    /// Folder for the report and its plots.
    #[arg(long, value_name = "FOLDER", default_value = "docs/simulation-report")]
    pub(crate) to: PathBuf,

    /// Run only scenarios whose file name contains this text.
    #[arg(long, value_name = "TEXT")]
    pub(crate) only: Option<String>,

    /// Leave out scenarios with more nodes, which take minutes each.
    #[arg(long, value_name = "NODES", default_value_t = 300)]
    pub(crate) max_nodes: usize,

    /// Dialect of the nodes.
    #[arg(long, value_name = "aiocluster|tidings", value_parser = dialect, default_value = "tidings")]
    pub(crate) dialect: Dialect,
}

#[derive(Args, Debug)]
pub(crate) struct ReplayArgs {
    /// The recording, from a production node or from `run --record`.
    pub(crate) file: PathBuf,

    /// Show the settings, members and key-values at the start, and the input and outputs of each step.
    #[arg(long)]
    pub(crate) verbose: bool,

    /// Show each step from this number on.
    #[arg(long, value_name = "STEP")]
    pub(crate) from: Option<u64>,

    /// Check the core's invariants after each step.
    #[arg(long)]
    pub(crate) invariants: bool,

    /// Continue if outputs differ from the recorded ones, for example after a change of the protocol.
    #[arg(long)]
    pub(crate) keep_going: bool,
}

/// The transport between nodes. `Tcp` is `Plain` without datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Transport {
    Plain,
    Tcp,
    Key,
    Tls,
}

fn dialect(text: &str) -> Result<Dialect, String> {
    match text {
        "aiocluster" => Ok(Dialect::Aiocluster),
        "tidings" => Ok(Dialect::Tidings),
        _ => Err(format!("{text:?} is not a dialect; write aiocluster or tidings")),
    }
}

fn checks(text: &str) -> Result<Checks, String> {
    match text {
        "off" => Ok(Checks::Off),
        "sampled" => Ok(Checks::Sampled),
        "full" => Ok(Checks::Full),
        _ => Err(format!("{text:?} is not valid; write off, sampled or full")),
    }
}

/// Runs one scenario.
pub(crate) fn run(args: &RunArgs) -> Result<ExitCode, Box<dyn Error>> {
    let setup = setup(args)?;
    let scenario = &setup.scenario;
    [&args.plot, &args.record].into_iter().flatten().try_for_each(|file| check_folder(file))?;
    let has_guests = scenario.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Churn { .. }));
    if let Some(node) = args.record_node.filter(|node| *node >= scenario.nodes && !has_guests) {
        return Err(format!("--record-node is {node}, allowed: 0 to {}", scenario.nodes.saturating_sub(1)).into());
    }
    if let Some(file) = &args.save {
        write(file, toml::to_string(&setup)?)?;
    }
    let mut options = RunOptions::default();
    options.record = args.record_node;
    if args.trace {
        options.trace = Some(Box::new(std::io::BufWriter::new(std::io::stdout())));
    }
    let report = setup.run_with(options)?;
    if args.json {
        say!("{}", serde_json::to_string_pretty(&report)?);
    } else {
        print(&report);
    }
    if let (Some(file), Some(node)) = (&args.record, args.record_node) {
        let recording = report.recording.as_ref();
        let recording = recording.ok_or_else(|| format!("--record-node {node}: there is no such node"))?;
        write(file, recording)?;
    }
    if let Some(file) = &args.plot {
        crate::plot::draw(file, &report)?;
    }
    Ok(if report.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Checks that the folder of an output file exists, so that a long run does not fail at its end.
fn check_folder(file: &Path) -> Result<(), String> {
    match file.parent() {
        Some(folder) if !folder.as_os_str().is_empty() && !folder.is_dir() => {
            Err(format!("{}: there is no folder {}; create it first", file.display(), folder.display()))
        }
        _ => Ok(()),
    }
}

/// Writes a file. The error includes the path.
pub(crate) fn write(file: &Path, content: impl AsRef<[u8]>) -> Result<(), String> {
    fs::write(file, content).map_err(|error| format!("{}: {error}", file.display()))
}

/// Lists the scenario files in `folder` whose names contain `only`, sorted by name.
pub(crate) fn scenarios(folder: &Path, only: Option<&str>) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .map_err(|error| format!("{}: {error}", folder.display()))?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|file| file.extension().is_some_and(|extension| extension == "toml"))
        .filter(|file| only.is_none_or(|only| stem(file).contains(only)))
        .collect();
    files.sort();
    if files.is_empty() {
        return Err(format!("no matching scenario in {}", folder.display()).into());
    }
    Ok(files)
}

/// Returns the file name without its extension.
pub(crate) fn stem(file: &Path) -> String {
    file.file_stem().map_or_else(String::new, |stem| stem.to_string_lossy().into_owned())
}

fn setup(args: &RunArgs) -> Result<Setup, Box<dyn Error>> {
    let mut setup = match (&args.scenario, args.swarm_seed) {
        (Some(file), _) => read(file)?,
        (None, Some(seed)) => {
            let dialect = args.dialect.unwrap_or(Dialect::Tidings);
            check_dialect(args.kind, dialect)?;
            args.kind.setup(seed, dialect)
        }
        (None, None) => Setup::default(),
    };
    if let Some(dialect) = args.dialect {
        setup = setup.speaking(dialect);
    }
    let scenario = &mut setup.scenario;
    if let Some(transport) = args.hosts {
        let hosts = setup.hosts.get_or_insert_with(Hosts::default);
        hosts.key = transport == Transport::Key;
        hosts.datagrams = transport != Transport::Tcp;
        scenario.tls = transport == Transport::Tls;
    }
    let Scenario { nodes, seed, duration, checks, protocol, link, workload, .. } = scenario;
    set(nodes, args.nodes);
    set(seed, args.seed);
    set(duration, args.duration);
    set(checks, args.checks);
    set(&mut protocol.interval, args.interval);
    set(&mut link.loss, args.loss);
    set(&mut link.latency, args.latency);
    set(&mut workload.keys, args.keys);
    set(&mut workload.writes_per_s, args.writes);
    scenario.formed |= args.formed;
    if let Some(share) = args.crash {
        let kind = FaultKind::Crash { power: args.power };
        let (stagger, every) = (Duration::ZERO, Duration::ZERO);
        scenario.faults.push(Fault { at: args.crash_at, who: Who::Some(share), stagger, times: 0, every, kind });
    }
    Ok(setup)
}

fn set<T>(field: &mut T, value: Option<T>) {
    if let Some(value) = value {
        *field = value;
    }
}

fn print(report: &Report) {
    let rounds = |rounds: Option<f64>| rounds.map_or("never".to_string(), |rounds| format!("{rounds:.0} rounds"));
    let Report { nodes, virtual_s, seed, dialect, .. } = report;
    say!("{nodes} nodes for {virtual_s:.0} s, seed {seed}, dialect {dialect}");
    say!("  converged after  {}", rounds(report.rounds_to_converge));
    if report.rounds_to_heal.is_some() {
        say!("  healed after     {}", rounds(report.rounds_to_heal));
    }
    if let Some(time) = report.right_after_repair_s {
        say!("  lists right      {time:.2} s after the last repair");
    }
    let detection = &report.detection_s;
    if detection.count > 0 {
        let (median, p99, max, count) = (detection.median, detection.p99, detection.max, detection.count);
        say!("  detected after   {median:.1} s median, {p99:.1} s p99, {max:.1} s last, {count} times");
    }
    say!("  false positives  {}", report.false_positives);
    say!(
        "  traffic a node   {:.0} bytes/s, {:.1} packets/s, largest packet {} bytes",
        report.bytes_per_node_per_s,
        report.messages_per_node_per_s,
        report.max_packet_bytes
    );
    report.hosts.iter().for_each(crate::usage::print);
    say!("  simulated        {:.2} node-hours per CPU second", report.node_hours_per_cpu_s);
    say!("  trace            {}", report.trace_hash);
    for violation in &report.violations {
        say!("  VIOLATED         {violation}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(flags: &str) -> Result<RunArgs, clap::Error> {
        match Cli::try_parse_from(["tidings-sim", "run"].into_iter().chain(flags.split(' ')))?.command {
            Command::Run(args) => Ok(*args),
            _ => unreachable!("the command is run"),
        }
    }

    #[test]
    fn crash_detail_flags_require_a_crash() {
        for flags in ["--power", "--crash-at 5s"] {
            assert!(parse(flags).unwrap_err().to_string().contains("--crash <NUMBER>"), "{flags}");
            assert!(parse(&format!("--crash 1 {flags}")).is_ok(), "{flags}");
        }
        assert!(parse("--nodes 3").is_ok());
    }

    #[test]
    fn dialect_defaults_to_tidings_unless_the_scenario_overrides() {
        let file = std::env::temp_dir().join(format!("tidings-sim-{}.toml", std::process::id()));
        let dialect_of = |flags: &str| setup(&parse(flags).unwrap()).unwrap().scenario.protocol.dialect;
        assert_eq!(dialect_of("--nodes 3"), Dialect::Tidings);
        assert_eq!(dialect_of("--dialect aiocluster"), Dialect::Aiocluster);
        assert_eq!(dialect_of("--swarm-seed 390"), Dialect::Tidings);
        assert_eq!(dialect_of("--swarm-seed 390 --dialect aiocluster"), Dialect::Aiocluster);
        for (text, dialect) in
            [("nodes = 3", Dialect::Tidings), ("protocol.dialect = 'aiocluster'", Dialect::Aiocluster)]
        {
            fs::write(&file, text).unwrap();
            // `parse` would split a path that has a space.
            let mut args = parse("--scenario FILE").unwrap();
            *args.scenario.as_mut().unwrap() = file.clone();
            assert_eq!(setup(&args).unwrap().scenario.protocol.dialect, dialect, "{text}");
        }
        fs::remove_file(file).unwrap();
    }

    #[test]
    fn unwritable_output_is_refused_before_the_run() {
        for (flags, named) in [
            ("--plot missing/run.svg", "missing/run.svg"),
            ("--record-node 3 --record missing/node.tidings", "missing/node.tidings"),
            ("--record-node 99 --record node.tidings", "--record-node is 99, allowed: 0 to 9"),
        ] {
            let error = run(&parse(flags).unwrap()).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }
}
