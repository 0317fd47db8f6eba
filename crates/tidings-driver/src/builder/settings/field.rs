//! The types of a node's settings: how each is parsed, read and copied.

use std::path::PathBuf;
use std::time::Duration;

use indexmap::IndexMap;
use tidings_core::{Address, DialRule, Dialect};

use super::value::Value;
use super::values::{Preset, Values};
use super::words::{key_value, list, seed, unquoted};
use crate::builder::advertise::Advertise;
use crate::text::plain;
use crate::transport::Transport;

/// An accessor for one field of [`Values`].
pub type Place<T> = fn(&mut Values) -> &mut T;

/// A setting's type, with the accessor for the field that stores its value.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the variants are named after their types")]
pub enum Field {
    /// Text that counts as unset while it is empty.
    Name(Place<String>),
    /// Text that must match across nodes, so it is neither trimmed nor unquoted.
    Id(Place<String>),
    OptionalText(Place<Option<String>>),
    Address(Place<Address>),
    Advertise(Place<Option<Advertise>>),
    Seeds(Place<Vec<String>>),
    Rules(Place<Vec<DialRule>>),
    Pairs(Place<Vec<(String, String)>>),
    Time(Place<Duration>),
    OptionalTime(Place<Option<Duration>>),
    Count(Place<usize>),
    Number(Place<u32>),
    LargeNumber(Place<u64>),
    OptionalNumber(Place<Option<u64>>),
    Decimal(Place<f64>),
    Switch(Place<bool>),
    /// The path of a key or a certificate.
    File(Place<Option<PathBuf>>),
    Preset(Place<Preset>),
    Dialect(Place<Option<Dialect>>),
    Transport(Place<Transport>),
}

impl Field {
    /// Parses `given` and stores it in `values`. Pairs join those that are there; any other value replaces the former.
    ///
    /// # Errors
    ///
    /// Returns advice on the correct syntax, and leaves `values` unchanged.
    pub fn put(&self, values: &mut Values, given: &Value) -> Result<(), String> {
        let items = || Ok::<_, String>(given.texts()?.into_iter().flat_map(list));
        match self {
            Field::Name(place) => *place(values) = plain(&given.name()?).to_owned(),
            Field::Id(place) => *place(values) = given.name()?,
            Field::OptionalText(place) => *place(values) = Some(plain(given.text()?).to_owned()),
            Field::Address(place) => *place(values) = parsed(given.text()?)?,
            Field::Advertise(place) => *place(values) = Some(parsed(given.text()?)?),
            Field::Seeds(place) => *place(values) = items()?.map(seed).collect::<Result<_, _>>()?,
            Field::Rules(place) => *place(values) = items()?.map(parsed).collect::<Result<_, _>>()?,
            Field::Pairs(place) => add_pairs(place(values), pairs(given)?),
            Field::Time(place) => *place(values) = given.time()?,
            Field::OptionalTime(place) => *place(values) = Some(given.time()?),
            Field::Count(place) => *place(values) = given.whole()?,
            Field::Number(place) => *place(values) = given.whole()?,
            Field::LargeNumber(place) => *place(values) = given.whole()?,
            Field::OptionalNumber(place) => *place(values) = Some(given.whole()?),
            Field::Decimal(place) => *place(values) = given.decimal()?,
            Field::Switch(place) => *place(values) = given.switch()?,
            Field::File(place) => *place(values) = Some(given.path("file")?),
            Field::Preset(place) => {
                let all = [Preset::Local, Preset::Lan, Preset::Wan];
                *place(values) = one_of(given, all, "write local, lan or wan")?;
            }
            Field::Dialect(place) => {
                let advice = "write tidings or aiocluster, or leave it out to allow both";
                *place(values) = Some(one_of(given, [Dialect::Tidings, Dialect::Aiocluster], advice)?);
            }
            Field::Transport(place) => {
                let all = [Transport::Auto, Transport::Tcp, Transport::Udp];
                *place(values) = one_of(given, all, "write auto, tcp or udp")?;
            }
        }
        Ok(())
    }

    /// Returns the current value, or `None` if the setting is unset.
    pub fn get(&self, values: &mut Values) -> Option<Value> {
        fn text(value: impl ToString) -> Value {
            Value::Text(value.to_string())
        }

        Some(match self {
            Field::Name(place) => text(Some(place(values)).filter(|name| !name.is_empty())?),
            Field::Id(place) => text(place(values)),
            Field::OptionalText(place) => text(place(values).as_ref()?),
            Field::Address(place) => text(place(values)),
            Field::Advertise(place) => text(place(values).as_ref()?),
            Field::Seeds(place) => Value::List(place(values).iter().map(text).collect()),
            Field::Rules(place) => Value::List(place(values).iter().map(text).collect()),
            Field::Pairs(place) => {
                Value::Table(place(values).iter().map(|(key, it)| (key.clone(), text(it))).collect())
            }
            Field::Time(place) => Value::Time(*place(values)),
            Field::OptionalTime(place) => Value::Time((*place(values))?),
            Field::Count(place) => Value::Integer(*place(values) as i128),
            Field::Number(place) => Value::Integer((*place(values)).into()),
            Field::LargeNumber(place) => Value::Integer((*place(values)).into()),
            Field::OptionalNumber(place) => Value::Integer((*place(values))?.into()),
            Field::Decimal(place) => Value::Decimal(*place(values)),
            Field::Switch(place) => Value::Switch(*place(values)),
            Field::File(place) => text(place(values).as_ref()?.display()),
            Field::Preset(place) => text(place(values)),
            Field::Dialect(place) => text((*place(values))?),
            Field::Transport(place) => text(place(values)),
        })
    }

    /// Copies this one setting.
    pub fn copy(&self, from: &mut Values, to: &mut Values) {
        match self {
            Field::Name(place) | Field::Id(place) => place(to).clone_from(place(from)),
            Field::OptionalText(place) => place(to).clone_from(place(from)),
            Field::Address(place) => place(to).clone_from(place(from)),
            Field::Advertise(place) => place(to).clone_from(place(from)),
            Field::Seeds(place) => place(to).clone_from(place(from)),
            Field::Rules(place) => place(to).clone_from(place(from)),
            Field::Pairs(place) => place(to).clone_from(place(from)),
            Field::File(place) => place(to).clone_from(place(from)),
            Field::Time(place) => *place(to) = *place(from),
            Field::OptionalTime(place) => *place(to) = *place(from),
            Field::Count(place) => *place(to) = *place(from),
            Field::Number(place) => *place(to) = *place(from),
            Field::LargeNumber(place) => *place(to) = *place(from),
            Field::OptionalNumber(place) => *place(to) = *place(from),
            Field::Decimal(place) => *place(to) = *place(from),
            Field::Switch(place) => *place(to) = *place(from),
            Field::Preset(place) => *place(to) = *place(from),
            Field::Dialect(place) => *place(to) = *place(from),
            Field::Transport(place) => *place(to) = *place(from),
        }
    }

    /// Returns whether the setting's flag can be repeated to build a list.
    #[must_use]
    pub fn is_list(&self) -> bool {
        matches!(self, Field::Seeds(_) | Field::Rules(_) | Field::Pairs(_))
    }

    /// Returns the value's placeholder in `--help`.
    #[must_use]
    pub fn placeholder(&self) -> &'static str {
        match self {
            Field::Name(_) | Field::Id(_) | Field::OptionalText(_) => "TEXT",
            Field::Address(_) => "HOST:PORT",
            Field::Advertise(_) => "HOST:PORT|auto",
            Field::Seeds(_) => "HOST[:PORT]",
            Field::Rules(_) => "NETWORK",
            Field::Pairs(_) => "KEY=VALUE",
            Field::Time(_) | Field::OptionalTime(_) => "TIME",
            Field::Count(_)
            | Field::Number(_)
            | Field::LargeNumber(_)
            | Field::OptionalNumber(_)
            | Field::Decimal(_) => "NUMBER",
            Field::Switch(_) => "true|false",
            Field::File(_) => "FILE",
            Field::Preset(_) => "local|lan|wan",
            Field::Dialect(_) => "tidings|aiocluster",
            Field::Transport(_) => "auto|tcp|udp",
        }
    }
}

fn parsed<T: std::str::FromStr<Err: ToString>>(text: &str) -> Result<T, String> {
    plain(text).parse().map_err(|error| unquoted(text, &error))
}

fn one_of<T: ToString, const N: usize>(given: &Value, all: [T; N], advice: &str) -> Result<T, String> {
    all.into_iter().find(|each| each.to_string() == given.keyword()).ok_or_else(|| advice.to_owned())
}

const WANTED_PAIRS: &str = r#"write a table, such as { role = "web" }"#;

/// Parses a table, a list of `KEY=VALUE`, or one text with commas between those.
fn pairs(given: &Value) -> Result<Vec<(String, String)>, String> {
    let mut pairs = Vec::new();
    match given {
        Value::Table(table) => flatten("", table, &mut pairs)?,
        Value::List(words) => {
            for word in words {
                pairs.push(key_value(word.text().map_err(|_| WANTED_PAIRS)?)?);
            }
        }
        Value::Text(text) => {
            for part in plain(text).split(',').map(str::trim).filter(|part| !part.is_empty()) {
                pairs.push(key_value(part)?);
            }
        }
        _ => return Err(WANTED_PAIRS.to_owned()),
    }
    Ok(pairs)
}

/// If a key is repeated, its last value wins.
fn add_pairs(pairs: &mut Vec<(String, String)>, more: Vec<(String, String)>) {
    *pairs = IndexMap::<_, _, std::hash::RandomState>::from_iter(pairs.drain(..).chain(more)).into_iter().collect();
}

/// Nested tables make dotted keys, such as `service.orders`.
fn flatten(prefix: &str, table: &[(String, Value)], pairs: &mut Vec<(String, String)>) -> Result<(), String> {
    for (key, value) in table {
        let key = format!("{prefix}{key}");
        match value {
            Value::Table(inner) => flatten(&format!("{key}."), inner, pairs)?,
            _ if key.is_empty() => return Err("a key must not be empty".to_owned()),
            Value::Text(text) => pairs.push((key, text.clone())),
            Value::Integer(_) | Value::Switch(_) => pairs.push((key, value.to_string())),
            // The format has already turned a version such as 1.10 into 1.1.
            _ => return Err(format!("write the value of {key:?} as one text in quotes")),
        }
    }
    Ok(())
}
