//! Compares the agent's settings with a release's: the defaults, and the effect of each flag, variable and file entry.

use std::collections::BTreeMap;
use std::process::{self, Command, Stdio};
use std::{env, fmt, fs};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use tidings_harness::Program;
use toml::{Table, Value};

use super::help::flags;

/// Settings that `--print-config` now shows under another name, as pairs of the released name and the new one.
const RENAMED: [(&str, &str); 0] = [];

/// Flags of the agent that are not settings.
const NO_SETTINGS: [&str; 4] = ["--config", "--config-dir", "--print-config", "--help"];

/// Sample values, of which every setting accepts at least one.
const SAMPLES: [&str; 12] = [
    "7",
    "7s",
    "true",
    "false",
    "tcp",
    "127.0.0.1:7010",
    "127.0.0.1/32",
    "role=web",
    "tidings",
    "json",
    "wan",
    "{ k = { value = 'v', tcp = '127.0.0.1:7010' } }",
];

/// Settings by their names, as in `http.listen`.
type Settings = BTreeMap<String, Value>;

/// One way to give settings to an agent.
enum Given<'a> {
    Nothing,
    Flag(String),
    Variable(&'a str, &'a str),
    File(&'a str),
}

impl fmt::Display for Given<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Given::Nothing => f.write_str("nothing"),
            Given::Flag(flag) => f.write_str(flag),
            Given::Variable(name, value) => write!(f, "{name}={value}"),
            Given::File(_) => f.write_str("a file"),
        }
    }
}

/// The settings of an agent, and what each flag does to them.
#[derive(Deserialize, PartialEq, Serialize)]
pub(super) struct Accepted {
    defaults: Settings,
    flags: BTreeMap<String, Sample>,
}

/// A non-default value that a flag accepts.
#[derive(Deserialize, PartialEq, Serialize)]
struct Sample {
    value: String,
    /// The setting that the flag sets.
    name: String,
    /// The settings that then differ from the defaults.
    changed: Settings,
}

/// Tries each flag of the `released` agent.
pub(super) fn observe(released: &Program) -> Result<Accepted> {
    let defaults = parse(&print_config(released, &Given::Nothing)?)?;
    ensure!(defaults.len() > 40, "the released agent has only these settings: {defaults:?}");

    let mut samples = BTreeMap::new();
    for flag in flags(released.path(), "agent")?.into_iter().filter(|flag| !NO_SETTINGS.contains(&flag.as_str())) {
        let sample = sample_for(released, &flag, &defaults)?;
        samples.insert(flag, sample);
    }
    Ok(Accepted { defaults, flags: samples })
}

/// Lists the settings that `today` prints differently from `released`, given the same flag, variable or file.
pub(super) fn lost_settings(released: &Accepted, today: &Program) -> Result<Vec<String>> {
    let mut lost = Vec::new();
    let mut compare = |given: Given<'_>, expected: &Settings| -> Result<()> {
        let now = parse(&print_config(today, &given)?)?;
        for (old, then) in expected {
            let name = RENAMED.iter().find(|(name, _)| name == old).map_or(old.as_str(), |(_, new)| new);
            if now.get(name) != Some(then) {
                let now = now.get(name).map_or("gone".into(), Value::to_string);
                lost.push(format!("given {given}, the setting {name} was {then}, and is {now}"));
            }
        }
        Ok(())
    };
    compare(Given::Nothing, &released.defaults)?;

    for (flag, Sample { value, name, changed }) in &released.flags {
        let variable = format!("TIDINGS_{}", name.replace('.', "_").to_uppercase());
        let mut all = released.defaults.clone();
        all.extend(changed.clone());
        let file = String::from_iter(all.iter().map(|(name, value)| format!("{name} = {value}\n")));

        compare(Given::Flag(format!("{flag}={value}")), changed)?;
        compare(Given::Variable(&variable, value), changed)?;
        compare(Given::File(&file), changed)?;
    }
    Ok(lost)
}

fn sample_for(released: &Program, flag: &str, defaults: &Settings) -> Result<Sample> {
    for value in SAMPLES {
        let printed = print_config(released, &Given::Flag(format!("{flag}={value}")))?;
        // Keep only the table headers and the line that names the flag as its source.
        let lines = printed.lines().filter(|line| line.starts_with('[') || line.ends_with(&format!("# from {flag}")));
        let set = parse(&lines.collect::<Vec<_>>().join("\n"))?;
        if let Some((name, _)) = set.into_iter().find(|(name, value)| defaults.get(name) != Some(value)) {
            let mut changed = parse(&printed)?;
            changed.retain(|name, value| defaults.get(name) != Some(value));
            return Ok(Sample { value: value.to_owned(), name, changed });
        }
    }
    bail!("{flag} takes none of {SAMPLES:?}; add a value to SAMPLES in {}", file!())
}

/// Returns the output of `agent --print-config`. The exit code is ignored, since settings are printed even if no agent
/// could start with them.
fn print_config(program: &Program, given: &Given<'_>) -> Result<String> {
    let file = env::temp_dir().join(format!("tidings-released-{}.toml", process::id()));
    let mut command = Command::new(program.path());
    command.args(["agent", "--print-config"]).env_clear().stdin(Stdio::null());
    match given {
        Given::Nothing => &mut command,
        Given::Flag(flag) => command.arg(flag),
        Given::Variable(name, value) => command.env(name, value),
        Given::File(text) => {
            fs::write(&file, text)?;
            command.arg("--config").arg(&file)
        }
    };
    let output = command.output().with_context(|| format!("cannot run {}", program.path().display()));
    let _ = fs::remove_file(file);
    Ok(String::from_utf8(output?.stdout)?)
}

fn parse(printed: &str) -> Result<Settings> {
    fn add(place: &str, table: Table, settings: &mut Settings) {
        for (key, value) in table {
            let name = format!("{place}{key}");
            match value {
                Value::Table(table) if name != "key_values" && name != "checks" => {
                    add(&format!("{name}."), table, settings)
                }
                value => _ = settings.insert(name, value),
            }
        }
    }
    let mut settings = Settings::new();
    add("", printed.parse()?, &mut settings);
    Ok(settings)
}
