//! The `tidings` command. `demo` runs a whole cluster in one process, `agent` runs one cluster member with an HTTP
//! API, and the other commands talk to a running agent.

mod agent;
mod cli;
mod commands;
mod demo;
mod generated_token;
mod help;
#[cfg(feature = "key")]
mod keygen;
mod logfmt;
mod mode;
mod shell;
mod state_dir;
mod stop;
mod words;

use std::convert::Infallible;
use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::cli::{Cli, Command};

/// Maximum time that an uncancellable task, such as a DNS lookup, may delay the exit.
const EXIT_GRACE: Duration = Duration::from_millis(200);
/// Time limit for writing a fatal error to stderr.
const LAST_WORDS: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    match run(Cli::parse_or_exit().command) {
        Ok(code) => code,
        Err(error) => {
            complain(&*error);
            ExitCode::FAILURE
        }
    }
}

/// Prints a fatal error to stderr, with a timeout so that a blocked stderr cannot prevent the exit.
fn complain(error: &dyn Error) {
    let text = format!("tidings: {error}\n");
    let (done, is_done) = mpsc::channel();
    thread::spawn(move || {
        let _ = io::stderr().write_all(text.as_bytes());
        let _ = done.send(());
    });
    let _ = is_done.recv_timeout(LAST_WORDS);
}

fn run(command: Command) -> Result<ExitCode, Box<dyn Error>> {
    match command {
        Command::Demo(args) => on_runtime(demo::run(args)),
        Command::Agent(args) => on_runtime(agent::run(args)),
        Command::Talk(command) => on_runtime(async { Ok::<_, Infallible>(commands::run(command).await) }),
        Command::Completions { shell } => shell::completions(shell).map(|()| ExitCode::SUCCESS),
        #[cfg(feature = "key")]
        Command::Keygen { file, if_missing } => keygen::keygen(file.as_deref(), if_missing).map(|()| ExitCode::SUCCESS),
        Command::Manual { directory } => shell::manual(&directory).map(|()| ExitCode::SUCCESS),
    }
}

fn on_runtime<E: Error + 'static>(work: impl Future<Output = Result<ExitCode, E>>) -> Result<ExitCode, Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let result = runtime.block_on(work);
    runtime.shutdown_timeout(EXIT_GRACE);
    Ok(result?)
}
