//! Errors in the settings.

use std::fmt;
use std::io;
use std::path::PathBuf;

use tidings_tokio::internal::shown_path;
use tidings_tokio::{SetError, SettingsError};

use super::paths::unexpanded;

/// An error in the settings.
#[derive(Debug)]
pub(crate) enum ConfigError {
    /// The file cannot be read.
    File { path: PathBuf, source: io::Error },
    /// The file is not valid TOML.
    Syntax { path: PathBuf, line: usize, column: usize, cause: String, advice: String },
    /// The file names an unknown setting.
    Unknown { path: PathBuf, name: String, hint: String },
    /// A setting has an invalid value. `subject` is the flag, variable or file entry that supplied the value.
    Value { subject: String, value: String, advice: String },
    /// A variable cannot be used.
    Variable(SettingsError),
    /// The node rejected one of the initial key-values.
    Part { subject: String, source: SetError },
    /// A required setting is missing.
    Missing { name: &'static str, advice: String },
    /// Two or more of the others.
    Several(Vec<ConfigError>),
}

/// The most errors to report at once.
pub(super) const MAX_ERRORS: usize = 32;

impl ConfigError {
    /// Goes on after an error, so that one run names all that has to be corrected.
    pub(super) fn collect(results: impl IntoIterator<Item = Result<(), ConfigError>>) -> Result<(), ConfigError> {
        let errors = results.into_iter().filter_map(Result::err).flat_map(|error| match error {
            ConfigError::Several(errors) => errors,
            error => vec![error],
        });
        let mut errors = Vec::from_iter(errors.take(MAX_ERRORS));
        if errors.len() > 1 { Err(ConfigError::Several(errors)) } else { errors.pop().map_or(Ok(()), Err) }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigError::File { path, source } if source.kind() == io::ErrorKind::InvalidData => {
                write!(f, "{}: {source}", path.display())
            }
            ConfigError::File { path, source } => {
                let advice = unexpanded(path).unwrap_or("use a file that this process can read");
                write!(f, "{}: {source}; {advice}", shown_path(path))
            }
            ConfigError::Syntax { path, line, column, cause, advice } => write!(
                f,
                "{}: TOML parse error at line {line}, column {column}: {cause}. The line is not shown, because it may \
                 hold a secret; {advice}",
                path.display()
            ),
            ConfigError::Unknown { path, name, hint } => {
                write!(f, "{}: unknown setting {name}; {hint}", path.display())
            }
            ConfigError::Value { subject, value, advice } => write!(f, "{subject} is {value}: {advice}"),
            ConfigError::Variable(error) => error.fmt(f),
            ConfigError::Part { subject, source } => write!(f, "{subject}: {source}"),
            ConfigError::Missing { name, advice } => write!(f, "{name}: not set; {advice}"),
            ConfigError::Several(errors) => {
                f.write_str(&Vec::from_iter(errors.iter().map(ToString::to_string)).join("\n"))
            }
        }
    }
}

impl std::error::Error for ConfigError {}
