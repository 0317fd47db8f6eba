//! Sends HTTP requests while something else goes on.

use std::thread;
use std::time::Duration;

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

/// Sends a request on a new connection, and returns the body of a successful answer.
pub(crate) fn get(url: &str) -> Result<String> {
    Ok(client().get(url).call()?.body_mut().read_to_string()?)
}

/// Returns a client that keeps its connections.
pub(crate) fn client() -> ureq::Agent {
    let config = ureq::Agent::config_builder().proxy(None).timeout_global(Some(DEADLINE));
    config.input_buffer_size(4_096).output_buffer_size(4_096).build().into()
}
