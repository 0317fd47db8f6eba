//! Sends requests to an agent.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use axum::http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use tidings_http::internal::call;
use tidings_services::internal::problems::with_flags;
use tokio::net::{TcpStream, lookup_host};

use super::address::ApiAddress;
use super::args::{ApiArgs, DEFAULT_API};
use super::error::{CommandError, Refusal};
use super::output::complain;
use super::token::{Token, bearer};
use crate::generated_token::Holder;

/// The characters to percent-encode: all but the unreserved ones of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The largest answer. By default, a member holds at most 64 MiB of key-values, to which JSON adds.
pub(super) const MAX_ANSWER_BYTES: usize = 256 << 20;

/// A client for one agent's API. It opens a connection per request and ignores proxy settings.
#[derive(Debug)]
pub(crate) struct Client {
    api: ApiAddress,
    token: Token,
    /// The value of `--token-file`.
    token_file: Option<String>,
    /// Whether the agent has said that the token can only read.
    is_read_only: AtomicBool,
    timeout: Duration,
    /// How much longer than `timeout` the agent may take to begin its answer.
    extra_wait: Duration,
}

/// The credentials of one request.
struct Sent {
    /// The value of the header `Authorization`.
    token: Option<HeaderValue>,
    /// The address at which the agent that has generated the token listens.
    verified: Option<SocketAddr>,
}

impl Client {
    pub(crate) fn new(args: &ApiArgs) -> Result<Client, CommandError> {
        let token = Token::load(args.token_file.as_deref())?;
        Ok(Client {
            api: args.api.clone(),
            token,
            token_file: args.token_file.as_ref().map(|path| path.to_string_lossy().into_owned()),
            is_read_only: AtomicBool::new(false),
            timeout: args.timeout,
            extra_wait: Duration::ZERO,
        })
    }

    /// Allows for the time that the agent itself waits for other members.
    pub(crate) fn waiting_longer(self, extra_wait: Duration) -> Client {
        Client { extra_wait, ..self }
    }

    /// Sends a GET request, and returns the response body both as text and parsed.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<(String, T), CommandError> {
        self.call(Method::GET, path, Bytes::new()).await
    }

    /// Sends a request, and returns the response body both as text and parsed.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<(String, T), CommandError> {
        let (response, _) = self.send(self.request(method, path), body).await?;
        if response.headers().contains_key("tidings-stale") {
            complain(&"the answer is stale: the agent has not fetched the cluster's shared keys yet");
        }

        let is_read_only = response.headers().get("tidings-token").is_some_and(|kind| kind == "read-only");
        self.is_read_only.store(is_read_only, Ordering::Relaxed);

        let text = self.text(response).await?;
        let parsed = serde_json::from_str(&text).map_err(|error| self.not_an_agent(error))?;
        Ok((text, parsed))
    }

    /// Returns the URL of the web UI, with a token that the agent has just accepted. Browsers do not send the fragment.
    pub(crate) async fn page_url(&self) -> Result<String, CommandError> {
        let (response, sent) = self.send(self.request(Method::GET, "/v1/stats"), Bytes::new()).await?;
        if !has_type(&response, "application/json") {
            return Err(self.not_an_agent("its answer is not JSON"));
        }
        let token = sent.token.as_ref().and_then(|header| header.to_str().ok()?.strip_prefix("Bearer "));
        let fragment = token.map(|token| format!("#token={}", segment(token)));
        Ok(self.api.page(sent.verified) + &fragment.unwrap_or_default())
    }

    /// Returns whether the last answer said that the token can only read.
    pub(crate) fn is_read_only(&self) -> bool {
        self.is_read_only.load(Ordering::Relaxed)
    }

    /// Returns the value of `--api` that other commands need to reach this agent, if they need one.
    pub(crate) fn api_flag(&self) -> Option<String> {
        (DEFAULT_API.parse().as_ref() != Ok(&self.api)).then(|| self.api.to_string())
    }

    /// Returns the value of `--token-file`.
    pub(crate) fn token_file(&self) -> Option<&str> {
        self.token_file.as_deref()
    }

    /// Gives this client's address and token file to the commands in `advice`, which follow a line that ends in ", run:".
    pub(crate) fn addressed(&self, advice: &str) -> String {
        with_flags(advice, "", self.api_flag().as_deref(), self.token_file())
    }

    /// Opens the event stream at `path`, resuming after `last_id`. An agent ignores a `preference` that it does not know.
    pub(crate) async fn events(
        &self,
        path: &str,
        last_id: &str,
        preference: Option<&str>,
    ) -> Result<Response<Incoming>, CommandError> {
        let mut request = self.request(Method::GET, path);
        if let Some(preference) = preference {
            request = request.header("Prefer", preference);
        }
        let request = request.header(ACCEPT, "text/event-stream").header("Last-Event-ID", last_id);
        let (response, _) = self.send(request, Bytes::new()).await?;
        if !has_type(&response, "text/event-stream") {
            return Err(self.not_an_agent("it did not send an event stream"));
        }
        Ok(response)
    }

    /// Waits up to `patience` for the next chunk of the body. Returns `None` at the end of the body.
    pub(crate) async fn next_piece(
        &self,
        response: &mut Response<Incoming>,
        patience: Duration,
    ) -> Result<Option<Bytes>, CommandError> {
        loop {
            let frame = match tokio::time::timeout(patience, response.body_mut().frame()).await {
                Err(_) => return Err(self.interrupted(format!("no data for {patience:?}"))),
                Ok(None) => return Ok(None),
                Ok(Some(frame)) => frame.map_err(|error| self.interrupted(error))?,
            };
            if let Ok(piece) = frame.into_data() {
                return Ok(Some(piece));
            }
        }
    }

    pub(crate) fn not_an_agent(&self, problem: impl ToString) -> CommandError {
        CommandError::NotAnAgent { api: self.api.clone(), problem: problem.to_string() }
    }

    pub(crate) fn too_large(&self, limit: String) -> CommandError {
        CommandError::TooLarge { api: self.api.clone(), limit }
    }

    fn request(&self, method: Method, path: &str) -> axum::http::request::Builder {
        Request::builder().method(method).uri(self.api.path(path)).header(HOST, self.api.authority())
    }

    /// Connects and sends the request. A status other than 2xx becomes an error.
    async fn send(
        &self,
        request: axum::http::request::Builder,
        body: Bytes,
    ) -> Result<(Response<Incoming>, Sent), CommandError> {
        let request = request.body(Full::new(body)).map_err(|error| self.not_reached(error))?;
        let (mut response, mut sent) = self.exchange(request.clone()).await?;

        // A command that runs for months outlives a change of the token. And an agent that is starting has its port a
        // moment before its lock.
        if response.status() == StatusCode::UNAUTHORIZED
            && (self.token.replace(sent.token.as_ref())?
                || !self.token.is_explicit() && self.resolve().await.is_ok_and(|(_, holder)| holder.is_some()))
        {
            (response, sent) = self.exchange(request).await?;
        }
        if response.status().is_success() { Ok((response, sent)) } else { Err(self.refusal(response).await) }
    }

    async fn exchange(&self, mut request: Request<Full<Bytes>>) -> Result<(Response<Incoming>, Sent), CommandError> {
        let connected = self.in_time(Duration::ZERO, self.connect()).await;
        let (stream, sent) = connected.map_err(|problem| self.not_reached(problem))?;
        request.headers_mut().extend(sent.token.clone().map(|token| (AUTHORIZATION, token)));
        let response = self.in_time(self.extra_wait, call(stream, request)).await;
        Ok((response.map_err(|problem| self.interrupted(problem))?, sent))
    }

    /// Returns the API's addresses, and this user's agent with a generated token at one of those.
    async fn resolve(&self) -> io::Result<(Vec<SocketAddr>, Option<Holder>)> {
        let addresses = Vec::from_iter(lookup_host((self.api.host(), self.api.port())).await?);
        let holder = addresses.iter().copied().find_map(Holder::of);
        Ok((addresses, holder))
    }

    /// Opens a connection, and chooses the token that may be sent on it.
    async fn connect(&self) -> io::Result<(TcpStream, Sent)> {
        let (addresses, holder) = self.resolve().await?;
        let Some(holder) = holder else {
            return Ok((TcpStream::connect(&*addresses).await?, Sent { token: self.token.header(), verified: None }));
        };

        // `localhost` has a second address, at which anybody may listen.
        let stream = TcpStream::connect(holder.address).await?;
        if !holder.has_port() {
            return Err(io::Error::other("it has just stopped"));
        }
        let token = if self.token.is_explicit() { self.token.header() } else { bearer(&holder.token) };
        Ok((stream, Sent { token, verified: Some(holder.address) }))
    }

    async fn refusal(&self, response: Response<Incoming>) -> CommandError {
        let (status, is_problem) = (response.status(), has_type(&response, "application/problem+json"));
        if !is_problem {
            return self.not_an_agent(format!("it answered {status} without a problem document"));
        }
        match self.text(response).await.map(|text| serde_json::from_str::<Refusal>(&text)) {
            Ok(Ok(refusal)) if refusal.status == status.as_u16() => {
                CommandError::Refused(Refusal { detail: self.addressed(&refusal.detail), ..refusal })
            }
            Ok(_) => self.not_an_agent(format!("it answered {status} with an unknown problem document")),
            Err(error) => error,
        }
    }

    async fn text(&self, mut response: Response<Incoming>) -> Result<String, CommandError> {
        let mut body = Vec::new();
        while let Some(piece) = self.next_piece(&mut response, self.timeout).await? {
            if body.len() + piece.len() > MAX_ANSWER_BYTES {
                return Err(self.too_large(format!("{} MiB", MAX_ANSWER_BYTES >> 20)));
            }
            body.extend_from_slice(&piece);
        }
        String::from_utf8(body).map_err(|_| self.not_an_agent("its answer is not UTF-8"))
    }

    async fn in_time<T, E: std::error::Error>(
        &self,
        extra: Duration,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, String> {
        match tokio::time::timeout(self.timeout.saturating_add(extra), work).await {
            Ok(done) => done.map_err(|error| with_cause(&error)),
            Err(_) => Err(format!("no answer for {:?} (--timeout)", self.timeout)),
        }
    }

    fn not_reached(&self, problem: impl ToString) -> CommandError {
        CommandError::NotReached { api: self.api.clone(), problem: problem.to_string() }
    }

    pub(crate) fn interrupted(&self, problem: impl ToString) -> CommandError {
        CommandError::Interrupted { api: self.api.clone(), problem: problem.to_string() }
    }
}

/// Percent-encodes `text` for a path segment or query value.
pub(crate) fn segment(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

fn has_type(response: &Response<Incoming>, wanted: &str) -> bool {
    let content_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    content_type.is_some_and(|content_type| content_type.split(';').next() == Some(wanted))
}

/// Formats an error with its source, because hyper puts the cause there.
fn with_cause(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_keys_are_escaped_for_url_paths() {
        assert_eq!(segment("role"), "role");
        assert_eq!(segment("a/b c?d#e%f"), "a%2Fb%20c%3Fd%23e%25f");
        assert_eq!((segment("ü").as_str(), segment(""), segment("..")), ("%C3%BC", String::new(), "..".to_string()));
    }
}
