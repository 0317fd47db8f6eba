//! The request of an HTTP check. Only the status decides.
//!
//! A full HTTP client rejects what proxies and browsers accept from a healthy service: folded or odd headers, and an
//! answer that precedes the request. So this reads no more than the status line.

use std::fmt::Write;
use std::time::Duration;

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::time::timeout;

use crate::agent::checks::Request;

/// How much of a response is read in each step.
const MAX_BYTES: u64 = 128 << 10;
/// How long after the status this side of the connection ends. A server that ignores `connection: close` waits for
/// that, perhaps with its only worker.
const MAX_LINGER: Duration = Duration::from_millis(50);

/// Sends the request, and returns the final status. The error is a reason to publish.
pub(super) async fn status(
    stream: &mut (impl AsyncBufRead + AsyncWrite + Unpin),
    request: &Request,
) -> Result<u16, String> {
    // A server may have answered and hung up already. Otherwise, reading fails too.
    let _ = stream.write_all(encode(request).as_bytes()).await;
    let _ = stream.flush().await;

    let mut lines = stream.take(MAX_BYTES).split(b'\n');
    let mut is_interim = false;
    while let Some(line) = lines.next_segment().await.map_err(|error| format!("no answer: {error}"))? {
        if line.trim_ascii().is_empty() {
            is_interim = false;
        } else if !is_interim {
            match parse_status(&line).ok_or("the answer is not HTTP")? {
                100 | 102..200 => is_interim = true,
                status => return Ok(status),
            }
        }
    }
    Err("connection closed before message completed".to_owned())
}

/// Reads the rest of a response, since servers log an error if their client hangs up early.
pub(super) async fn drain(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let _ = timeout(MAX_LINGER, copy(&mut (&mut stream).take(MAX_BYTES), &mut sink())).await;
    let _ = stream.shutdown().await;
    let _ = copy(&mut stream.take(MAX_BYTES), &mut sink()).await;
}

fn encode(request: &Request) -> String {
    let given = request.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let defaults = [
        ("host", request.authority.as_str()),
        ("user-agent", concat!("tidings/", env!("CARGO_PKG_VERSION"))),
        // Some frameworks answer 406 without it.
        ("accept", "*/*"),
        ("connection", "close"),
    ];
    let is_given = |name: &str| request.headers.iter().any(|(given, _)| given.eq_ignore_ascii_case(name));

    let mut text = format!("GET {} HTTP/1.1\r\n", request.path_and_query);
    for (name, value) in defaults.into_iter().filter(|(name, _)| !is_given(name)).chain(given) {
        let _ = write!(text, "{name}: {value}\r\n");
    }
    text + "\r\n"
}

fn parse_status(line: &[u8]) -> Option<u16> {
    let line = String::from_utf8_lossy(line);
    let code = line.strip_prefix("HTTP/1.")?.split_ascii_whitespace().nth(1)?;
    code.parse().ok().filter(|_| code.len() == 3)
}
