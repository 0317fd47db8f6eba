//! `cargo xtask site` makes the documentation's site, and checks what readers do with the documentation. See this crate's README.md.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::Subcommand;
use tidings_harness::{Program, repository};

use super::{Book, dead_links, play, steps, write};

/// The page whose commands are run.
const FIRST_STEPS: &str = "docs/getting-started.md";
/// What rustdoc writes beside the documentation.
const RUSTDOCS_OWN: [&str; 3] = ["help.html", "settings.html", "src"];

/// Makes the documentation's site, and checks the documentation.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write the site, and check every link in it.
    Build {
        /// Where to write it.
        #[arg(long, value_name = "DIRECTORY", default_value = "target/site")]
        to: PathBuf,
    },
    /// Check every link in the API reference that 'cargo doc' has written.
    Reference {
        /// Where it is.
        #[arg(long, value_name = "DIRECTORY", default_value = "target/doc")]
        at: PathBuf,
    },
    /// Run the commands of docs/getting-started.md, and compare what they print. It uses the ports that the page names.
    Play {
        /// The tidings binary; without it, cargo builds one.
        #[arg(long, value_name = "FILE")]
        program: Option<PathBuf>,
    },
}

/// Runs the command. Fails on a dead link, or a command that does not print what its page shows.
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
