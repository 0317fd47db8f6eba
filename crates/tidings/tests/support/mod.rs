//! Runs the real binary, and waits with deadlines.

use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tokio::net::TcpSocket;

/// The timeout of all waits. It is generous for slow machines, and a passing test never reaches it.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
const BETWEEN_TRIES: Duration = Duration::from_millis(50);

/// Returns an HTTP client that does not treat error statuses as errors. It uses small buffers, because zeroing the
/// default ones for each request is slow.
pub(crate) fn http_client() -> ureq::Agent {
    let config = ureq::Agent::config_builder().http_status_as_error(false).timeout_global(Some(DEADLINE));
    config.input_buffer_size(16 << 10).output_buffer_size(16 << 10).build().into()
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
    command
}

/// Runs `tidings` to completion, and returns its exit code, stdout and stderr.
pub(crate) fn run(args: &[&str]) -> (Option<i32>, String, String) {
    let mut running = Running::start(args);
    let (status, lines) = running.wait();
    (status.code(), lines.join("\n"), running.log())
}

/// A running `tidings`; killed when dropped.
pub(crate) struct Running {
    pub(crate) child: Child,
    lines: Receiver<String>,
    log: Option<thread::JoinHandle<String>>,
}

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
        let mut child = command.spawn().unwrap();
        let (sender, lines) = channel();
        if let Some(stdout) = child.stdout.take().map(BufReader::new) {
            thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        }
        let log = child.stderr.take().map(|mut stderr| {
            thread::spawn(move || {
                let mut log = String::new();
                stderr.read_to_string(&mut log).unwrap();
                log
            })
        });
        Running { child, lines, log }
    }

    /// Waits for the next line on stdout that satisfies `wanted`. `what` names it in a failure message.
    pub(crate) fn line(&mut self, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + DEADLINE;
        loop {
            match self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) if wanted(&line) => return line,
                Ok(_) => (),
                Err(RecvTimeoutError::Timeout) => panic!("no {what} within {DEADLINE:?}"),
                Err(RecvTimeoutError::Disconnected) => panic!("the output ended without {what}: {}", self.log()),
            }
        }
    }

    pub(crate) fn next_line(&mut self) -> String {
        self.line("line", |_| true)
    }

    /// Returns the next line on stdout if it has already arrived.
    pub(crate) fn line_if_any(&self) -> Option<String> {
        self.lines.try_recv().ok()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Suspends the process long enough for its node to report itself busy.
    pub(crate) fn stall(&self) {
        self.signal(Signal::STOP);
        thread::sleep(Duration::from_millis(1_500));
        self.signal(Signal::CONT);
    }

    /// Waits for the process to exit, and returns its status and its remaining stdout lines.
    pub(crate) fn wait(&mut self) -> (ExitStatus, Vec<String>) {
        let status = eventually("end of the process", || self.child.try_wait().unwrap());
        (status, self.lines.iter().collect())
    }

    /// Kills the process if it still runs, and returns its stderr.
    pub(crate) fn log(&mut self) -> String {
        let _ = self.child.kill();
        self.log.take().map(|log| log.join().unwrap()).unwrap_or_default()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls `ask` until it returns a value. Panics after `DEADLINE`.
pub(crate) fn eventually<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + DEADLINE;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < deadline, "no {what} within {DEADLINE:?}");
        thread::sleep(BETWEEN_TRIES);
    }
}

/// Returns the value of `key` in a line of unquoted `key=value` pairs.
pub(crate) fn field<'a>(line: &'a str, key: &str) -> &'a str {
    let found = line.split(' ').find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='));
    found.unwrap_or_else(|| panic!("no {key} in {line:?}"))
}

/// Returns a free address that stays free while its agent restarts. The port lies below the ephemeral range, so the
/// kernel does not give it to another test meanwhile.
pub(crate) fn restartable_address() -> String {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    const PORTS: u32 = 10_000;

    for _ in 0..PORTS {
        // Test processes that run side by side begin at different ports.
        let offset = (std::process::id() % PORTS * 20 + TRIED.fetch_add(1, Ordering::Relaxed)) % PORTS;
        let address = SocketAddr::from(([127, 0, 0, 1], u16::try_from(20_000 + offset).expect("a port")));

        // The socket never listens, so a copy in a child that is just being spawned does not block the agent.
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_reuseaddr(true).expect("a common option");
        if socket.bind(address).is_ok() {
            return address.to_string();
        }
    }
    panic!("no port from 20000 on is free");
}
