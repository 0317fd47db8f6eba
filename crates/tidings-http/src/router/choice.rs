//! The parameters of `GET /v1/members`, which select members and the key-values to include.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::StatusCode;
use tidings_tokio::core::internal::shared_map::is_map_key;
use tidings_tokio::{Member, NodeState, Snapshot};

use super::filter::MemberFilter;
use super::groups::{GroupQuery, parse_hold};
use super::problem::Problem;

/// Maximum number of key-values returned per member and search word.
const MOST_FOUND: usize = 8;
/// Maximum value of the parameter `common`.
const MOST_COMMON: usize = 16;
/// The search for common keys looks at this many keys of each member, since the page repeats it every second.
const KEYS_SAMPLED: usize = 256;
/// Longer values do not fit a table, so they do not make their key common.
const SHORT_VALUE_BYTES: usize = 128;

/// Selects members, and the key-values to include with each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Choice {
    /// Keys to include by exact name, from `show`.
    keys: Vec<String>,
    /// Lower-case words from `search`. A key-value matches if its `key=value` form contains one.
    words: Vec<String>,
    /// How many of the most common keys to include.
    common: Option<usize>,
    pub(crate) filter: MemberFilter,
    hold: Option<Duration>,
    pub(crate) wants_problems: bool,
    /// The URL at which the caller reaches this API, for the commands in the problems' advice.
    pub(crate) api: Option<String>,
}

impl Choice {
    /// Parses a query string. Parameters may be repeated.
    pub(crate) fn parse(query: &str) -> Result<Choice, Problem> {
        let mut choice = Choice::default();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*name {
                "show" => choice.keys.push(value.into_owned()),
                "search" if value.is_empty() => {}
                "search" => choice.words.push(value.to_lowercase()),
                "common" => choice.common = Some(common_count(&value)?),
                "having" => choice.filter.add_condition(&value),
                "state" => choice.filter.add_states(&value)?,
                "problems" => choice.wants_problems = wants_problems(&value)?,
                "api" => choice.api = Some(value.into_owned()),
                "hold_s" => choice.hold = Some(parse_hold(&value)?),
                _ => {
                    let known = "?having=FILTER, ?state=STATE, ?hold_s=SECONDS, ?common=NUMBER, ?problems=true, \
                                 ?api=URL, ?show=KEY or ?search=WORD";
                    let detail = format!("unknown parameter {name:?}; use {known}");
                    return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail));
                }
            }
        }
        Ok(choice)
    }

    /// Returns the group to list, if the request has a hold.
    pub(super) fn group(&self) -> Result<Option<GroupQuery>, Problem> {
        self.hold.map(|hold| GroupQuery::new(&self.filter, &self.keys, Some(hold))).transpose()
    }

    /// Returns the snapshot's copy of a group's member, whose times and other keys are current. If the two differ in
    /// anything that the group follows, the group's copy stands, so that the response shows one list.
    pub(super) fn refreshed<'a>(&self, listed: &'a Member, snapshot: &'a Snapshot) -> &'a Member {
        let mut followed = self.keys.iter().map(String::as_str).chain(self.filter.keys());
        let current = snapshot.get(&listed.id).filter(|current| current.liveness == listed.liveness);
        current.filter(|current| followed.all(|key| current.get(key) == listed.get(key))).unwrap_or(listed)
    }

    /// Selects the keys that most members have, and returns them. Returns `None` if they were not asked for.
    pub(crate) fn add_common_keys<'a>(&mut self, members: &[&'a Member]) -> Option<Vec<&'a str>> {
        let wanted = self.common?;
        let mut holders = BTreeMap::<&str, usize>::new();
        for member in members {
            for (key, held) in member.state.iter().take(KEYS_SAMPLED) {
                let is_internal =
                    key.starts_with("agent.") || key.starts_with("tidings.") || key == "cluster.key" || is_map_key(key);
                if !is_internal && held.value.len() <= SHORT_VALUE_BYTES {
                    *holders.entry(key).or_default() += 1;
                }
            }
        }
        let mut ranked = Vec::from_iter(holders);
        ranked.sort_by_key(|(_, holders)| Reverse(*holders));
        let common: Vec<&str> = ranked.into_iter().take(wanted).map(|(key, _)| key).collect();
        self.keys.extend(common.iter().map(|key| key.to_string()));
        Some(common)
    }

    pub(crate) fn is_any(&self) -> bool {
        !(self.keys.is_empty() && self.words.is_empty())
    }

    /// Returns the selected key-values of one node.
    pub(crate) fn of<'a>(&self, state: &'a NodeState) -> BTreeMap<String, &'a str> {
        let all = || state.iter().map(|(key, held)| (key, &*held.value));
        let holds = |(key, value): &(&str, &str), word| format!("{key}={value}").to_lowercase().contains(word);
        // Apply the limit per word, so that a common word cannot crowd out the matches of another.
        let found = self.words.iter().flat_map(|word| all().filter(move |held| holds(held, word)).take(MOST_FOUND));
        let shown = self.keys.iter().filter_map(|key| Some((key.clone(), state.get(key)?)));
        found.map(|(key, value)| (key.to_owned(), value)).chain(shown).collect()
    }
}

fn wants_problems(text: &str) -> Result<bool, Problem> {
    text.parse().map_err(|_| {
        let detail = format!("problems is {text:?}; write true or false");
        Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("problems")
    })
}

fn common_count(text: &str) -> Result<usize, Problem> {
    match text.parse() {
        Ok(count @ 0..=MOST_COMMON) => Ok(count),
        _ => {
            let detail = format!("common is {text:?}; write a number of keys up to {MOST_COMMON}, as in ?common=3");
            Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("common"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_string_accepts_repeated_show_and_search_parameters() {
        let choice = Choice::parse("show=role&search=&show=a%2Cb&search=Web+1").unwrap();
        let expected =
            Choice { keys: vec!["role".into(), "a,b".into()], words: vec!["web 1".into()], ..Choice::default() };
        assert_eq!(choice, expected);
        assert!(!Choice::parse("").unwrap().is_any() && !Choice::parse("search=").unwrap().is_any());
        assert!(Choice::parse("shwo=role").is_err());
    }
}
