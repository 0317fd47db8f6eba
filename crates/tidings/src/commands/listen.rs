//! `tidings listen`: prints each message, or runs a command for it.
//!
//! A direct message is confirmed once it is printed, or just before its command runs. So the agent keeps those that wait here for the next listener,
//! however this one ends, and a command that stops its listener does not run again.

use std::convert::Infallible;
use std::time::Instant;

use axum::body::Bytes;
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
    /// Whether the agent keeps the message until it is confirmed.
    #[serde(default)]
    confirm: bool,
    #[serde(skip, default = "Instant::now")]
    read_at: Instant,
}

pub(crate) async fn listen(args: &ListenArgs) -> Result<(), CommandError> {
    let client = Client::new(&args.api)?;
    let feed = Feed::new(&client, format!("/v1/messages?kind={}", args.kind.join(","))).preferring("confirm");
    let messages = Messages { feed, client: &client, last: None };
    let Some(runner) = Runner::new(&args.command, args.kill_after) else {
        return print(messages, args.api.json).await;
    };
    // Reading goes on while the command runs, so that the deadlines of queries count from their arrival.
    let (queue, queued) = mpsc::channel(QUEUED);
    runner.until_stopped(enqueue(messages, queue), handle_all(queued, &client, &runner)).await
}

async fn print(mut messages: Messages<'_>, as_json: bool) -> Result<(), CommandError> {
    let mut output = Output::new();
    loop {
        let (document, message) = messages.next().await?;
        if as_json {
            output.document(&document)?;
        } else {
            output.line(&format!("{}  {:<9}  {}", date(message.at_ms), visible(&message.kind), message.content))?;
        }
        confirm(&message, messages.client).await;
    }
}

/// The agent's messages, each once.
struct Messages<'a> {
    feed: Feed<'a>,
    client: &'a Client,
    /// The agent's run and the sequence number in the last message's id.
    last: Option<(String, u64)>,
}

impl Messages<'_> {
    /// Returns the next message, both as text and parsed. Reports gaps on standard error.
    async fn next(&mut self) -> Result<(String, Message), CommandError> {
        let client = self.client;
        loop {
            let Item::Event(event) = self.feed.next().await? else { continue };
            match &*event.name {
                "message" => {
                    let message: Message =
                        serde_json::from_str(&event.data).map_err(|error| client.not_an_agent(error))?;
                    if self.is_new(&message.id) {
                        return Ok((event.data, message));
                    }
                }
                "lagged" => match serde_json::from_str(&event.data).map_err(|error| client.not_an_agent(error))? {
                    Lagged { missed: Some(count) } => {
                        complain(&format_args!("fell behind, and missed {count} messages"))
                    }
                    Lagged { missed: None } => {
                        complain(&"the agent has restarted; messages of that time may be missing")
                    }
                },
                _ => {}
            }
        }
    }

    /// Notes a message's id. After a lost connection, the agent repeats the messages that are not yet confirmed.
    fn is_new(&mut self, id: &str) -> bool {
        let id = id.split_once('-').and_then(|(run, sequence)| Some((run.to_owned(), sequence.parse().ok()?)));
        let is_repeated =
            id.as_ref().zip(self.last.as_ref()).is_some_and(|(id, last)| id.0 == last.0 && id.1 <= last.1);
        if !is_repeated {
            self.last = id;
        }
        !is_repeated
    }
}

async fn enqueue(mut messages: Messages<'_>, queue: mpsc::Sender<Message>) -> Result<Infallible, CommandError> {
    loop {
        let (_, message) = messages.next().await?;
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
    let turn = runner.take_turn().await;
    confirm(&message, client).await;

    let is_query = message.answer_within.is_some();
    let job = Job {
        input: message.content.body,
        variables: vec![("TIDINGS_MESSAGE_KIND", word(&message.kind)), ("TIDINGS_MESSAGE_FROM", from.clone())],
        takes_output: is_query,
    };
    match turn.run(job).await {
        Outcome::Succeeded(output) if is_query => {
            if let Err(error) = answer(&message.id, output.into(), client).await {
                complain(&format_args!("cannot answer a query from {from}: {error}"));
            }
        }
        Outcome::Succeeded(_) => {}
        Outcome::Failed(problem) => complain(&format_args!("{problem} for a message from {from}")),
    }
}

async fn confirm(message: &Message, client: &Client) {
    if !message.confirm {
        return;
    }
    match answer(&message.id, Bytes::new(), client).await {
        Ok(()) => {}
        // The agent no longer has it: it has restarted, or another listener was first.
        Err(CommandError::Refused(refusal)) if refusal.code == "not-asked" => {}
        Err(error) => {
            let from = word(&message.content.from);
            complain(&format_args!(
                "cannot confirm a message from {from}, so the next listener may get it too: {error}"
            ));
        }
    }
}

async fn answer(id: &str, body: Bytes, client: &Client) -> Result<(), CommandError> {
    client.call::<IgnoredAny>(Method::POST, &format!("/v1/messages/{}/answer", segment(id)), body).await.map(drop)
}
