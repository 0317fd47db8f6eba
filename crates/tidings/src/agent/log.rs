//! The agent's log on stderr. Readers of the log cannot delay the node: lines wait in a bounded queue for a separate
//! thread, and frequent lines are counted instead of written.

mod limit;
mod line;
mod writer;

use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::time::Duration;

use tracing::warn;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, reload};

use self::limit::Limit;
use self::line::Line;
use self::writer::Writer;
use super::AgentError;
use super::config::{LogFormat, LogSettings};

pub(crate) use self::writer::lines_lost;

/// Interval between summaries of suppressed and lost log lines.
const SUMMARY_EVERY: Duration = Duration::from_secs(10);
/// Maximum time to wait for the log to flush at exit.
const LAST_LINES: Duration = Duration::from_millis(500);

fn directives(filter: &str) -> impl Iterator<Item = &str> {
    filter.split(',').map(str::trim)
}

/// Returns whether a filter directive applies to this program: a bare level, a span filter or a `tidings*` target.
fn is_own(directive: &str) -> bool {
    directive.starts_with('[') || directive.starts_with("tidings") || directive.parse::<LevelFilter>().is_ok()
}

/// Returns only those directives of `filter` that apply to this program.
pub(super) fn own_part(filter: &str) -> String {
    directives(filter).filter(|directive| !directive.is_empty() && is_own(directive)).collect::<Vec<_>>().join(",")
}

/// Parses a log filter. Rejects a bare word that is neither a level nor a tidings target, as it would silence the log.
pub(super) fn filter_of(text: &str) -> Result<EnvFilter, String> {
    match directives(text).find(|directive| !directive.contains(['=', '[']) && !is_own(directive)) {
        Some(directive) => Err(format!("{directive:?} is not a level")),
        None => EnvFilter::try_new(directives(text).collect::<Vec<_>>().join(",")).map_err(|error| error.to_string()),
    }
}

/// Returns whether to colour the log: only on a capable terminal, and not with `NO_COLOR` (<https://no-color.org>).
fn has_colours(is_terminal: bool, env: impl Fn(&str) -> Option<OsString>) -> bool {
    is_terminal && env("NO_COLOR").is_none_or(|value| value.is_empty()) && env("TERM").is_none_or(|term| term != "dumb")
}

/// Replaces the filter of the installed logger.
pub(super) type FilterHandle = reload::Handle<EnvFilter, Registry>;

/// A handle to the installed logger.
pub(super) struct Log {
    writer: Writer,
    limit: Limit,
    pub(super) filter: FilterHandle,
}

impl Log {
    /// Installs the global subscriber, which writes to stderr.
    pub(super) fn start(settings: &LogSettings) -> Result<Log, AgentError> {
        let (layer, filter) = reload::Layer::new(filter_of(&settings.filter).map_err(AgentError::LogFilter)?);
        let log = Log { writer: Writer::start().map_err(AgentError::Log)?, limit: Limit::default(), filter };
        let writer = log.writer.clone();
        let filtered = tracing_subscriber::registry().with(layer);
        let lines = tracing_subscriber::fmt::layer().with_writer(move || writer.clone());
        match settings.format {
            LogFormat::Text => {
                let lines = lines
                    .with_ansi(has_colours(io::stderr().is_terminal(), |name| std::env::var_os(name)))
                    .event_format(Line);
                filtered.with(lines).with(log.limit.clone()).init();
            }
            LogFormat::Json => filtered.with(lines.json()).with(log.limit.clone()).init(),
        }
        Ok(log)
    }

    /// Periodically logs the number of suppressed lines, and the number of lost lines once stderr accepts writes again.
    pub(super) async fn sum_up(&self) -> Infallible {
        let (mut told, mut written) = (0, 0);
        loop {
            tokio::time::sleep(SUMMARY_EVERY).await;
            self.limit.sum_up();
            let lost = lines_lost();
            if lost > told && self.writer.written() > written {
                warn!(lost, "log lines were lost because they could not be written");
                told = lost;
            }
            written = self.writer.written();
        }
    }

    /// Logs a final summary and waits briefly for queued lines to be written.
    pub(super) fn finish(&self) {
        self.limit.sum_up();
        self.writer.drain(LAST_LINES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_log_filter_keeps_only_our_directives() {
        for (filter, own) in [
            ("my_service", ""),
            ("my_service=debug,hyper=info", ""),
            ("my_service[request{id=1,path=2}]=trace", ""),
            ("info,my_service=debug", "info"),
            ("WARN, tidings_driver=debug", "WARN,tidings_driver=debug"),
            ("info/a pattern", ""),
            ("[node{name=a}]=debug,sqlx=off", "[node{name=a}]=debug"),
        ] {
            assert_eq!(own_part(filter), own, "{filter}");
            assert!(filter_of(own).is_ok(), "{own}");
        }
        assert!(filter_of("info, tidings_driver=debug").is_ok());
        for slip in ["debg", "info,my_service", "tidings=loud"] {
            assert!(filter_of(slip).is_err(), "{slip}");
        }
    }

    #[test]
    fn log_colours_need_a_terminal_and_respect_user_preference() {
        let with = |is_terminal, variable: Option<(&str, &str)>| {
            let value = |name: &str| variable.filter(|(set, _)| *set == name).map(|(_, value)| value.into());
            has_colours(is_terminal, value)
        };
        assert!(with(true, None) && with(true, Some(("NO_COLOR", ""))) && with(true, Some(("TERM", "xterm"))));
        for variable in [("NO_COLOR", "1"), ("NO_COLOR", "0"), ("NO_COLOR", "false"), ("TERM", "dumb")] {
            assert!(!with(true, Some(variable)), "{variable:?}");
        }
        assert!(!with(false, None));
    }
}
