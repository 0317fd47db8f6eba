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
    /// Streams the JSON that `describe` writes for `source`, from a blocking thread.
    pub(crate) async fn json<S, F>(&self, source: S, describe: F) -> Result<Response, Problem>
    where
        S: Send + 'static,
        F: FnOnce(&S, Chunks) -> serde_json::Result<()> + Send + 'static,
    {
        let Ok(Ok(place)) = timeout(PATIENCE, Arc::clone(&self.0).acquire_owned()).await else {
            let detail = format!("{AT_ONCE} callers are reading answers as large as this one; try again in a moment");
            return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", detail).header("retry-after", "1"));
        };
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(pooled::<Tokio, _>(move || {
            let chunks = Chunks { waiting: Vec::new(), sender: sender.clone(), until: Instant::now() + LONGEST };
            let described = describe(&source, chunks);
            drop(place);
            if let Err(error) = described {
                // Abort the connection, so that the client cannot mistake a partial body for a complete one.
                let _ = sender.blocking_send(Err(error.into()));
            }
        }));
        let body = stream::unfold(receiver, async |mut receiver| Some((receiver.recv().await?, receiver)));
        Ok(([(header::CONTENT_TYPE, "application/json")], Body::from_stream(body)).into_response())
    }
}

/// A writer that sends the response body in chunks, and blocks while the client is not reading.
pub(crate) struct Chunks {
    waiting: Vec<u8>,
    sender: mpsc::Sender<io::Result<Bytes>>,
    until: Instant,
}

impl Chunks {
    /// Serializes `value` as JSON and flushes the last chunk.
    pub(crate) fn write(mut self, value: &impl Serialize) -> serde_json::Result<()> {
        serde_json::to_writer(&mut self, value)?;
        self.flush().map_err(serde_json::Error::io)
    }
}

impl Write for Chunks {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.waiting.extend_from_slice(text);
        if self.waiting.len() >= CHUNK_BYTES {
            self.flush()?;
        }
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let chunk = Bytes::from(std::mem::take(&mut self.waiting));
        match Handle::current().block_on(timeout_at(self.until, self.sender.send(Ok(chunk)))) {
            Ok(sent) => sent.map_err(|_| io::ErrorKind::BrokenPipe.into()),
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}
