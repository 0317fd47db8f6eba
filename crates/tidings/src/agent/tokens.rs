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
use tidings_tokio::internal::{PUBLIC_ADVICE, is_public, shown_path};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep_until, timeout_at};
use tracing::{info, warn};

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
    generated_file: Option<PathBuf>,
    allows_world_readable: bool,
    /// When the last read for an unknown token began.
    last_read: Arc<tokio::sync::Mutex<Option<Instant>>>,
    /// Until when requests wait for that read, unless it has ended.
    read_deadline: Mutex<Option<Instant>>,
}

impl Tokens {
    /// Loads the tokens that the settings give. As for other settings, a flag overrides the environment, which
    /// overrides the file.
    pub(super) fn load(loaded: &Loaded, in_env: Option<&str>) -> Result<Tokens, ConfigError> {
        let http = &loaded.settings.http;
        let allows_world_readable = loaded.settings.node.options.allows_world_readable_key;
        let from_file = |setting, path| from_file(&loaded.subject(setting), path, allows_world_readable);

        let full_file = http.token_file.clone().filter(|_| in_env.is_none() || loaded.is_flag(FULL));
        let full = match &full_file {
            Some(path) => Some(from_file(FULL, path)?),
            None => in_env.map(from_environment).transpose()?,
        };

        let mut accepted = AcceptedTokens { full: Vec::from_iter(full), read_only: Vec::new() };
        if let Some(path) = &http.read_token_file {
            accepted.read_only.push(from_file(READ_ONLY, path)?);
            if accepted.read_only == accepted.full {
                let advice = "it holds the token that can also write; `openssl rand -hex 32` makes another";
                return Err(loaded.wrong(READ_ONLY, shown_path(path), advice.to_owned()));
            }
        }

        Ok(Tokens {
            accepted: watch::Sender::new(accepted),
            files: [full_file, http.read_token_file.clone()].into(),
            generated_file: None,
            allows_world_readable,
            last_read: Arc::default(),
            read_deadline: Mutex::default(),
        })
    }

    /// Returns whether there is a token that allows everything.
    pub(super) fn has_full(&self) -> bool {
        !self.accepted.borrow().full.is_empty()
    }

    /// Accepts the token that the agent has generated into `path`, and never reads that file.
    pub(super) fn add_generated(&mut self, token: Token, path: PathBuf) {
        self.accepted.send_modify(|accepted| accepted.full = vec![token]);
        self.generated_file = Some(path);
    }

    /// Accepts what the files hold now, and returns the settings that then have two tokens. A file without a valid token
    /// changes nothing. Blocks.
    pub(super) fn read_again(&self) -> Result<Vec<&'static str>, ConfigError> {
        let files = lock(&self.files);
        let [full, read_only] = [(FULL, &files[0]), (READ_ONLY, &files[1])].map(|(setting, file)| {
            // A pipe cannot be read twice.
            let token = from_file(setting, file.as_ref().filter(|it| it.is_file())?, self.allows_world_readable);
            token.inspect_err(|error| warn!("{error}. The agent keeps its current token")).ok()
        });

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

    fn generated_file(&self) -> Option<&Path> {
        self.generated_file.as_deref()
    }

    fn refresh(self: Arc<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move {
            let deadline = lock(&self.read_deadline).unwrap_or_else(|| Instant::now() + MAX_WAIT);
            let _ = timeout_at(deadline, self.next_read()).await;
        })
    }
}

fn from_file(subject: &str, path: &Path, allows_world_readable: bool) -> Result<Token, ConfigError> {
    let refusal = |advice| ConfigError::Value { subject: subject.to_owned(), value: shown_path(path), advice };
    let text = read(path).map_err(|source| ConfigError::File { path: path.to_owned(), source })?;
    let token = Token::new(&text).map_err(|error| refusal(error.to_string()))?;
    if is_public(path, allows_world_readable) {
        return Err(refusal(format!("everybody on this machine can read or change it; {PUBLIC_ADVICE}")));
    }
    Ok(token)
}

fn from_environment(text: &str) -> Result<Token, ConfigError> {
    Token::new(text).map_err(|error| ConfigError::Value {
        subject: format!("the token in {}", environment::TOKEN),
        value: "not valid".to_owned(),
        advice: error.to_string(),
    })
}
