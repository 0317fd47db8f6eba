//! Errors in the settings.

use std::fmt;
use std::io;
use std::path::PathBuf;

use tidings_tokio::SetError;
use tidings_tokio::text::shown_path;

use super::paths::unexpanded;

/// An error in the settings.
#[derive(Debug)]
pub(crate) enum ConfigError {
    /// The file cannot be read.
    File { path: PathBuf, source: io::Error },
    /// The file is not valid TOML. `look_alike` is a character in the bad line that resembles a space or a quote.
    Syntax { path: PathBuf, source: Box<toml::de::Error>, look_alike: Option<char> },
    /// The file has a syntax error in a line that may hold a secret, so the line is not shown.
    Secret { path: PathBuf, line: usize },
    /// The file names an unknown setting.
    Unknown { path: PathBuf, name: String, hint: String },
    /// A setting has an invalid value. `subject` is the flag, variable or file entry that supplied the value.
    Value { subject: String, value: String, advice: String },
    /// The node rejected one of the initial key-values.
    Part { subject: String, source: SetError },
    /// A required setting is missing.
    Missing { name: &'static str, advice: String },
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
            ConfigError::Syntax { path, source, look_alike } => {
                write!(f, "{}: {}; ", path.display(), source.to_string().trim())?;
                if let Some(c) = look_alike {
                    write!(f, "the line contains U+{:04X}, which only looks like a blank or a quote; ", u32::from(*c))?;
                }
                f.write_str("--print-config shows the correct format")
            }
            ConfigError::Secret { path, line } => write!(
                f,
                "{}: line {line} is not TOML, and is not shown because it looks like a secret; a key belongs in a file of its \
                 own, whose path is the setting key_file",
                path.display()
            ),
            ConfigError::Unknown { path, name, hint } => {
                write!(f, "{}: unknown setting {name}; {hint}", path.display())
            }
            ConfigError::Value { subject, value, advice } => write!(f, "{subject} is {value}: {advice}"),
            ConfigError::Part { subject, source } => write!(f, "{subject}: {source}"),
            ConfigError::Missing { name, advice } => write!(f, "{name}: not set; {advice}"),
        }
    }
}

impl std::error::Error for ConfigError {}
