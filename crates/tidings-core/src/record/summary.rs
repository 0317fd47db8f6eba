//! What a recording begins with, in a form that does not depend on the node's own types.
//!
//! Recordings store these types as JSON, and every later version reads them. So never rename or remove a field or a
//! variant, and give a new field `#[serde(default)]`.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The settings and members of a node when its recording began. See [`summary`](super::summary()).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Summary {
    /// The version of tidings that made the recording. `None` up to format 13.
    #[serde(default)]
    pub version: Option<String>,
    /// The name of the recorded node.
    pub name: String,
    /// The id of its cluster.
    pub cluster_id: String,
    /// The node's `Config`, with the fields of the version that made the recording. A name is a path such as
    /// `limits.max_nodes`, and a value is JSON. Durations are in seconds.
    pub settings: BTreeMap<String, String>,
    /// The members by name, including the recorded node.
    pub members: BTreeMap<String, RecordedMember>,
}

/// A member, as the recorded node knew it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RecordedMember {
    /// The generation in its id.
    pub generation_id: u64,
    /// The address that it advertised.
    pub address: String,
    /// The name in its certificate.
    pub tls_name: Option<String>,
    /// Whether it was live.
    pub state: MemberState,
    /// Its key-values, including reserved keys and tombstones.
    pub keys: BTreeMap<String, RecordedValue>,
}

/// The state of a [`RecordedMember`]. The `Display` form is a lower-case word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MemberState {
    /// It showed signs of life.
    Live,
    /// It was live, but accused of being dead.
    Suspect,
    /// It was silent, or had not yet been seen live.
    Dead,
    /// It had left gracefully.
    Left,
}

/// The value of a member's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RecordedValue {
    /// The value, or `None` if the key was deleted.
    pub value: Option<String>,
    /// The version of the key's last change.
    pub version: u64,
    /// Whether the value would be deleted at the end of the grace period.
    pub expires: bool,
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            MemberState::Live => "live",
            MemberState::Suspect => "suspect",
            MemberState::Dead => "dead",
            MemberState::Left => "left",
        })
    }
}

/// Lists the fields of `config` as [`Summary::settings`] has them.
pub(super) fn settings_of(config: &impl Serialize) -> Option<BTreeMap<String, String>> {
    let Value::Object(fields) = serde_json::to_value(config).ok()? else { return None };
    let mut unlisted = Vec::from_iter(fields);
    let mut settings = BTreeMap::new();
    while let Some((name, value)) = unlisted.pop() {
        if let Value::Object(fields) = value {
            unlisted.extend(fields.into_iter().map(|(field, value)| (format!("{name}.{field}"), value)));
        } else {
            settings.insert(name, value.to_string());
        }
    }
    Some(settings)
}
