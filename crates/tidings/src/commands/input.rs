//! Reads a value or a message from the standard input.

use std::io::{self, Read};

use super::error::CommandError;

/// More than the agent accepts. It reports the limit, and an endless input is not read to its end.
const MAX_BYTES: usize = 1 << 16;

pub(super) fn bytes() -> Result<Vec<u8>, CommandError> {
    let mut bytes = Vec::new();
    io::stdin().lock().take(MAX_BYTES as u64).read_to_end(&mut bytes).map_err(CommandError::Input)?;
    Ok(bytes)
}

pub(super) fn text() -> Result<String, CommandError> {
    match String::from_utf8(bytes()?) {
        Ok(text) => Ok(text),
        // The limit has split a character. The fault is the length, for which the agent will refuse the text.
        Err(error) if error.as_bytes().len() == MAX_BYTES && error.utf8_error().error_len().is_none() => {
            Ok(String::from_utf8_lossy(error.as_bytes()).into_owned())
        }
        Err(error) => Err(CommandError::Input(io::Error::new(io::ErrorKind::InvalidData, error))),
    }
}
