//! `tidings keys`, `key`, `get`, `set` and `delete`.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::Method;
use tidings_services::internal::keys::{MODE_KEY, doubt};

use super::answers::{Keys, Members, Value};
use super::args::ApiArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::input;
use super::members::summary;
use super::output::{NOT_SYNCED, Output, complain};
use super::table::{Table, number, text};
use super::text::visible;
use crate::mode::misspelt_drain;
use crate::words::{KEY_IDS, key_value};

/// The value argument that makes `set` read standard input.
const STDIN: &str = "-";

/// Prints all key-values, or those of one member.
pub(crate) async fn keys(node: Option<&str>, api: &ApiArgs) -> Result<(), CommandError> {
    let client = Client::new(api)?;
    let mut table =
        Table::new([text("MEMBER"), text("STATE"), text("KEY"), text("VALUE"), number("VERSION"), text("STATUS")]);
    let mut add = |name: &str, state: &str, keys: &Keys| {
        for (key, held) in keys {
            table.row([name, state, key, &*held.value, &*held.version.to_string(), &*held.status]);
        }
    };
    let (document, heading) = match node {
        Some(name) => {
            let (document, keys) = client.get::<Keys>(&format!("/v1/nodes/{}/keys", segment(name))).await?;
            let state = if api.json { None } else { state_of(&client, name).await };
            add(name, state.as_deref().unwrap_or("-"), &keys);
            (document, None)
        }
        None => {
            let (document, members) = client.get::<Members<Keys>>("/v1/state").await?;
            if !members.synced && !api.json {
                complain(&NOT_SYNCED);
            }
            for member in &members.members {
                add(&member.name, &member.state, &member.keys);
            }
            (document, Some(summary(&members)))
        }
    };
    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }
    heading.iter().try_for_each(|heading| output.line(heading))?;
    output.table(&table)
}

/// Prints the members that publish `key`, with their values.
pub(crate) async fn key(key: &str, api: &ApiArgs) -> Result<(), CommandError> {
    let path = format!("/v1/members?show={}", segment(key));
    let (_, members) = Client::new(api)?.get::<Members<u64>>(&path).await?;
    let holders = members.members.iter().filter_map(|member| Some((member, member.values.get(key)?)));
    if !members.synced {
        if holders.clone().next().is_none() {
            return Err(CommandError::NotSynced);
        }
        complain(&NOT_SYNCED);
    }
    let mut output = Output::new();
    if api.json {
        let values: BTreeMap<_, _> = holders.map(|(member, value)| (&member.name, value)).collect();
        return output.document(&serde_json::json!(values).to_string());
    }
    let mut table = Table::new([text("MEMBER"), text("STATE"), text("VALUE")]);
    holders.for_each(|(member, value)| table.row([&*member.name, &*member.state, &**value]));
    output.table(&table)
}

/// Prints one value. `words` is `[MEMBER, KEY]`, or `[KEY]` for the agent's own node.
pub(crate) async fn get(words: &[String], api: &ApiArgs) -> Result<(), CommandError> {
    let client = Client::new(api)?;
    let own;
    let (node, key) = match words {
        [node, key] => (node, key),
        _ => {
            own = client.get::<Members<u64>>("/v1/members").await?.1.self_name;
            (&own, &words[0])
        }
    };
    let path = format!("/v1/nodes/{}/keys/{}", segment(node), segment(key));
    let (document, held) = client.get::<Value>(&path).await?;
    if words.len() == 2 {
        warn_unless_live(&client, node).await;
    }
    let mut output = Output::new();
    if api.json { output.document(&document) } else { output.value(&held.value) }
}

/// Says on standard error if a value's owner is not live. The value is printed even if this request fails.
async fn warn_unless_live(client: &Client, node: &str) {
    if let Some(state) = state_of(client, node).await.filter(|state| state != "live") {
        complain(&format_args!("{} is not live ({}); this is its last known value", visible(node), visible(&state)));
    }
}

async fn state_of(client: &Client, name: &str) -> Option<String> {
    let (_, members) = client.get::<Members<u64>>("/v1/members").await.ok()?;
    members.members.into_iter().find(|member| member.name == name).map(|member| member.state)
}

pub(crate) async fn set(
    key: String,
    value: Option<String>,
    ttl: Option<Duration>,
    api: &ApiArgs,
) -> Result<(), CommandError> {
    let client = Client::new(api)?;
    let (key, value) = key_and_value(key, value)?;
    let query = ttl.map(|ttl| format!("?ttl_s={}", ttl.as_secs_f64())).unwrap_or_default();
    let path = format!("/v1/keys/{}{query}", segment(&key));
    let doubt = if key == MODE_KEY { misspelt_drain(&value) } else { doubt(&key, Some(&value)) };
    wrote(&client, Method::PUT, &path, Bytes::from(value), "set", api).await?;
    if let Some(doubt) = doubt {
        complain(&doubt);
    }
    Ok(())
}

pub(crate) async fn delete(key: &str, api: &ApiArgs) -> Result<(), CommandError> {
    let path = format!("/v1/keys/{}", segment(key));
    wrote(&Client::new(api)?, Method::DELETE, &path, Bytes::new(), "deleted", api).await
}

/// Sends a write request, and prints the verb `done` with the key and its new version.
async fn wrote(
    client: &Client,
    method: Method,
    path: &str,
    body: Bytes,
    done: &str,
    api: &ApiArgs,
) -> Result<(), CommandError> {
    let is_deletion = method == Method::DELETE;
    let (document, mut keys) = client.call::<Keys>(method, path, body).await?;
    if is_deletion && keys.get(KEY_IDS).is_some_and(|held| held.status != "deleted") {
        complain(&format!("{KEY_IDS} was not deleted, because it has the ids of the agent's encryption keys"));
        keys.remove(KEY_IDS);
    }

    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }
    keys.iter().try_for_each(|(key, held)| output.line(&format!("{done} {}, version {}", visible(key), held.version)))
}

/// Reads the arguments of a `set`: `KEY VALUE` or `KEY=VALUE`, where `-` stands for standard input.
pub(super) fn key_and_value(key: String, value: Option<String>) -> Result<(String, String), CommandError> {
    let (key, value) = match value {
        Some(value) => (key, value),
        None => key_value(&key).map_err(CommandError::NoValue)?,
    };
    Ok((key, if value == STDIN { input::text()? } else { value }))
}
