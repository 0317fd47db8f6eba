//! Writes results to standard output and errors to standard error.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use crossterm::terminal;
use tidings_services::internal::problems::is_command;

use super::error::CommandError;
use super::table::Table;
use super::text::{printable, visible};

pub(crate) const NOT_SYNCED: &str = "the agent is not synced yet, so members and keys may be missing";

/// Writes a message to standard error, with advised commands indented. Write failures are ignored, since the exit code
/// still reports the error.
pub(crate) fn complain(what: &dyn Display) {
    let mut text = String::new();
    for line in format!("tidings: {what}").lines() {
        text.extend([if is_command(line) { "  " } else { "" }, &printable(line), "\n"]);
    }
    let _ = io::stderr().write_all(text.as_bytes());
}

/// Returns the width of the standard output: `COLUMNS`, or else that of the terminal.
pub(crate) fn columns() -> Option<usize> {
    // A serial console of unknown size reports zero columns.
    let size = io::stdout().is_terminal().then(terminal::size).and_then(Result::ok).filter(|(columns, _)| *columns > 0);
    let asked = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok()).filter(|columns: &usize| *columns > 0);
    asked.or(size.map(|(columns, _)| columns.into()))
}

/// Standard output. Tables are fitted to its [`columns`]; JSON is never truncated.
pub(crate) struct Output {
    out: io::Stdout,
    columns: Option<usize>,
}

impl Output {
    pub(crate) fn new() -> Output {
        Output { out: io::stdout(), columns: columns() }
    }

    /// Returns the maximum line width, if there is one.
    pub(crate) fn columns(&self) -> Option<usize> {
        self.columns
    }

    pub(crate) fn table(&mut self, table: &Table) -> Result<(), CommandError> {
        table.lines(self.columns).try_for_each(|line| self.line(&line))
    }

    /// Prints an agent's response verbatim, followed by one newline.
    pub(crate) fn document(&mut self, text: &str) -> Result<(), CommandError> {
        self.line(text.trim_end())
    }

    /// Prints a value: escaped for a terminal, and as it is for a program.
    pub(crate) fn value(&mut self, value: &str) -> Result<(), CommandError> {
        if self.columns.is_some() { self.line(&visible(value)) } else { self.line(value) }
    }

    pub(crate) fn lines(&mut self, lines: &[String]) -> Result<(), CommandError> {
        lines.iter().try_for_each(|line| self.line(line))
    }

    pub(crate) fn line(&mut self, line: &str) -> Result<(), CommandError> {
        writeln!(self.out, "{line}").and_then(|()| self.out.flush()).map_err(CommandError::Output)
    }
}
