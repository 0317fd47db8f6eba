//! `tidings shared watch`: prints the shared keys, and then their changes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use crate::commands::args::ApiArgs;
use crate::commands::client::{Client, MAX_ANSWER_BYTES, segment};
use crate::commands::error::CommandError;
use crate::commands::feed::{Feed, Item};
use crate::commands::output::Output;
use crate::commands::text::{cut, visible};
use crate::commands::watch::date;

#[derive(Debug, Deserialize, Serialize)]
#[serde(tag = "event")]
enum Event {
    #[serde(rename = "shared-set")]
    Set { key: String, value: String, stamp: u64, at_ms: u64 },
    #[serde(rename = "shared-deleted")]
    Deleted { key: String, at_ms: u64 },
    /// Follows the values that the map had when the stream began.
    #[serde(rename = "shared-listed")]
    Listed { at_ms: u64 },
    /// An event of a later version.
    #[serde(other)]
    Unknown,
}

/// What has been printed. Each connection lists all values anew, and only the differences are news.
#[derive(Default)]
struct Printed {
    values: BTreeMap<String, (String, u64)>,
    /// The keys of `values` that the present connection has not listed yet.
    unlisted: BTreeSet<String>,
    /// The sum of [`size`] over `values`.
    bytes: usize,
}

/// Prints events until a permanent error occurs. Waits for an agent that is still opening its map, but not for one that
/// cannot be reached at first.
pub(super) async fn watch(prefix: &str, api: &ApiArgs) -> Result<(), CommandError> {
    let client = Client::new(api)?;
    let mut feed = Feed::new(&client, format!("/v1/shared-events?prefix={}", segment(prefix)));
    match feed.connect().await {
        Err(CommandError::Refused(refusal)) if refusal.code == "not-ready" => {}
        connected => connected?,
    }

    let mut output = Output::new();
    let mut printed = Printed::default();
    loop {
        let Item::Event(event) = feed.next().await? else {
            printed.unlisted = printed.values.keys().cloned().collect();
            continue;
        };

        let event = parse(&event.name, &event.data)
            .map_err(|error| client.not_an_agent(format!("event {}: {error}", visible(&event.name))))?;
        for event in printed.news(event) {
            print(&event, &mut output, api.json)?;
        }
        if printed.bytes > MAX_ANSWER_BYTES {
            return Err(client.too_large(format!("{} MiB for all shared keys", MAX_ANSWER_BYTES >> 20)));
        }
    }
}

impl Printed {
    /// Returns the events to print for one that was received.
    fn news(&mut self, event: Event) -> Vec<Event> {
        let mut news = Vec::new();
        let is_news = match &event {
            Event::Set { key, value, stamp, .. } => {
                let previous = self.remove(key);
                self.bytes += size(key, value);
                self.values.insert(key.clone(), (value.clone(), *stamp));
                previous.as_ref() != self.values.get(key)
            }
            Event::Deleted { key, .. } => self.remove(key).is_some(),
            Event::Listed { at_ms } => {
                for key in std::mem::take(&mut self.unlisted) {
                    self.remove(&key);
                    news.push(Event::Deleted { key, at_ms: *at_ms });
                }
                true
            }
            Event::Unknown => false,
        };

        news.extend(is_news.then_some(event));
        news
    }

    fn remove(&mut self, key: &str) -> Option<(String, u64)> {
        self.unlisted.remove(key);
        self.values.remove(key).inspect(|(value, _)| self.bytes -= size(key, value))
    }
}

/// Returns about how much memory an entry of [`Printed`] takes.
fn size(key: &str, value: &str) -> usize {
    128 + key.len() + value.len()
}

fn parse(name: &str, data: &str) -> serde_json::Result<Event> {
    let mut fields: Map<String, Json> = serde_json::from_str(data)?;
    fields.insert("event".to_owned(), name.into());
    serde_json::from_value(fields.into())
}

fn print(event: &Event, output: &mut Output, as_json: bool) -> Result<(), CommandError> {
    if as_json {
        return output.document(&serde_json::json!(event).to_string());
    }

    let line = match event {
        Event::Set { key, value, at_ms, .. } => {
            format!("{}  set      {} = {}", date(*at_ms), visible(key), visible(value))
        }
        Event::Deleted { key, at_ms } => format!("{}  deleted  {}", date(*at_ms), visible(key)),
        Event::Listed { .. } | Event::Unknown => return Ok(()),
    };
    output.line(&cut(&line, output.columns().unwrap_or(usize::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_present_values_count_towards_the_limit() {
        let set = |key: &str, value: &str| Event::Set { key: key.into(), value: value.into(), stamp: 1, at_ms: 0 };
        let mut printed = Printed::default();
        for event in [set("a", "long"), set("a", "1"), set("b", "2"), set("c", "3")] {
            printed.news(event);
        }
        assert_eq!(printed.bytes, 3 * size("a", "1"));

        printed.news(Event::Deleted { key: "b".into(), at_ms: 0 });
        printed.unlisted.insert("c".into());
        printed.news(Event::Listed { at_ms: 0 });
        assert_eq!(printed.bytes, size("a", "1"));
    }
}
