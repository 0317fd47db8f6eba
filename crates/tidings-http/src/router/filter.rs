//! Chooses members by their key-values and their state. All routes and commands share this syntax.

use axum::http::StatusCode;
use tidings_tokio::{Liveness, Member};

use super::problem::Problem;

/// A condition on one of a member's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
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

/// The parameters `having` and `state`. Without either, it admits every member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberFilter {
    conditions: Vec<Condition>,
    states: Vec<Liveness>,
}

impl MemberFilter {
    pub(crate) fn add_condition(&mut self, text: &str) {
        self.conditions.push(Condition::parse(text));
    }

    /// Adds the states in a comma-separated list.
    pub(crate) fn add_states(&mut self, text: &str) -> Result<(), Problem> {
        for word in text.split(',') {
            self.states.push(match word {
                "live" => Liveness::Live,
                "suspect" => Liveness::Suspect,
                "dead" => Liveness::Dead,
                "left" => Liveness::Left,
                _ => {
                    let detail = format!("state is {text:?}; write live, suspect, dead or left, separated by commas");
                    return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("state"));
                }
            });
        }
        Ok(())
    }

    /// Admits only live and suspected members, unless states were given.
    pub(crate) fn default_to_live(&mut self) {
        if self.states.is_empty() {
            self.states = vec![Liveness::Live, Liveness::Suspect];
        }
    }

    pub(crate) fn admits(&self, member: &Member) -> bool {
        let has_state = self.states.is_empty() || self.states.contains(&member.liveness);
        has_state && self.conditions.iter().all(|condition| condition.holds(member.get(&condition.key)))
    }
}
