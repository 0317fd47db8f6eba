//! Adapts tidings-harness to tests of this package's binary: an error is a panic, and all waits have one deadline.

pub(crate) mod agent;
pub(crate) mod tidings;

use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use tidings_harness::{Attempt, Wait, field_of, free_port};

/// The timeout of all waits. It is generous for slow machines, and a passing test never reaches it.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
const WAIT: Wait = Wait { timeout: DEADLINE, interval: Duration::from_millis(50) };

pub(crate) const ALLOW_PLAINTEXT: &str = "TIDINGS_ALLOW_PLAINTEXT";

pub(crate) fn http_client() -> ureq::Agent {
    tidings_harness::http_client(DEADLINE)
}

/// Builds a `tidings` command with piped output and the extra variables `env`.
pub(crate) fn command(args: &[&str], env: &[(&str, &str)]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    // Keep the developer's own environment from affecting the tests.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("TIDINGS_")) {
        command.env_remove(name);
    }
    command.env_remove("RUST_LOG").env_remove("NOTIFY_SOCKET").envs(env.iter().copied());
    command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    keep_from_home(&mut command);
    allow_plaintext(&mut command);
    command
}

/// Keeps `command` out of the developer's home. Its agent generates a token only if the test has given it another.
fn keep_from_home(command: &mut Command) {
    if !command.get_envs().any(|(name, _)| name == "HOME") {
        command.env("HOME", "/dev/null").env("TIDINGS_HTTP_ALLOW_ANONYMOUS", "true");
    }
    if !command.get_envs().any(|(name, _)| name == "XDG_STATE_HOME") {
        command.env_remove("XDG_STATE_HOME");
    }
}

/// Lets the agent start without a key, unless the test has set or removed that variable.
fn allow_plaintext(command: &mut Command) {
    if !command.get_envs().any(|(name, _)| name == ALLOW_PLAINTEXT) {
        command.env(ALLOW_PLAINTEXT, "true");
    }
}

/// Writes a file that only its owner can read, as a key or a token needs.
pub(crate) fn write_secret(path: impl AsRef<Path>, text: impl AsRef<[u8]>) {
    tidings_tokio::internal::replace_file(path.as_ref(), text).unwrap();
}

/// Runs `tidings` to completion, and returns its exit code, stdout and stderr.
pub(crate) fn run(args: &[&str]) -> (Option<i32>, String, String) {
    let mut running = Running::start(args);
    let (status, lines) = running.wait();
    (status.code(), lines.join("\n"), running.log())
}

/// A running `tidings`; killed when dropped.
pub(crate) struct Running(tidings_harness::Running);

impl Running {
    pub(crate) fn start(args: &[&str]) -> Running {
        Running::start_with(args, &[])
    }

    /// Starts `tidings` with the extra environment variables `env`.
    pub(crate) fn start_with(args: &[&str], env: &[(&str, &str)]) -> Running {
        Running::spawn(command(args, env))
    }

    /// Spawns `command`, and captures whichever of its stdout and stderr are piped.
    pub(crate) fn spawn(mut command: Command) -> Running {
        keep_from_home(&mut command);
        allow_plaintext(&mut command);
        Running(tidings_harness::Running::spawn(&mut command).unwrap())
    }

    pub(crate) fn child(&self) -> &Child {
        self.0.child()
    }

    /// Waits for the next line on stdout that satisfies `wanted`. `what` names it in a failure message.
    pub(crate) fn line(&mut self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        self.0.line(what, DEADLINE, wanted).unwrap_or_else(|error| panic!("{error}: {}", self.log()))
    }

    pub(crate) fn next_line(&mut self) -> String {
        self.line("line", |_| true)
    }

    /// Returns the next line on stdout if it has already arrived.
    pub(crate) fn line_if_any(&self) -> Option<String> {
        self.0.lines().next()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self.0.signal(signal).unwrap();
    }

    /// Suspends the process long enough for its node to report itself busy.
    pub(crate) fn stall(&self) {
        self.signal(Signal::STOP);
        thread::sleep(Duration::from_millis(1_500));
        self.signal(Signal::CONT);
    }

    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.0.ended().unwrap()
    }

    /// Waits for the process to exit, and returns its status and its remaining stdout lines.
    pub(crate) fn wait(&mut self) -> (ExitStatus, Vec<String>) {
        (self.0.wait(DEADLINE).unwrap(), self.0.remaining_lines())
    }

    /// Waits for a line on stderr that contains `words`, and returns it.
    #[track_caller]
    pub(crate) fn logs(&self, words: &str) -> String {
        eventually(&format!("{words:?} in the log"), || self.0.log().into_iter().find(|line| line.contains(words)))
    }

    /// Kills the process if it still runs, and returns its stderr. An agent that is killed may not have written its
    /// last lines yet, so wait for those with `logs`.
    pub(crate) fn log(&mut self) -> String {
        self.0.final_log().into_iter().map(|line| line + "\n").collect()
    }
}

/// Polls `ask` until it returns a value. Panics after `DEADLINE`.
#[track_caller]
pub(crate) fn eventually<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    WAIT.poll(|| Ok(ask().map_or_else(|| Attempt::NotYet(format!("no {what}")), Attempt::Done))).unwrap()
}

/// Returns the value of `key` in a line of unquoted `key=value` pairs.
pub(crate) fn field<'a>(line: &'a str, key: &str) -> &'a str {
    field_of(line, key).unwrap_or_else(|| panic!("no {key} in {line:?}"))
}

/// Returns an address that no other test gets, even after its user has stopped.
pub(crate) fn own_address() -> String {
    format!("127.0.0.1:{}", free_port().unwrap())
}

/// Returns the cluster id of the test on this thread.
pub(crate) fn cluster_id() -> String {
    static TESTS: AtomicU32 = AtomicU32::new(0);
    thread_local! {
        static TEST: u32 = TESTS.fetch_add(1, Ordering::Relaxed);
    }
    TEST.with(|test| format!("test-{}-{test}", std::process::id()))
}
