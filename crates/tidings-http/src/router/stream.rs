//! `GET /v1/events`: events as server-sent events.

mod group;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, RawQuery, State};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_lite::{Stream, StreamExt, stream};
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::api::ClusterApi;
use super::events::{ALIVE_EVERY, EventLog, Filter, Read, Start};
use super::problem::Problem;
use crate::metrics::ApiCounts;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Parameters {
    after: Option<String>,
    since_s: Option<String>,
    member: Option<String>,
    key_prefix: Option<String>,
}

pub(crate) async fn events(
    State(api): State<ClusterApi>,
    parameters: Result<Query<Parameters>, QueryRejection>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if let Some(query) = query.filter(|query| group::is_asked_for(query)) {
        return group::events(&api, &query);
    }

    let Query(Parameters { after, since_s, member, key_prefix }) = parameters?;
    let seen = last_seen(&headers, after.as_deref());
    let newest = api.cluster.stats().core.events;
    let start = match (seen, since_s.as_deref().map(parse_since).transpose()?) {
        // A client that reconnects repeats its URL, and has had the past events.
        (None, Some(time)) => api.events.start_within(time),
        _ => api.events.start(seen, newest).ok_or_else(|| bad_id(seen.unwrap_or_default()))?,
    };
    let open = OpenStream::take(&api)?;

    let (sequence, greeting) = match start {
        Start::After(sequence) => (sequence, api.events.comment("events follow", sequence)),
        Start::Lost(sequence) => (sequence, api.events.lagged(None, sequence)),
    };
    let filter = Filter { member, key_prefix };
    let reader = Reader {
        news: api.events.news(filter.clone()),
        log: Arc::clone(&api.events),
        filter,
        sequence,
        greeting: Some(greeting),
        open,
    };
    Ok(event_stream(stream::unfold(reader, |mut reader| async { Some((reader.next().await?, reader)) })))
}

/// Returns the id after which a client wants to resume.
pub(super) fn last_seen<'a>(headers: &'a HeaderMap, after: Option<&'a str>) -> Option<&'a str> {
    // The header overrides `?after`, because a reconnecting browser repeats its original URL.
    let header = headers.get(LAST_EVENT_ID).map(|id| id.to_str().unwrap_or("?"));
    header.filter(|id| !id.is_empty()).or(after)
}

/// Responds with encoded server-sent events.
pub(super) fn event_stream(events: impl Stream<Item = Bytes> + Send + 'static) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::CACHE_CONTROL, "no-store"),
        // Stops nginx from buffering the stream.
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    (headers, Body::from_stream(events.map(Ok::<_, Infallible>))).into_response()
}

fn parse_since(seconds: &str) -> Result<Duration, Problem> {
    seconds.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).ok_or_else(|| {
        let detail = format!("since_s is {seconds:?}; write a number of seconds, as in ?since_s=900");
        Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("since_s")
    })
}

fn bad_id(id: &str) -> Problem {
    let detail = format!(
        "{id:?} is not an event id; use the id of the last event seen or the sequence of /v1/state, or leave it out"
    );
    Problem::new(StatusCode::BAD_REQUEST, "bad-event-id", detail).field("after")
}

/// A guard that counts towards the limit on open streams until it is dropped.
pub(super) struct OpenStream(Arc<ApiCounts>);

impl OpenStream {
    /// Reserves a stream slot, unless the limit is reached.
    pub(super) fn take(api: &ClusterApi) -> Result<OpenStream, Problem> {
        let counts = &api.metrics.api;
        let mut open = counts.streams.load(Relaxed);
        while open < api.max_streams as u64 {
            match counts.streams.compare_exchange(open, open + 1, Relaxed, Relaxed) {
                Ok(_) => return Ok(OpenStream(Arc::clone(counts))),
                Err(changed) => open = changed,
            }
        }
        let detail =
            format!("all {} event streams of this node are in use; close one, or retry later", api.max_streams);
        Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-streams", detail).header("retry-after", "5"))
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.streams.fetch_sub(1, Relaxed);
    }
}

/// One stream's cursor into the event log. It does not keep the node alive.
struct Reader {
    log: Arc<EventLog>,
    news: watch::Receiver<()>,
    filter: Filter,
    /// The sequence number of the last event that was sent or skipped.
    sequence: u64,
    greeting: Option<Bytes>,
    open: OpenStream,
}

impl Reader {
    /// Waits for the next chunk to send, or returns `None` once the node has stopped. A slow client delays the calls.
    async fn next(&mut self) -> Option<Bytes> {
        if let Some(greeting) = self.greeting.take() {
            return Some(greeting);
        }
        // Fix the deadline now, so that filtered-out events do not postpone the keep-alive.
        let alive_at = Instant::now() + ALIVE_EVERY;
        loop {
            self.news.mark_unchanged();
            match self.log.read(self.sequence, &self.filter) {
                Read::Frames { frames, sequence } => {
                    self.sequence = sequence;
                    if !frames.is_empty() {
                        return Some(frames);
                    }
                    if Instant::now() >= alive_at {
                        return Some(self.log.comment("alive", self.sequence));
                    }
                }
                Read::Lagged { missed, sequence } => {
                    self.open.0.events_missed.fetch_add(self.log.missed_between(self.sequence, sequence), Relaxed);
                    self.sequence = sequence;
                    return Some(self.log.lagged(Some(missed), sequence));
                }
                Read::Nothing if Instant::now() >= alive_at => return Some(self.log.comment("alive", self.sequence)),
                // Read again after a timeout too, so that the keep-alive has the newest id.
                Read::Nothing => timeout_at(alive_at, self.news.changed()).await.unwrap_or(Ok(())).ok()?,
                Read::End => return None,
            }
        }
    }
}
