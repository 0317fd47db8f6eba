//! Runs a child process and captures its output.

use std::io::{BufRead as _, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, bail};
#[cfg(unix)]
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::state::with_own_state;
use crate::wait::{Attempt, Wait};

/// How long a process may take to become ready, even on a busy machine.
const START_TIMEOUT: Duration = Duration::from_secs(120);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A child process, killed on drop.
#[derive(Debug)]
pub struct Running {
    child: Child,
    lines: Receiver<(SystemTime, String)>,
    log: Arc<Mutex<Vec<String>>>,
    log_reader: Option<JoinHandle<()>>,
    ready: String,
    _state: Option<TempDir>,
}

impl Running {
    /// Starts `command` and waits for an output line with the word `sign`, such as `event=ready`. Fails with the
    /// process's log if no such line comes within two minutes.
    pub fn start(command: &mut Command, sign: &str) -> Result<Running> {
        let mut running = Running::spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()))?;
        running.ready = running
            .line_with(sign, START_TIMEOUT)
            .with_context(|| format!("the process is not ready; its log:\n{}", running.log().join("\n")))?;
        Ok(running)
    }

    /// Starts `command` without waiting for a ready line, and captures whichever of its outputs are piped. The process
    /// gets [a state directory of its own](with_own_state).
    pub fn spawn(command: &mut Command) -> Result<Running> {
        let _turn = crate::port::exclude_spawns();
        let (mut child, state) = with_own_state(command, Command::spawn)
            .with_context(|| format!("{} did not start", command.get_program().display()))?;
        let (sender, lines) = channel();
        if let Some(output) = child.stdout.take() {
            forward_lines(output, sender);
        }
        let log = Arc::default();
        let log_reader = child.stderr.take().map(|output| collect_lines(output, Arc::clone(&log)));
        Ok(Running { child, lines, log, log_reader, ready: String::new(), _state: state })
    }

    /// Returns the value of the field `name=value` in the ready line. The value must not contain spaces.
    pub fn field(&self, name: &str) -> Result<&str> {
        field_of(&self.ready, name).with_context(|| format!("no {name} in {:?}", self.ready))
    }

    /// Waits for the next output line with the word `sign`, discarding earlier lines. Fails after `within`.
    pub fn line_with(&self, sign: &str, within: Duration) -> Result<String> {
        self.line(&format!("line with {sign}"), within, |line| line.split(' ').any(|word| word == sign))
    }

    /// Like [`Running::line_with`], for a line that satisfies `is_wanted`. `what` names it in the error.
    pub fn line(&self, what: &str, within: Duration, is_wanted: impl Fn(&str) -> bool) -> Result<String> {
        let end = Instant::now() + within;
        loop {
            match self.lines.recv_timeout(end.saturating_duration_since(Instant::now())) {
                Ok((_, line)) if is_wanted(&line) => return Ok(line),
                Ok(_) => {}
                Err(RecvTimeoutError::Timeout) => bail!("no {what} within {within:?}"),
                Err(RecvTimeoutError::Disconnected) => bail!("the process exited without printing any {what}"),
            }
        }
    }

    /// Returns the output lines that have arrived since the last read.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.timed_lines().map(|(_, line)| line)
    }

    /// Waits for the end of the output, and returns the lines that have not been read.
    pub fn remaining_lines(&self) -> Vec<String> {
        self.lines.iter().map(|(_, line)| line).collect()
    }

    /// Like [`Running::lines`], with the time at which each line arrived.
    pub fn timed_lines(&self) -> impl Iterator<Item = (SystemTime, String)> {
        self.lines.try_iter()
    }

    /// Returns the line with which the process reported that it was ready.
    pub fn ready(&self) -> &str {
        &self.ready
    }

    /// Returns the lines that the process has written to standard error so far.
    pub fn log(&self) -> Vec<String> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Kills the process if it still runs, and returns all that it has written to standard error.
    pub fn final_log(&mut self) -> Vec<String> {
        self.kill();
        if let Some(reader) = self.log_reader.take() {
            // The reader does not panic.
            let _ = reader.join();
        }
        self.log()
    }

    /// Returns the child process.
    pub fn child(&self) -> &Child {
        &self.child
    }

    /// Sends SIGKILL to the process without waiting for it to exit.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
    }

    /// Sends `signal` to the process.
    #[cfg(unix)]
    pub fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(Pid::from_child(&self.child), signal).context("the process has already exited")
    }

    /// Sends SIGTERM and waits for the process to exit. Fails after `timeout`.
    #[cfg(unix)]
    pub fn terminate(&mut self, timeout: Duration) -> Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        self.wait(timeout)
    }

    /// Waits for the process to exit. Fails after `timeout`.
    pub fn wait(&mut self, timeout: Duration) -> Result<ExitStatus> {
        Wait { timeout, interval: EXIT_POLL_INTERVAL }.poll(|| match self.ended()? {
            Some(status) => Ok(Attempt::Done(status)),
            None => Ok(Attempt::NotYet("the process is still running".to_owned())),
        })
    }

    /// Returns the exit status, or `None` if the process is still running.
    pub fn ended(&mut self) -> Result<Option<ExitStatus>> {
        self.child.try_wait().context("cannot wait for the process")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
        let _ = self.child.wait();
    }
}

/// Returns the value of the field `name=value` in an output line. The value must not contain spaces.
pub fn field_of<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split(' ').find_map(|field| field.strip_prefix(name)?.strip_prefix('='))
}

fn forward_lines(output: impl Read + Send + 'static, sender: Sender<(SystemTime, String)>) {
    // Keep reading after the receiver is dropped: a full pipe would block the process.
    thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            let _ = sender.send((SystemTime::now(), line));
        }
    });
}

fn collect_lines(output: impl Read + Send + 'static, log: Arc<Mutex<Vec<String>>>) -> JoinHandle<()> {
    thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            log.lock().unwrap_or_else(PoisonError::into_inner).push(line);
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Result<Running> {
        Running::start(Command::new("sh").args(["-c", script]), "event=ready")
    }

    #[test]
    fn field_is_parsed_from_the_ready_line() {
        let running = shell("echo starting; echo event=ready name=a generation_id=17; sleep 60").unwrap();
        assert_eq!((running.field("name").unwrap(), running.field("generation_id").unwrap()), ("a", "17"));
        assert!(running.field("id").is_err(), "part of a field name must not match");
    }

    #[test]
    fn exit_before_ready_is_an_error_with_the_log() {
        let error = format!("{:#}", shell("echo event=readying; echo broken >&2").unwrap_err());
        assert!(error.contains("the process exited"), "{error}");
    }

    #[test]
    fn process_handle_waits_for_later_output_lines() {
        let running = shell("echo event=ready; echo event=one; echo t=2 event=two n=2").unwrap();
        assert_eq!(running.line_with("event=two", START_TIMEOUT).unwrap(), "t=2 event=two n=2");
        assert!(running.line_with("event=two", START_TIMEOUT).is_err());
    }
}
