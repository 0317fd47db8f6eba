//! Loads the tokens of the API.

use std::path::Path;

use tidings_http::{ApiBuilder, Token};
use tidings_tokio::text::shown_path;

use super::config::{ConfigError, Loaded, environment};
use crate::words::{plain, read};

const FULL: &str = "http.token_file";
const READ_ONLY: &str = "http.read_token_file";

pub(super) struct Tokens {
    full: Token,
    read_only: Option<Token>,
}

impl Tokens {
    /// Returns `None` if the API has no token. As for other settings, a flag overrides the environment, which overrides
    /// the file.
    pub(super) fn load(loaded: &Loaded, in_env: Option<&str>) -> Result<Option<Tokens>, ConfigError> {
        let http = &loaded.settings.http;
        let (full, full_text) = match (&http.token_file, in_env) {
            (Some(path), in_env) if in_env.is_none() || loaded.is_flag(FULL) => from_file(loaded, FULL, path)?,
            (_, Some(text)) => (from_environment(text)?, text.to_owned()),
            _ => return Ok(None),
        };

        let Some(path) = &http.read_token_file else { return Ok(Some(Tokens { full, read_only: None })) };
        let (read_only, text) = from_file(loaded, READ_ONLY, path)?;
        if plain(&text) == plain(&full_text) {
            let advice = "it holds the token that can also write; `openssl rand -hex 32` makes another";
            return Err(loaded.wrong(READ_ONLY, shown_path(path), advice.to_owned()));
        }
        Ok(Some(Tokens { full, read_only: Some(read_only) }))
    }

    pub(super) fn protect(self, api: ApiBuilder) -> ApiBuilder {
        match self.read_only {
            Some(read_only) => api.token(self.full).read_token(read_only),
            None => api.token(self.full),
        }
    }
}

/// Returns the token, and the text of its file.
fn from_file(loaded: &Loaded, setting: &'static str, path: &Path) -> Result<(Token, String), ConfigError> {
    let text = read(path).map_err(|source| ConfigError::File { path: path.to_owned(), source })?;
    let token = Token::new(&text).map_err(|error| loaded.wrong(setting, shown_path(path), error.to_string()))?;
    Ok((token, text))
}

fn from_environment(text: &str) -> Result<Token, ConfigError> {
    Token::new(text).map_err(|error| ConfigError::Value {
        subject: format!("the token in {}", environment::TOKEN),
        value: "not valid".to_owned(),
        advice: error.to_string(),
    })
}
