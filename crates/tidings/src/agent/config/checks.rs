//! The setting `checks`: a table with one check for each key.

use std::time::Duration;

use tidings_services::internal::format_duration;
use tidings_services::internal::keys::FAILING_PREFIX;
use tidings_tokio::internal::settings::Value as Plain;
use toml::{Table, Value};

use super::error::MAX_ERRORS;
use super::field::{Given, bounded};
use super::{probe, shown};
use crate::agent::checks::{Check, IP_PLACEHOLDER};
use crate::words::plain;

const FIELDS: [&str; 11] = [
    "value",
    "value_template",
    "http",
    "tcp",
    "headers",
    "ca_file",
    "server_name",
    "interval",
    "timeout",
    "failures",
    "successes",
];
const WANTED: &str =
    r#"write a table for each key, such as { "service.orders" = { value = "10.0.0.5:80", tcp = "127.0.0.1:80" } }"#;
pub(super) const MAX_CHECKS: usize = 256;
const DEFAULT_TIME: Duration = Duration::from_secs(1);
const DEFAULT_FAILURES: usize = 2;

/// Parses the table. A flag or a variable holds it as inline TOML. The error is advice.
pub(super) fn parse(given: Given<'_>) -> Result<Vec<Check>, String> {
    let value = match given {
        Given::Toml(value) => value.clone(),
        _ => plain(given.value()?.text()?).parse().map_err(|_| WANTED)?,
    };
    let (mut checks, mut faults) = (Vec::new(), Vec::new());
    collect("", value.as_table().ok_or(WANTED)?, &mut checks, &mut faults)?;
    if !faults.is_empty() {
        return Err(faults[..faults.len().min(MAX_ERRORS)].join("\n"));
    }
    checks.sort_by(|a, b| a.key.cmp(&b.key));
    Ok(checks)
}

/// Appends the checks in `table`, and the `faults` of the invalid ones. Nested tables make dotted keys, so
/// `[checks.service.orders]` needs no quotes.
fn collect(prefix: &str, table: &Table, checks: &mut Vec<Check>, faults: &mut Vec<String>) -> Result<(), String> {
    for (key, value) in table {
        let key = format!("{prefix}{key}");
        let inner = value.as_table().ok_or(WANTED)?;
        if !inner.is_empty() && inner.values().all(Value::is_table) {
            collect(&format!("{key}."), inner, checks, faults)?;
        } else if checks.iter().any(|check| check.key == key) {
            return Err(format!("{key:?} is given twice, with and without quotes; remove one"));
        } else if checks.len() == MAX_CHECKS {
            return Err(format!("allowed: up to {MAX_CHECKS} checks"));
        } else {
            match check(&key, inner) {
                Ok(check) => checks.push(check),
                Err(advice) => faults.push(format!("in the check {key:?}, {advice}")),
            }
        }
    }
    Ok(())
}

fn check(key: &str, table: &Table) -> Result<Check, String> {
    if key.trim().is_empty() || key.starts_with(FAILING_PREFIX) {
        return Err(format!("the key must not be empty or begin with {FAILING_PREFIX:?}"));
    }
    if let Some(unknown) = table.keys().find(|field| !FIELDS.contains(&field.as_str())) {
        return Err(format!(
            "{unknown} is unknown; a check has {}, and other settings go above the first line in [brackets]",
            FIELDS.join(", ")
        ));
    }

    let probe = probe::parse(table)?;
    let (value, is_template) = match (field(table, "value", Plain::name)?, field(table, "value_template", template)?) {
        (Some(value), None) => (value, false),
        (None, Some(template)) => (template, true),
        (None, None) => return Err("value is missing; write what to publish, such as an address".to_owned()),
        (Some(_), Some(_)) => return Err("write either value or value_template".to_owned()),
    };
    Ok(Check {
        key: key.to_owned(),
        value,
        is_template,
        probe,
        interval: field(table, "interval", check_time)?.unwrap_or(DEFAULT_TIME),
        timeout: field(table, "timeout", check_time)?.unwrap_or(DEFAULT_TIME),
        failures: field(table, "failures", |given| bounded(given, 1..=1_000))?.unwrap_or(DEFAULT_FAILURES),
        successes: field(table, "successes", |given| bounded(given, 1..=1_000))?.unwrap_or(1),
    })
}

/// Parses a field if it is present.
pub(super) fn field<T>(table: &Table, name: &str, parse: fn(&Plain) -> Result<T, String>) -> Result<Option<T>, String> {
    let Some(given) = table.get(name).map(Given::Toml) else { return Ok(None) };
    given
        .value()
        .and_then(|value| parse(&value))
        .map(Some)
        .map_err(|advice| format!("{name} is {}: {advice}", shown(given)))
}

fn template(given: &Plain) -> Result<String, String> {
    match given.text()? {
        text if text.contains(IP_PLACEHOLDER) => Ok(text.to_owned()),
        _ => Err(format!("write {IP_PLACEHOLDER} for this host's address, or use value")),
    }
}

fn check_time(given: &Plain) -> Result<Duration, String> {
    let time = given.time()?;
    let allowed = Duration::from_millis(10)..=Duration::from_hours(1);
    if allowed.contains(&time) { Ok(time) } else { Err("allowed: 10ms to 1h".to_owned()) }
}

/// Formats the checks as an inline table. Returns `None` if there are none, so that `[checks.KEY]` can be appended to
/// a printed file.
pub(super) fn toml(checks: &[Check]) -> Option<String> {
    if checks.is_empty() {
        return None;
    }
    let mut table = Table::new();
    for check in checks {
        let mut fields = probe::toml(&check.probe);
        fields.insert(if check.is_template { "value_template" } else { "value" }.into(), check.value.clone().into());
        fields.insert("interval".into(), format_duration(check.interval).into());
        fields.insert("timeout".into(), format_duration(check.timeout).into());
        fields.insert("failures".into(), i64::try_from(check.failures).unwrap_or(i64::MAX).into());
        if check.successes > 1 {
            fields.insert("successes".into(), i64::try_from(check.successes).unwrap_or(i64::MAX).into());
        }
        table.insert(check.key.clone(), fields.into());
    }
    Some(Value::Table(table).to_string())
}
