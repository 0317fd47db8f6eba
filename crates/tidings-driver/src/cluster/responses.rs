//! What comes back on a message or a query, for whoever waits for it.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use event_listener::Event;
use tidings_core::Response;

/// The responses to one message or query that are not read yet.
#[derive(Debug, Default)]
pub(crate) struct Responses {
    responses: Mutex<VecDeque<Response>>,
    arrival: Event,
}

impl Responses {
    pub(crate) fn push(&self, response: Response) {
        self.responses.lock().unwrap_or_else(PoisonError::into_inner).push_back(response);
        self.arrival.notify(usize::MAX);
    }

    /// The next response. Behind the last one it waits for ever, but for a query's end, which stays.
    pub(crate) async fn next(&self) -> Response {
        loop {
            let arrival = self.arrival.listen();
            if let Some(response) = self.take() {
                return response;
            }
            arrival.await;
        }
    }

    fn take(&self) -> Option<Response> {
        let mut responses = self.responses.lock().unwrap_or_else(PoisonError::into_inner);
        match responses.front()? {
            end @ Response::QueryEnded { .. } => Some(end.clone()),
            _ => responses.pop_front(),
        }
    }
}
