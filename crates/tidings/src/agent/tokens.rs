//! Loads the tokens of the API, and follows their files.
//!
//! A new token is valid as soon as a request shows it, since `tidings reload` itself sends what the file holds. The old
//! one stays valid until that reload, so that other callers have time to change.

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_http::Token;
use tidings_http::internal::{AcceptedTokens, TokenSource};
use tidings_tokio::internal::shown_path;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::info;

use super::config::{ConfigError, Loaded, environment};
use super::writer::lock;
use crate::words::read;

const FULL: &str = "http.token_file";
const READ_ONLY: &str = "http.read_token_file";

/// The least time between two reads for unknown tokens. A request waits for the next read, or one caller with a wrong
/// token would get those with the new one refused.
const READ_INTERVAL: Duration = Duration::from_millis(20);
/// How long a read may take. After that no request waits, so that strangers cannot occupy the API's connections.
const MAX_WAIT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Tokens {
    /// For each kind, the token of the start or the last reload, and then the file's if that is another.
    accepted: watch::Sender<AcceptedTokens>,
    /// The files of the full and the read-only token. Locked while they are read, so that the latest read wins.
    files: Mutex<[Option<PathBuf>; 2]>,
    /// When the last read for an unknown token began.
    last_read: Arc<tokio::sync::Mutex<Option<Instant>>>,
    /// Until when requests wait for that read, unless it has ended.
    read_deadline: Mutex<Option<Instant>>,
}

impl Tokens {
    /// Returns `None` if the API has no token. As for other settings, a flag overrides the environment, which overrides
    /// the file.
    pub(super) fn load(loaded: &Loaded, in_env: Option<&str>) -> Result<Option<Tokens>, ConfigError> {
        let http = &loaded.settings.http;
        let full_file = http.token_file.clone().filter(|_| in_env.is_none() || loaded.is_flag(FULL));
        let full = match (&full_file, in_env) {
            (Some(path), _) => from_file(loaded, FULL, path)?,
            (None, Some(text)) => from_environment(text)?,
            (None, None) => return Ok(None),
        };

        let mut accepted = AcceptedTokens { full: vec![full], read_only: Vec::new() };
        if let Some(path) = &http.read_token_file {
            accepted.read_only.push(from_file(loaded, READ_ONLY, path)?);
            if accepted.read_only == accepted.full {
                let advice = "it holds the token that can also write; `openssl rand -hex 32` makes another";
                return Err(loaded.wrong(READ_ONLY, shown_path(path), advice.to_owned()));
            }
        }

        Ok(Some(Tokens {
            accepted: watch::Sender::new(accepted),
            files: [full_file, http.read_token_file.clone()].into(),
            last_read: Arc::default(),
            read_deadline: Mutex::default(),
        }))
    }

    /// Accepts what the files hold now, and returns the settings that then have two tokens. A file without a valid token
    /// changes nothing. Blocks.
    pub(super) fn read_again(&self) -> Result<Vec<&'static str>, ConfigError> {
        let files = lock(&self.files);
        // A pipe cannot be read twice.
        let token_in = |file: &Option<PathBuf>| Token::new(&read(file.as_ref().filter(|it| it.is_file())?).ok()?).ok();
        let [full, read_only] = files.each_ref().map(token_in);

        // Files that were swapped or copied to the wrong place must not let the readers write.
        let accepted = self.accepted.borrow().clone();
        let next_full = full.as_ref().or(accepted.full.last());
        if accepted.read_only.iter().chain(&read_only).any(|token| Some(token) == next_full) {
            return Err(ConfigError::Value {
                subject: format!("the token in {FULL}"),
                value: "one that readers have".to_owned(),
                advice: "`openssl rand -hex 32` makes another".to_owned(),
            });
        }

        let mut replaced = Vec::new();
        self.accepted.send_modify(|accepted| {
            for (setting, tokens, new) in
                [(FULL, &mut accepted.full, full), (READ_ONLY, &mut accepted.read_only, read_only)]
            {
                if let Some(new) = new.filter(|new| tokens.last() != Some(new)) {
                    info!("{setting} has a new token; the old one is valid until 'tidings reload --settings'");
                    tokens.truncate(1);
                    tokens.push(new);
                    tokens.dedup();
                }
                replaced.extend((tokens.len() > 1).then_some(setting));
            }
        });
        Ok(replaced)
    }

    /// Keeps only the newest token of each kind.
    pub(super) fn revoke_old(&self) {
        self.accepted.send_modify(|accepted| {
            for tokens in [&mut accepted.full, &mut accepted.read_only] {
                *tokens = Vec::from_iter(tokens.pop());
            }
        });
    }

    /// Waits for a read that begins after this call.
    async fn next_read(self: Arc<Self>) {
        let called = Instant::now();
        let mut last_read = Arc::clone(&self.last_read).lock_owned().await;
        match *last_read {
            Some(began) if began > called => return,
            Some(began) => sleep_until(began + READ_INTERVAL).await,
            None => {}
        }

        // The lock moves along, so that a hung disk occupies one thread.
        *last_read = Some(Instant::now());
        *lock(&self.read_deadline) = Some(Instant::now() + MAX_WAIT);
        let read = move || {
            let _ = self.read_again();
            *lock(&self.read_deadline) = None;
            drop(last_read);
        };
        let _ = spawn_blocking(read).await;
    }
}

impl TokenSource for Tokens {
    fn tokens(&self) -> watch::Sender<AcceptedTokens> {
        self.accepted.clone()
    }

    fn refresh(self: Arc<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move {
            let deadline = lock(&self.read_deadline).unwrap_or_else(|| Instant::now() + MAX_WAIT);
            let _ = timeout_at(deadline, self.next_read()).await;
        })
    }
}

fn from_file(loaded: &Loaded, setting: &'static str, path: &Path) -> Result<Token, ConfigError> {
    let text = read(path).map_err(|source| ConfigError::File { path: path.to_owned(), source })?;
    Token::new(&text).map_err(|error| loaded.wrong(setting, shown_path(path), error.to_string()))
}

fn from_environment(text: &str) -> Result<Token, ConfigError> {
    Token::new(text).map_err(|error| ConfigError::Value {
        subject: format!("the token in {}", environment::TOKEN),
        value: "not valid".to_owned(),
        advice: error.to_string(),
    })
}
