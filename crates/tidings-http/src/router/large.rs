//! Streams large answers, so that their size does not affect memory use.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_lite::stream;
use serde::Serialize;
use tidings_driver::internal::pooled;
use tidings_tokio::Tokio;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

use super::problem::Problem;

/// Maximum number of large responses that are serialized concurrently.
const AT_ONCE: usize = 4;
/// How long a request waits for a free slot before it gets a 503.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time limit for a whole response, so that a slow client cannot hold a slot indefinitely.
const LONGEST: Duration = Duration::from_mins(1);
/// The size up to which a response is built at once, and needs no slot.
const SMALL_BYTES: usize = 256 << 10;
/// The buffered size at which a chunk is sent to the connection.
const CHUNK_BYTES: usize = 32 << 10;

/// Limits the number of large responses in progress.
#[derive(Clone, Debug)]
pub(crate) struct LargeAnswers(Arc<Semaphore>);

impl Default for LargeAnswers {
    fn default() -> LargeAnswers {
        LargeAnswers(Arc::new(Semaphore::new(AT_ONCE)))
    }
}

impl LargeAnswers {
    /// Answers with the JSON that `describe` writes for `source`. If that turns out to be large, it is written again, and
    /// streamed from a blocking thread.
    pub(crate) async fn json<S, F>(&self, source: S, describe: F) -> Result<Response, Problem>
    where
        S: Send + 'static,
        F: Fn(&S, &mut Chunks) -> serde_json::Result<()> + Send + 'static,
    {
        let mut small = Chunks { waiting: Vec::new(), client: None };
        if describe(&source, &mut small).is_ok() {
            return Ok(respond(small.waiting.into()));
        }
        drop(small);

        let Ok(Ok(place)) = timeout(PATIENCE, Arc::clone(&self.0).acquire_owned()).await else {
            let detail = format!("{AT_ONCE} callers are reading answers as large as this one; try again in a moment");
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", detail).header("retry-after", "1"));
        };
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(pooled::<Tokio, _>(move || {
            let mut chunks = Chunks { waiting: Vec::new(), client: Some((sender.clone(), Instant::now() + LONGEST)) };
            let described = describe(&source, &mut chunks).map_err(io::Error::from).and_then(|()| chunks.flush());
            drop((place, source));
            if let Err(error) = described {
                // Abort the connection, so that the client cannot mistake a partial body for a complete one.
                let _ = sender.blocking_send(Err(error));
            }
        }));
        let body = stream::unfold(receiver, async |mut receiver| Some((receiver.recv().await?, receiver)));
        Ok(respond(Body::from_stream(body)))
    }
}

fn respond(json: Body) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], json).into_response()
}

/// A writer that sends the response body in chunks, and blocks while the client is not reading.
pub(crate) struct Chunks {
    waiting: Vec<u8>,
    /// Where the chunks go, and until when. Without it, the writer takes only a small response.
    client: Option<(mpsc::Sender<io::Result<Bytes>>, Instant)>,
}

impl Chunks {
    /// Serializes `value` as JSON.
    pub(crate) fn json(&mut self, value: &impl Serialize) -> serde_json::Result<()> {
        serde_json::to_writer(self, value)
    }
}

impl Write for Chunks {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.waiting.extend_from_slice(text);
        if self.waiting.len() >= if self.client.is_some() { CHUNK_BYTES } else { SMALL_BYTES } {
            self.flush()?;
        }
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let (sender, until) = self.client.as_ref().ok_or(io::ErrorKind::FileTooLarge)?;
        let chunk = Bytes::from(std::mem::take(&mut self.waiting));
        match Handle::current().block_on(timeout_at(*until, sender.send(Ok(chunk)))) {
            Ok(sent) => sent.map_err(|_| io::ErrorKind::BrokenPipe.into()),
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}
