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

/// Returns `COLUMNS`, or else the width of the terminal on the standard output.
pub(crate) fn columns() -> Option<usize> {
    // A serial console of unknown size reports zero columns.
    let size = io::stdout().is_terminal().then(terminal::size).and_then(Result::ok).filter(|(columns, _)| *columns > 0);
    let asked = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok()).filter(|columns: &usize| *columns > 0);
    asked.or(size.map(|(columns, _)| columns.into()))
}

/// Standard output. Only for a terminal is text fitted to its [`columns`], and JSON never is.
pub(crate) struct Output {
    out: io::Stdout,
    columns: Option<usize>,
}

impl Output {
    pub(crate) fn new() -> Output {
        let out = io::stdout();
        Output { columns: columns().filter(|_| out.is_terminal()), out }
    }

    /// Returns the maximum line width, if there is one.
    pub(crate) fn columns(&self) -> Option<usize> {
        self.columns
    }

    pub(crate) fn table(&mut self, table: &Table) -> Result<(), CommandError> {
        table.lines(self.columns).try_for_each(|line| self.line(&line))
    }

    /// Prints valid JSON and one newline.
    pub(crate) fn document(&mut self, json: &str) -> Result<(), CommandError> {
        let mut text = String::with_capacity(json.len());
        for c in json.trim_end().chars() {
            match c {
                // JSON has these only between its tokens,
                '\t' | '\r' => text.push(' '),
                // and these only in its strings.
                '\u{7f}'..='\u{9f}' => text.push_str(&format!("\\u{:04x}", u32::from(c))),
                _ => text.push(c),
            }
        }
        self.write(&text)
    }

    /// Prints a value and one newline: escaped for a terminal, and as it is for a pipe or a file.
    pub(crate) fn value(&mut self, value: &str) -> Result<(), CommandError> {
        if self.out.is_terminal() { self.write(&visible(value)) } else { self.write(value) }
    }

    pub(crate) fn lines(&mut self, lines: &[String]) -> Result<(), CommandError> {
        lines.iter().try_for_each(|line| self.line(line))
    }

    /// Prints a line for people. Whatever it quotes, it has no control character.
    pub(crate) fn line(&mut self, line: &str) -> Result<(), CommandError> {
        self.write(&printable(line))
    }

    fn write(&mut self, line: &str) -> Result<(), CommandError> {
        writeln!(self.out, "{line}").and_then(|()| self.out.flush()).map_err(CommandError::Output)
    }
}
