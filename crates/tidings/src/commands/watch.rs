//! `tidings watch`: prints a line for each event. It reconnects if the connection breaks, and reports any missed
//! events.

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Map, Value as Json};
use tidings_tokio::SharedEntry;
use tidings_tokio::core::internal::shared_map::WRITE_PREFIX;
use tidings_tokio::core::internal::shared_map::parse_published;

use super::answers::Value;
use super::args::WatchArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::feed::{Feed, Item};
use super::output::Output;
use super::sse::Event;
use super::text::{cut, visible};

/// Prints events until a permanent error occurs. A failure of the first connection is not retried.
pub(crate) async fn watch(args: &WatchArgs) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?;
    let mut feed = Feed::new(&client, path(args));
    feed.connect().await?;
    let mut output = Output::new();
    let columns = output.columns().unwrap_or(usize::MAX);
    loop {
        let Item::Event(event) = feed.next().await? else { continue };
        let invalid = |error| client.not_an_agent(format!("event {}: {error}", visible(&event.name)));
        if args.api.json {
            output.document(&for_programs(&event).map_err(invalid)?)?;
        } else if !is_end_of_shared_write(&event) {
            output.line(&cut(&for_people(&event).map_err(invalid)?, columns))?;
        }
    }
}

fn path(args: &WatchArgs) -> String {
    let since = args.since.map(|since| since.as_secs_f64().to_string());
    let parameters = [("member", &args.member), ("key_prefix", &args.key_prefix), ("since_s", &since)];
    let pairs = parameters.iter().filter_map(|(name, value)| Some(format!("{name}={}", segment(value.as_deref()?))));
    let query = pairs.collect::<Vec<_>>().join("&");
    if query.is_empty() { "/v1/events".to_string() } else { format!("/v1/events?{query}") }
}

/// Formats an event as one JSON object: its data plus the fields `event` and `id`.
fn for_programs(event: &Event) -> Result<String, serde_json::Error> {
    let mut fields: Map<String, Json> = serde_json::from_str(&event.data)?;
    fields.insert("event".into(), event.name.as_str().into());
    if let Some(id) = &event.id {
        fields.insert("id".into(), id.as_str().into());
    }
    serde_json::to_string(&fields)
}

fn for_people(event: &Event) -> Result<String, serde_json::Error> {
    if event.name == "lagged" {
        let Lagged { missed } = serde_json::from_str(&event.data)?;
        let missed = missed.map_or_else(|| "some".to_string(), |missed| missed.to_string());
        return Ok(format!(
            "lagged: {missed} events are missing here; 'tidings members' and 'tidings keys' show the current state"
        ));
    }
    let data: Data = serde_json::from_str(&event.data)?;
    if let Some(SharedEntry { key, value, .. }) = data.shared_write(data.value.as_deref()) {
        let change = match value {
            Some(value) => format!("set {} = {}", visible(&key), visible(&value)),
            None => format!("deleted {}", visible(&key)),
        };
        return Ok(format!("{}  {:<16} {} {change}", date(data.at_ms), "shared", visible(&data.name)));
    }

    let mut line = format!("{}  {:<16} {}", date(data.at_ms), visible(&event.name), visible(&data.name));
    if let Some(address) = &data.address {
        line.push_str(&format!("  {}", visible(address)));
    }
    if let Some(other) = &data.other {
        line.push_str(&format!("; another process runs under this name at {}", visible(&other.address)));
    }
    if let (Some(silent_for), Some(by)) = (data.silent_for, &data.detected_by) {
        line.push_str(&format!("; silent for {silent_for:.1} s, according to {}", visible(by)));
    }
    if data.port_refuses == Some(true) {
        line.push_str("; its port refuses connections");
    }
    if let Some(refused) = &data.refused {
        line.push_str(&format!("; refused to {}", visible(&refused.address)));
        line.push_str(
            &refused.tls_name.as_deref().map(|name| format!(", certified as {}", visible(name))).unwrap_or_default(),
        );
    }
    if let Some(key) = &data.key {
        line.push_str(&format!("  {}", visible(key)));
        if event.name != "key-deleted" {
            line.push_str(&format!(" = {}", visible(data.value.as_deref().unwrap_or_default())));
        }
        if let Some(previous) = &data.previous {
            line.push_str(&format!(" (before: {})", visible(&previous.value)));
        }
        if data.fetched == Some(true) {
            line.push_str(" (written before it ended)");
        }
    }
    Ok(line)
}

/// Returns whether a member merely stops publishing a shared write, which changes no shared key.
fn is_end_of_shared_write(event: &Event) -> bool {
    let was_write = |data: Data| data.shared_write(data.previous.as_ref().map(|previous| &*previous.value)).is_some();
    event.name == "key-deleted" && serde_json::from_str(&event.data).is_ok_and(was_write)
}

/// Formats Unix milliseconds as RFC 3339. From the end of the year 9999 on, as from a wrong clock, it returns the raw number.
pub(crate) fn date(at_ms: u64) -> String {
    let time = i64::try_from(at_ms).ok().and_then(|at_ms| Timestamp::from_millisecond(at_ms).ok());
    time.map_or_else(|| at_ms.to_string(), |time| format!("{time:.3}"))
}

#[derive(Deserialize)]
pub(crate) struct Lagged {
    pub(crate) missed: Option<u64>,
}

#[derive(Deserialize)]
struct Data {
    name: String,
    at_ms: u64,
    address: Option<String>,
    key: Option<String>,
    value: Option<String>,
    previous: Option<Value>,
    refused: Option<Other>,
    other: Option<Other>,
    silent_for: Option<f64>,
    detected_by: Option<String>,
    port_refuses: Option<bool>,
    fetched: Option<bool>,
}

impl Data {
    /// Returns the write of a shared key that this event's key publishes with `value`, if it is one.
    fn shared_write(&self, value: Option<&str>) -> Option<SharedEntry> {
        self.key.as_ref().filter(|key| key.starts_with(WRITE_PREFIX))?;
        parse_published(value?)
    }
}

/// Another process that claimed a member's name.
#[derive(Deserialize)]
struct Other {
    address: String,
    tls_name: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(name: &str, data: &str) -> Event {
        Event { name: name.into(), data: data.into(), id: Some("7-8".into()) }
    }

    #[test]
    fn watch_line_shows_member_event_and_time() {
        let cases = [
            (
                event("member-live", r#"{"name":"two","generation_id":7,"address":"h:1","at_ms":1795298149057}"#),
                "2026-11-21T21:55:49.057Z  member-live      two  h:1",
            ),
            (
                event(
                    "key-changed",
                    r#"{"name":"two","key":"a\u001b","value":"","version":3,"status":"set",
                        "previous":{"value":"x","version":2,"status":"set"},"at_ms":0}"#,
                ),
                "1970-01-01T00:00:00.000Z  key-changed      two  a\\u{1b} = \"\" (before: x)",
            ),
            (
                event(
                    "name-refused",
                    r#"{"name":"n1","generation_id":7,"address":"h:1","at_ms":0,
                        "refused":{"generation_id":9,"address":"evil:1","tls_name":"evil.example"}}"#,
                ),
                "1970-01-01T00:00:00.000Z  name-refused     n1  h:1; refused to evil:1, certified as evil.example",
            ),
            (
                event(
                    "name-conflict",
                    r#"{"name":"n1","generation_id":7,"address":"h:1","at_ms":0,"other":{"generation_id":9,"address":"h:2"}}"#,
                ),
                "1970-01-01T00:00:00.000Z  name-conflict    n1  h:1; another process runs under this name at h:2",
            ),
            (
                event("key-deleted", r#"{"name":"t","key":"k","value":"","version":3,"previous":null,"at_ms":0}"#),
                "1970-01-01T00:00:00.000Z  key-deleted      t  k",
            ),
            (
                event("lagged", r#"{"missed":null,"sequence":9}"#),
                "lagged: some events are missing here; 'tidings members' and 'tidings keys' show the current state",
            ),
        ];
        for (event, line) in cases {
            assert_eq!(for_people(&event).unwrap(), line);
        }
        assert!(for_people(&event("member-live", "[]")).is_err());
    }

    #[test]
    fn end_of_a_shared_write_is_told_from_other_deletions() {
        let is_end = |key: &str| {
            let previous = r#"{"value":"7 1 k","version":2,"status":"set"}"#;
            let data = format!(r#"{{"name":"t","key":"{key}","previous":{previous},"at_ms":0}}"#);
            is_end_of_shared_write(&event("key-deleted", &data))
        };
        assert_eq!(["cluster.shared/0", "other"].map(is_end), [true, false]);
    }

    #[test]
    fn any_timestamp_prints_as_a_date_or_number() {
        let cases = [
            (0, "1970-01-01T00:00:00.000Z"),
            (253_402_127_999_999, "9999-12-29T23:59:59.999Z"),
            (253_402_300_800_000, "253402300800000"),
            (u64::MAX, "18446744073709551615"),
        ];
        for (at_ms, expected) in cases {
            assert_eq!(date(at_ms), expected);
        }
    }

    #[test]
    fn watch_json_prints_one_object_per_event() {
        let line = for_programs(&event("lagged", r#"{"missed":3,"sequence":18446744073709551615}"#)).unwrap();
        assert_eq!(line, r#"{"event":"lagged","id":"7-8","missed":3,"sequence":18446744073709551615}"#);
        assert!(for_programs(&event("lagged", "3")).is_err());
    }
}
