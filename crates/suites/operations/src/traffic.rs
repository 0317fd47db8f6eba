//! Sends HTTP requests while something else goes on.

use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

use crate::agent::DEADLINE;

const BETWEEN_REQUESTS: Duration = Duration::from_millis(20);

/// Makes requests at a steady rate while `act` runs, and returns their answers. One that hangs does not delay the next.
pub(crate) fn during<T: Send>(
    request: impl Fn() -> Result<T> + Sync,
    act: impl FnOnce() -> Result<()> + Send,
) -> Result<Vec<T>> {
    thread::scope(|scope| {
        let acting = scope.spawn(act);
        let mut requests = Vec::new();
        while !acting.is_finished() {
            requests.push(scope.spawn(|| request().context("a request failed")));
            thread::sleep(BETWEEN_REQUESTS);
        }

        acting.join().map_err(|_| anyhow!("the scenario panicked"))??;
        requests.into_iter().map(|request| request.join().map_err(|_| anyhow!("a request panicked"))?).collect()
    })
}

/// What a client that keeps its connection has been through.
#[derive(Default)]
pub(crate) struct Kept {
    pub(crate) answers: usize,
    /// How often the server closed the connection instead of answering a further request.
    pub(crate) closed: usize,
    pub(crate) slowest: Duration,
}

/// Sends one request after the other on a kept connection while `act` runs. A request on a new connection must succeed.
pub(crate) fn kept_during(url: &str, act: impl FnOnce() -> Result<()> + Send) -> Result<Kept> {
    thread::scope(|scope| {
        let acting = scope.spawn(act);
        let (client, mut kept, mut is_reused) = (client(), Kept::default(), false);
        while !acting.is_finished() {
            let began = Instant::now();
            match client.get(url).call() {
                Err(ureq::Error::Io(error))
                    if is_reused && matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) =>
                {
                    (kept.closed, is_reused) = (kept.closed + 1, false);
                }
                response => {
                    let body = response.and_then(|mut response| response.body_mut().read_to_string());
                    body.with_context(|| format!("a request to {url} on a kept connection failed"))?;
                    (kept.answers, is_reused) = (kept.answers + 1, true);
                }
            }
            kept.slowest = kept.slowest.max(began.elapsed());
            thread::sleep(BETWEEN_REQUESTS);
        }

        acting.join().map_err(|_| anyhow!("the scenario panicked"))??;
        Ok(kept)
    })
}

/// Sends a request on a new connection, and returns the body of a successful answer.
pub(crate) fn get(url: &str) -> Result<String> {
    Ok(client().get(url).call()?.body_mut().read_to_string()?)
}

/// Returns a client that keeps its connections.
pub(crate) fn client() -> ureq::Agent {
    let config = ureq::Agent::config_builder().proxy(None).timeout_global(Some(DEADLINE));
    config.input_buffer_size(4_096).output_buffer_size(4_096).build().into()
}
