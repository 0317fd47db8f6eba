//! The log of a simulation, whose lines start with the virtual time and the host.

use std::{env, fmt, mem};

use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, info, warn};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt;

use super::engine;

/// Prints this thread's log until it is dropped.
pub(super) struct Log {
    _guard: DefaultGuard,
    /// While only one subscriber exists, `tracing` lets the first thread that reaches a statement decide whether anyone
    /// listens. Another test, which prints no log, would then silence that statement here too.
    _second_subscriber: Dispatch,
}

impl Log {
    #[track_caller]
    pub(super) fn start() -> Log {
        let levels = env::var("RUST_LOG").ok().filter(|levels| !levels.is_empty()).unwrap_or_else(|| "info".into());
        let targets = match levels.parse::<Targets>() {
            Ok(targets) => targets,
            Err(error) => panic!("RUST_LOG: {levels:?} is invalid ({error}); write it like info,my_service=debug"),
        };
        // A log of only the service's own lines still needs the faults.
        let targets = targets.with_target(TARGET, tracing::Level::INFO);
        let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_timer(TimeAndHost).with_test_writer();
        Log {
            _second_subscriber: Dispatch::new(NoSubscriber::new()),
            _guard: tracing::subscriber::set_default(tracing_subscriber::registry().with(targets).with(lines)),
        }
    }
}

/// The target of the simulation's own lines.
const TARGET: &str = "simulation";

struct TimeAndHost;

impl FormatTime for TimeAndHost {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let width = engine::existing(|engine| engine.hosts.iter().map(|host| host.name.len()).max()).unwrap_or(0);
        write!(writer, "{:8.3}s {:width$}", super::elapsed().as_secs_f64(), super::current_host())
    }
}

/// Logs a fault of `host`. Faults of the network belong to the host `test`.
pub(super) fn fault(host: usize, what: fmt::Arguments<'_>) {
    on_host(host, || warn!(target: TARGET, "{what}"));
}

/// Logs the start or the end of a host's process.
pub(super) fn process(host: usize, what: &str) {
    on_host(host, || info!(target: TARGET, "the process {what}"));
}

fn on_host(host: usize, log: impl FnOnce()) {
    let current = engine::existing(|engine| mem::replace(&mut engine.host, host));
    log();
    engine::existing(|engine| engine.host = current);
}
