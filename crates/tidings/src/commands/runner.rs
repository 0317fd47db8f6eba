//! Runs the user's command for `follow` and `listen`: without a shell, one at a time, with data on its standard input.

mod process;

use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use self::process::{Process, reap_orphans};
use super::error::CommandError;
use super::output::complain;
use crate::stop::{Stop, hangup};

/// The most output that is kept as an answer. No packet of the default size holds more.
const ANSWER_BYTES: usize = 65_507;
/// How long output still counts after the command's exit. A daemon that it has started keeps the pipe open.
const LATE_OUTPUT: Duration = Duration::from_millis(250);
/// A command that runs for this long is reported, and again whenever its time has doubled.
const SLOW: Duration = Duration::from_secs(10);

pub(crate) struct Runner<'a> {
    program: &'a OsString,
    arguments: &'a [OsString],
    kill_after: Option<Duration>,
    /// Locked while the command runs.
    turn: Mutex<()>,
}

/// The right to run the command.
pub(crate) struct Turn<'a> {
    runner: &'a Runner<'a>,
    _locked: MutexGuard<'a, ()>,
}

impl Turn<'_> {
    /// Runs the command to its end.
    pub(crate) async fn run(&self, job: Job) -> Outcome {
        let runner = self.runner;
        match runner.spawn(&job) {
            Ok(process) => match runner.complete(process, job.input).await {
                Ok(output) => Outcome::Succeeded(output),
                Err(problem) => Outcome::Failed(format!("{} failed ({problem})", runner.program.display())),
            },
            Err(source) => Outcome::Failed(runner.not_run(source).to_string()),
        }
    }
}

/// The input of one run.
#[derive(Default)]
pub(crate) struct Job {
    pub(crate) input: Vec<u8>,
    pub(crate) variables: Vec<(&'static str, String)>,
    /// Whether to return the command's standard output, instead of passing it on.
    pub(crate) takes_output: bool,
}

pub(crate) enum Outcome {
    /// The exit code was 0. Holds the output, if the job takes it.
    Succeeded(Vec<u8>),
    /// Holds a sentence for the user.
    Failed(String),
}

impl<'a> Runner<'a> {
    /// Returns `None` if `words` is empty.
    pub(crate) fn new(words: &'a [OsString], kill_after: Option<Duration>) -> Option<Runner<'a>> {
        let (program, arguments) = words.split_first()?;
        Some(Runner { program, arguments, kill_after, turn: Mutex::new(()) })
    }

    /// Drives `read`, which reads from the agent, and `work`, which runs commands, until one fails or a signal arrives.
    /// A command that is running may finish first, so that it neither gets half of its input nor overlaps with that of
    /// a successor. Another signal kills it, and so does SIGHUP.
    pub(crate) async fn until_stopped(
        &self,
        read: impl Future<Output = Result<Infallible, CommandError>>,
        work: impl Future<Output = Result<Infallible, CommandError>>,
    ) -> Result<(), CommandError> {
        // Report a misspelt command now, and not when the first message is lost to it.
        #[cfg(unix)]
        find(self.program).map_err(|source| self.not_run(source))?;
        let mut stop = Stop::listen().map_err(|source| self.not_run(source))?;

        let stopped = async {
            let result = tokio::select! {
                Err(error) = read => Err(error),
                () = stop.asked() => Ok(()),
            };
            tokio::select! {
                _ = self.turn.lock() => {}
                () = stop.asked_again() => complain(&"second signal: killing the command"),
            }
            result
        };
        tokio::select! {
            // All signal handlers are in place before a command starts.
            biased;
            () = hangup() => Err(CommandError::HungUp),
            Err(source) = reap_orphans(&self.turn) => Err(self.not_run(source)),
            Err(error) = work => Err(error),
            result = stopped => result,
        }
    }

    /// Runs the command to its end.
    pub(crate) async fn run(&self, job: Job) -> Outcome {
        self.take_turn().await.run(job).await
    }

    /// Waits until the command may run. A first signal waits for all that the caller does before it drops the turn.
    pub(crate) async fn take_turn(&self) -> Turn<'_> {
        Turn { runner: self, _locked: self.turn.lock().await }
    }

    fn spawn(&self, job: &Job) -> io::Result<Process> {
        let mut command = Command::new(self.program);
        command.args(self.arguments).envs(job.variables.iter().cloned()).stdin(Stdio::piped());
        if job.takes_output {
            command.stdout(Stdio::piped());
        }

        // At a terminal, the command may ask for a password, and Ctrl-C reaches its children anyway.
        let has_terminal = io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal();
        Process::spawn(&mut command, self.kill_after.is_some() || !has_terminal)
    }

    /// Writes the input, waits for a successful exit, and returns the output if it is piped.
    async fn complete(&self, mut process: Process, input: Vec<u8>) -> io::Result<Vec<u8>> {
        // A command need not read its input, so the write may fail or never end.
        let mut writing = JoinSet::new();
        if let Some(mut stdin) = process.child.stdin.take().map(ChildStdin::from_std).transpose()? {
            writing.spawn(async move { stdin.write_all(&input).await });
        }

        let mut output = Vec::new();
        let status = match process.child.stdout.take().map(ChildStdout::from_std).transpose()? {
            None => self.wait(&mut process).await?,
            Some(mut stdout) => {
                let status = tokio::select! {
                    status = self.wait(&mut process) => status?,
                    Err(error) = read_answer(&mut stdout, &mut output) => return Err(error),
                };
                timeout(LATE_OUTPUT, read_answer(&mut stdout, &mut output)).await.unwrap_or(Ok(()))?;
                // A closed pipe would end a daemon at its next write.
                tokio::spawn(async move { tokio::io::copy(&mut stdout, &mut tokio::io::sink()).await });
                status
            }
        };

        if !status.success() {
            return Err(io::Error::other(status.to_string()));
        }
        if output.len() > ANSWER_BYTES {
            return Err(io::Error::other(format!("its output has more than {ANSWER_BYTES} bytes")));
        }
        Ok(output)
    }

    async fn wait(&self, process: &mut Process) -> io::Result<ExitStatus> {
        let limit = self.kill_after.unwrap_or(Duration::MAX);
        let exit = async {
            if let Ok(status) = timeout(limit, process.wait()).await {
                return status;
            }
            process.kill();
            process.wait().await?;
            Err(io::Error::other(format!("it was killed after {limit:?} by --kill-after")))
        };
        tokio::select! {
            status = exit => status,
            never = self.report_slowness() => match never {},
        }
    }

    async fn report_slowness(&self) -> Infallible {
        let began = Instant::now();
        let program = self.program.display();
        let advice = if self.kill_after.is_none() { "; --kill-after sets a limit" } else { "" };
        let mut time = SLOW;
        loop {
            sleep_until(began + time).await;
            complain(&format_args!("{program} has been running for {time:?}, and later runs wait for it{advice}"));
            time *= 2;
        }
    }

    fn not_run(&self, source: io::Error) -> CommandError {
        CommandError::NotRun { program: self.program.clone(), source }
    }
}

/// Checks that `program` is an executable file, or the name of one in `PATH`.
#[cfg(unix)]
fn find(program: &OsString) -> io::Result<()> {
    use std::os::unix::fs::PermissionsExt;
    use std::path::PathBuf;

    let places: Vec<PathBuf> = if program.as_encoded_bytes().contains(&b'/') {
        vec![program.into()]
    } else {
        // Without the variable, the system has its own list.
        let Some(path) = std::env::var_os("PATH") else { return Ok(()) };
        std::env::split_paths(&path).map(|folder| folder.join(program)).collect()
    };
    let mut files = places.iter().filter_map(|place| place.metadata().ok());
    if files.any(|file| file.is_file() && file.permissions().mode() & 0o111 != 0) {
        return Ok(());
    }
    Err(io::Error::other("it is missing or not executable"))
}

/// Reads to the end, and keeps a little more than fits an answer. This function is cancel safe.
async fn read_answer(stdout: &mut ChildStdout, output: &mut Vec<u8>) -> io::Result<()> {
    while output.len() <= ANSWER_BYTES {
        if stdout.read_buf(output).await? == 0 {
            return Ok(());
        }
    }
    tokio::io::copy(stdout, &mut tokio::io::sink()).await.map(drop)
}
