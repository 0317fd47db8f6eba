//! A problem that users should know of.

use std::time::Duration;

use crate::time::seconds;

/// A problem with the node or the cluster as a whole. Problems of a single member are listed with that member.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "history", derive(serde::Serialize))]
pub struct Warning {
    /// A stable, machine-readable identifier.
    pub code: &'static str,
    /// The problem and its cause, as a sentence without a full stop.
    pub text: String,
    /// Seconds for which the problem has lasted. Null if unknown.
    pub since: Option<f64>,
    /// The suggested remedy, as a sentence without a full stop.
    pub advice: &'static str,
    /// The members that it is about, for the list of problems. `None` stands for this node.
    #[cfg_attr(feature = "history", serde(skip))]
    pub members: Option<Vec<String>>,
}

impl Warning {
    /// Describes a problem that has lasted for `since`, if that is known.
    #[must_use]
    pub fn new(code: &'static str, text: String, since: impl Into<Option<Duration>>, advice: &'static str) -> Warning {
        Warning { code, text, since: since.into().map(seconds), advice, members: None }
    }

    /// Names the members that it is about, instead of this node.
    #[must_use]
    pub fn about<'a>(self, members: impl IntoIterator<Item = &'a str>) -> Warning {
        Warning { members: Some(members.into_iter().map(str::to_owned).collect()), ..self }
    }
}
