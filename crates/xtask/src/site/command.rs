//! `cargo xtask site`: checks the documentation's links, commands and code. See this crate's README.md.

use std::env;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use clap::Subcommand;
use tidings_harness::Program;

use super::{Book, check, play, reference, steps};

/// The page whose commands `play` runs.
const FIRST_STEPS: &str = "docs/getting-started.md";
/// rustdoc's own pages and source listings, whose links are not checked.
const RUSTDOCS_OWN: [&str; 3] = ["help.html", "settings.html", "src"];

/// Checks the documentation.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Check the pages' links and anchors, and that a test or a step covers each command and each block of Rust.
    Check,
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

/// Runs the command on the checkout that contains the working directory. Fails if it finds a fault.
pub fn run(command: Command) -> Result<()> {
    let here = env::current_dir()?;
    let root = here.ancestors().find(|folder| folder.join(check::COMMANDS).is_file());
    let root = root.with_context(|| format!("{} is not in a checkout of tidings; run this in one", here.display()))?;
    let book = Book::read(root)?;
    match command {
        Command::Check => {
            let (commands, rust) = (check::commands(&book, root)?, check::rust(&book, root)?);
            fail_on(&[book.dead_links(), commands, rust].concat())?;
            writeln!(std::io::stdout(), "checked {} pages in {}", book.pages().count(), root.display())?;
        }
        Command::Reference { at } => fail_on(&reference::dead_links(&at, &RUSTDOCS_OWN)?)?,
        Command::Play { program } => {
            let program = program.map_or_else(Program::build, Program::at)?;
            let page = book.page(Path::new(FIRST_STEPS)).with_context(|| format!("there is no {FIRST_STEPS}"))?;
            play(&steps(page), &program).context(FIRST_STEPS)?;
        }
    }
    Ok(())
}

fn fail_on(faults: &[String]) -> Result<()> {
    ensure!(faults.is_empty(), "the documentation has these faults:\n{}", faults.join("\n"));
    Ok(())
}
