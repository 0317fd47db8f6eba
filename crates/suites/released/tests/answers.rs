//! Checks that released answers gain fields and enum values only on request, since a client that was generated from a
//! released OpenAPI document rejects them. The agent's tests hold every answer against the current document.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tidings_harness::{Release, repository};

/// Earlier releases' answers had already gained fields in this one.
const FIRST_RELEASE: &str = "bcde5e7";
/// In the schema of a field, names the parameter without which an answer lacks that field, or its new values.
const ON_REQUEST: &str = "x-on-request";

fn document(source: &Path) -> Value {
    serde_json::from_slice(&fs::read(source.join("crates/tidings-http/openapi.json")).unwrap()).unwrap()
}

fn gained(place: &str, released: &Value, today: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for (name, field) in today["properties"].as_object().into_iter().flatten() {
        if released["properties"].get(name).is_none() && field.get(ON_REQUEST).is_none() {
            found.push(format!("{place} gains the field {name}"));
        }
    }
    if let Some(old) = released["enum"].as_array().filter(|_| today.get(ON_REQUEST).is_none()) {
        let new = today["enum"].as_array().into_iter().flatten().filter(|value| !old.contains(value));
        found.extend(new.map(|value| format!("{place} gains the value {value}")));
    }

    // Requests may gain whatever is optional.
    for (name, part) in released.as_object().into_iter().flatten() {
        if !matches!(name.as_str(), "parameters" | "requestBody") {
            found.extend(gained(&format!("{place}/{name}"), part, &today[name]));
        }
    }
    for (index, part) in released.as_array().into_iter().flatten().enumerate() {
        found.extend(gained(&format!("{place}/{index}"), part, &today[index]));
    }
    found
}

#[test]
fn released_answers_grow_only_on_request() {
    let releases = Vec::from_iter(Release::all().skip_while(|release| release.to_string() != FIRST_RELEASE));
    assert!(!releases.is_empty());

    for release in releases {
        let found = gained("", &document(&release.source().unwrap()), &document(&repository()));
        assert!(found.is_empty(), "since {release}: {found:#?}; use a notice, or a parameter named in {ON_REQUEST}");
    }
}

#[test]
fn comparison_finds_fields_and_values_that_nobody_asked_for() {
    let released = json!({"properties": {"state": {"enum": ["a"]}}});
    let today = json!({"properties": {"state": {"enum": ["a", "b"]}, "software": {}, "held": {ON_REQUEST: "hold_s"}}});
    let expected = ["x gains the field software", r#"x/properties/state gains the value "b""#];
    assert_eq!(gained("x", &released, &today), expected);
}
