//! Reads an agent's server-sent events, and connects again where it was if the stream breaks.

use std::collections::VecDeque;
use std::time::Duration;

use axum::http::Response;
use hyper::body::Incoming;

use super::client::Client;
use super::error::CommandError;
use super::output::complain;
use super::sse::{self, Event, NotEvents, Parser};

/// Read timeout of the stream. An idle agent sends a keep-alive every 15 s.
const PATIENCE: Duration = Duration::from_secs(45);
const FIRST_PAUSE: Duration = Duration::from_millis(125);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Feed<'a> {
    client: &'a Client,
    path: String,
    /// The value of the header `Prefer`.
    preference: Option<&'static str>,
    /// The id to resume from: that of the last event read, or of the start of the stream.
    last_id: String,
    stream: Option<(Response<Incoming>, Parser)>,
    events: VecDeque<Event>,
}

pub(crate) enum Item {
    /// The stream was opened, for the first time or again.
    Connected,
    Event(Event),
}

impl<'a> Feed<'a> {
    pub(crate) fn new(client: &'a Client, path: String) -> Feed<'a> {
        Feed { client, path, preference: None, last_id: String::new(), stream: None, events: VecDeque::new() }
    }

    pub(crate) fn preferring(self, preference: &'static str) -> Feed<'a> {
        Feed { preference: Some(preference), ..self }
    }

    /// Tries once to open the stream. Without this call, [`next`](Feed::next) waits for the agent to start.
    pub(crate) async fn connect(&mut self) -> Result<(), CommandError> {
        self.stream = Some((self.client.events(&self.path, &self.last_id, self.preference).await?, Parser::default()));
        Ok(())
    }

    /// Waits for the next item. Returns only errors that another try would not mend.
    pub(crate) async fn next(&mut self) -> Result<Item, CommandError> {
        match self.read().await {
            Err(error) if error.is_worth_another_try() => {
                let what = match error {
                    // An open stream has shown that the address is right, so the error's advice does not apply.
                    CommandError::Interrupted { api, problem } if self.stream.is_some() => {
                        format!("lost the connection to the agent at {api}: {problem}")
                    }
                    error => error.to_string(),
                };
                complain(&format_args!("{what}. Retrying until the agent answers"));
                self.reconnect().await?;
                complain(&"the agent answers again");
                Ok(Item::Connected)
            }
            read => read,
        }
    }

    async fn read(&mut self) -> Result<Item, CommandError> {
        let Some((response, parser)) = &mut self.stream else {
            self.connect().await?;
            return Ok(Item::Connected);
        };
        loop {
            if let Some(event) = self.events.pop_front() {
                return Ok(Item::Event(event));
            }
            let Some(piece) = self.client.next_piece(response, PATIENCE).await? else {
                return Err(self.client.interrupted("it has ended the stream, as it does when stopping"));
            };
            self.events.extend(parser.take(&piece).map_err(|error| match error {
                NotEvents::TooLarge => self.client.too_large(format!("{} MiB for one event", sse::MAX_BYTES >> 20)),
                NotEvents::NotUtf8 => self.client.not_an_agent("its events are not UTF-8"),
            })?);
            if let Some(id) = parser.last_id() {
                id.clone_into(&mut self.last_id);
            }
        }
    }

    async fn reconnect(&mut self) -> Result<(), CommandError> {
        let was_open = self.stream.take().is_some();
        let may_pass = if was_open { CommandError::may_end_with_a_restart } else { CommandError::is_worth_another_try };
        let mut pause = FIRST_PAUSE;
        loop {
            tokio::time::sleep(pause).await;
            match self.connect().await {
                Err(error) if may_pass(&error) => pause = (2 * pause).min(LONGEST_PAUSE),
                connected => return connected,
            }
        }
    }
}
