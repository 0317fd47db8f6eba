//! Asks another agent for its view of the members.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::header::{AUTHORIZATION, HOST};
use axum::http::{HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, Full, Limited};
use tidings_tokio::{Address, DialRule, Member};
use tokio::time::timeout;

use super::{PORT_KEY, Seen};
use crate::router::call::call;
use crate::router::runtime::{Connection, NodeRuntime};
use crate::router::token::Token;

/// Time limit for querying one agent.
const PATIENCE: Duration = Duration::from_secs(2);
/// The maximum size of an answer. It is enough for 20,000 members with names of normal length.
const MOST_BYTES: usize = 4 << 20;

/// The name and API address of an agent to query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) name: String,
    pub(super) api: Address,
}

impl Target {
    /// Returns the member's API address, or `None` if the member has left or has not announced one.
    pub(super) fn of(member: &Member) -> Option<Target> {
        let port = member.get(PORT_KEY)?.parse().ok().filter(|port| *port > 0)?;
        let is_here = member.liveness != tidings_tokio::Liveness::Left;
        is_here.then(|| Target { name: member.name().to_owned(), api: Address::new(member.address().host(), port) })
    }
}

/// Fetches another agent's view. The error is a message for the user.
pub(super) async fn ask(
    runtime: NodeRuntime,
    target: &Target,
    rules: &[DialRule],
    token: Option<&Token>,
) -> Result<Seen, String> {
    let answer = timeout(PATIENCE, answer(runtime, target, rules, token)).await;
    answer.unwrap_or_else(|_| Err(format!("no answer within {PATIENCE:?}")))
}

async fn answer(
    runtime: NodeRuntime,
    target: &Target,
    rules: &[DialRule],
    token: Option<&Token>,
) -> Result<Seen, String> {
    let stream = connect(runtime, &target.api, rules).await?;
    let mut request = Request::get("/v1/liveness").header(HOST, target.api.to_string());
    if let Some(token) = token {
        let proof = HeaderValue::try_from(token.proof_for(&target.name)).map_err(|error| error.to_string())?;
        request = request.header(AUTHORIZATION, proof);
    }
    let request = request.body(Full::new(Bytes::new())).map_err(|error| error.to_string())?;
    let response = call(stream, request).await.map_err(|error| format!("the response is not HTTP: {error}"))?;
    match response.status() {
        StatusCode::OK => {}
        StatusCode::UNAUTHORIZED if token.is_none() => {
            return Err("it requires a token; give all agents the same http.token_file".into());
        }
        StatusCode::UNAUTHORIZED => return Err("it has a different token".into()),
        status => return Err(format!("it answered with {status}")),
    }
    let body = Limited::new(response.into_body(), MOST_BYTES).collect().await;
    let body = body.map_err(|error| format!("its response is incomplete: {error}"))?.to_bytes();
    let seen: Seen = serde_json::from_slice(&body).map_err(|_| "the response is not from an agent".to_owned())?;
    if seen.by == target.name { Ok(seen) } else { Err(format!("a different agent answered, {:?}", seen.by)) }
}

/// Connects to the first address of the host that `dial_allowed` permits.
async fn connect(runtime: NodeRuntime, api: &Address, rules: &[DialRule]) -> Result<Box<dyn Connection>, String> {
    let found = (runtime.resolve)(api.clone()).await.map_err(|error| said(&error))?;
    let may_dial = |address: &SocketAddr| rules.is_empty() || rules.iter().any(|rule| rule.contains(*address));
    let mut problem = format!("dial_allowed excludes {api}");
    for address in found.into_iter().filter(may_dial) {
        match (runtime.connect)(address).await {
            Ok(stream) => return Ok(stream),
            Err(error) => problem = said(&error),
        }
    }
    Err(problem)
}

/// Formats an I/O error, omitting the OS error number for a refused connection.
fn said(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        _ => error.to_string(),
    }
}
