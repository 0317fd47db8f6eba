//! Reads values that contain JSON.

use alloc::string::{String, ToString};
use core::fmt;

use serde::de::DeserializeOwned;

use super::node_state::NodeState;

/// A value is not valid JSON, or does not match the requested type.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JsonError {
    /// The key.
    pub key: String,
    /// What is wrong, and where.
    pub reason: String,
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot decode the value of key {:?} from JSON: {}", self.key, self.reason)
    }
}

impl core::error::Error for JsonError {}

impl NodeState {
    /// Decodes the value of a key from JSON. Returns `None` if the key does not exist or is deleted.
    ///
    /// # Errors
    /// Returns an error if the value is not valid JSON or does not match the type. Other nodes can set any value, so
    /// expect this.
    pub fn get_json<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, JsonError> {
        let Some(text) = self.get(key) else { return Ok(None) };
        match serde_json::from_str(text) {
            Ok(value) => Ok(Some(value)),
            Err(error) => Err(JsonError { key: key.into(), reason: error.to_string() }),
        }
    }
}
