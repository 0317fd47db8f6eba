//! The file with the direct messages that no listener had read at a clean stop. Their senders were told that they arrived.

use std::path::Path;
use std::{fs, io};

use base64ct::{Base64, Encoding};
use serde::{Deserialize, Serialize};
use tidings_http::internal::UnreadMessage;
use tidings_tokio::internal::replace_file;
use tracing::{info, warn};

use super::lock::Lock;
use super::{DataError, database};

const MESSAGES: &str = "messages.json";
/// Appended, with a number, to the name of a file whose messages are not delivered.
const UNDELIVERED: &str = ".undelivered-";

#[derive(Serialize, Deserialize)]
struct Stored {
    from: String,
    body_base64: String,
    at_ms: u64,
}

/// Reads and removes the file, so that no message is delivered twice. If it cannot be removed, a later start delivers them.
pub(super) fn take(directory: &Path) -> Vec<UnreadMessage> {
    let path = directory.join(MESSAGES);
    let messages = match read(&path) {
        Ok(messages) if messages.is_empty() => return messages,
        Ok(messages) => messages,
        Err(error) => {
            set_aside(directory, &format!("cannot be read ({error})"));
            return Vec::new();
        }
    };

    if let Err(error) = fs::remove_file(&path) {
        warn!(%error, "cannot remove {MESSAGES}, so its unread direct messages wait for a later start");
        return Vec::new();
    }
    info!(unread = messages.len(), "the direct messages that were unread at the last stop wait for a listener");
    messages
}

/// Adds messages to the file.
pub(super) fn store(lock: &Lock, messages: Vec<UnreadMessage>) -> Result<(), DataError> {
    lock.hold()?;
    let path = lock.directory.join(MESSAGES);
    let stored =
        |UnreadMessage { from, body, at_ms }| Stored { from, body_base64: Base64::encode_string(&body), at_ms };
    let all = Vec::from_iter(read(&path)?.into_iter().chain(messages).map(stored));
    replace_file(&path, serde_json::to_vec(&all).map_err(io::Error::from)?)?;
    Ok(lock.sync()?)
}

/// Keeps the file, if there is one, under another name.
pub(super) fn set_aside(directory: &Path, why: &str) {
    match database::move_aside(&directory.join(MESSAGES), UNDELIVERED) {
        Ok(kept) => warn!("the unread direct messages of the last run {why}; they are kept in {kept:?}"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            warn!(%error, "the unread direct messages of the last run {why}, and {MESSAGES} cannot be moved aside")
        }
    }
}

fn read(path: &Path) -> io::Result<Vec<UnreadMessage>> {
    let stored: Vec<Stored> = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => serde_json::from_slice(&bytes?)?,
    };
    let decode = |Stored { from, body_base64, at_ms }| {
        let body = Base64::decode_vec(&body_base64).map_err(io::Error::other)?;
        Ok(UnreadMessage { from, body: body.into(), at_ms })
    };
    stored.into_iter().map(decode).collect()
}
