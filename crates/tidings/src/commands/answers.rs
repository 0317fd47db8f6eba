//! The parts of an agent's answers that the commands use.

use std::collections::BTreeMap;
use std::fmt;

use base64ct::{Base64, Encoding};
use serde::Deserialize;
use tidings_services::internal::problems::Problems;

use super::text::visible;

/// The response of `GET /v1/members` (`K` is a key count) or `GET /v1/state` (`K` holds the key-values).
#[derive(Debug, Deserialize)]
pub(crate) struct Members<K> {
    pub(crate) cluster_id: String,
    #[serde(rename = "self")]
    pub(crate) self_name: String,
    pub(crate) synced: bool,
    /// `None` unless the request asks for them.
    pub(crate) problems: Option<Problems>,
    pub(crate) members: Vec<Member<K>>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Member<K> {
    pub(crate) name: String,
    pub(crate) generation_id: u64,
    pub(crate) address: String,
    pub(crate) state: String,
    /// `None` unless the request has a hold.
    pub(crate) held: Option<bool>,
    #[serde(default)]
    pub(crate) drained: bool,
    /// Seconds since the member entered its current state.
    pub(crate) since: f64,
    /// The reason for the member's state, or a warning about a live member.
    pub(crate) why: Option<String>,
    /// Seconds for which the member has been CPU-starved.
    pub(crate) busy_for: Option<f64>,
    pub(crate) run: Option<String>,
    pub(crate) phi: Option<f64>,
    pub(crate) heartbeat: u64,
    pub(crate) max_version: u64,
    pub(crate) keys: K,
    /// The values of the keys that the `show` parameter requested.
    #[serde(default)]
    pub(crate) values: BTreeMap<String, String>,
}

/// One node's key-values.
pub(crate) type Keys = BTreeMap<String, Value>;

#[derive(Debug, Deserialize)]
pub(crate) struct Value {
    pub(crate) value: String,
    pub(crate) version: u64,
    pub(crate) status: String,
}

/// The sender and the body of a message or an answer.
#[derive(Debug, Deserialize)]
#[serde(try_from = "EncodedContent")]
pub(crate) struct Content {
    pub(crate) from: String,
    pub(crate) body: Vec<u8>,
}

#[derive(Deserialize)]
struct EncodedContent {
    from: String,
    body: Option<String>,
    body_base64: Option<String>,
}

impl TryFrom<EncodedContent> for Content {
    type Error = &'static str;

    fn try_from(encoded: EncodedContent) -> Result<Content, &'static str> {
        let body = match (encoded.body, encoded.body_base64) {
            (Some(text), _) => text.into_bytes(),
            (None, Some(base64)) => Base64::decode_vec(&base64).map_err(|_| "body_base64 is not base64")?,
            (None, None) => return Err("a message has no body"),
        };
        Ok(Content { from: encoded.from, body })
    }
}

/// Writes one line for people, without the final newline that most commands print.
impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", visible(&self.from))?;
        match str::from_utf8(&self.body) {
            Ok(text) => f.write_str(&visible(text.strip_suffix('\n').unwrap_or(text))),
            Err(_) => self.body.escape_ascii().fmt(f),
        }
    }
}
