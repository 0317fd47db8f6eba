//! The demo's output: a full-screen table or plain lines.

use std::io::{self, IsTerminal};

use super::note::Note;
use super::plain::Plain;
use super::screen::Screen;
use super::table::Heading;
use super::tally::Summary;
use super::view::View;

pub(crate) enum Output {
    Screen(Screen),
    Plain(Plain),
}

impl Output {
    /// Opens the full-screen table, or plain output if `plain` is set or stdout is not a capable terminal.
    pub(crate) fn open(plain: bool, heading: Heading) -> io::Result<Output> {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        if plain || is_dumb || !io::stdout().is_terminal() {
            Ok(Output::Plain(Plain::open(&heading)?))
        } else {
            Ok(Output::Screen(Screen::open(heading)?))
        }
    }

    /// Reports an event.
    pub(crate) fn note(&mut self, note: Note) -> io::Result<()> {
        match self {
            Output::Screen(screen) => {
                screen.note(note);
                Ok(())
            }
            Output::Plain(plain) => plain.note(&note),
        }
    }

    /// Reports the current state of the cluster.
    pub(crate) fn view(&mut self, view: &View) -> io::Result<()> {
        match self {
            Output::Screen(screen) => screen.draw(view),
            Output::Plain(plain) => plain.view(view),
        }
    }

    /// Ends the output with the final summary.
    pub(crate) fn close(self, view: &View, summary: &Summary) -> io::Result<()> {
        match self {
            Output::Screen(screen) => screen.close(view, summary),
            Output::Plain(plain) => plain.close(summary),
        }
    }
}
