//! The routes that send, receive and answer messages.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use futures_lite::future::or;
use futures_lite::stream;
use serde::Deserialize;
use serde_json::json;
use tidings_tokio::{Answers, MessageError};
use tokio::sync::mpsc;

use super::api::ClusterApi;
use super::inbox::{Asker, Inbox, Kind, message_json};
use super::path::OwnPath;
use super::problem::Problem;
use super::stream::{OpenStream, event_stream, last_seen};

const DEFAULT_QUERY_TIME: Duration = Duration::from_secs(5);
/// The longest time for which a node collects answers, in seconds.
const MAX_QUERY_S: f64 = 3_600.0;

type Body = Result<Bytes, BytesRejection>;

/// `POST /v1/broadcast`.
pub(super) async fn broadcast(State(api): State<ClusterApi>, body: Body) -> Result<Response, Problem> {
    let body = body.map_err(unread)?;
    if !api.cluster.is_synced() {
        return Err(Problem::not_synced());
    }
    api.require_audience()?;
    api.cluster.broadcast(&body)?;
    // The node leaves itself out, but its listeners are other programs than the caller.
    if let Some(inbox) = &api.inbox {
        inbox.push(api.cluster.name(), &body, Kind::Broadcast);
    }
    Ok((StatusCode::ACCEPTED, Json(json!({}))).into_response())
}

/// `POST /v1/nodes/{name}/send`.
pub(super) async fn send(
    State(api): State<ClusterApi>,
    OwnPath([name]): OwnPath<1>,
    body: Body,
) -> Result<Response, Problem> {
    let body = body.map_err(unread)?;
    let member = api.member(&name)?;
    api.cluster.send(&member.id, body).await?;
    Ok(Json(json!({})).into_response())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct QueryParameters {
    wait_s: Option<String>,
}

/// `POST /v1/query`: collects answers until all live members have answered, or the time is up.
pub(super) async fn query(
    State(api): State<ClusterApi>,
    parameters: Result<Query<QueryParameters>, QueryRejection>,
    body: Body,
) -> Result<Response, Problem> {
    let Query(QueryParameters { wait_s }) = parameters?;
    let wait = wait_s.as_deref().map_or(Ok(DEFAULT_QUERY_TIME), query_time)?;
    let body = body.map_err(unread)?;
    api.require_audience()?;
    let synced = api.cluster.is_synced();
    let own_name = api.cluster.name();
    let mut missing: BTreeSet<String> = api.cluster.live_nodes().iter().map(|id| id.name().to_owned()).collect();
    missing.remove(own_name);
    let mut from_others = api.cluster.query(&body, wait)?;
    let (asker, mut from_listeners) = mpsc::channel(1);
    if let Some(inbox) = &api.inbox
        && inbox.has_query_listeners()
    {
        missing.insert(own_name.to_owned());
        inbox.push(own_name, &body, Kind::query(wait, Asker::ThisNode(asker)));
    }
    let mut answers = Vec::new();
    while !missing.is_empty() {
        let Some((from, body)) = next_answer(&mut from_others, &mut from_listeners, own_name).await else { break };
        missing.remove(&from);
        answers.push(message_json(&from, &body));
    }
    Ok(Json(json!({"synced": synced, "answers": answers, "missing": missing})).into_response())
}

/// Returns the next answer with the name of its member, or `None` when the query has ended.
async fn next_answer(
    from_others: &mut Answers,
    from_listeners: &mut mpsc::Receiver<Bytes>,
    own_name: &str,
) -> Option<(String, Bytes)> {
    let own = async {
        match from_listeners.recv().await {
            Some(body) => Some((own_name.to_owned(), body)),
            None => std::future::pending().await,
        }
    };
    let other = async { from_others.next().await.map(|answer| (answer.from.name().to_owned(), answer.body)) };
    or(own, other).await
}

fn query_time(text: &str) -> Result<Duration, Problem> {
    match text.parse() {
        Ok(seconds) if (0.001..=MAX_QUERY_S).contains(&seconds) => Ok(Duration::from_secs_f64(seconds)),
        _ => {
            let detail = format!("wait_s is {text:?}; write seconds from 0.001 to {MAX_QUERY_S}, as in ?wait_s=5");
            Err(Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("wait_s"))
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ListenParameters {
    after: Option<String>,
    kind: Option<String>,
}

/// `GET /v1/messages`.
pub(super) async fn listen(
    State(api): State<ClusterApi>,
    parameters: Result<Query<ListenParameters>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let Query(ListenParameters { after, kind }) = parameters?;
    let kinds = match kind {
        Some(list) => list.split(',').map(kind_name).collect::<Result<_, _>>()?,
        None => Kind::NAMES.to_vec(),
    };
    let preferences = headers.get_all("prefer").into_iter().filter_map(|list| list.to_str().ok());
    let confirms = preferences.flat_map(|list| list.split(',')).any(|word| word.trim().eq_ignore_ascii_case("confirm"));
    let listener = inbox(&api)?.listen(last_seen(&headers, after.as_deref()), kinds, confirms)?;
    let open = OpenStream::take(&api)?;
    Ok(event_stream(stream::unfold((listener, open), |(mut listener, open)| async {
        Some((listener.next().await?, (listener, open)))
    })))
}

fn kind_name(word: &str) -> Result<&'static str, Problem> {
    Kind::NAMES.into_iter().find(|name| *name == word).ok_or_else(|| {
        let detail = format!("kind is {word:?}; write broadcast, direct or query, separated by commas");
        Problem::new(StatusCode::BAD_REQUEST, "bad-query", detail).field("kind")
    })
}

/// `POST /v1/messages/{id}/answer`.
pub(super) async fn answer(
    State(api): State<ClusterApi>,
    OwnPath([id]): OwnPath<1>,
    body: Body,
) -> Result<Response, Problem> {
    inbox(&api)?.answer(&api.cluster, &id, body.map_err(unread)?)?;
    Ok((StatusCode::ACCEPTED, Json(json!({}))).into_response())
}

fn inbox(api: &ClusterApi) -> Result<&Inbox, Problem> {
    api.inbox.as_ref().ok_or_else(|| {
        let detail = "the service that contains this node reads its messages itself; it can hand them to the API with \
                      ApiBuilder::receive_messages";
        Problem::new(StatusCode::CONFLICT, "no-inbox", detail)
    })
}

/// Reports a body that is too large or truncated.
fn unread(rejection: BytesRejection) -> Problem {
    if rejection.status() != StatusCode::PAYLOAD_TOO_LARGE {
        return Problem::from(rejection).field("body");
    }
    let detail = "the message does not fit in one gossip packet; shorten it, or send a link to the data";
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "message-too-large", detail).field("body")
}

impl From<MessageError> for Problem {
    fn from(error: MessageError) -> Problem {
        let (status, code) = match error {
            MessageError::OtherDialect => (StatusCode::CONFLICT, "other-dialect"),
            MessageError::TooLong { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "message-too-large"),
            MessageError::NotLive { .. } => (StatusCode::CONFLICT, "not-live"),
            MessageError::TooMany | MessageError::TooManyBroadcasts | MessageError::TooManyQueries => {
                (StatusCode::TOO_MANY_REQUESTS, "too-many-messages")
            }
            MessageError::InboxFull => (StatusCode::TOO_MANY_REQUESTS, "inbox-full"),
            MessageError::NotAsked => (StatusCode::CONFLICT, "not-asked"),
            MessageError::Stopped => (StatusCode::SERVICE_UNAVAILABLE, "leaving"),
            _ => (StatusCode::BAD_GATEWAY, "no-answer"),
        };
        Problem::new(status, code, error.to_string())
    }
}
