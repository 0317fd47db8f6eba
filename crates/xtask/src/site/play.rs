//! Runs a page's commands in one shell, and compares their output with the page.

use std::env;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tidings_harness::{Attempt, Program, STATE_DIRECTORY, Wait, repository};

use super::markdown::{Found, Page};

/// The language tag of the code blocks whose commands are run.
pub(crate) const PLAYED: &str = "console";
/// How a command is retried until its output matches the page.
const WAIT: Wait = Wait { timeout: Duration::from_secs(60), interval: Duration::from_millis(500) };
/// The marker that the shell prints after each command.
const DONE: &str = "-- done --";

/// A command from a page, with its expected output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The command and its line number.
    pub command: Found,
    /// The expected output. It is empty, and not checked, if the page shows none.
    pub output: Vec<String>,
}

/// Extracts a page's steps: the lines of `console` blocks that begin with `$ `, each with the output below it.
#[must_use]
pub fn steps(page: &Page) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for (_, block) in page.code.iter().filter(|(language, _)| language == PLAYED) {
        for (line, text) in (block.line + 1..).zip(block.text.lines()) {
            match (text.strip_prefix("$ "), steps.last_mut()) {
                (Some(command), _) => {
                    steps.push(Step { command: Found { text: command.into(), line }, output: Vec::new() });
                }
                (None, Some(step)) => step.output.push(text.into()),
                (None, None) => {}
            }
        }
    }
    steps
}

/// Runs the steps in order in a temporary folder, with `program` as `tidings`. Each command is retried until its output
/// matches the page, ignoring durations and run ids. All background jobs are killed at the end.
///
/// Then it runs them again, since the agents remember the first time. An error names the command and its last output.
pub fn play(steps: &[Step], program: &Program) -> Result<()> {
    let (folder, state) = (tempfile::tempdir()?, tempfile::tempdir()?);
    play_in(steps, program, folder.path(), state.path())?;
    play_in(steps, program, folder.path(), state.path()).context("the second time in the same home")?;
    all_are_ignored(folder.path())
}

fn play_in(steps: &[Step], program: &Program, folder: &Path, state: &Path) -> Result<()> {
    let mut path = program.path().parent().unwrap_or(Path::new("/")).as_os_str().to_owned();
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_default());
    // Cargo has set these for this program. The build script of ring watches them, so the page's `cargo run` would compile
    // all that depends on it again, and so would the next build.
    let describes_xtask = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    let mut shell = Command::new("bash")
        .env_clear()
        .envs(env::vars_os().filter(|(name, _)| !name.to_str().is_some_and(describes_xtask)))
        .env("PATH", path)
        .env("CHECKOUT", repository())
        .env("XDG_STATE_HOME", state)
        .env_remove(STATE_DIRECTORY)
        .current_dir(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start bash")?;
    let mut input = shell.stdin.take().context("bash has no input")?;
    let mut output = BufReader::new(shell.stdout.take().context("bash has no output")?).lines();
    // Enable job control, as in a terminal. When its input closes, the shell exits and kills its jobs.
    // First, agents that are leaving get 10 s to store their state, as they do when a reader types.
    let await_jobs = r#"for _ in $(seq 100); do [ -z "$(jobs -rp)" ] || sleep 0.1; done"#;
    writeln!(input, "exec 2>&1; set -m; trap '{await_jobs}; kill -9 $(jobs -p) 2>/dev/null' EXIT")?;
    // Run cargo in the checkout, as a reader would.
    writeln!(input, r#"cargo() {{ (cd "$CHECKOUT" && command cargo "$@" </dev/null); }}"#)?;

    let mut run = |command: &str| -> Result<Vec<String>> {
        writeln!(input, "{command}\nprintf '\\n%s\\n' '{DONE}'")?;
        let mut shown = Vec::new();
        loop {
            match output.next().context("bash has ended")?? {
                line if line == DONE => return Ok(shown),
                line if line.is_empty() => {}
                line => shown.push(line),
            }
        }
    };
    let played = steps.iter().try_for_each(|step| {
        writeln!(std::io::stdout(), "$ {}", step.command.text)?;
        let Found { line, text } = &step.command;
        WAIT.poll(|| {
            let shown = run(text)?;
            Ok(Attempt::done_if(step.output.is_empty() || alike(&step.output, &shown), || {
                format!("line {line}: {text:?} does not match the page; it printed:\n{}", shown.join("\n"))
            }))
        })
    });
    drop(input);
    shell.wait()?;
    played
}

/// Fails if `folder` holds a file that the repository's `.gitignore` does not cover.
fn all_are_ignored(folder: &Path) -> Result<()> {
    for file in folder.read_dir()? {
        let name = file?.file_name();
        if !Command::new("git").args(["check-ignore", "-q"]).arg(&name).current_dir(repository()).status()?.success() {
            bail!("the commands leave {} behind; add it to .gitignore", name.display());
        }
    }
    Ok(())
}

fn alike(page: &[String], shown: &[String]) -> bool {
    let words = |lines: &[String]| -> Vec<Vec<String>> {
        lines
            .iter()
            .map(|line| line.split_whitespace().filter(|word| !varies(word)).map(str::to_owned).collect())
            .collect()
    };
    words(page) == words(shown)
}

/// Returns whether a word varies between runs: a duration such as `4s`, or a run id such as `90da541`.
fn varies(word: &str) -> bool {
    let word = word.trim_end_matches([')', ':']);
    let is_time = word.strip_suffix(['s', 'm', 'h']).is_some_and(|count| count.parse::<u32>().is_ok());
    is_time || word.len() == 7 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn console_blocks_parse_into_commands_and_expected_output() {
        let page = Page::new("```console\n$ one\n$ two\nNODE 4s 90da541\n```\n\n```sh\n$ three\n```\n");
        let [one, two] = &steps(&page)[..] else { panic!("{:?}", steps(&page)) };
        assert_eq!((one.command.line, one.output.len()), (2, 0));
        assert_eq!((two.command.text.as_str(), two.command.line), ("two", 3));
        assert!(alike(&two.output, &["NODE  1m 3s  fdfccdc".into()]));
        assert!(!alike(&two.output, &["NODES  3s  fdfccdc".into()]));
    }
}
