//! Writes to standard output, and what goes wrong to standard error.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use crossterm::terminal;

use super::error::CommandError;
use super::table::Table;

/// Writes a line to standard error. If that is impossible, the exit code says enough.
pub(crate) fn complain(what: &dyn Display) {
    let _ = writeln!(io::stderr(), "tidings: {what}");
}

/// What people read is fitted to `COLUMNS`, or else to a terminal if there is one; what programs read is not.
pub(crate) struct Output {
    out: io::Stdout,
    columns: Option<usize>,
}

impl Output {
    pub(crate) fn new() -> Output {
        let out = io::stdout();
        // A serial console says that it has no columns: nobody has told it how many.
        let size = out.is_terminal().then(terminal::size).and_then(Result::ok).filter(|(columns, _)| *columns > 0);
        let asked =
            std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok()).filter(|columns: &usize| *columns > 0);
        Output { out, columns: asked.or(size.map(|(columns, _)| columns.into())) }
    }

    /// The width that lines are fitted to, if any.
    pub(crate) fn columns(&self) -> Option<usize> {
        self.columns
    }

    pub(crate) fn table(&mut self, table: &Table) -> Result<(), CommandError> {
        table.lines(self.columns).try_for_each(|line| self.line(&line))
    }

    /// An answer of the agent's as it came, ended by a newline.
    pub(crate) fn document(&mut self, text: &str) -> Result<(), CommandError> {
        self.line(text.trim_end())
    }

    pub(crate) fn line(&mut self, line: &str) -> Result<(), CommandError> {
        writeln!(self.out, "{line}").and_then(|()| self.out.flush()).map_err(CommandError::Output)
    }
}
