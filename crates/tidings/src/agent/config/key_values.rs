//! The table `key_values` of the settings file. Its values are published as text, whatever their type in TOML.

use std::path::Path;

use toml::de::DeValue;
use toml::{Table, Value};

use super::error::ConfigError;
use super::field::Given;
use super::shown;
use super::table::Setting;

const MOVE_UP: &str = "a setting goes above the first line in [brackets], or into its own section";
/// Each key repeats the names of its tables, so a small file could otherwise fill the memory.
const MAX_KEY_BYTES: usize = 16 * super::file::MAX_BYTES;

/// Replaces each float with its source text, so that `version = 1.10` is not published as `1.1`.
pub(super) fn keep_digits(value: &mut DeValue<'_>) {
    match value {
        DeValue::Float(number) => *value = DeValue::String(number.as_str().to_owned().into()),
        DeValue::Table(table) => table.iter_mut().for_each(|(_, inner)| keep_digits(inner.get_mut())),
        _ => {}
    }
}

/// Converts all values to strings and joins nested tables into dotted keys, such as `service.orders`.
pub(super) fn flatten(path: &Path, table: &Table) -> Result<Table, ConfigError> {
    let (mut flat, mut key_bytes) = (Table::new(), 0);
    let mut open = vec![(String::new(), table)];
    while let Some((prefix, table)) = open.pop() {
        for (key, value) in table {
            let key = format!("{prefix}{key}");
            key_bytes += key.len();
            if key_bytes > MAX_KEY_BYTES {
                return Err(ConfigError::Value {
                    subject: format!("{}: key_values", path.display()),
                    value: "too large".to_owned(),
                    advice: format!(
                        "with the names of their tables, its keys exceed {} MiB; shorten those",
                        MAX_KEY_BYTES >> 20
                    ),
                });
            }
            let wrong = |advice: &str| ConfigError::Value {
                subject: format!("{}: the key {key:?} in key_values", path.display()),
                value: shown(Given::Toml(value)),
                advice: advice.to_string(),
            };
            let text = match value {
                Value::Table(inner) => {
                    open.push((format!("{key}."), inner));
                    continue;
                }
                Value::Array(_) if Setting::resembling(&key).is_some() => return Err(wrong(MOVE_UP)),
                Value::Array(_) => return Err(wrong(r#"a value cannot be a list; write one text, such as "a,b""#)),
                _ if key.is_empty() => return Err(wrong("a key must not be empty")),
                _ if flat.contains_key(&key) => {
                    return Err(wrong("it is given twice, with and without quotes; remove one"));
                }
                Value::String(text) => text.clone(),
                Value::Datetime(time) => time.to_string(),
                scalar => scalar.to_string(),
            };
            flat.insert(key, text.into());
        }
    }
    Ok(flat)
}

/// Returns a warning for each key that is named like a setting. TOML puts all lines below `[key_values]` in that table.
pub(super) fn doubts(path: &Path, flat: &Table) -> impl Iterator<Item = String> {
    flat.keys().filter(|key| Setting::resembling(key).is_some()).map(move |key| {
        format!(
            "{}: {key} is in the table key_values, so it is published as a key-value and does not change the setting of that \
             name; {MOVE_UP}",
            path.display()
        )
    })
}
