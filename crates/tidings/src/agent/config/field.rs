//! The types of settings. Parses values from flags, variables and TOML, and formats them as TOML.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use tidings_services::internal::format_duration;
use tidings_tokio::internal::settings::{self as node, Value};

use super::checks;
use super::settings::{LogFormat, Settings};
use crate::agent::checks::Check;
use crate::words::plain;

/// An accessor for one field of [`Settings`].
type Place<T> = fn(&mut Settings) -> &mut T;

/// A setting's type, with the accessor for the field that stores its value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Field {
    /// A setting that the library has too.
    // The driver hides this type, so rustdoc cannot link to it.
    #[doc(hidden)]
    Node(node::Field),
    Text(Place<String>),
    Time(Place<Duration>),
    /// A count with an inclusive minimum and maximum.
    Bounded(Place<usize>, usize, usize),
    Switch(Place<bool>),
    File(Place<Option<PathBuf>>),
    Directory(Place<Option<PathBuf>>),
    Checks(Place<Vec<Check>>),
    Socket(Place<Option<SocketAddr>>),
    LogFormat(Place<LogFormat>),
}

/// An unparsed value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Given<'a> {
    /// The arguments of a flag that builds a list.
    Words(&'a [String]),
    /// The argument of any other flag, or a variable.
    Text(&'a str),
    Toml(&'a toml::Value),
}

impl Given<'_> {
    pub(super) fn value(self) -> Result<Value, String> {
        match self {
            Given::Words(words) => Ok(Value::List(words.iter().cloned().map(Value::Text).collect())),
            Given::Text(text) => Ok(Value::Text(text.to_owned())),
            Given::Toml(value) => Value::deserialize(value.clone()).map_err(|error| error.to_string()),
        }
    }
}

impl Field {
    /// Returns whether the setting's flag can be repeated to build a list.
    pub(crate) fn is_list(&self) -> bool {
        matches!(self, Field::Node(field) if field.is_list())
    }

    pub(super) fn is_switch(&self) -> bool {
        matches!(self, Field::Switch(_) | Field::Node(node::Field::Switch(_)))
    }

    /// Returns whether the setting names a file. Each such file has a key, a certificate or a token.
    pub(super) fn is_file(&self) -> bool {
        matches!(self, Field::File(_) | Field::Node(node::Field::File(_)))
    }

    /// Returns the path, if the setting is a file.
    pub(super) fn file<'a>(&self, settings: &'a mut Settings) -> Option<&'a mut PathBuf> {
        match self {
            Field::File(place) => place(settings).as_mut(),
            Field::Node(node::Field::File(place)) => place(&mut settings.node).as_mut(),
            _ => None,
        }
    }

    /// Returns what the arguments of the setting's flag stand for. Of a value that is no list, the last one counts.
    pub(super) fn of_flag<'a>(&self, words: &'a [String]) -> Given<'a> {
        match words.last() {
            Some(word) if !self.is_list() => Given::Text(word),
            _ => Given::Words(words),
        }
    }

    /// Parses `given` and stores the value in `settings`.
    ///
    /// # Errors
    ///
    /// Returns advice on the correct syntax, and leaves `settings` unchanged.
    pub(crate) fn put(&self, settings: &mut Settings, given: Given<'_>) -> Result<(), String> {
        let value = given.value()?;
        match self {
            Field::Node(field) => field.put(&mut settings.node, &value)?,
            Field::Text(place) => *place(settings) = plain(&value.name()?).to_string(),
            Field::Time(place) => *place(settings) = value.time()?,
            Field::Bounded(place, least, most) => *place(settings) = bounded(&value, *least..=*most)?,
            Field::Switch(place) => *place(settings) = value.switch()?,
            Field::File(place) => *place(settings) = Some(value.path("file")?),
            Field::Directory(place) => *place(settings) = Some(value.path("directory")?),
            Field::Checks(place) => *place(settings) = checks::parse(given)?,
            Field::Socket(place) => *place(settings) = Some(socket(value.text()?)?),
            Field::LogFormat(place) => *place(settings) = log_format(&value)?,
        }
        Ok(())
    }

    /// Formats the current value as TOML, or returns `None` if the setting is unset.
    pub(crate) fn toml(&self, settings: &mut Settings) -> Option<String> {
        Some(match self {
            Field::Node(field) => toml_of(&field.get(&mut settings.node)?),
            Field::Text(place) => quoted(place(settings)),
            Field::Time(place) => quoted(&format_duration(*place(settings))),
            Field::Bounded(place, ..) => place(settings).to_string(),
            Field::Switch(place) => place(settings).to_string(),
            Field::Checks(place) => checks::toml(place(settings))?,
            Field::File(place) | Field::Directory(place) => quoted(&place(settings).as_ref()?.display().to_string()),
            Field::Socket(place) => quoted(&(*place(settings))?.to_string()),
            Field::LogFormat(place) => quoted(&place(settings).to_string()),
        })
    }

    /// Returns the value's placeholder in `--help`.
    pub(super) fn placeholder(&self) -> &'static str {
        match self {
            Field::Node(field) => field.placeholder(),
            Field::Text(_) => "TEXT",
            Field::Time(_) => "TIME",
            Field::Bounded(..) => "NUMBER",
            Field::Switch(_) => "true|false",
            Field::File(_) => "FILE",
            Field::Directory(_) => "DIRECTORY",
            Field::Checks(_) => "TABLE",
            Field::Socket(_) => "IP:PORT",
            Field::LogFormat(_) => "text|json",
        }
    }
}

fn toml_of(value: &Value) -> String {
    match value {
        Value::Text(text) => quoted(text),
        // TOML has no larger integers.
        Value::Integer(number) if i64::try_from(*number).is_err() => quoted(&number.to_string()),
        Value::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(toml_of)).join(", ")),
        Value::Table(pairs) if !pairs.is_empty() => {
            let pairs = pairs.iter().map(|(key, value)| format!("{} = {}", quoted(key), toml_of(value)));
            format!("{{ {} }}", Vec::from_iter(pairs).join(", "))
        }
        value => value.to_string(),
    }
}

/// Formats `text` as a TOML string.
fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

pub(super) fn bounded(value: &Value, range: RangeInclusive<usize>) -> Result<usize, String> {
    let count = value.whole()?;
    if range.contains(&count) { Ok(count) } else { Err(format!("allowed: {} to {}", range.start(), range.end())) }
}

pub(crate) fn socket(text: &str) -> Result<SocketAddr, String> {
    let text = plain(text);
    match text.strip_prefix("localhost:") {
        Some(port) => port.parse().map(|port| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port)).ok(),
        None => text.parse().ok(),
    }
    .ok_or_else(|| "write an IP address and a port, such as 127.0.0.1:8000, [::1]:8000 or localhost:8000".to_string())
}

fn log_format(value: &Value) -> Result<LogFormat, String> {
    match &*value.keyword() {
        "text" => Ok(LogFormat::Text),
        "json" => Ok(LogFormat::Json),
        _ => Err("write text or json".to_string()),
    }
}
