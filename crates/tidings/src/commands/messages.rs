//! `tidings broadcast`, `send` and `query`.

use std::time::Duration;

use axum::body::Bytes;
use axum::http::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::answers::Content;
use super::args::{ApiArgs, QueryArgs};
use super::client::{Client, segment};
use super::error::CommandError;
use super::input;
use super::output::{NOT_SYNCED, Output, complain};
use super::text::visible;

/// For how long an agent with default settings tries to deliver a message.
const DELIVERY: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Answers {
    synced: bool,
    answers: Vec<Content>,
    missing: Vec<String>,
}

pub(crate) async fn broadcast(text: &str, api: &ApiArgs) -> Result<(), CommandError> {
    post("/v1/broadcast", text, "the broadcast is on its way", api).await
}

pub(crate) async fn send(node: &str, text: &str, api: &ApiArgs) -> Result<(), CommandError> {
    let path = format!("/v1/nodes/{}/send", segment(node));
    post(&path, text, &format!("{} has received the message", visible(node)), api).await
}

async fn post(path: &str, text: &str, done: &str, api: &ApiArgs) -> Result<(), CommandError> {
    let (document, IgnoredAny) =
        Client::new(api)?.waiting_longer(DELIVERY).call(Method::POST, path, body(text)?).await?;
    let mut output = Output::new();
    if api.json { output.document(&document) } else { output.line(done) }
}

pub(crate) async fn query(args: &QueryArgs) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?.waiting_longer(args.wait);
    let path = format!("/v1/query?wait_s={}", args.wait.as_secs_f64());
    let (document, mut found) = client.call::<Answers>(Method::POST, &path, body(&args.text)?).await?;
    let mut output = Output::new();
    if args.api.json {
        return output.document(&document);
    }
    if !found.synced {
        complain(&NOT_SYNCED);
    }
    found.answers.sort_by(|a, b| a.from.cmp(&b.from));
    for answer in &found.answers {
        output.line(&answer.to_string())?;
    }
    let mut summary = format!("{} of {} answered", found.answers.len(), found.answers.len() + found.missing.len());
    if !found.missing.is_empty() {
        let names: Vec<_> = found.missing.iter().map(|name| visible(name)).collect();
        summary += &format!("; no answer from {}", names.join(", "));
    }
    output.line(&summary)
}

/// Returns the text, or the standard input for `-`.
fn body(text: &str) -> Result<Bytes, CommandError> {
    if text != "-" {
        return Ok(Bytes::copy_from_slice(text.as_bytes()));
    }
    Ok(input::bytes()?.into())
}
