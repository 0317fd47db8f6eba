//! Passes the responses to a message or a query to the task that waits for them.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use event_listener::Event;
use tidings_core::Response;

/// The unread responses to one message or query.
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

    /// Waits for the next response. The end of a query is returned again by every later call; after any other final
    /// response, this waits forever.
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
