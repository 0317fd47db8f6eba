//! `GET /v1/events?hold_s=`: says when a group has a new list. The node has no event for the start or end of a hold.

use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::Response;
use futures_lite::{StreamExt, stream};
use serde_json::json;
use tidings_services::internal::now_ms;
use tidings_tokio::{Group, MemberList};
use tokio::time::timeout;

use super::{ALIVE_EVERY, OpenStream, event_stream};
use crate::router::api::ClusterApi;
use crate::router::filter::MemberFilter;
use crate::router::groups::{GroupQuery, parse_hold};
use crate::router::problem::Problem;

pub(super) fn is_asked_for(query: &str) -> bool {
    form_urlencoded::parse(query.as_bytes()).any(|(name, _)| name == "hold_s")
}

pub(super) fn events(api: &ClusterApi, query: &str) -> Result<Response, Problem> {
    let query = parse(query)?;
    let open = OpenStream::take(api)?;
    let group = api.group(&query)?;

    // The first event stands for all that a client missed, so the stream needs no ids.
    let reader = Reader { seen: group.load(), group, _open: open };
    let later = stream::unfold(reader, |mut reader| async { Some((reader.next().await?, reader)) });
    Ok(event_stream(stream::once(changed()).chain(later)))
}

fn parse(query: &str) -> Result<GroupQuery, Problem> {
    let mut filter = MemberFilter::default();
    let mut show = Vec::new();
    let mut hold = Duration::ZERO;
    for (name, value) in form_urlencoded::parse(query.as_bytes()) {
        match &*name {
            "having" => filter.add_condition(&value),
            "show" => show.push(value.into_owned()),
            "hold_s" => hold = parse_hold(&value)?,
            _ => {
                let detail = format!("{name} cannot be combined with hold_s; use ?having=FILTER or ?show=KEY");
                return Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail));
            }
        }
    }
    GroupQuery::new(&filter, &show, Some(hold))
}

struct Reader {
    group: Arc<Group>,
    seen: MemberList,
    _open: OpenStream,
}

impl Reader {
    /// Waits for the next chunk to send, or returns `None` once the node has stopped.
    async fn next(&mut self) -> Option<Bytes> {
        let Ok(list) = timeout(ALIVE_EVERY, self.group.changed(&self.seen)).await else {
            return Some(Bytes::from_static(b": alive\n\n"));
        };
        self.seen = list?;
        Some(changed())
    }
}

fn changed() -> Bytes {
    format!("event: group-changed\ndata: {}\n\n", json!({"at_ms": now_ms()})).into()
}
