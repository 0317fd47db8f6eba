//! `tidings shared`: reads and changes the cluster's shared keys.

mod args;
mod watch;

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::http::Method;
use serde::Deserialize;

pub(crate) use self::args::SharedCommand;
use self::args::{ReadArgs, WriteArgs};
use super::client::{Client, segment};
use super::error::CommandError;
use super::keys::key_and_value;
use super::output::Output;
use super::table::{Table, number, text};
use super::text::visible;

#[derive(Deserialize)]
struct Value {
    value: String,
    stamp: u64,
}

#[derive(Deserialize)]
struct Written {
    stamp: u64,
}

pub(crate) async fn run(command: SharedCommand) -> Result<(), CommandError> {
    let result = match command {
        SharedCommand::Get { key, read } => get(&key, &read).await,
        SharedCommand::Set { key, value, stamp, write } => set(key, value, stamp, &write).await,
        SharedCommand::Delete { key, write } => change(&key, None, None, &write).await,
        SharedCommand::List { prefix, read } => list(&prefix.unwrap_or_default(), &read).await,
        SharedCommand::Watch { prefix, api } => watch::watch(&prefix.unwrap_or_default(), &api).await,
    };
    result.map_err(|error| error.without_route(CommandError::NoSharedKeys))
}

async fn get(key: &str, ReadArgs { stale, api }: &ReadArgs) -> Result<(), CommandError> {
    let path = format!("/v1/shared/{}{}", segment(key), if *stale { "?stale" } else { "" });
    let (document, held) = Client::new(api)?.get::<Value>(&path).await?;

    let mut output = Output::new();
    if api.json { output.document(&document) } else { output.value(&held.value) }
}

async fn list(prefix: &str, ReadArgs { stale, api }: &ReadArgs) -> Result<(), CommandError> {
    let path = format!("/v1/shared?prefix={}{}", segment(prefix), if *stale { "&stale" } else { "" });
    let (document, values) = Client::new(api)?.get::<BTreeMap<String, Value>>(&path).await?;

    let mut output = Output::new();
    if api.json {
        return output.document(&document);
    }

    let mut table = Table::new([text("KEY"), text("VALUE"), number("STAMP")]);
    for (key, held) in &values {
        table.row([key, &*held.value, &*held.stamp.to_string()]);
    }
    output.table(&table)
}

async fn set(key: String, value: Option<String>, stamp: Option<u64>, args: &WriteArgs) -> Result<(), CommandError> {
    let (key, value) = key_and_value(key, value)?;
    change(&key, Some(value), stamp, args).await
}

/// Sets a key, or deletes it if there is no value.
async fn change(key: &str, value: Option<String>, stamp: Option<u64>, args: &WriteArgs) -> Result<(), CommandError> {
    let mut client = Client::new(&args.api)?;
    let was_unset = value.is_none() && !args.api.json && is_unset(&client, key).await?;

    let mut query = Vec::from_iter(stamp.map(|stamp| format!("stamp={stamp}")));
    if let Some(copies) = args.copies {
        query.push(format!("copies={copies}&timeout_s={}", args.wait.as_secs_f64()));
        client = client.waiting_longer(args.wait);
    }

    let path = format!("/v1/shared/{}?{}", segment(key), query.join("&"));
    let (method, done) = if value.is_some() { (Method::PUT, "set") } else { (Method::DELETE, "deleted") };
    let (document, written) = client.call::<Written>(method, &path, Bytes::from(value.unwrap_or_default())).await?;

    let mut output = Output::new();
    if args.api.json {
        return output.document(&document);
    }
    let note = if was_unset { "; there was no such key" } else { "" };
    output.line(&format!("{done} {}, stamp {}{note}", visible(key), written.stamp))
}

/// Returns whether the agent has no value for a key. Any other refusal is left to the write that follows.
async fn is_unset(client: &Client, key: &str) -> Result<bool, CommandError> {
    match client.get::<Value>(&format!("/v1/shared/{}", segment(key))).await {
        Ok(_) => Ok(false),
        Err(CommandError::Refused(refusal)) => Ok(refusal.code == "unknown-shared-key"),
        Err(error) => Err(error),
    }
}
