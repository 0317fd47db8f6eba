//! Validates API responses and events against the OpenAPI document.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock, Mutex};

use boon::{Compiler, SchemaIndex, Schemas};
use serde_json::{Value, json};

/// The OpenAPI document, tightened so that an undocumented field fails.
pub(crate) static STRICT: LazyLock<Document> = LazyLock::new(|| {
    let mut document = document().clone();
    forbid_more(&mut document);
    Document::of(document)
});

pub(crate) fn document() -> &'static Value {
    static PUBLISHED: LazyLock<Value> =
        LazyLock::new(|| serde_json::from_str(include_str!("../../../../tidings-http/openapi.json")).unwrap());
    &PUBLISHED
}

fn forbid_more(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            if fields.contains_key("properties") {
                fields.entry("additionalProperties").or_insert(false.into());
            }
            fields.values_mut().for_each(forbid_more);
        }
        Value::Array(items) => items.iter_mut().for_each(forbid_more),
        _ => {}
    }
}

/// Asserts that the document allows this response.
pub(crate) fn check(method: &str, path: &str, status: u16, content_type: &str, body: &Value) {
    let path = path.split('?').next().unwrap_or_default();
    let schema = STRICT.schema(method, path, status, content_type);
    let schema =
        schema.unwrap_or_else(|| panic!("{method} {path}: {status} with {content_type} is not documented: {body}"));
    STRICT.matches(schema, body);
}

/// Asserts that `value` matches the schema `name`.
pub(crate) fn is_a(name: &str, value: &Value) {
    STRICT.matches(&json!({"$ref": format!("#/components/schemas/{name}")}), value);
}

/// Asserts that an event's data matches the document.
pub(crate) fn is_event(kind: &str, data: &Value) {
    is_a(STRICT.events().get(kind).unwrap_or_else(|| panic!("the event {kind} is not documented")), data);
}

/// A compiled schema: the schemas that it refers to, and its own index among them.
type Compiled = (Schemas, SchemaIndex);

pub(crate) struct Document {
    pub(crate) json: Value,
    /// A cache of compiled schemas, because compiling takes longer than validating.
    compiled: Mutex<HashMap<String, Arc<Compiled>>>,
}

impl Document {
    fn of(json: Value) -> Document {
        Document { json, compiled: Mutex::default() }
    }

    /// Returns the schema for a response, if documented. Unknown paths and methods share a generic error schema.
    fn schema(&self, method: &str, path: &str, status: u16, content_type: &str) -> Option<&Value> {
        let responses = self.template(path).map(|it| &self.json["paths"][it][method.to_lowercase()]["responses"]);
        let response = match responses {
            None | Some(Value::Null) if matches!(status, 400 | 401 | 404 | 405 | 421) => {
                &self.json["components"]["responses"]["Unknown"]
            }
            responses => self.resolved(responses?.get(status.to_string())?),
        };
        response["content"].get(content_type).map(|media| &media["schema"])
    }

    /// Returns the document's path template that matches `path`.
    fn template(&self, path: &str) -> Option<&str> {
        let is_one_of = |template: &str| {
            let (mut wanted, mut given) = (template.split('/'), path.split('/'));
            loop {
                match (wanted.next(), given.next()) {
                    // A key may hold slashes.
                    (Some("{key}"), Some(_)) | (None, None) => return true,
                    (Some(wanted), Some(given)) if wanted == given || wanted.starts_with('{') => {}
                    _ => return false,
                }
            }
        };
        self.json["paths"].as_object().unwrap().keys().map(String::as_str).find(|template| is_one_of(template))
    }

    pub(crate) fn resolved<'a>(&'a self, part: &'a Value) -> &'a Value {
        match part["$ref"].as_str() {
            Some(reference) => self.json.pointer(reference.trim_start_matches('#')).unwrap(),
            None => part,
        }
    }

    /// Maps event kinds to schema names, parsed from the route's description: "`a`, `b` (SchemaOfBoth)".
    pub(crate) fn events(&self) -> BTreeMap<&str, String> {
        let text = self.json["paths"]["/v1/events"]["get"]["responses"]["200"]["description"].as_str().unwrap();
        let mut events = BTreeMap::new();
        for group in text.split(')') {
            let Some((kinds, schema)) = group.split_once(" (") else { continue };
            events.extend(kinds.split('`').skip(1).step_by(2).map(|kind| (kind, schema.to_string())));
        }
        events
    }

    fn matches(&self, schema: &Value, value: &Value) {
        let (schemas, index) = &*self.compiled(schema);
        if let Err(error) = schemas.validate(value, *index) {
            panic!("{error:#}: {value}");
        }
    }

    fn compiled(&self, schema: &Value) -> Arc<Compiled> {
        let mut compiled = self.compiled.lock().unwrap();
        Arc::clone(compiled.entry(schema.to_string()).or_insert_with(|| Arc::new(self.compile(schema.clone()))))
    }

    pub(crate) fn compile(&self, mut schema: Value) -> Compiled {
        const NAME: &str = "schema.json";
        schema["components"] = self.json["components"].clone();
        let (mut compiler, mut schemas) = (Compiler::new(), Schemas::new());
        compiler.add_resource(NAME, schema).unwrap();
        let index = compiler.compile(NAME, &mut schemas).unwrap();
        (schemas, index)
    }
}
