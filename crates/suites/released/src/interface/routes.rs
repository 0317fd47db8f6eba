//! Compares routes, parameters and response fields through the OpenAPI document. The agent's own tests check every
//! response against that document.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde_json::Value;

/// Lists what the OpenAPI document in the repository `released` has and the one in `today` lacks.
pub(super) fn lost_routes(released: &Path, today: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    lost("openapi.json", &document(released)?, &document(today)?, &mut found);
    Ok(found)
}

fn document(repository: &Path) -> Result<Value> {
    // The first two releases keep the document in the `tidings` crate.
    let former = repository.join("crates/tidings/src/agent/openapi.json");
    let path = if former.exists() { former } else { repository.join("crates/tidings-http/openapi.json") };
    Ok(serde_json::from_slice(&fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?)?)
}

/// Appends to `found` each part of `released` that `today` lacks or has changed, and each newly required parameter.
fn lost(place: &str, released: &Value, today: &Value, found: &mut Vec<String>) {
    match (released, today) {
        (Value::Object(released), Value::Object(today)) => {
            for (name, released) in released.iter().filter(|(name, _)| !is_prose(name)) {
                let place = format!("{place}/{name}");
                match today.get(name) {
                    // A list of types must match exactly: an added type, such as null, would surprise clients.
                    Some(today) if name == "type" && released.is_array() && released != today => {
                        found.push(format!("{place} was {released}, and is {today}"));
                    }
                    Some(today) => lost(&place, released, today, found),
                    // Today's document is open. `tests/answers.rs` checks that the answers do not grow.
                    None if name == "additionalProperties" && *released == false => {}
                    None => found.push(format!("{place} is gone")),
                }
            }
        }
        (Value::Array(released), Value::Array(today)) => {
            for (index, released) in released.iter().enumerate() {
                let is_there = today.iter().any(|today| {
                    let mut found = Vec::new();
                    lost("", released, today, &mut found);
                    found.is_empty()
                });
                if !is_there {
                    found.push(format!("{place}/{index} is gone or has changed: {released}"));
                }
            }
            let is_new = |it: &&Value| it["required"] == true && !released.iter().any(|old| old["name"] == it["name"]);
            found.extend(today.iter().filter(is_new).map(|it| format!("{place}: {it} is required now")));
        }
        _ if released == today => {}
        _ => found.push(format!("{place} was {released}, and is {today}")),
    }
}

fn is_prose(name: &str) -> bool {
    matches!(name, "description" | "summary" | "info")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn openapi_comparison_finds_breaking_changes() {
        let released =
            json!({"paths": {"/a": {"get": {"parameters": [{"name": "q"}]}, "put": {}}}, "enum": ["a", "b"]});
        let cases = [
            (json!({"paths": {"/a": {"get": {"parameters": [{"name": "q"}]}, "put": {}}}, "enum": ["b", "c", "a"]}), 0),
            (json!({"paths": {"/a": {"get": {"parameters": [{"name": "q"}]}}}, "enum": ["a", "b"]}), 1),
            (json!({"paths": {"/a": {"get": {"parameters": []}, "put": {}}}, "enum": ["a"]}), 2),
            (
                json!({"paths": {"/a": {"get": {"parameters": [{"name": "q"}, {"name": "r", "required": true}]}, "put": {}}},
                "enum": ["a", "b"]}),
                1,
            ),
        ];
        for (today, count) in cases {
            let mut found = Vec::new();
            lost("", &released, &today, &mut found);
            assert_eq!(found.len(), count, "{found:?}");
        }
    }
}
