//! The parameters `?show=KEY` and `?search=WORD` of `GET /v1/members`, which select key-values to include.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use tidings_tokio::NodeState;

use super::problem::Problem;

/// Maximum number of key-values returned per member and search word.
const MOST_FOUND: usize = 8;

/// Selects the key-values to include with each member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Choice {
    /// Keys to include by exact name, from `show`.
    keys: Vec<String>,
    /// Lower-case words from `search`. A key-value matches if its `key=value` form contains one.
    words: Vec<String>,
}

impl Choice {
    /// Parses a query string. Both parameters may be repeated.
    pub(crate) fn parse(query: &str) -> Result<Choice, Problem> {
        let mut choice = Choice::default();
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*name {
                "show" => choice.keys.push(value.into_owned()),
                "search" if value.is_empty() => {}
                "search" => choice.words.push(value.to_lowercase()),
                _ => {
                    let detail = format!("unknown parameter {name:?}; use ?show=KEY or ?search=WORD");
                    return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail));
                }
            }
        }
        Ok(choice)
    }

    pub(crate) fn is_any(&self) -> bool {
        !(self.keys.is_empty() && self.words.is_empty())
    }

    /// Returns the selected key-values of one node.
    pub(crate) fn of<'a>(&self, state: &'a NodeState) -> BTreeMap<&'a str, &'a str> {
        let all = || state.iter().map(|(key, held)| (key, &*held.value));
        let holds = |(key, value): &(&str, &str), word| format!("{key}={value}").to_lowercase().contains(word);
        // Apply the limit per word, so that a common word cannot crowd out the matches of another.
        let found = self.words.iter().flat_map(|word| all().filter(move |held| holds(held, word)).take(MOST_FOUND));
        let shown = all().filter(|(key, _)| self.keys.iter().any(|wanted| wanted == key));
        found.chain(shown).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_names_keys_and_words_each_perhaps_several_times() {
        let choice = Choice::parse("show=role&search=&show=a%2Cb&search=Web+1").unwrap();
        let expected = Choice { keys: vec!["role".into(), "a,b".into()], words: vec!["web 1".into()] };
        assert_eq!(choice, expected);
        assert!(!Choice::parse("").unwrap().is_any() && !Choice::parse("search=").unwrap().is_any());
        assert!(Choice::parse("shwo=role").is_err());
    }
}
