//! Reads settings from any self-describing format of serde. Each error is raised while its key or value is read, so that
//! the format can add the line.

use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use super::table::{NODE_SETTINGS, Row};
use super::value::Value;
use super::{NodeSettings, put};

impl<'de> Deserialize<'de> for NodeSettings {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodeSettings, D::Error> {
        let mut settings = NodeSettings::default();
        Entry { settings: &mut settings, name: String::new() }.deserialize(deserializer)?;
        Ok(settings)
    }
}

/// A setting or a section, by its dotted name. The top level has an empty name.
struct Entry<'a> {
    settings: &'a mut NodeSettings,
    name: String,
}

impl<'de> DeserializeSeed<'de> for Entry<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        let Some(row) = Row::named(&self.name) else { return deserializer.deserialize_any(self) };
        match Value::deserialize(deserializer)? {
            Value::Null => Ok(()),
            _ if self.settings.given.contains(row.name) => Err(Error::duplicate_field(row.name)),
            value => put(self.settings, row, &value, row.name).map_err(Error::custom),
        }
    }
}

impl<'de> Visitor<'de> for Entry<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a table with some of the settings {}", keys_in(&self.name))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key_seed(KeyIn(&self.name))? {
            map.next_value_seed(Entry { settings: self.settings, name })?;
        }
        Ok(())
    }

    /// An empty section of YAML.
    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }
}

/// A key in this section. It becomes the dotted name of a setting, or of another section.
struct KeyIn<'a>(&'a str);

impl<'de> DeserializeSeed<'de> for KeyIn<'_> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        let key = String::deserialize(deserializer)?;
        let name = if self.0.is_empty() { key } else { format!("{}.{key}", self.0) };
        if NODE_SETTINGS.iter().any(|row| row.name == name || below(&name, row).is_some() && !name.is_empty()) {
            return Ok(name);
        }
        Err(Error::custom(format_args!("unknown setting `{name:.200}`, expected one of {}", keys_in(self.0))))
    }
}

/// Returns the rest of the row's name, if it is in `section`.
fn below(section: &str, row: &Row) -> Option<&'static str> {
    if section.is_empty() { Some(row.name) } else { row.name.strip_prefix(section)?.strip_prefix('.') }
}

fn keys_in(section: &str) -> String {
    let mut keys = Vec::from_iter(NODE_SETTINGS.iter().filter_map(|row| below(section, row)?.split('.').next()));
    keys.dedup();
    keys.join(", ")
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("text, a number, true, false, a list or a table")
    }

    fn visit_bool<E>(self, is_on: bool) -> Result<Value, E> {
        Ok(Value::Switch(is_on))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(Value::Integer(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Decimal(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        Value::deserialize(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element()? {
            items.push(item);
        }
        Ok(Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut pairs = Vec::<(String, Value)>::new();
        while let Some(pair) = map.next_entry()? {
            pairs.push(pair);
        }
        // The crate toml passes a date as a table with this one key.
        match &pairs[..] {
            [(key, date)] if key == "$__toml_private_datetime" => Ok(date.clone()),
            _ => Ok(Value::Table(pairs)),
        }
    }
}
