//! The agent's settings: their defaults, and what each flag, variable and line of a file sets.

use std::collections::BTreeMap;
use std::process::{self, Command, Stdio};
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};
use tidings_harness::Program;
use toml::{Table, Value};

use super::help::flags;

/// Settings that print-config shows under another name now: the released one, and the new one.
const RENAMED: [(&str, &str); 0] = [];

/// Flags of the agent that are no settings.
const NO_SETTINGS: [&str; 3] = ["--config", "--print-config", "--help"];

/// Each setting takes one of these.
const SAMPLES: [&str; 8] = ["7", "7s", "true", "127.0.0.1:7010", "127.0.0.1/32", "role=web", "tidings", "json"];

/// Settings by their names, as in `http.listen`.
type Settings = BTreeMap<String, Value>;

/// One way to give settings to an agent.
#[derive(Debug)]
enum Given<'a> {
    Nothing,
    Flag(String),
    Variable(&'a str, &'a str),
    File(&'a str),
}

/// The settings that `today` prints otherwise than `released`, for the same flag, variable or file.
pub(super) fn lost_settings(released: &Program, today: &Program) -> Result<Vec<String>> {
    let mut lost = Vec::new();
    let mut compare = |given: Given<'_>, names: &[&String], then: &Settings| -> Result<()> {
        let now = parse(&print_config(today, &given)?)?;
        for old in names {
            let name = RENAMED.iter().find(|(name, _)| name == old).map_or(old.as_str(), |(_, new)| new);
            if now.get(name) != then.get(*old) {
                let [then, now] = [then.get(*old), now.get(name)].map(|it| it.map_or("gone".into(), Value::to_string));
                let given = if let Given::File(_) = given { "a file".to_owned() } else { format!("{given:?}") };
                lost.push(format!("given {given}, the setting {name} was {then}, and is {now}"));
            }
        }
        Ok(())
    };
    let defaults = parse(&print_config(released, &Given::Nothing)?)?;
    ensure!(defaults.len() > 40, "the released agent has only these settings: {defaults:?}");
    compare(Given::Nothing, &defaults.keys().collect::<Vec<_>>(), &defaults)?;

    for flag in flags(released.path(), "agent")?.iter().filter(|flag| !NO_SETTINGS.contains(&flag.as_str())) {
        let (sample, printed) = sample_for(released, flag)?;
        let then = parse(&printed)?;
        let changed: Vec<&String> = then.keys().filter(|name| then.get(*name) != defaults.get(*name)).collect();
        let name = changed.first().with_context(|| format!("{flag}={sample} changes no setting"))?;
        let variable = format!("TIDINGS_{}", name.replace('.', "_").to_uppercase());
        let variable = Given::Variable(&variable, sample);
        ensure!(
            parse(&print_config(released, &variable)?)? == then,
            "the released agent does not take {variable:?} as it takes {flag}"
        );
        for given in [Given::Flag(format!("{flag}={sample}")), variable, Given::File(&printed)] {
            compare(given, &changed, &then)?;
        }
    }
    Ok(lost)
}

/// A value that this flag takes, and all settings as they are printed with it.
fn sample_for(released: &Program, flag: &str) -> Result<(&'static str, String)> {
    for sample in SAMPLES {
        let printed = print_config(released, &Given::Flag(format!("{flag}={sample}")))?;
        if printed.lines().any(|line| line.ends_with(&format!("# from {flag}"))) {
            return Ok((sample, printed));
        }
    }
    bail!("{flag} takes none of {SAMPLES:?}; add a value to SAMPLES in {}", file!())
}

/// Settings are printed even if no agent could start with them, so the exit code says nothing here.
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
                Value::Table(table) if name != "key_values" => add(&format!("{name}."), table, settings),
                value => _ = settings.insert(name, value),
            }
        }
    }
    let mut settings = Settings::new();
    add("", printed.parse()?, &mut settings);
    Ok(settings)
}
