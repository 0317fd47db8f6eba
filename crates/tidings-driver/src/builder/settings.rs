//! A node's settings as files and environment variables spell them. The agent and the Python package build on the
//! same [table](table).

mod apply;
mod deserialize;
pub(crate) mod field;
pub(crate) mod table;
pub(crate) mod value;
pub(crate) mod values;
pub(crate) mod words;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::{env, fmt};

use self::field::Field;
use self::table::{NODE_SETTINGS, Row};
use self::value::Value;
use self::values::Values;
use crate::text::plain;

/// A node's settings from a file or the environment, for [`Builder::from_settings`](crate::Builder::from_settings)
/// and [`Builder::settings`](crate::Builder::settings).
///
/// It has the names and values of the agent's `agent.toml`, such as `listen`, `seeds`, `key_file`, `preset`,
/// `gossip_interval = "1s"` and the section `tls`. `tidings agent --print-config` describes them all. Each is optional.
/// Unknown names are refused, and so are those that only an agent has: `checks`, `service_hold`, `remember_services`,
/// `data_dir`, and the sections `http`, `dns` and `log`.
///
/// It deserialises from any self-describing format, such as TOML, YAML or JSON, alone or as a field of your own type.
///
/// ```
/// # use tidings_driver::{Builder, NodeSettings, Runtime};
/// #[derive(serde::Deserialize)]
/// struct Service {
///     database: String,
///     #[serde(default)]
///     cluster: NodeSettings,
/// }
///
/// # async fn example<R: Runtime>(service: Service) -> Result<(), Box<dyn std::error::Error>> {
/// let node = Builder::<R>::from_settings(service.cluster.with_env()?).start().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Default)]
pub struct NodeSettings {
    values: Box<Values>,
    /// The names of the settings that are set. The others in `values` do not count.
    given: BTreeSet<&'static str>,
}

impl NodeSettings {
    /// Overrides these settings with the environment variables that the agent reads for them: `TIDINGS_SEEDS=a,b` for
    /// `seeds`, `TIDINGS_TLS_NAME` for `tls.name`, and so on. A list replaces the whole list, while
    /// `TIDINGS_KEY_VALUES` adds its keys to `key_values`. Other variables are ignored.
    ///
    /// An empty variable counts as absent, unless it should name a key or a certificate.
    ///
    /// # Errors
    ///
    /// Returns an error for the first variable with an invalid value.
    pub fn with_env(mut self) -> Result<NodeSettings, SettingsError> {
        for row in NODE_SETTINGS {
            let variable = variable_of(row.name);
            let Some(raw) = env::var_os(&variable) else { continue };
            if let Some(text) = text_of_variable(&variable, &raw, matches!(row.field, Field::File(_)))? {
                put(&mut self, row, &Value::Text(text.to_owned()), &variable)?;
            }
        }
        Ok(self)
    }

    fn given(&self) -> impl Iterator<Item = &'static Row> {
        NODE_SETTINGS.iter().filter(|row| self.given.contains(row.name))
    }
}

/// Lists the settings that are set.
impl fmt::Debug for NodeSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut values = self.values.clone();
        let mut fields = f.debug_struct("NodeSettings");
        for row in self.given() {
            if let Some(value) = row.field.get(&mut values) {
                fields.field(row.name, &format_args!("{}", words::shown(value.to_string())));
            }
        }
        fields.finish()
    }
}

/// Sets one setting.
///
/// # Errors
///
/// Returns an error that calls the setting `subject`, if the value is invalid.
pub fn put(settings: &mut NodeSettings, row: &Row, value: &Value, subject: &str) -> Result<(), SettingsError> {
    row.field.put(&mut settings.values, value).map_err(|advice| SettingsError {
        subject: subject.to_owned(),
        value: words::shown(value.to_string()),
        advice,
    })?;
    settings.given.insert(row.name);
    Ok(())
}

/// Returns the environment variable of the setting `name`.
#[must_use]
pub fn variable_of(name: &str) -> String {
    format!("TIDINGS_{}", name.replace('.', "_").to_uppercase())
}

/// Returns a variable's text. A blank value counts as unset, because unfilled templates produce those.
///
/// # Errors
///
/// Returns an error for a blank credential, or such a template would remove the protection, and for text that is not
/// UTF-8.
pub fn text_of_variable<'a>(name: &str, raw: &'a OsStr, is_credential: bool) -> Result<Option<&'a str>, SettingsError> {
    let (value, advice) = match raw.to_str() {
        Some(text) if !plain(text).is_empty() => return Ok(Some(text)),
        Some(_) if !is_credential => return Ok(None),
        Some(_) => ("empty", "fill it in, or unset it"),
        // Do not show the value, which may be a secret.
        None => ("not UTF-8", "save what sets it as UTF-8"),
    };
    Err(SettingsError { subject: name.to_owned(), value: value.to_owned(), advice: advice.to_owned() })
}

/// One of the [`NodeSettings`] has an invalid value. The message names the setting, its value and what to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsError {
    subject: String,
    value: String,
    advice: String,
}

impl fmt::Display for SettingsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}: {}", self.subject, self.value, self.advice)
    }
}

impl std::error::Error for SettingsError {}
