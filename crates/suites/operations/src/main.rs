//! Checks of `docs/operations` that need external programs: OpenSSL, systemd, Prometheus, proxies and resolvers.
//!
//! `tidings-operations run` creates certificates with the manual's commands, verifies the unit with systemd, runs the
//! alert tests with promtool, and has a real Prometheus scrape real agents and answer every query of the dashboard. See
//! this crate's README.md.

mod agent;
mod certificates;
#[cfg(unix)]
mod closed;
#[cfg(unix)]
mod dns;
#[cfg(unix)]
mod endings;
#[cfg(unix)]
mod growth;
#[cfg(unix)]
mod host;
#[cfg(unix)]
mod library;
mod manual;
#[cfg(unix)]
mod nginx;
mod prometheus;
#[cfg(unix)]
mod roles;
mod systemd;
mod tool;
#[cfg(unix)]
mod traffic;
#[cfg(unix)]
mod tutorial;
#[cfg(unix)]
mod week;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand};

/// Checks the files in docs/operations with systemd, Prometheus, proxies and resolvers.
#[derive(Debug, Parser)]
#[command(version, about)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    /// The tidings binary [default: the one beside this program].
    #[arg(long, value_name = "FILE", global = true)]
    program: Option<PathBuf>,
    /// Set by the first process for the one that it starts in new namespaces.
    #[arg(long, hide = true, global = true)]
    isolated: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the checks with OpenSSL, systemd and Prometheus; fails if one cannot be run.
    Run,
    /// Crash and stop the last instances of services, and check which alerts Prometheus fires.
    #[cfg(unix)]
    Endings(endings::EndingsArgs),
    /// Compare `tidings status`, the page and Prometheus through deploys, crashes and repairs. Needs Chromium and its driver.
    #[cfg(unix)]
    Week,
    /// Run the recipe for roles through a failover. Needs Linux and PostgreSQL.
    #[cfg(unix)]
    Roles,
    /// Follow the operator's tutorial and then the other recipes, on hosts that run systemd. Needs Linux and root.
    #[cfg(unix)]
    Tutorial(tutorial::TutorialArgs),
    /// Follow the tutorial, and deploy under requests through HAProxy and nginx. Needs Linux and root.
    #[cfg(unix)]
    Deploys(tutorial::deploys::DeploysArgs),
    /// Check that the tutorials' clusters refuse other hosts, users and clusters. Needs Linux, root and OpenSSL.
    #[cfg(unix)]
    Closed(closed::ClosedArgs),
    /// Run the recipe for nginx, with faults of agents, hosts and a service. Needs Linux and root.
    #[cfg(unix)]
    Nginx(nginx::NginxArgs),
    /// Run the recipes for DNS: dig, the system's resolvers, and HAProxy through faults. Needs Linux and root.
    #[cfg(unix)]
    Dns(dns::DnsArgs),
    /// Send requests through HAProxy and nginx after a scale-down and during a cut. Needs Linux and root.
    #[cfg(unix)]
    Holding,
    /// Ask DNS while the keys of a restarted member arrive over thin links. Needs Linux and root.
    #[cfg(unix)]
    LateKeys,
    /// Compare the lists of DNS, Rust and Python in a mixed cluster, through faults. Needs Linux and root.
    #[cfg(unix)]
    Library(library::LibraryArgs),
    /// A member of that cluster.
    #[cfg(unix)]
    #[command(hide = true)]
    Member(library::member::MemberArgs),
    /// Measure the processor time of a DNS query, beside Consul. Needs Linux and root.
    #[cfg(unix)]
    DnsCost(dns::cost::CostArgs),
    /// Measure how the processor time of each call and route grows with the keys, members and services. Needs Linux.
    #[cfg(unix)]
    Growth(growth::GrowthArgs),
}

fn main() -> ExitCode {
    match run(Cli::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(Cli { command, program, isolated }: Cli) -> Result<()> {
    let program = match program {
        Some(program) => program,
        None => std::env::current_exe()?.with_file_name("tidings"),
    };
    ensure!(
        program.is_file(),
        "there is no tidings binary at {}; 'cargo build -p tidings' makes it (with --release, if this is a release)",
        program.display()
    );
    let program = program.canonicalize()?;
    ensure!(!isolated || std::process::id() == 1, "--isolated is for internal use; leave it out");

    let folder = tempfile::tempdir()?;
    let checked = match command {
        Command::Run => check_files(&program, folder.path()),
        #[cfg(unix)]
        Command::Endings(args) => endings::check(&args, &program, folder.path()),
        #[cfg(unix)]
        Command::Week => week::check(&program, folder.path()),
        #[cfg(unix)]
        Command::Roles => roles::check(&program, folder.path()),
        #[cfg(unix)]
        Command::Member(args) => library::member::run(&args),
        #[cfg(unix)]
        Command::Growth(args) => growth::measure(&args, &program, folder.path()),
        #[cfg(unix)]
        _ if !isolated => return host::isolate(),
        #[cfg(unix)]
        Command::Tutorial(args) => tutorial::check(&args, &program, folder.path()),
        #[cfg(unix)]
        Command::Deploys(args) => tutorial::deploys::check(&args, &program, folder.path()),
        #[cfg(unix)]
        Command::Closed(args) => closed::check(&args, &program, folder.path()),
        #[cfg(unix)]
        Command::Nginx(args) => nginx::check(&args, &program, folder.path()),
        #[cfg(unix)]
        Command::Dns(args) => dns::check(&args, &program, folder.path()),
        #[cfg(unix)]
        Command::Holding => dns::holding::check(&program, folder.path()),
        #[cfg(unix)]
        Command::LateKeys => dns::late_keys::check(&program, folder.path()),
        #[cfg(unix)]
        Command::Library(args) => library::check(&args, &program, folder.path()),
        #[cfg(unix)]
        Command::DnsCost(args) => dns::cost::compare(&args, &program, folder.path()),
    };
    checked.with_context(|| format!("with the files and logs in {}", folder.keep().display()))
}

fn check_files(program: &Path, folder: &Path) -> Result<()> {
    certificates::check(program, folder)?;
    passed("the certificate commands work as written, and two agents speak TLS with the result")?;
    systemd::check(program, folder)?;
    passed("systemd accepts the units, and rates the agent's as hardened")?;
    prometheus::check_files()?;
    passed("promtool accepts the rules and the configuration; each alert fires when it should, and only then")?;
    prometheus::discover(program, &folder.join("discovery"))?;
    passed("Prometheus finds and scrapes the targets that members publish, and drops that of a killed one")?;
    prometheus::scrape(program, folder)?;
    passed("a Prometheus that scrapes two agents has an answer for each panel, and evaluates each rule")
}

fn passed(what: &str) -> Result<()> {
    Ok(writeln!(std::io::stdout(), "passed: {what}")?)
}
