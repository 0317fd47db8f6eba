//! Reads scenario files.

use std::io::ErrorKind;
use std::path::Path;

use tidings_driver::internal::read_text;
use tidings_sim::Setup;

/// Parsing TOML can take a hundred times its size in memory.
const MAX_BYTES: usize = 1 << 20;

/// Reads a scenario file. The error includes the path.
pub(crate) fn read(file: &Path) -> Result<Setup, String> {
    let parsed = match read_text(file) {
        Ok(text) if text.len() <= MAX_BYTES => parse(&text),
        Err(error) if error.kind() != ErrorKind::FileTooLarge => Err(error.to_string()),
        _ => Err(format!("it exceeds the limit of {} MiB, so check that this is the right file", MAX_BYTES >> 20)),
    };
    parsed.map_err(|error| format!("{}: {error}", file.display()))
}

fn parse(text: &str) -> Result<Setup, String> {
    // Every field has a default, so a truncated file would pass as a run without faults.
    if text.parse::<toml::Table>().is_ok_and(|table| table.is_empty()) {
        return Err("the scenario is empty; give it at least one field, such as nodes = 10".to_owned());
    }
    toml::from_str(text).map_err(|error| error.to_string())
}
