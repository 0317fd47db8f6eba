//! Runs the commands that a page shows with their output, in one shell, as a reader would.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use anyhow::{Context, Result, bail};
use tidings_harness::{Program, repository};

use super::markdown::{Found, Page};

/// The language of blocks whose commands are run.
pub(crate) const PLAYED: &str = "console";
/// How long a cluster may take until a command shows what the page shows.
const PATIENCE: Duration = Duration::from_secs(60);
/// Between two tries.
const PAUSE: Duration = Duration::from_millis(500);
/// What the shell says when a command is done.
const DONE: &str = "-- done --";

/// A command of a page, and what the page shows below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The command, and its line.
    pub command: Found,
    /// Its output; empty where the page shows none.
    pub output: Vec<String>,
}

/// The steps of a page: in its blocks of the language `console`, lines that begin with `$ `.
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

/// Runs the steps one after the other in a folder of their own, with `program` as `tidings`. A command is repeated until it
/// shows what the page does; times, and the numbers of runs, may differ. All that it started is killed in the end.
///
/// The error names the command, and what it showed last.
pub fn play(steps: &[Step], program: &Program) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let mut path = program.path().parent().unwrap_or(Path::new("/")).as_os_str().to_owned();
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_default());
    let mut shell = Command::new("bash")
        .env("PATH", path)
        .env("CHECKOUT", repository())
        .current_dir(folder.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("cannot start bash")?;
    let mut input = shell.stdin.take().context("bash has no input")?;
    let mut output = BufReader::new(shell.stdout.take().context("bash has no output")?).lines();
    // With jobs, as in a terminal. The end of its input ends the shell, and all that it started.
    writeln!(input, "exec 2>&1; set -m; trap 'kill -9 $(jobs -p) 2>/dev/null' EXIT")?;
    // A reader works in the checkout.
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
        let end = Instant::now() + PATIENCE;
        loop {
            let shown = run(&step.command.text)?;
            if step.output.is_empty() || alike(&step.output, &shown) {
                return Ok(());
            }
            if Instant::now() > end {
                let (line, shown) = (step.command.line, shown.join("\n"));
                bail!("line {line}: {:?} does not show what the page shows, but:\n{shown}", step.command.text);
            }
            thread::sleep(PAUSE);
        }
    });
    drop(input);
    shell.wait()?;
    played?;
    all_are_ignored(folder.path())
}

/// Fails if git would offer to commit one of the files in `folder`, were they in the checkout.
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

/// Whether a word is a time, as `4s`, or the number of a run, as `90da541`.
fn varies(word: &str) -> bool {
    let is_time = word.strip_suffix(['s', 'm', 'h']).is_some_and(|count| count.parse::<u32>().is_ok());
    is_time || word.len() == 7 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_steps() {
        let page = Page::new("```console\n$ one\n$ two\nNODE 4s 90da541\n```\n\n```sh\n$ three\n```\n".into());
        let [one, two] = &steps(&page)[..] else { panic!("{:?}", steps(&page)) };
        assert_eq!((one.command.line, one.output.len()), (2, 0));
        assert_eq!((two.command.text.as_str(), two.command.line), ("two", 3));
        assert!(alike(&two.output, &["NODE  1m 3s  fdfccdc".into()]));
        assert!(!alike(&two.output, &["NODES  3s  fdfccdc".into()]));
    }
}
