//! Tests of the OpenAPI document, and of the check that all responses pass.

use serde_json::{Value, json};

use crate::support::agent::specification::{STRICT, check, document};

#[test]
fn published_document_lets_clients_accept_later_fields() {
    assert!(!document().to_string().contains(r#""additionalProperties":false"#));
}

#[test]
fn openapi_document_is_valid() {
    for name in STRICT.json["components"]["schemas"].as_object().unwrap().keys() {
        STRICT.compile(json!({"$ref": format!("#/components/schemas/{name}")}));
    }
    let paths = STRICT.json["paths"].as_object().unwrap();
    let mut ids = Vec::new();
    for operation in paths.values().flat_map(|path| path.as_object().unwrap().values()) {
        ids.push(operation["operationId"].as_str().unwrap());
        for response in operation["responses"].as_object().unwrap().values() {
            assert!(STRICT.resolved(response)["content"].is_object(), "{response}");
        }
    }
    let readme = include_str!("../../README.md");
    for (path, operations) in paths {
        for method in operations.as_object().unwrap().keys() {
            let row = format!("| `{} {path}` |", method.to_uppercase());
            assert!(readme.contains(&row), "{row} is not in the README");
        }
    }
    let count = ids.len();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!((ids.len(), count > 12), (count, true));
}

#[test]
fn schema_check_rejects_a_wrong_response() {
    let good = json!({"k": {"value": "v", "version": 1, "status": "set"}});
    check("GET", "/v1/nodes/one/keys", 200, "application/json", &good);
    let wrong: [(&str, u16, &str, Value); 6] = [
        ("/v1/keys/k", 200, "application/json", json!({"value": "v", "version": 1, "status": "set", "more": 1})),
        ("/v1/nodes/one/keys", 200, "text/plain", good.clone()),
        ("/v1/nodes/one/keys", 202, "application/json", good.clone()),
        ("/v1/nodes/one/keys", 200, "application/json", json!({"k": {"value": "v", "version": -1, "status": "set"}})),
        ("/v1/nodes/one/keys", 200, "application/json", json!({"k": {"value": "v", "version": 1}})),
        ("/v2/members", 200, "application/json", good),
    ];
    for (path, status, content_type, body) in wrong {
        let checked = std::panic::catch_unwind(|| check("GET", path, status, content_type, &body));
        assert!(checked.is_err(), "{path} {status} {content_type} {body}");
    }
}
