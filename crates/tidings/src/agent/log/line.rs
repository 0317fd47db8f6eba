//! Formats log lines as text.

use std::fmt;

use jiff::Timestamp;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields};
use tracing_subscriber::registry::LookupSpan;

/// The span that wraps every log line of a node. It is omitted because an agent runs only one node.
const OWN_SPAN: &str = "node";

/// Formats time, level and message: `2026-01-31T12:00:00.000Z  WARN two died`. Debug and trace lines add target and
/// spans.
pub(super) struct Line;

impl<S, N> FormatEvent<S, N> for Line
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let level = *event.metadata().level();
        let (colour, end) = if out.has_ansi_escapes() { (colour_of(level), "\u{1b}[0m") } else { ("", "") };
        write!(out, "{:.3} {colour}{level:>5}{end} ", Timestamp::now())?;
        if level > Level::INFO {
            write!(out, "{}: ", event.metadata().target())?;
            let spans = context.event_scope().into_iter().flat_map(|scope| scope.from_root());
            for span in spans.filter(|span| span.name() != OWN_SPAN) {
                match span.extensions().get::<FormattedFields<N>>() {
                    Some(fields) => write!(out, "{}{{{fields}}}: ", span.name())?,
                    None => write!(out, "{}: ", span.name())?,
                }
            }
        }
        context.format_fields(out.by_ref(), event)?;
        writeln!(out)
    }
}

fn colour_of(level: Level) -> &'static str {
    match level {
        Level::ERROR => "\u{1b}[31m",
        Level::WARN => "\u{1b}[33m",
        Level::INFO => "\u{1b}[32m",
        _ => "\u{1b}[2m",
    }
}
