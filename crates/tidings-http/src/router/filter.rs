//! Chooses members by their key-values and their state. All routes and commands share this syntax.

use std::collections::BTreeSet;
use std::fmt;

use axum::http::StatusCode;
use tidings_tokio::{Liveness, Member};

use super::problem::Problem;

/// A condition on one of a member's keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Condition {
    /// The key.
    pub key: String,
    /// The value to compare with. Without one, any value matches.
    pub value: Option<String>,
    /// Whether the condition holds for the members that do not match.
    pub is_negated: bool,
}

impl Condition {
    /// Parses `KEY`, `!KEY`, `KEY=VALUE` or `KEY!=VALUE`. The first `=` ends the key.
    ///
    /// A leading `=` quotes a `!` that would negate: `=!a` and `=a!=b` name the keys `!a` and `a!`.
    #[must_use]
    pub fn parse(text: &str) -> Condition {
        match text.strip_prefix('=') {
            Some(quoted) if Condition::unquoted(quoted).is_negated => {
                let (key, value) = quoted.split_once('=').unzip();
                Condition { key: key.unwrap_or(quoted).to_owned(), value: value.map(str::to_owned), is_negated: false }
            }
            _ => Condition::unquoted(text),
        }
    }

    fn unquoted(text: &str) -> Condition {
        let (key, negated_key, value) = match text.split_once('=') {
            Some((key, value)) => (key, key.strip_suffix('!'), Some(value.to_owned())),
            None => (text, text.strip_prefix('!'), None),
        };
        Condition { key: negated_key.unwrap_or(key).to_owned(), value, is_negated: negated_key.is_some() }
    }

    /// Returns whether the condition holds for a member that has the value `held` for the key.
    #[must_use]
    pub fn holds(&self, held: Option<&str>) -> bool {
        let matches = match &self.value {
            Some(value) => held == Some(value),
            None => held.is_some(),
        };
        matches != self.is_negated
    }
}

/// Writes the form that [`Condition::parse`] reads.
impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let not = if self.is_negated { "!" } else { "" };
        let text = match &self.value {
            Some(value) => format!("{}{not}={value}", self.key),
            None => format!("{not}{}", self.key),
        };
        let quote = if !self.is_negated && Condition::unquoted(&text).is_negated { "=" } else { "" };
        write!(f, "{quote}{text}")
    }
}

/// The parameters `having` and `state`. Without either, it admits every member.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemberFilter {
    conditions: BTreeSet<Condition>,
    /// Their names, as [`state_name`] returns them.
    states: BTreeSet<&'static str>,
}

impl MemberFilter {
    pub(crate) fn add_condition(&mut self, text: &str) {
        self.conditions.insert(Condition::parse(text));
    }

    /// Admits only members that have `key`, whatever characters it contains.
    pub(crate) fn require_key(&mut self, key: &str) {
        self.conditions.insert(Condition { key: key.to_owned(), value: None, is_negated: false });
    }

    /// Adds the states in a comma-separated list.
    pub(crate) fn add_states(&mut self, text: &str) -> Result<(), Problem> {
        let names = [Liveness::Live, Liveness::Suspect, Liveness::Dead, Liveness::Left].map(state_name);
        for word in text.split(',') {
            let Some(name) = names.into_iter().find(|name| *name == word) else {
                let detail = format!("state is {text:?}; write live, suspect, dead or left, separated by commas");
                return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("state"));
            };
            self.states.insert(name);
        }
        Ok(())
    }

    pub(crate) fn has_states(&self) -> bool {
        !self.states.is_empty()
    }

    pub(crate) fn names_ended_state(&self) -> bool {
        [Liveness::Dead, Liveness::Left].into_iter().any(|state| self.states.contains(state_name(state)))
    }

    /// The keys that the conditions read.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.conditions.iter().map(|condition| condition.key.as_str())
    }

    pub(crate) fn admits(&self, member: &Member) -> bool {
        let has_state = self.states.is_empty() || self.states.contains(state_name(member.liveness));
        has_state && self.conditions.iter().all(|condition| condition.holds(member.get(&condition.key)))
    }
}

/// Returns the word for a state in queries and responses.
pub(crate) fn state_name(state: Liveness) -> &'static str {
    match state {
        Liveness::Live => "live",
        Liveness::Suspect => "suspect",
        Liveness::Dead => "dead",
        Liveness::Left => "left",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_condition_prints_as_it_parses() {
        let mut texts = vec![String::new()];
        for _ in 0..6 {
            texts = texts.iter().flat_map(|text| ['=', '!', 'x'].map(|next| format!("{text}{next}"))).collect();
            for text in &texts {
                assert_eq!(Condition::parse(text).to_string(), *text);
            }
        }
    }
}
