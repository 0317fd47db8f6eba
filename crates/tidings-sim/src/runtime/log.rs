//! The log of a simulation, whose lines start with the virtual time and the host.

use std::{env, fmt, mem};

use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, Event, Subscriber, info, warn};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::{LookupSpan, Scope};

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
        let lines = tracing_subscriber::fmt::layer().with_ansi(false).event_format(Line).with_test_writer();
        Log {
            _second_subscriber: Dispatch::new(NoSubscriber::new()),
            _guard: tracing::subscriber::set_default(tracing_subscriber::registry().with(targets).with(lines)),
        }
    }
}

/// The target of the simulation's own lines.
const TARGET: &str = "simulation";

/// The usual format, with the virtual time and the host in front, and without a span that only repeats the host.
struct Line;

impl<S, N> FormatEvent<S, N> for Line
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut writer: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let width = engine::existing(|engine| engine.hosts.iter().map(|host| host.name.len()).max()).unwrap_or(0);
        let (host, metadata) = (super::current_host(), event.metadata());
        write!(writer, "{:8.3}s {host:width$} {:>5} ", super::elapsed().as_secs_f64(), metadata.level())?;

        for span in context.event_scope().into_iter().flat_map(Scope::from_root) {
            let extensions = span.extensions();
            match extensions.get::<FormattedFields<N>>().map_or("", |fields| fields.as_str()) {
                "" => write!(writer, "{}: ", span.name())?,
                fields if span.name() == "node" && is_named_after(&host, fields) => {}
                fields => write!(writer, "{}{{{fields}}}: ", span.name())?,
            }
        }

        write!(writer, "{}: ", metadata.target())?;
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

/// Returns whether the fields of a node's span, `id=NAME-GENERATION-ADDRESS`, have the host's name. Other nodes keep their
/// span, since a host can have several.
fn is_named_after(host: &str, fields: &str) -> bool {
    fn after_number(text: &str) -> Option<&str> {
        text.split_once('-').filter(|(number, _)| number.parse::<u64>().is_ok()).map(|(_, rest)| rest)
    }
    // A second number shows that the first was the end of a longer name.
    let address = fields.strip_prefix(&format!("id={host}-")).and_then(after_number);
    address.is_some_and(|address| after_number(address).is_none())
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
