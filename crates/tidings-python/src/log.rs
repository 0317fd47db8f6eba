//! Forwards the library's `tracing` output to Python's `logging`.

use std::io::{self, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use pyo3::prelude::*;
use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use crate::background::Messenger;

/// Maximum number of log lines queued for Python. Further lines are dropped.
const MOST_WAITING: usize = 10_000;

/// Returns a subscriber that forwards events at or above the Python log level `level` to the logger `tidings`.
pub(crate) fn to_python(messenger: &Arc<Messenger>, level: u8) -> Dispatch {
    let filter = match level {
        0..10 => LevelFilter::TRACE,
        10..20 => LevelFilter::DEBUG,
        20..30 => LevelFilter::INFO,
        30..40 => LevelFilter::WARN,
        40..=50 => LevelFilter::ERROR,
        _ => LevelFilter::OFF,
    };
    let lines = Lines { messenger: Arc::downgrade(messenger), waiting: Arc::default() };
    tracing_subscriber::fmt()
        .with_max_level(filter)
        .with_writer(lines)
        .with_ansi(false)
        .with_level(false)
        .with_target(false)
        .without_time()
        .finish()
        .into()
}

struct Lines {
    messenger: Weak<Messenger>,
    waiting: Arc<AtomicUsize>,
}

impl<'a> MakeWriter<'a> for Lines {
    type Writer = Line<'a>;

    fn make_writer(&'a self) -> Line<'a> {
        Line { lines: self, level: 20, text: Vec::new() }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Line<'a> {
        let level = match *metadata.level() {
            Level::TRACE => 5,
            Level::DEBUG => 10,
            Level::INFO => 20,
            Level::WARN => 30,
            Level::ERROR => 40,
        };
        Line { lines: self, level, text: Vec::new() }
    }
}

struct Line<'a> {
    lines: &'a Lines,
    level: u8,
    text: Vec<u8>,
}

impl Write for Line<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.text.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Line<'_> {
    fn drop(&mut self) {
        let waiting = Arc::clone(&self.lines.waiting);
        let Some(messenger) = self.lines.messenger.upgrade() else { return };
        if self.text.is_empty() || waiting.fetch_add(1, Ordering::Relaxed) >= MOST_WAITING {
            waiting.fetch_sub(usize::from(!self.text.is_empty()), Ordering::Relaxed);
            return;
        }
        let (level, text) = (self.level, String::from_utf8_lossy(&self.text).trim_end().to_owned());
        messenger.call(move |py| {
            waiting.fetch_sub(1, Ordering::Relaxed);
            let logger = py.import("logging").and_then(|logging| logging.call_method1("getLogger", ("tidings",)));
            // Python's `logging` reports handler failures itself.
            let _ = logger.and_then(|logger| logger.call_method1("log", (level, "%s", text)));
        });
    }
}
