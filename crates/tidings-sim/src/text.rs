//! The text form of durations and of selections of nodes in a scenario.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_core::internal::durations;

use crate::random::Random;

/// The longest duration in text. An `Instant` holds 584 years, and any `u32` times this still fits a `Duration`.
pub(crate) const LONGEST: Duration = Duration::from_hours(100 * 8_766);

/// Parses a duration such as `1m 30s` or `20ms`.
///
/// # Errors
///
/// Returns an error if the text is not a duration of up to 100 years.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let time = durations::parse_duration(text)?;
    if time > LONGEST { Err("the longest time is 100 years".to_owned()) } else { Ok(time) }
}

/// Durations as text, `1m 30s` or `20ms`. For `#[serde(with = ...)]`.
pub(crate) mod duration {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use tidings_core::internal::durations::format_duration;

    pub(crate) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_duration(*duration))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        let text = String::deserialize(deserializer)?;
        crate::text::parse_duration(&text)
            .map_err(|error| D::Error::custom(format!("{text:?} is not a duration ({error}); examples: 1m 30s, 20ms")))
    }
}

/// Optional durations as text. For `#[serde(with = ...)]`.
pub(crate) mod optional_duration {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(duration: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
        match duration {
            Some(duration) => crate::text::duration::serialize(duration, serializer),
            None => serializer.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
        #[derive(Deserialize)]
        struct Text(#[serde(with = "crate::text::duration")] Duration);
        Ok(Option::deserialize(deserializer)?.map(|Text(duration)| duration))
    }
}

/// A selection of nodes: `[0, 3]` for these indexes, `"3"` for three random nodes, `"1%"` for that percentage but at
/// least one, or `"all"`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a list of nodes such as [0, 3], or a number of them: \"3\", \"1%\" or \"all\"")]
pub enum Who {
    /// These nodes.
    Nodes(Vec<usize>),
    /// Random nodes.
    Some(Share),
}

/// A number of random nodes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Share {
    /// An absolute number.
    Count(usize),
    /// A percentage.
    Percent(f64),
}

impl Default for Who {
    fn default() -> Who {
        Who::Nodes(Vec::new())
    }
}

impl Who {
    pub(crate) fn is_nobody(&self) -> bool {
        matches!(self, Who::Nodes(nodes) if nodes.is_empty())
    }

    /// Checks that the selection in `field` names only existing nodes, and is not empty unless `may_be_empty`.
    pub(crate) fn check(&self, field: &str, nodes: usize, may_be_empty: bool) -> Result<(), String> {
        if self.is_nobody() && !may_be_empty {
            return Err(format!(
                "{field} is empty; name nodes, such as [0, 3], or a number of them, such as \"3\" or \"all\""
            ));
        }
        if let Who::Nodes(list) = self
            && let Some(index) = list.iter().find(|index| **index >= nodes)
        {
            let last = nodes - 1;
            return Err(format!("{field} contains {index}, allowed: 0 to {last}; name another node, or raise nodes"));
        }
        Ok(())
    }

    /// Removes the indexes from `nodes` upward from an explicit list.
    pub(crate) fn keep_below(&mut self, nodes: usize) {
        if let Who::Nodes(list) = self {
            list.retain(|index| *index < nodes);
        }
    }

    /// Returns how many of `nodes` nodes it selects, at most.
    pub(crate) fn count(&self, nodes: usize) -> usize {
        match self {
            Who::Nodes(list) => list.len().min(nodes),
            Who::Some(Share::Count(count)) => nodes.min(*count),
            Who::Some(Share::Percent(percent)) => {
                // An `f64` represents any possible number of nodes exactly.
                #[allow(clippy::cast_possible_truncation, reason = "rounded, and never above the number of nodes")]
                let count = (percent * nodes as f64 / 100.0).round() as usize;
                count.clamp(1, nodes)
            }
        }
    }

    /// Selects from `nodes` nodes, and returns the indexes in order.
    #[must_use]
    pub fn among(&self, nodes: usize, random: &mut Random) -> Vec<usize> {
        let mut chosen = match self {
            Who::Nodes(list) => list.iter().copied().filter(|index| *index < nodes).collect(),
            Who::Some(_) => random.sample(nodes, self.count(nodes)),
        };
        chosen.sort_unstable();
        chosen.dedup();
        chosen
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Share::Count(count) => write!(f, "{count}"),
            Share::Percent(percent) if *percent >= 100.0 => f.write_str("all"),
            Share::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

impl From<Share> for String {
    fn from(share: Share) -> String {
        share.to_string()
    }
}

impl TryFrom<String> for Share {
    type Error = String;

    fn try_from(text: String) -> Result<Share, String> {
        text.parse()
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Share, String> {
        let wrong = || format!("{text:?} is not a number of nodes; write \"3\", \"1%\" or \"all\"");
        match (text, text.strip_suffix('%')) {
            ("all", _) => Ok(Share::Percent(100.0)),
            (_, Some(percent)) => {
                let percent: f64 = percent.trim().parse().map_err(|_| wrong())?;
                if (0.0..=100.0).contains(&percent) { Ok(Share::Percent(percent)) } else { Err(wrong()) }
            }
            _ => text.parse().map(Share::Count).map_err(|_| wrong()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_parse_as_counts_percentages_or_all() {
        let count = |text: &str| {
            let who = Who::Some(text.parse().unwrap());
            who.among(200, &mut Random::from_seed(1)).len()
        };
        assert_eq!((count("3"), count("1%"), count("0.1%"), count("all"), count("999")), (3, 2, 1, 200, 200));
        for text in ["", "x", "101%", "-1"] {
            assert!(text.parse::<Share>().unwrap_err().contains("1%"), "{text}");
        }
        assert_eq!(Who::Nodes(vec![5, 1, 5, 900]).among(10, &mut Random::from_seed(1)), [1, 5]);
    }
}
