//! Reads the settings file.

use std::io::ErrorKind;
use std::path::Path;

use serde::Deserialize;
use tidings_tokio::internal::holds_secret;
use toml::de::{DeTable, Deserializer};
use toml::{Table, Value};

use super::error::ConfigError;
use super::key_values;
use super::table::{SETTINGS, Setting};
use crate::words;

/// Minimum Levenshtein similarity (1.0 is identical) at which a setting is suggested for an unknown name.
const ALIKE: f64 = 0.7;
/// An unknown name is cut to this length, and so is a faulty line. Either may be as long as the file.
const MAX_NAME_CHARS: usize = 200;
const MAX_LINE_CHARS: usize = 10_000;
/// The most text in all settings files together. Parsing takes up to 600 times as much memory, which has to fit into the
/// 256 MiB of the Kubernetes manifest.
pub(super) const MAX_BYTES: usize = 128 << 10;

/// Reads a settings file, and adds its size to the `total` of those before it.
pub(super) fn read(path: &Path, total: &mut usize) -> Result<String, ConfigError> {
    match words::read(path) {
        Ok(text) if *total + text.len() <= MAX_BYTES => {
            *total += text.len();
            Ok(text)
        }
        Err(source) if source.kind() != ErrorKind::FileTooLarge => Err(ConfigError::File { path: path.into(), source }),
        _ => Err(ConfigError::Value {
            subject: path.display().to_string(),
            value: "too large".to_owned(),
            advice: format!(
                "all settings files together have a limit of {} KiB; check that this is the right file, and set larger \
                 data through the API",
                MAX_BYTES >> 10
            ),
        }),
    }
}

/// Parses the file's `text` and returns its settings.
pub(super) fn settings(path: &Path, text: &str) -> Result<Vec<(&'static Setting, Value)>, ConfigError> {
    let table = parse(text).map_err(|error| syntax_error(path, text, &error))?;
    let mut found = Vec::new();
    collect("", table, &mut found).map_err(|name| {
        let name = format!("{name:.MAX_NAME_CHARS$}");
        ConfigError::Unknown { path: path.into(), hint: hint(&name), name }
    })?;
    Ok(found)
}

fn parse(text: &str) -> Result<Table, toml::de::Error> {
    let mut document = DeTable::parse(text)?;
    if let Some(table) = document.get_mut().get_mut("key_values") {
        key_values::keep_digits(table.get_mut());
    }
    Table::deserialize(Deserializer::from(document))
}

/// Describes the error without its line: once the syntax is broken, nothing tells a credential from other text.
fn syntax_error(path: &Path, text: &str, error: &toml::de::Error) -> ConfigError {
    let offset = error.span().map_or(0, |span| span.start);
    // The end of the text counts as part of the last line.
    let text = text.strip_suffix('\n').unwrap_or(text);
    let before = text.get(..offset).unwrap_or(text);
    let line = before.split('\n').count();
    let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;

    let content = text.split('\n').nth(line - 1).unwrap_or_default();
    let content = &*format!("{content:.MAX_LINE_CHARS$}");
    let advice = match words::look_alike(content).map(u32::from) {
        Some(code) => format!("it contains U+{code:04X}, which only looks like a blank or a quote"),
        None if holds_secret(content) => "if that is the encryption key, name its file in key_file".to_owned(),
        None => "--print-config shows the correct format".to_owned(),
    };
    ConfigError::Syntax { path: path.into(), line, column, cause: error.message().to_owned(), advice }
}

/// Appends the settings in a section to `found`, recursively. The error is the first unknown name.
fn collect(section: &str, table: Table, found: &mut Vec<(&'static Setting, Value)>) -> Result<(), String> {
    for (key, value) in table {
        let name = if section.is_empty() { key } else { format!("{section}.{key}") };
        match (Setting::named(&name), value) {
            (Some(setting), value) => found.push((setting, value)),
            (None, Value::Table(inner)) if is_section(&name) => collect(&name, inner, found)?,
            (None, _) => return Err(name),
        }
    }
    Ok(())
}

fn is_section(name: &str) -> bool {
    SETTINGS.iter().any(|setting| setting.name.strip_prefix(name).is_some_and(|rest| rest.starts_with('.')))
}

/// Returns advice for the unknown setting `name`: where to move it, a similar name, or the valid names.
fn hint(name: &str) -> String {
    let (section, key) = name.rsplit_once('.').unwrap_or(("", name));
    if !section.is_empty() && Setting::named(key).is_some() {
        return format!(
            "it is below the line [{section}]; for the setting {key}, move it above the first line in [brackets]"
        );
    }
    let candidates = SETTINGS.iter().flat_map(|setting| [setting.name, setting.section()]);
    let likeness = |candidate: &str| {
        let whole = strsim::normalized_levenshtein(candidate, name);
        let candidate_key = candidate.rsplit_once('.').map_or(candidate, |(_, key)| key);
        // A matching key in another section scores slightly below a full match.
        whole.max(strsim::normalized_levenshtein(candidate_key, key) - 0.01)
    };
    let nearest = candidates.max_by(|a, b| likeness(a).total_cmp(&likeness(b)));
    if let Some(nearest) = nearest.filter(|nearest| likeness(nearest) >= ALIKE && !is_section(name)) {
        return format!("did you mean {nearest}?");
    }
    let section = if is_section(name) { name } else { section };
    let in_section: Vec<_> =
        SETTINGS.iter().filter(|setting| setting.section() == section).map(|setting| setting.key()).collect();
    match section {
        _ if in_section.is_empty() => "--print-config lists all settings".to_string(),
        "" => {
            format!("the top-level settings are {}, and --print-config also shows the sections", in_section.join(", "))
        }
        section => format!("the settings in {section} are {}", in_section.join(", ")),
    }
}
