//! Streams large answers, so that their size does not affect memory use.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_lite::stream;
use serde::Serialize;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};

use super::problem::Problem;

/// So many are written at once.
const AT_ONCE: usize = 4;
/// How long a request waits for its turn.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long one may take in all. Who takes it slower than this would keep others from theirs.
const LONGEST: Duration = Duration::from_secs(60);
/// What is handed to the connection at once.
const CHUNK_BYTES: usize = 32 << 10;

/// The places for large answers.
#[derive(Clone, Debug)]
pub(crate) struct LargeAnswers(Arc<Semaphore>);

impl Default for LargeAnswers {
    fn default() -> LargeAnswers {
        LargeAnswers(Arc::new(Semaphore::new(AT_ONCE)))
    }
}

impl LargeAnswers {
    /// Answers with what `describe` makes of `source`, as JSON.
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
        tokio::task::spawn_blocking(move || {
            let chunks = Chunks { waiting: Vec::new(), sender: sender.clone(), until: Instant::now() + LONGEST };
            let described = describe(&source, chunks);
            drop(place);
            if let Err(error) = described {
                // The caller sees the connection break, and takes no half of it for the whole.
                let _ = sender.blocking_send(Err(error.into()));
            }
        });
        let body = stream::unfold(receiver, async |mut receiver| Some((receiver.recv().await?, receiver)));
        Ok(([(header::CONTENT_TYPE, "application/json")], Body::from_stream(body)).into_response())
    }
}

/// Takes the text as it is written, and waits while the caller reads.
pub(crate) struct Chunks {
    waiting: Vec<u8>,
    sender: mpsc::Sender<io::Result<Bytes>>,
    until: Instant,
}

impl Chunks {
    /// Writes `value`, and sends all of it.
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
