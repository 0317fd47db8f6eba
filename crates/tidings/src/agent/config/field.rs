//! The types of settings. Parses values from flags, variables and TOML, and formats them as TOML.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use tidings_services::internal::format_duration;
use tidings_tokio::core::ParseDialRuleError;
use tidings_tokio::internal::Advertise;
use tidings_tokio::{Address, DialRule, Dialect, Transport};
use toml::Value;

use super::checks;
use super::preset::Preset;
use super::settings::{LogFormat, Settings};
use crate::agent::checks::Check;
use crate::words::{duration, key_value, list, plain, seed, unquoted};

/// An accessor for one field of [`Settings`].
pub(super) type Place<T> = fn(&mut Settings) -> &mut T;

/// A setting's type, with the accessor for the field that stores its value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Field {
    Text(Place<String>),
    /// Text that must match across nodes, so it is neither trimmed nor unquoted.
    Id(Place<String>),
    OptionalText(Place<Option<String>>),
    Address(Place<Address>),
    // The driver hides this type, so rustdoc cannot link to it.
    #[doc(hidden)]
    Advertise(Place<Option<Advertise>>),
    Seeds(Place<Vec<String>>),
    Rules(Place<Vec<DialRule>>),
    Pairs(Place<Vec<(String, String)>>),
    Time(Place<Duration>),
    OptionalTime(Place<Option<Duration>>),
    Count(Place<usize>),
    /// A count with an inclusive minimum and maximum, for settings that the library does not validate.
    Bounded(Place<usize>, usize, usize),
    Number(Place<u32>),
    OptionalNumber(Place<Option<u64>>),
    Decimal(Place<f64>),
    Switch(Place<bool>),
    File(Place<Option<PathBuf>>),
    Directory(Place<Option<PathBuf>>),
    Checks(Place<Vec<Check>>),
    Socket(Place<Option<SocketAddr>>),
    LogFormat(Place<LogFormat>),
    Preset(Place<Preset>),
    Dialect(Place<Option<Dialect>>),
    Transport(Place<Transport>),
}

/// An unparsed value: strings from flags or a variable, or a value from the TOML file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Given<'a> {
    Words(&'a [String]),
    Toml(&'a Value),
}

impl Field {
    /// Returns whether the setting's flag can be repeated to build a list.
    pub(crate) fn is_list(&self) -> bool {
        matches!(self, Field::Seeds(_) | Field::Rules(_) | Field::Pairs(_))
    }

    /// Parses `given` and stores the value in `settings`.
    ///
    /// # Errors
    ///
    /// Returns advice on the correct syntax, and leaves `settings` unchanged.
    pub(crate) fn put(&self, settings: &mut Settings, given: Given<'_>) -> Result<(), String> {
        match self {
            Field::Text(place) => *place(settings) = plain(&name(given)?).to_string(),
            Field::Id(place) => *place(settings) = name(given)?,
            Field::OptionalText(place) => *place(settings) = Some(plain(text(given)?).to_string()),
            Field::Address(place) => *place(settings) = address(text(given)?)?,
            Field::Advertise(place) => {
                *place(settings) = Some(plain(text(given)?).parse().map_err(|error| unquoted(&error))?)
            }
            Field::Seeds(place) => {
                *place(settings) = texts(given)?.into_iter().flat_map(list).map(seed).collect::<Result<_, _>>()?;
            }
            Field::Rules(place) => {
                let rule = |text: &str| text.parse().map_err(|error: ParseDialRuleError| unquoted(&error));
                *place(settings) = texts(given)?.into_iter().flat_map(list).map(rule).collect::<Result<_, _>>()?;
            }
            Field::Pairs(place) => *place(settings) = pairs(given)?,
            Field::Time(place) => *place(settings) = time(given)?,
            Field::OptionalTime(place) => *place(settings) = Some(time(given)?),
            Field::Count(place) => *place(settings) = whole(given)?,
            Field::Bounded(place, least, most) => *place(settings) = bounded(given, *least..=*most)?,
            Field::Number(place) => *place(settings) = whole(given)?,
            Field::OptionalNumber(place) => *place(settings) = Some(whole(given)?),
            Field::Decimal(place) => *place(settings) = decimal(given)?,
            Field::Switch(place) => *place(settings) = switch(given)?,
            Field::File(place) => *place(settings) = Some(path(given, "file")?),
            Field::Directory(place) => *place(settings) = Some(path(given, "directory")?),
            Field::Checks(place) => *place(settings) = checks::parse(given)?,
            Field::Socket(place) => *place(settings) = Some(socket(text(given)?)?),
            Field::LogFormat(place) => *place(settings) = log_format(given)?,
            Field::Preset(place) => *place(settings) = scalar(given).parse()?,
            Field::Dialect(place) => *place(settings) = Some(dialect(given)?),
            Field::Transport(place) => *place(settings) = transport(given)?,
        }
        Ok(())
    }

    /// Formats the current value as TOML, or returns `None` if the setting is unset.
    pub(crate) fn toml(&self, settings: &mut Settings) -> Option<String> {
        Some(match self {
            Field::Text(place) | Field::Id(place) => quoted(place(settings)),
            Field::OptionalText(place) => quoted(place(settings).as_deref()?),
            Field::Address(place) => quoted(&place(settings).to_string()),
            Field::Advertise(place) => quoted(&place(settings).as_ref()?.to_string()),
            Field::Seeds(place) => strings(place(settings)),
            Field::Rules(place) => strings(place(settings)),
            Field::Pairs(place) => {
                let pairs = place(settings).iter().map(|(key, value)| format!("{} = {}", quoted(key), quoted(value)));
                match pairs.collect::<Vec<_>>().join(", ") {
                    pairs if pairs.is_empty() => "{}".to_string(),
                    pairs => format!("{{ {pairs} }}"),
                }
            }
            Field::Time(place) => quoted(&format_duration(*place(settings))),
            Field::OptionalTime(place) => quoted(&format_duration((*place(settings))?)),
            Field::Count(place) | Field::Bounded(place, ..) => integer(*place(settings)),
            Field::Number(place) => place(settings).to_string(),
            Field::OptionalNumber(place) => integer((*place(settings))?),
            Field::Decimal(place) => format!("{:?}", place(settings)),
            Field::Switch(place) => place(settings).to_string(),
            Field::Checks(place) => checks::toml(place(settings))?,
            Field::File(place) | Field::Directory(place) => quoted(&place(settings).as_ref()?.display().to_string()),
            Field::Socket(place) => quoted(&(*place(settings))?.to_string()),
            Field::LogFormat(place) => quoted(&place(settings).to_string()),
            Field::Preset(place) => quoted(&place(settings).to_string()),
            Field::Dialect(place) => quoted(&(*place(settings))?.to_string()),
            Field::Transport(place) => quoted(&place(settings).to_string()),
        })
    }
}

/// Formats `items` as a TOML array of strings.
fn strings(items: &[impl ToString]) -> String {
    let items: Vec<_> = items.iter().map(|item| quoted(&item.to_string())).collect();
    format!("[{}]", items.join(", "))
}

/// Formats `number` as a TOML integer, or as a string if it exceeds `i64`.
fn integer(number: impl ToString) -> String {
    let digits = number.to_string();
    if digits.parse::<i64>().is_ok() { digits } else { quoted(&digits) }
}

/// Formats `text` as a TOML string.
fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// Returns the TOML string, or the last argument if a flag was repeated.
pub(super) fn text(given: Given<'_>) -> Result<&str, String> {
    match given {
        Given::Words(words) => words.last().map(String::as_str),
        Given::Toml(value) => value.as_str(),
    }
    .ok_or_else(|| r#"write text in quotes, such as "one""#.to_string())
}

/// Parses a name. Accepts an integer too, because templates write the names of numbered nodes unquoted.
pub(super) fn name(given: Given<'_>) -> Result<String, String> {
    match given {
        Given::Toml(Value::Integer(number)) => Ok(number.to_string()),
        given => text(given).map(str::to_string),
    }
}

fn texts(given: Given<'_>) -> Result<Vec<&str>, String> {
    let wanted = || r#"write a list of strings, such as ["a:1", "b:2"]"#.to_string();
    match given {
        Given::Words(words) => Ok(words.iter().map(String::as_str).collect()),
        Given::Toml(Value::String(one)) => Ok(vec![one]),
        Given::Toml(value) => {
            value.as_array().ok_or_else(wanted)?.iter().map(|item| item.as_str().ok_or_else(wanted)).collect()
        }
    }
}

fn address(text: &str) -> Result<Address, String> {
    plain(text).parse().map_err(|error: tidings_tokio::core::ParseAddressError| unquoted(&error))
}

/// Parses key-values. If a key is repeated, its last value wins.
fn pairs(given: Given<'_>) -> Result<Vec<(String, String)>, String> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    let mut positions = BTreeMap::new();
    for (key, value) in pairs_in(given)? {
        let position = *positions.entry(key.clone()).or_insert(pairs.len());
        match pairs.get_mut(position) {
            Some((_, earlier)) => *earlier = value,
            None => pairs.push((key, value)),
        }
    }
    Ok(pairs)
}

fn pairs_in(given: Given<'_>) -> Result<Vec<(String, String)>, String> {
    match given {
        Given::Words(words) => words.iter().map(|word| key_value(word)).collect(),
        Given::Toml(value) => {
            let wanted = || r#"write a table, such as { role = "web" }"#.to_string();
            let pair =
                |(key, value): (&String, &Value)| Ok((key.clone(), value.as_str().ok_or_else(wanted)?.to_string()));
            value.as_table().ok_or_else(wanted)?.iter().map(pair).collect()
        }
    }
}

pub(super) fn time(given: Given<'_>) -> Result<Duration, String> {
    let wanted = r#"write a time with its unit, such as "200ms", "1s" or "2h""#;
    let text = text(given).map_err(|_| wanted.to_string())?;
    duration(text).map_err(|error| format!("{error}; {wanted}"))
}

/// Returns a number or keyword as text, whether or not it is quoted.
fn scalar(given: Given<'_>) -> String {
    match text(given) {
        Ok(text) => plain(text).to_string(),
        Err(_) => match given {
            Given::Words(_) => String::new(),
            Given::Toml(value) => value.to_string(),
        },
    }
}

fn whole<T: FromStr>(given: Given<'_>) -> Result<T, String> {
    let text = scalar(given).replace('_', "");
    text.parse().map_err(|_| {
        let digits = text.trim_start_matches('-');
        let advice = match !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
            true if digits == text => "the number is too large",
            true => "write a whole number without a sign",
            false => "write a whole number in digits, such as 65536",
        };
        advice.to_string()
    })
}

pub(super) fn bounded(given: Given<'_>, range: RangeInclusive<usize>) -> Result<usize, String> {
    let count = whole(given)?;
    if range.contains(&count) { Ok(count) } else { Err(format!("allowed: {} to {}", range.start(), range.end())) }
}

fn decimal(given: Given<'_>) -> Result<f64, String> {
    let number = scalar(given).replace('_', "").parse().ok();
    number.filter(|number: &f64| number.is_finite()).ok_or_else(|| "write a number, such as 8.0".to_string())
}

fn switch(given: Given<'_>) -> Result<bool, String> {
    scalar(given).to_lowercase().parse().map_err(|_| "write true or false".to_string())
}

pub(super) fn path(given: Given<'_>, kind: &str) -> Result<PathBuf, String> {
    let path = plain(text(given)?);
    if path.is_empty() { Err(format!("write the path of a {kind}")) } else { Ok(path.into()) }
}

pub(crate) fn socket(text: &str) -> Result<SocketAddr, String> {
    let text = plain(text);
    match text.strip_prefix("localhost:") {
        Some(port) => port.parse().map(|port| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)).ok(),
        None => text.parse().ok(),
    }
    .ok_or_else(|| "write an IP address and a port, such as 127.0.0.1:8000, [::1]:8000 or localhost:8000".to_string())
}

fn dialect(given: Given<'_>) -> Result<Dialect, String> {
    match &*scalar(given).to_lowercase() {
        "tidings" => Ok(Dialect::Tidings),
        "aiocluster" => Ok(Dialect::Aiocluster),
        _ => Err("write tidings or aiocluster, or leave it out to allow both".to_string()),
    }
}

fn transport(given: Given<'_>) -> Result<Transport, String> {
    match &*scalar(given).to_lowercase() {
        "auto" => Ok(Transport::Auto),
        "tcp" => Ok(Transport::Tcp),
        "udp" => Ok(Transport::Udp),
        _ => Err("write auto, tcp or udp".to_string()),
    }
}

fn log_format(given: Given<'_>) -> Result<LogFormat, String> {
    match &*scalar(given).to_lowercase() {
        "text" => Ok(LogFormat::Text),
        "json" => Ok(LogFormat::Json),
        _ => Err("write text or json".to_string()),
    }
}
