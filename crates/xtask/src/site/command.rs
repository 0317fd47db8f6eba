//! `cargo xtask site`: builds the documentation site, and checks its links and commands. See this crate's README.md.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::Subcommand;
use tidings_harness::{Program, repository};

use super::{Book, dead_links, play, steps, write};

/// The page whose commands `play` runs.
const FIRST_STEPS: &str = "docs/getting-started.md";
/// rustdoc's own pages and source listings, whose links are not checked.
const RUSTDOCS_OWN: [&str; 3] = ["help.html", "settings.html", "src"];

/// Builds the documentation site, and checks the documentation.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write the site, and check every link in it.
    Build {
        /// The output directory.
        #[arg(long, value_name = "DIRECTORY", default_value = "target/site")]
        to: PathBuf,
    },
    /// Check every link in the API reference that 'cargo doc' has written.
    Reference {
        /// The directory that holds the API reference.
        #[arg(long, value_name = "DIRECTORY", default_value = "target/doc")]
        at: PathBuf,
    },
    /// Run the commands of docs/getting-started.md and check their output. This uses the ports that the page names.
    Play {
        /// The tidings binary; without it, cargo builds one.
        #[arg(long, value_name = "FILE")]
        program: Option<PathBuf>,
    },
}

/// Runs the command. Fails on a broken link, or on output that differs from its page.
pub fn run(command: Command) -> Result<()> {
    let root = repository();
    let book = Book::read(&root)?;
    match command {
        Command::Build { to } => {
            all_lead_somewhere(book.dead_links())?;
            write(&book, &root, &to)?;
            all_lead_somewhere(dead_links(&to, &[])?)?;
            writeln!(std::io::stdout(), "{} pages, from {}", book.pages().count(), to.join("index.html").display())?;
        }
        Command::Reference { at } => all_lead_somewhere(dead_links(&at, &RUSTDOCS_OWN)?)?,
        Command::Play { program } => {
            let program = program.map_or_else(Program::build, Program::at)?;
            let page = book.page(Path::new(FIRST_STEPS)).with_context(|| format!("there is no {FIRST_STEPS}"))?;
            play(&steps(page), &program).context(FIRST_STEPS)?;
        }
    }
    Ok(())
}

fn all_lead_somewhere(dead: Vec<String>) -> Result<()> {
    if dead.is_empty() {
        return Ok(());
    }
    bail!("{} links lead nowhere:\n{}", dead.len(), dead.join("\n"))
}
