//! A setting's value in no particular format, and its conversion to plain types.
//!
//! Numbers and switches may also come as text, which is all that a flag or a variable has. Errors are advice on what to
//! write.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use tidings_core::internal::durations::format_duration;

use super::words::duration;
use crate::text::plain;

/// A value that has not been checked against its setting yet, or one to print.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// Text.
    Text(String),
    /// A whole number.
    Integer(i128),
    /// Any other number.
    Decimal(f64),
    /// `true` or `false`.
    Switch(bool),
    /// A time from a source that has its own way to write those.
    Time(Duration),
    /// A list, or the arguments of a repeated flag.
    List(Vec<Value>),
    /// Pairs, in their order.
    Table(Vec<(String, Value)>),
    /// The `null` of JSON and YAML.
    Null,
}

impl Value {
    /// Returns text as it is.
    ///
    /// # Errors
    ///
    /// The value is not text.
    pub fn text(&self) -> Result<&str, String> {
        match self {
            Value::Text(text) => Ok(text),
            _ => Err(r#"write text in quotes, such as "one""#.to_owned()),
        }
    }

    /// Returns a name. Accepts an integer too, because templates write the names of numbered nodes unquoted.
    ///
    /// # Errors
    ///
    /// The value is neither.
    pub fn name(&self) -> Result<String, String> {
        match self {
            Value::Integer(number) => Ok(number.to_string()),
            _ => self.text().map(str::to_owned),
        }
    }

    pub(super) fn texts(&self) -> Result<Vec<&str>, String> {
        let texts = match self {
            Value::List(items) => items.iter().map(Value::text).collect(),
            _ => self.text().map(|one| vec![one]),
        };
        texts.map_err(|_| r#"write a list of strings, such as ["a:1", "b:2"]"#.to_owned())
    }

    /// Returns a time.
    ///
    /// # Errors
    ///
    /// The value is not a time with its unit.
    pub fn time(&self) -> Result<Duration, String> {
        const WANTED: &str = r#"write a time with its unit, such as "200ms", "1s" or "2h""#;
        match self {
            Value::Time(time) => Ok(*time),
            Value::Text(text) => duration(text).map_err(|error| format!("{error}; {WANTED}")),
            _ => Err(WANTED.to_owned()),
        }
    }

    /// Returns a number or keyword as text in lower case, whether or not it is quoted.
    #[must_use]
    pub fn keyword(&self) -> String {
        self.text().map_or_else(|_| self.to_string(), |text| plain(text).to_lowercase())
    }

    /// Returns a whole number.
    ///
    /// # Errors
    ///
    /// The value is not one that `T` can hold.
    pub fn whole<T: FromStr>(&self) -> Result<T, String> {
        let text = self.keyword().replace('_', "");
        text.parse().map_err(|_| {
            let digits = text.trim_start_matches('-');
            let advice = match !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
                true if digits == text => "the number is too large",
                true => "write a whole number without a sign",
                false => "write a whole number in digits, such as 65536",
            };
            advice.to_owned()
        })
    }

    pub(super) fn decimal(&self) -> Result<f64, String> {
        let number = self.keyword().replace('_', "").parse().ok();
        number.filter(|number: &f64| number.is_finite()).ok_or_else(|| "write a number, such as 8.0".to_owned())
    }

    /// Returns a switch.
    ///
    /// # Errors
    ///
    /// The value is neither `true` nor `false`.
    pub fn switch(&self) -> Result<bool, String> {
        self.keyword().parse().map_err(|_| "write true or false".to_owned())
    }

    /// Returns the path of a `kind` of thing, such as a file.
    ///
    /// # Errors
    ///
    /// The value is empty, or not text.
    pub fn path(&self, kind: &str) -> Result<PathBuf, String> {
        let path = plain(self.text()?);
        if path.is_empty() { Err(format!("write the path of a {kind}")) } else { Ok(path.into()) }
    }
}

/// For messages.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) => write!(f, "{text:?}"),
            Value::Integer(number) => number.fmt(f),
            Value::Decimal(number) => write!(f, "{number:?}"),
            Value::Switch(is_on) => is_on.fmt(f),
            Value::Time(time) => write!(f, "{:?}", format_duration(*time)),
            Value::List(items) => write!(f, "[{}]", Vec::from_iter(items.iter().map(Value::to_string)).join(", ")),
            Value::Table(pairs) => {
                let pairs = Vec::from_iter(pairs.iter().map(|(key, value)| format!("{key:?} = {value}")));
                write!(f, "{{{}}}", pairs.join(", "))
            }
            Value::Null => f.write_str("null"),
        }
    }
}
