//! Compares the agent's settings with a release's: the defaults, and the effect of each flag, variable and file entry.

use std::collections::BTreeMap;
use std::process::{self, Command, Stdio};
use std::{env, fmt, fs};

use anyhow::{Context, Result, ensure};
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

/// Lists the settings that `today` prints differently from `released`, given the same flag, variable or file.
pub(super) fn lost_settings(released: &Program, today: &Program) -> Result<Vec<String>> {
    let mut lost = Vec::new();
    let mut compare = |given: &Given<'_>, names: &[&String], then: &Settings| -> Result<bool> {
        let (now, before) = (parse(&print_config(today, given)?)?, lost.len());
        for old in names {
            let name = RENAMED.iter().find(|(name, _)| name == old).map_or(old.as_str(), |(_, new)| new);
            if now.get(name) != then.get(*old) {
                let [then, now] = [then.get(*old), now.get(name)].map(|it| it.map_or("gone".into(), Value::to_string));
                lost.push(format!("given {given}, the setting {name} was {then}, and is {now}"));
            }
        }
        Ok(lost.len() == before)
    };
    let defaults = parse(&print_config(released, &Given::Nothing)?)?;
    ensure!(defaults.len() > 40, "the released agent has only these settings: {defaults:?}");
    compare(&Given::Nothing, &defaults.keys().collect::<Vec<_>>(), &defaults)?;

    let mut untried = Vec::new();
    for flag in flags(released.path(), "agent")?.iter().filter(|flag| !NO_SETTINGS.contains(&flag.as_str())) {
        let Some(Sample { value, name, printed }) = sample_for(released, flag, &defaults)? else {
            untried.push(format!("{flag} takes none of {SAMPLES:?}; add a value to SAMPLES in {}", file!()));
            continue;
        };
        let then = parse(&printed)?;
        let changed: Vec<&String> = then.keys().filter(|name| then.get(*name) != defaults.get(*name)).collect();
        let variable = format!("TIDINGS_{}", name.replace('.', "_").to_uppercase());
        for given in [Given::Flag(format!("{flag}={value}")), Given::Variable(&variable, value), Given::File(&printed)]
        {
            // On a difference, check the release too: this test may be at fault, for example if a variable is not named
            // after its setting.
            if !compare(&given, &changed, &then)? && parse(&print_config(released, &given)?)? != then {
                untried.push(format!("the released agent does not take {given} as it takes {flag} either"));
            }
        }
    }
    lost.extend(untried);
    Ok(lost)
}

/// A non-default value that a flag accepts.
struct Sample {
    value: &'static str,
    /// The setting that the flag sets.
    name: String,
    /// The output of `--print-config` with the flag set to this value.
    printed: String,
}

fn sample_for(released: &Program, flag: &str, defaults: &Settings) -> Result<Option<Sample>> {
    for value in SAMPLES {
        let printed = print_config(released, &Given::Flag(format!("{flag}={value}")))?;
        // Keep only the table headers and the line that names the flag as its source.
        let lines = printed.lines().filter(|line| line.starts_with('[') || line.ends_with(&format!("# from {flag}")));
        let set = parse(&lines.collect::<Vec<_>>().join("\n"))?;
        if let Some((name, _)) = set.into_iter().find(|(name, value)| defaults.get(name) != Some(value)) {
            return Ok(Some(Sample { value, name, printed }));
        }
    }
    Ok(None)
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
