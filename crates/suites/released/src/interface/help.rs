//! Checks that a program still accepts everything that a released version's `--help` lists.

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

/// A flag that no program has. A program that complains about it has accepted the arguments before it.
const UNKNOWN: &str = "--no-such-flag";

/// Reads the help of each command of `program`.
pub(super) fn observe(program: &Path) -> Result<Vec<Shown>> {
    let commands = commands(&whole_help(program, &[])?);
    ensure!(commands.len() > 1, "there is no command in the help");
    Ok(commands)
}

/// Lists the commands, flags, arguments, choices and defaults in the help of `released` that `program` no longer has.
/// Each flag is tried, so flags hidden from the help of `program` count as present.
pub(super) fn lost_from_help(released: &[Shown], program: &Path) -> Result<Vec<String>> {
    let mut lost = Vec::new();
    for command in released {
        let words = Vec::from_iter(command.words.iter().map(String::as_str));
        let now = run(program, &[&words[..], &["--help"]].concat())?;
        let now = commands(&now).into_iter().next();
        for entry in &command.entries {
            let default =
                now.iter().flat_map(|now| &now.entries).find(|it| it.name == entry.name).map(|it| &it.default);
            if default.is_some_and(|default| *default != entry.default) {
                lost.push(format!("{}: {} of {:?}", words.join(" "), entry.name, entry.default));
            }
            for flag in entry.tries() {
                let said = run(program, &[&words[..], &[&flag, UNKNOWN]].concat())?;
                let is_taken = said.contains(UNKNOWN) || entry.choices.is_empty() && said.contains("invalid value");
                if !is_taken {
                    lost.push(format!("{} {flag}: {said}", words.join(" ")));
                }
            }
        }
        let arguments: Vec<&str> = command.entries.iter().filter_map(Entry::argument).collect();
        let said = run(program, &[&words[..], &arguments, &[UNKNOWN]].concat())?;
        if !said.contains(UNKNOWN) {
            lost.push(format!("{} {}: {said}", words.join(" "), arguments.join(" ")));
        }
    }
    Ok(lost)
}

/// The help of a command, followed by that of its subcommands.
fn whole_help(program: &Path, words: &[&str]) -> Result<String> {
    let own = run(program, &[words, &["--help"]].concat())?;
    let mut help = own.clone();
    for name in subcommands(&own) {
        help += &whole_help(program, &[words, &[name]].concat())?;
    }
    Ok(help)
}

/// Returns the subcommands that `help` lists, under `Commands:` or under several headings such as `Agent commands:`.
fn subcommands(help: &str) -> Vec<&str> {
    let is_heading = |line: &str| line == "Commands:" || !line.starts_with(' ') && line.ends_with(" commands:");

    let mut names = Vec::new();
    let mut lines = help.lines();
    while lines.any(is_heading) {
        let listed = lines.by_ref().take_while(|line| !line.is_empty());
        names.extend(listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()));
    }

    names.retain(|name| !matches!(*name, "" | "help"));
    names
}

/// Returns the long flags that the help of `command` lists.
pub(super) fn flags(program: &Path, command: &str) -> Result<Vec<String>> {
    let help = run(program, &[command, "--help"])?;
    let entries = commands(&help).into_iter().flat_map(|command| command.entries);
    Ok(entries.filter(|it| it.name.starts_with("--")).map(|it| it.name).collect())
}

/// A command, and what its help lists.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct Shown {
    /// The subcommand's words, without the program name.
    words: Vec<String>,
    entries: Vec<Entry>,
}

/// A flag or an argument.
#[derive(Debug, Default, Deserialize, PartialEq, Serialize)]
struct Entry {
    /// The `--flag`, or an argument's placeholder.
    name: String,
    needs_value: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    choices: Vec<String>,
    default: Option<String>,
}

impl Entry {
    /// Returns the arguments with which to try this flag: one for each of its choices.
    fn tries(&self) -> Vec<String> {
        match self.name.as_str() {
            "--help" | "--version" => Vec::new(),
            name if !name.starts_with("--") => Vec::new(),
            name if !self.needs_value => vec![name.to_string()],
            name if self.choices.is_empty() => vec![format!("{name}=x")],
            name => self.choices.iter().map(|choice| format!("{name}={choice}")).collect(),
        }
    }

    /// Returns a sample value for this positional argument, or `None` for a flag.
    fn argument(&self) -> Option<&str> {
        match self.name.as_str() {
            name if name.starts_with("--") => None,
            // It follows `--`, after which no flag is unknown.
            "COMMAND" => None,
            "KEY=VALUE" => Some("a=b"),
            "HOST:PORT" => Some("a:1"),
            _ => Some(self.choices.first().map_or("x", String::as_str)),
        }
    }
}

fn commands(help: &str) -> Vec<Shown> {
    let mut commands: Vec<Shown> = Vec::new();
    for line in help.lines().map(str::trim) {
        if let Some(usage) = line.strip_prefix("Usage: ") {
            let words = usage.split(' ').skip(1).take_while(|word| !word.starts_with(['[', '<']));
            commands.push(Shown { words: words.map(str::to_owned).collect(), entries: Vec::new() });
            continue;
        }
        let Some(command) = commands.last_mut() else { continue };
        command.entries.extend(entry(line));
        let Some(entry) = command.entries.last_mut() else { continue };
        if let Some(choices) = bracketed(line, "[possible values: ") {
            entry.choices = choices.split(", ").map(str::to_owned).collect();
        }
        if let Some((choice, _)) = line.strip_prefix("- ").and_then(|line| line.split_once(':')) {
            entry.choices.push(choice.to_owned());
        }
        entry.default = entry.default.take().or(bracketed(line, "[default: ").map(str::to_owned));
    }
    commands
}

/// The flag or argument that a line of the help introduces.
fn entry(line: &str) -> Option<Entry> {
    let line = line.strip_prefix("-h, ").or_else(|| line.strip_prefix("-V, ")).unwrap_or(line);
    let is_flag = line.starts_with("--");
    if !is_flag && !line.starts_with(['<', '[']) || line.starts_with("[default") || line.starts_with("[possible") {
        return None;
    }
    let placeholder = line.split_once('<').and_then(|(_, rest)| rest.split_once('>')).map(|(inner, _)| inner);
    if !is_flag {
        let name = line.trim_start_matches(['<', '[']).split(['>', ']']).next()?;
        return name
            .chars()
            .all(|c| c.is_ascii_uppercase() || "=:_".contains(c))
            .then(|| Entry { name: name.to_owned(), ..Entry::default() });
    }
    let name = line.split([' ', '[']).next()?;
    let needs_value = line[name.len()..].starts_with(" <");
    let mut choices = Vec::new();
    if let Some(alternatives) = placeholder.filter(|inner| inner.contains('|')) {
        // In `HOST:PORT|auto`, only `auto` is to be typed as it stands.
        let literal = alternatives.split('|').filter(|choice| !choice.starts_with(char::is_uppercase));
        choices.extend(literal.map(str::to_owned));
    }
    Some(Entry { name: name.to_owned(), needs_value, choices, default: None })
}

fn bracketed<'a>(line: &'a str, start: &str) -> Option<&'a str> {
    line.split_once(start)?.1.split(']').next()
}

/// Runs `program` and returns its standard output followed by its standard error.
fn run(program: &Path, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new(program);
    // A wrapped help would split a default, or a list of choices.
    command.args(arguments).env("COLUMNS", "10000").stdin(Stdio::null());
    let output = command.output().with_context(|| format!("cannot run {}", program.display()))?;
    let mut said = String::from_utf8_lossy(&output.stdout).into_owned();
    let _ = write!(said, "{}", String::from_utf8_lossy(&output.stderr));
    Ok(said)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subcommands_are_found_in_flat_and_grouped_help() {
        let flat = "Commands:\n  agent  Run\n  get    Print\n         a value\n  help   Help\n";
        let grouped = "Agent commands:\n  agent  Run\n\nOther commands:\n  get    Print\n  help   Help\n";

        for list in [flat, grouped] {
            let help =
                format!("Usage: tidings <COMMAND>\n\n{list}\nOptions:\n  -h  Help\n\nExample:\n  tidings get a\n");
            assert_eq!(subcommands(&help), ["agent", "get"], "{help}");
        }
    }
}
