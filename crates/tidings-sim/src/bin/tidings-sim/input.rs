//! Reads scenarios and experiments.

use std::io::ErrorKind;
use std::path::Path;

use serde::de::DeserializeOwned;
use tidings_driver::internal::read_text;

/// Parsing TOML can take a hundred times its size in memory.
const MAX_BYTES: usize = 1 << 20;

/// Reads a file in TOML. The error includes the path.
pub(crate) fn read<T: DeserializeOwned>(file: &Path) -> Result<T, String> {
    let parsed = match read_text(file) {
        Ok(text) if text.len() <= MAX_BYTES => toml::from_str(&text).map_err(|error| error.to_string()),
        Err(error) if error.kind() != ErrorKind::FileTooLarge => Err(error.to_string()),
        _ => Err(format!("it exceeds the limit of {} MiB, so check that this is the right file", MAX_BYTES >> 20)),
    };
    parsed.map_err(|error| format!("{}: {error}", file.display()))
}
