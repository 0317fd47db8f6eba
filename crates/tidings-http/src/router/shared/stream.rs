//! `GET /v1/shared-events`: the shared keys, and then their changes, as server-sent events.
//!
//! Each stream begins with all values, so it needs no ids. A slow client skips intermediate values, but never lags.

use std::iter;
use std::vec::IntoIter;

use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::response::Response;
use futures_lite::stream;
use serde_json::{Value, json};
use tidings_services::internal::now_ms;
use tidings_tokio::{SharedChange, SharedChanges};
use tokio::time::timeout;

use super::{Prefix, SharedApi, require_open};
use crate::router::events::ALIVE_EVERY;
use crate::router::problem::Problem;
use crate::router::stream::{OpenStream, event_stream};

pub(super) async fn events(
    State(shared): State<SharedApi>,
    parameters: Result<Query<Prefix>, QueryRejection>,
) -> Result<Response, Problem> {
    let Query(Prefix { prefix }) = parameters?;
    require_open(&shared.api)?;
    let open = OpenStream::take(&shared.api)?;

    // Taken at once: at the client's pace, steady writes could keep the listing from ever ending.
    let mut changes = shared.map.changes(prefix);
    let listing: Vec<_> = iter::from_fn(|| changes.try_next()).collect();

    let reader = Reader { listing: Some(listing.into_iter()), changes, _open: open };
    Ok(event_stream(stream::unfold(reader, |mut reader| async { Some((reader.next().await?, reader)) })))
}

struct Reader {
    /// The values that the map had at the beginning. `None` once their end has been sent.
    listing: Option<IntoIter<SharedChange>>,
    changes: SharedChanges,
    _open: OpenStream,
}

impl Reader {
    /// Waits for the next chunk to send, or returns `None` once the node has stopped.
    async fn next(&mut self) -> Option<Bytes> {
        if let Some(listing) = &mut self.listing {
            if let Some(change) = listing.next() {
                return Some(changed(&change));
            }
            self.listing = None;
            return Some(event("shared-listed", &json!({"at_ms": now_ms()})));
        }

        match timeout(ALIVE_EVERY, self.changes.next()).await {
            Ok(change) => Some(changed(&change?)),
            Err(_) => Some(Bytes::from_static(b": alive\n\n")),
        }
    }
}

fn changed(change: &SharedChange) -> Bytes {
    let key = &*change.key;
    match change.value.as_deref() {
        Some(value) => {
            event("shared-set", &json!({"key": key, "value": value, "stamp": change.stamp, "at_ms": now_ms()}))
        }
        None => event("shared-deleted", &json!({"key": key, "at_ms": now_ms()})),
    }
}

fn event(kind: &str, data: &Value) -> Bytes {
    format!("event: {kind}\ndata: {data}\n\n").into()
}
