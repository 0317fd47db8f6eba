//! Initial key-values of the user's own types.

use super::Builder;
use crate::error::start::StartError;
use crate::runtime::Runtime;

impl<R: Runtime> Builder<R> {
    /// Like [`key_value`](Builder::key_value), for any serialisable value. It is encoded as JSON, as by
    /// [`Cluster::set_json`](crate::Cluster::set_json). If that is impossible, the start fails.
    pub fn key_value_json(mut self, key: impl Into<String>, value: &impl serde::Serialize) -> Self {
        let key = key.into();
        match serde_json::to_string(value) {
            Ok(json) => self.key_values.push((key, json)),
            Err(error) => {
                let value = format!("the value of {key:?} ({error})");
                let allowed = "possible in JSON; change its type, or encode it yourself and call key_value";
                self.mistake.get_or_insert(StartError::Setting { field: "key_value_json", value, allowed });
            }
        }
        self
    }
}
