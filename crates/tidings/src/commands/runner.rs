//! Runs the user's command for `follow` and `listen`: without a shell, one at a time, with data on its standard input.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::error::CommandError;
use super::output::complain;
use crate::stop::Stop;

/// The most output that is kept as an answer. No packet of the default size holds more.
const ANSWER_BYTES: u64 = 65_507;

pub(crate) struct Runner<'a> {
    program: &'a OsString,
    arguments: &'a [OsString],
    kill_after: Option<Duration>,
    /// Locked while the command runs.
    turn: Mutex<()>,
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
    /// a successor. Another signal kills it.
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
            Err(error) = work => Err(error),
            result = stopped => result,
        }
    }

    /// Runs the command to its end.
    pub(crate) async fn run(&self, job: Job) -> Outcome {
        let _turn = self.turn.lock().await;
        let mut command = Command::new(self.program);
        command.args(self.arguments).envs(job.variables).stdin(Stdio::piped()).kill_on_drop(true);
        if job.takes_output {
            command.stdout(Stdio::piped());
        }
        // A group lets `kill` reach the command's children too. It also loses the terminal, so it is not the default.
        #[cfg(unix)]
        if self.kill_after.is_some() {
            command.process_group(0);
        }
        let mut child = match command.spawn() {
            Ok(child) => child,
            Err(source) => return Outcome::Failed(self.not_run(source).to_string()),
        };
        let limit = self.kill_after.unwrap_or(Duration::MAX);
        let problem = match tokio::time::timeout(limit, complete(&mut child, job.input)).await {
            Ok(Ok((status, _))) if !status.success() => status.to_string(),
            Ok(Ok((_, output))) if output.len() as u64 > ANSWER_BYTES => {
                format!("its output has more than {ANSWER_BYTES} bytes")
            }
            Ok(Ok((_, output))) => return Outcome::Succeeded(output),
            Ok(Err(error)) => error.to_string(),
            Err(_) => {
                kill(&mut child).await;
                format!("it was killed after {limit:?} by --kill-after")
            }
        };
        Outcome::Failed(format!("{} failed ({problem})", self.program.display()))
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

/// Writes the input, reads the output if it is piped, and waits for the exit.
async fn complete(child: &mut Child, input: Vec<u8>) -> io::Result<(ExitStatus, Vec<u8>)> {
    // A command need not read its input, so the write may fail or never end.
    let mut writing = JoinSet::new();
    if let Some(mut stdin) = child.stdin.take() {
        writing.spawn(async move { stdin.write_all(&input).await });
    }
    let mut output = Vec::new();
    if let Some(mut stdout) = child.stdout.take() {
        (&mut stdout).take(ANSWER_BYTES + 1).read_to_end(&mut output).await?;
        tokio::io::copy(&mut stdout, &mut tokio::io::sink()).await?;
    }
    Ok((child.wait().await?, output))
}

/// Kills the command with its process group. Errors mean that it has ended already.
async fn kill(child: &mut Child) {
    #[cfg(unix)]
    if let Some(group) = child.id().and_then(|id| rustix::process::Pid::from_raw(id.cast_signed())) {
        let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
    }
    let _ = child.kill().await;
}
