//! The token that the commands send: from `--token-file`, `TIDINGS_HTTP_TOKEN` or `TIDINGS_HTTP_TOKEN_FILE`, in this order.
//! Without these, it is the [generated one](crate::generated_token).

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use axum::http::HeaderValue;

use super::error::CommandError;
use crate::words::{plain, read};

const TOKEN_VARIABLE: &str = "TIDINGS_HTTP_TOKEN";
const FILE_VARIABLE: &str = "TIDINGS_HTTP_TOKEN_FILE";

#[derive(Debug, Default)]
pub(super) struct Token {
    header: Mutex<Option<HeaderValue>>,
    file: Option<TokenFile>,
}

#[derive(Debug)]
struct TokenFile {
    /// The flag or the variable that names it.
    origin: &'static str,
    path: PathBuf,
}

impl Token {
    pub(super) fn load(flag: Option<&Path>) -> Result<Token, CommandError> {
        if let Some(path) = flag {
            let file = TokenFile { origin: "--token-file", path: path.to_owned() };
            return Ok(Token { header: Some(file.read()?).into(), file: Some(file) });
        }

        if let Some(token) = variable(TOKEN_VARIABLE)? {
            let header = token.to_str().and_then(bearer).ok_or(CommandError::TokenVariable)?;
            return Ok(Token { header: Some(header).into(), file: None });
        }

        let Some(path) = variable(FILE_VARIABLE)? else { return Ok(Token::default()) };
        let path = path.to_str().map_or(Path::new(&path), |path| Path::new(plain(path))).to_owned();
        let file = TokenFile { origin: FILE_VARIABLE, path };
        // The variable may be meant for another agent, so an error counts only once this one asks for a token.
        Ok(Token { header: file.read().ok().into(), file: Some(file) })
    }

    /// Returns whether the user has named a token.
    pub(super) fn is_explicit(&self) -> bool {
        self.file.is_some() || self.lock().is_some()
    }

    /// Returns the value of the header `Authorization`.
    pub(super) fn header(&self) -> Option<HeaderValue> {
        self.lock().clone()
    }

    /// Reads the file again after the agent has refused a token, and returns whether it holds another one.
    pub(super) fn replace(&self, refused: Option<&HeaderValue>) -> Result<bool, CommandError> {
        // A pipe cannot be read twice.
        let Some(file) = self.file.as_ref().filter(|file| file.path.is_file() || !file.path.exists()) else {
            return Ok(false);
        };
        let header = file.read()?;
        Ok(refused != Some(self.lock().insert(header)))
    }

    fn lock(&self) -> MutexGuard<'_, Option<HeaderValue>> {
        self.header.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TokenFile {
    fn read(&self) -> Result<HeaderValue, CommandError> {
        let refuse = |problem| CommandError::TokenFile { origin: self.origin, path: self.path.clone(), problem };
        let text = read(&self.path).map_err(|error| refuse(format!("{error}; name a file that you can read")))?;
        bearer(&text)
            .ok_or_else(|| refuse("not a valid token; the file must contain only the token, on one line".into()))
    }
}

/// An empty variable is an error, as it is for the agent.
fn variable(name: &'static str) -> Result<Option<OsString>, CommandError> {
    match std::env::var_os(name) {
        Some(value) if value.to_str().map(plain) == Some("") => Err(CommandError::EmptyVariable(name)),
        value => Ok(value),
    }
}

/// Returns the value of the header `Authorization` for `token`, unless that is invalid.
pub(super) fn bearer(token: &str) -> Option<HeaderValue> {
    let token = plain(token);
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    let mut value = HeaderValue::try_from(format!("Bearer {token}")).ok()?;
    // Hides the token from `Debug` output.
    value.set_sensitive(true);
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_must_be_one_printable_word() {
        for good in ["abc", " abc\n", "\"abc\"", "\u{feff}abc\r\n"] {
            assert_eq!(bearer(good).unwrap().to_str().unwrap(), "Bearer abc");
        }
        for bad in ["", " \n", "a b", "a\nb", "ü"] {
            assert_eq!(bearer(bad), None, "{bad:?}");
        }
    }
}
