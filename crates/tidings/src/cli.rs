//! Defines the command line.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::error::{ContextKind, ContextValue};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use clap_complete::Shell;

use crate::agent::{self, AgentArgs};
use crate::commands::{AgentCommand, columns};
use crate::help;
use crate::words::duration;

/// The width of the help in a pipe or a file.
const HELP_COLUMNS: usize = 100;

/// Cluster membership by gossip: shows which members are live and what each of them publishes about itself.
#[derive(Debug, Parser)]
#[command(name = "tidings", version, about, after_help = "Run 'tidings help COMMAND' for the options of a command.")]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses the arguments like [`Parser::parse`], but with the commands grouped in the help.
    pub(crate) fn parse_or_exit() -> Cli {
        let mut cli = help::grouped(Cli::command(), columns().unwrap_or(HELP_COLUMNS));
        let matches = cli.try_get_matches_from_mut(std::env::args_os());
        let matches = matches.unwrap_or_else(|error| with_hint(redacted(error), &mut cli).exit());
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut cli).exit())
    }
}

/// Replaces clap's guess for the words that users bring from other tools. It goes by spelling, and so misleads.
fn with_hint(error: clap::Error, cli: &mut clap::Command) -> clap::Error {
    let word = error.get(ContextKind::InvalidSubcommand).or(error.get(ContextKind::InvalidArg));
    let Some(word) = word.map(ToString::to_string) else { return error };
    let is_in = |usage: &str| error.get(ContextKind::Usage).is_some_and(|it| it.to_string().contains(usage));
    let hint = match &*word {
        "health" | "info" if is_in("tidings <") => {
            "'tidings status' shows what is wrong, 'tidings members' who is there, and 'tidings history' the past"
        }
        "version" if is_in("tidings <") => "'tidings --version' prints the version",
        "--join" | "--retry-join" if is_in(" agent ") => {
            "--seed HOST:PORT names a member to join through; 'tidings join' does that for a running agent"
        }
        _ => return error,
    };
    let what = if word.starts_with('-') { "flag" } else { "command" };
    cli.error(error.kind(), format!("there is no {what} '{word}'\n\n  tip: {hint}"))
}

/// Removes a rejected argument from the error if it may hold a secret, since a service's errors end up in a log.
fn redacted(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        if matches!(error.get(kind), Some(ContextValue::String(text)) if crate::words::may_hold_secret(text)) {
            error.insert(kind, ContextValue::String("(not shown)".to_owned()));
            error.insert(ContextKind::Suggested, ContextValue::None);
        }
    }
    error
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a demo cluster in this process, in which a client follows its servers.
    Demo(DemoArgs),
    /// Run a cluster member with an HTTP API.
    #[command(after_help = "Examples:\n  \
        tidings agent --name one --key-file cluster.key --listen 127.0.0.1:7001 --http 127.0.0.1:8000\n  \
        tidings agent --name two --key-file cluster.key --listen 127.0.0.1:7002 --seed 127.0.0.1:7001\n  \
        tidings agent --config /etc/tidings/agent.toml")]
    Agent(AgentArgs),
    #[command(flatten)]
    Talk(AgentCommand),
    /// Generate an encryption key for a cluster.
    ///
    /// All members need it as their key_file. Others cannot join.
    #[cfg(feature = "key")]
    #[command(after_help = "Example:\n  tidings keygen cluster.key")]
    Keygen {
        /// The file to create, readable only by its owner. By default, the key is printed.
        #[arg(value_name = "FILE")]
        file: Option<PathBuf>,
        /// Keep the file if it exists.
        #[arg(long, requires = "file")]
        if_missing: bool,
    },
    /// Print a completion script for a shell.
    #[command(after_help = "Example:\n  \
        tidings completions bash > ~/.local/share/bash-completion/completions/tidings")]
    Completions {
        /// The shell to generate the script for.
        #[arg(value_enum)]
        shell: Shell,
    },
    /// Write a man page for each command into a directory.
    Manual {
        /// The directory, for example /usr/local/share/man/man1.
        #[arg(value_name = "DIRECTORY")]
        directory: PathBuf,
    },
}

#[derive(Args, Clone, Debug)]
pub(crate) struct DemoArgs {
    /// Number of nodes. Each has its own socket on the loopback interface.
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) nodes: u16,

    /// Stop after this time, such as 20s, 1m or 500ms. By default, run until Ctrl-C.
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    pub(crate) run_for: Option<Duration>,

    /// Print one line per event and a summary every second, instead of a table.
    ///
    /// This is the default if the output is not a terminal.
    #[arg(long)]
    pub(crate) plain: bool,

    /// Time between two gossip rounds.
    #[arg(long, default_value = "200ms", value_name = "TIME", value_parser = duration)]
    pub(crate) gossip_interval: Duration,

    /// Serve the web UI for all nodes at this loopback address. Port 0 lets the system choose a port.
    #[arg(long, value_name = "IP:PORT", num_args = 0..=1, default_missing_value = "127.0.0.1:8080", value_parser = loopback)]
    pub(crate) http: Option<SocketAddr>,
}

/// Parses the demo's HTTP address, which must be loopback because the demo requires no token.
fn loopback(text: &str) -> Result<SocketAddr, String> {
    let address = agent::socket(text)?;
    if !address.ip().to_canonical().is_loopback() {
        let (ip, port) = (address.ip(), address.port());
        return Err(format!("{ip} is not a loopback address; use 127.0.0.1:{port} or [::1]:{port}"));
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &[&str]) -> Result<Command, String> {
        let words = ["tidings"].iter().chain(words);
        Cli::try_parse_from(words).map(|cli| cli.command).map_err(|error| error.to_string())
    }

    #[test]
    fn cli_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn demo_defaults_to_three_nodes_and_no_time_limit() {
        let Ok(Command::Demo(args)) = parse(&["demo"]) else { panic!("not a demo") };
        assert_eq!((args.nodes, args.run_for, args.plain), (3, None, false));
        assert_eq!(args.gossip_interval, Duration::from_millis(200));
        let Ok(Command::Demo(args)) = parse(&["demo", "--for", "1m 500ms", "--nodes", "64", "--plain"]) else {
            panic!("not a demo")
        };
        assert_eq!((args.nodes, args.run_for, args.plain), (64, Some(Duration::from_millis(60_500)), true));
    }

    #[test]
    fn demo_page_uses_the_given_or_default_port() {
        let http = |words: &[&str]| match parse(words) {
            Ok(Command::Demo(args)) => args.http.map(|address| address.to_string()),
            other => panic!("not a demo: {other:?}"),
        };
        assert_eq!(http(&["demo"]), None);
        assert_eq!(http(&["demo", "--http"]).as_deref(), Some("127.0.0.1:8080"));
        assert_eq!(http(&["demo", "--http", "--plain"]).as_deref(), Some("127.0.0.1:8080"));
        assert_eq!(http(&["demo", "--http", "[::1]:0"]).as_deref(), Some("[::1]:0"));
        assert!(parse(&["demo", "--http", "0.0.0.0:8080"]).unwrap_err().contains("not a loopback address"));
    }

    #[test]
    fn bad_flag_error_names_the_flag_and_a_remedy() {
        let cases: [(&[&str], &str, &str); 6] = [
            (&["demo", "--nodes", "0"], "--nodes", "1..=64"),
            (&["demo", "--nodes", "65"], "--nodes", "1..=64"),
            (&["demo", "--for", "20"], "--for", "time unit needed"),
            (&["agent", "--name", "a", "--seed", "here:"], "--seed", "write host:port"),
            (&["agent", "--name", "a", "--set", "role"], "--set", "write KEY=VALUE"),
            (&["agent", "--name", "a", "--http", "8000"], "--http", "127.0.0.1:8000"),
        ];
        for (words, flag, way_out) in cases {
            let error = parse(words).expect_err(flag);
            assert!(error.contains(flag) && error.contains(way_out), "{words:?}: {error}");
        }
    }
}
