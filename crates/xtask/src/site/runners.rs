//! Checks that every command in the documentation is run by a test or a CI step, or has a reason not to be.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use super::book::Book;
use super::markdown::{Found, Page};

/// A line of code counts as a command if it starts with one of these programs.
const PROGRAMS: [&str; 22] = [
    "cargo",
    "celery",
    "curl",
    "dig",
    "docker",
    "flask",
    "for",
    "gunicorn",
    "hypercorn",
    "install",
    "kubectl",
    "openssl",
    "orders-instance",
    "pip",
    "python",
    "rustup",
    "sudo",
    "systemctl",
    "tidings",
    "tidings-sim",
    "useradd",
    "uvicorn",
];

/// The table of command prefixes that have a runner or an exemption.
#[derive(Debug)]
pub struct Runners {
    rows: Vec<String>,
}

impl Runners {
    /// Parses a table with lines of the form `PREFIX | RUNNER`, where `#` starts a comment. A runner is `ci STEP` for a
    /// step of `.ci/run`, `test FILE` with a path relative to `root`, or `nothing: REASON`. Fails at the first invalid
    /// line.
    pub fn read(table: &str, root: &Path) -> Result<Runners> {
        let files = fs::read_dir(root.join(".ci/steps")).context("cannot read .ci/steps")?;
        let steps = files.map(|file| fs::read_to_string(file?.path())).collect::<Result<String, _>>()?;
        let mut rows = Vec::new();
        for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (beginning, runner) = line.split_once(" | ").with_context(|| format!("no ' | ' in {line:?}"))?;
            match runner.split_once(' ') {
                Some(("ci", step)) => {
                    ensure!(steps.contains(&format!("\nstep_{step}() ")), "{line:?}: .ci/run has no step {step}");
                }
                Some(("test", file)) => ensure!(root.join(file).is_file(), "{line:?}: there is no {file}"),
                Some(("nothing:", _)) => {}
                _ => bail!("{line:?}: the runner is neither 'ci STEP', 'test FILE' nor 'nothing: REASON'"),
            }
            rows.push(beginning.trim_end().to_owned());
        }
        Ok(Runners { rows })
    }

    /// Returns each command that matches no row, as `PAGE:LINE: COMMAND`, and each row that matches no command.
    #[must_use]
    pub fn missing(&self, book: &Book) -> Vec<String> {
        let mut used = BTreeSet::new();
        let mut missing = Vec::new();
        for (path, page) in book.pages() {
            for command in commands(page) {
                let rows = self.rows.iter().filter(|row| command.text.starts_with(row.as_str()));
                match rows.max_by_key(|row| row.len()) {
                    Some(row) => _ = used.insert(row),
                    None => missing.push(format!("{}:{}: {}", path.display(), command.line, command.text)),
                }
            }
        }
        let idle = self.rows.iter().filter(|row| !used.contains(row));
        missing.extend(idle.map(|row| format!("no page has a command that begins with {row:?}")));
        missing
    }
}

/// Returns a page's commands, except those that [`play`](super::play()) runs.
pub(super) fn commands(page: &Page) -> impl Iterator<Item = Found> {
    let shell = page.code.iter().filter(|(language, _)| matches!(language.as_str(), "" | "sh"));
    let lines = shell.flat_map(|(_, block)| {
        let text = block.text.replace("\\\n", "");
        let lines: Vec<_> = text.lines().map(|line| without_prefix(line).to_owned()).collect();
        lines.into_iter().map(|text| Found { text, line: block.line })
    });
    let inline = page.inline.iter().filter(|code| code.text.starts_with("cargo ")).cloned();
    lines.chain(inline).filter(|line| is_command(&line.text))
}

/// Removes a prompt, and the parenthesis that opens a subshell.
fn without_prefix(line: &str) -> &str {
    line.trim_start_matches("$ ").trim().trim_start_matches('(')
}

fn is_command(line: &str) -> bool {
    let (program, rest) = line.split_once(' ').unwrap_or((line, "-"));
    PROGRAMS.contains(&program) && !rest.starts_with([' ', '='])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::play::PLAYED;

    #[test]
    fn shell_commands_are_distinguished_from_other_code() {
        let source = format!(
            "Run `cargo test -p a`, and see `tidings`.\n\n    $ tidings members\n    tidings = {{ path = \"x\" }}\n    one\n\n\
             ```sh\ncargo build \\\n    --release\n(curl a || exit)\n```\n\n```{PLAYED}\n$ tidings keys\n```\n"
        );
        let found: Vec<_> = commands(&Page::new(&source)).map(|command| command.text).collect();
        assert_eq!(found, ["tidings members", "cargo build     --release", "curl a || exit)", "cargo test -p a"]);
    }
}
