//! Output for terminals: a table that is redrawn in place.

use std::io::{self, Stdout, Write, stdout};

use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::style::{Attribute, Color, Print, SetAttribute, SetForegroundColor};
use crossterm::terminal::{
    self, BeginSynchronizedUpdate, Clear, ClearType, EndSynchronizedUpdate, EnterAlternateScreen, LeaveAlternateScreen,
};
use crossterm::{execute, queue};

use super::note::Note;
use super::table::{self, Heading, Line, Tint};
use super::tally::Summary;
use super::view::View;

/// Number of recent notes kept for the area below the table. It exceeds the height of a typical screen.
const NOTES_KEPT: usize = 200;
/// Number of lines, besides the member rows, that remain on the terminal after the demo.
const NOTES_LEFT: usize = 16;
const USUAL_SIZE: (u16, u16) = (80, 24);

/// Draws on the terminal's alternate screen. Dropping it restores the previous content and the cursor.
pub(crate) struct Screen {
    out: Stdout,
    heading: Heading,
    notes: Vec<String>,
}

impl Screen {
    pub(crate) fn open(heading: Heading) -> io::Result<Screen> {
        let mut screen = Screen { out: stdout(), heading, notes: Vec::new() };
        execute!(screen.out, EnterAlternateScreen, Hide)?;
        Ok(screen)
    }

    pub(crate) fn note(&mut self, note: Note) {
        let Some(sentence) = note.sentence else { return };
        if self.notes.len() >= NOTES_KEPT {
            self.notes.remove(0);
        }
        self.notes.push(format!("{:>6.1}s  {sentence}", note.at.as_secs_f64()));
    }

    pub(crate) fn draw(&mut self, view: &View) -> io::Result<()> {
        // Query the size for every frame, because the window may have been resized.
        let (width, height) = size();
        let lines = table::render(view, &self.heading, &self.notes, width.into(), height.into());
        queue!(self.out, BeginSynchronizedUpdate)?;
        for (y, line) in (0..).zip(&lines) {
            queue!(self.out, MoveTo(0, y))?;
            print(&mut self.out, line)?;
            queue!(self.out, Clear(ClearType::UntilNewLine))?;
        }
        if lines.len() < usize::from(height) {
            queue!(
                self.out,
                MoveTo(0, u16::try_from(lines.len()).unwrap_or(height)),
                Clear(ClearType::FromCursorDown)
            )?;
        }
        execute!(self.out, EndSynchronizedUpdate)
    }

    /// Restores the terminal, then prints the final table and summary.
    pub(crate) fn close(self, view: &View, summary: &Summary) -> io::Result<()> {
        let (width, _) = size();
        let height = view.rows.len() + NOTES_LEFT;
        let lines = table::render(view, &self.heading, &self.notes, width.into(), height);
        drop(self);
        let mut out = stdout();
        for line in &lines {
            print(&mut out, line)?;
            queue!(out, Print("\n"))?;
        }
        writeln!(out, "\n{}", closing_word(summary))
    }
}

/// Returns the terminal's width and height. Falls back to 80x24, as for a serial console that reports zero.
fn size() -> (u16, u16) {
    terminal::size().ok().filter(|(columns, lines)| *columns > 0 && *lines > 0).unwrap_or(USUAL_SIZE)
}

impl Drop for Screen {
    fn drop(&mut self) {
        // Ignore errors, because the terminal may be closed.
        let _ = execute!(self.out, Show, LeaveAlternateScreen);
    }
}

fn print(out: &mut Stdout, line: &Line) -> io::Result<()> {
    match line.tint {
        Tint::Plain => (),
        Tint::Title => queue!(out, SetAttribute(Attribute::Bold))?,
        Tint::Faint => queue!(out, SetAttribute(Attribute::Dim))?,
        Tint::Good => queue!(out, SetForegroundColor(Color::DarkGreen))?,
        Tint::Bad => queue!(out, SetForegroundColor(Color::DarkRed))?,
    }
    // `Attribute::Reset` also resets the colour.
    queue!(out, Print(&line.text), SetAttribute(Attribute::Reset))
}

fn closing_word(summary: &Summary) -> String {
    let Summary { elapsed, nodes, formed_after, live, deaths, rejoins, converged } = summary;
    let formed = match formed_after {
        Some(after) => format!("the cluster formed in {:.1}s", after.as_secs_f64()),
        None => "the cluster did not form".to_string(),
    };
    let converged = if *converged { "every node holds the same key-values" } else { "the key-values still differ" };
    format!(
        "after {:.1}s: {live} of {nodes} members live; {formed}\ndeaths seen: {deaths}; rejoins seen: {rejoins}; {converged}",
        elapsed.as_secs_f64()
    )
}
