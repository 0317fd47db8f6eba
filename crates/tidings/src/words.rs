//! Words that the agent and the commands read or print.

pub(crate) use tidings_tokio::internal::settings::{duration, key_value, may_hold_secret};
use tidings_tokio::internal::{QUOTES, is_blank};
pub(crate) use tidings_tokio::internal::{plain, read_text as read};

/// Finds a non-ASCII blank or quote, as pasted from web pages and word processors.
pub(crate) fn look_alike(line: &str) -> Option<char> {
    line.chars().find(|c| !c.is_ascii() && (is_blank(*c) || QUOTES.as_flattened().contains(c)))
}

/// The key-value in which a node publishes the ids of its encryption keys, with that for sending first.
pub(crate) const KEY_IDS: &str = "cluster.key";

/// Puts the value of [`KEY_IDS`] into a sentence.
pub(crate) fn keys_in_use(ids: &str) -> String {
    let first = ids.split(' ').next().unwrap_or_default();
    format!("encryption keys: the agent sends with {first}, and accepts {}", ids.replace(' ', ", "))
}
