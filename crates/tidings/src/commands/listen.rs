//! `tidings listen`: prints each message, or runs a command for it.

use std::convert::Infallible;
use std::time::Instant;

use axum::http::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::sync::mpsc;

use super::answers::Content;
use super::args::ListenArgs;
use super::client::{Client, segment};
use super::error::CommandError;
use super::feed::{Feed, Item};
use super::output::{Output, complain};
use super::runner::{Job, Outcome, Runner};
use super::text::{visible, word};
use super::watch::{Lagged, date};

/// How many messages wait here for the command. Further ones wait at the agent.
const QUEUED: usize = 256;

#[derive(Deserialize)]
struct Message {
    id: String,
    kind: String,
    at_ms: u64,
    #[serde(flatten)]
    content: Content,
    /// For a query, the seconds from `read_at` until its deadline.
    answer_within: Option<f64>,
    #[serde(skip, default = "Instant::now")]
    read_at: Instant,
}

pub(crate) async fn listen(args: &ListenArgs) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?;
    let feed = Feed::new(&client, format!("/v1/messages?kind={}", args.kind.join(",")));
    let Some(runner) = Runner::new(&args.command, args.kill_after) else {
        return print(feed, &client, args.api.json).await;
    };
    // Reading goes on while the command runs, so that the deadlines of queries count from their arrival.
    let (queue, queued) = mpsc::channel(QUEUED);
    runner.until_stopped(enqueue(feed, &client, queue), handle_all(queued, &client, &runner)).await
}

async fn print(mut feed: Feed<'_>, client: &Client, as_json: bool) -> Result<(), CommandError> {
    let mut output = Output::new();
    loop {
        let (document, message) = next(&mut feed, client).await?;
        if as_json {
            output.document(&document)?;
        } else {
            output.line(&format!("{}  {:<9}  {}", date(message.at_ms), visible(&message.kind), message.content))?;
        }
    }
}

/// Returns the next message, both as text and parsed. Reports gaps on standard error.
async fn next(feed: &mut Feed<'_>, client: &Client) -> Result<(String, Message), CommandError> {
    loop {
        let Item::Event(event) = feed.next().await? else { continue };
        match &*event.name {
            "message" => {
                let message = serde_json::from_str(&event.data).map_err(|error| client.not_an_agent(error))?;
                return Ok((event.data, message));
            }
            "lagged" => match serde_json::from_str(&event.data).map_err(|error| client.not_an_agent(error))? {
                Lagged { missed: Some(count) } => complain(&format_args!("fell behind, and missed {count} messages")),
                Lagged { missed: None } => complain(&"the agent has restarted; messages of that time may be missing"),
            },
            _ => {}
        }
    }
}

async fn enqueue(
    mut feed: Feed<'_>,
    client: &Client,
    queue: mpsc::Sender<Message>,
) -> Result<Infallible, CommandError> {
    loop {
        let (_, message) = next(&mut feed, client).await?;
        let sent = queue.send(message).await;
        debug_assert!(sent.is_ok(), "the reader ends with the handler");
    }
}

async fn handle_all(
    mut queued: mpsc::Receiver<Message>,
    client: &Client,
    runner: &Runner<'_>,
) -> Result<Infallible, CommandError> {
    while let Some(message) = queued.recv().await {
        handle(message, client, runner).await;
    }
    // The reader has failed, and reports why.
    std::future::pending().await
}

async fn handle(message: Message, client: &Client, runner: &Runner<'_>) {
    let from = word(&message.content.from);
    if message.answer_within.is_some_and(|seconds| message.read_at.elapsed().as_secs_f64() > seconds) {
        complain(&format_args!("skipped a query from {from}, which ended while the command was busy"));
        return;
    }
    let is_query = message.answer_within.is_some();
    let job = Job {
        input: message.content.body,
        variables: vec![("TIDINGS_MESSAGE_KIND", word(&message.kind)), ("TIDINGS_MESSAGE_FROM", from.clone())],
        takes_output: is_query,
    };
    let finish = async |outcome| match outcome {
        Outcome::Succeeded(output) if is_query => {
            let path = format!("/v1/messages/{}/answer", segment(&message.id));
            if let Err(error) = client.call::<IgnoredAny>(Method::POST, &path, output.into()).await {
                complain(&format_args!("cannot answer a query from {from}: {error}"));
            }
        }
        Outcome::Succeeded(_) => {}
        Outcome::Failed(problem) => complain(&format_args!("{problem} for a message from {from}")),
    };
    runner.run_then(job, finish).await;
}
