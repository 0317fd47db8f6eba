//! Access control: decides which callers the API serves.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version, header};
use axum::middleware::{self, Next};
use axum::response::Response;
use futures_lite::{StreamExt, future, stream};
use tokio::sync::watch;
use tracing::warn;

use super::problem::Problem;
use super::token::Token;

/// The paths that need no token, because they reveal nothing about the cluster.
const OPEN: [&str; 7] = ["/", "/index.html", "/guide", "/healthz", "/readyz", "/page.json", "/v1/openapi.json"];

/// The path that other agents may read with a proof of the token instead of the token itself.
const FOR_AGENTS: &str = "/v1/liveness";

/// The path whose `GET` changes something: it takes direct messages that were waiting for a listener.
const MESSAGES: &str = "/v1/messages";

/// The policy that decides which requests the API serves. With a token, it serves the holders at any address, and
/// everybody at public paths.
#[derive(Debug, Default)]
pub(super) struct Access {
    /// Without a token, serves only requests whose `Host` is a loopback name. This blocks DNS rebinding, in which a
    /// foreign site resolves its own name to 127.0.0.1 to reach the API through the user's browser.
    pub(super) is_loopback_only: bool,
    pub(super) allows_anonymous: bool,
    pub(super) is_writable: bool,
    pub(super) tokens: watch::Sender<AcceptedTokens>,
    pub(super) source: Option<Arc<dyn TokenSource>>,
}

impl Access {
    /// Returns the token that other agents may have too. A generated one fits only this agent.
    pub(super) fn common_token(&self) -> Option<Token> {
        self.tokens.borrow().full.last().filter(|_| self.generated_file().is_none()).cloned()
    }

    fn generated_file(&self) -> Option<&Path> {
        self.source.as_ref()?.generated_file()
    }
}

/// The valid tokens of each kind, the newest last. There are two while one replaces the other.
#[derive(Clone, Debug, Default)]
pub struct AcceptedTokens {
    /// Those that allow everything.
    pub full: Vec<Token>,
    /// Those that can only read.
    pub read_only: Vec<Token>,
}

/// Changes the API's tokens while it runs.
pub trait TokenSource: fmt::Debug + Send + Sync + 'static {
    /// Returns the channel in which it keeps the tokens.
    fn tokens(&self) -> watch::Sender<AcceptedTokens>;

    /// Returns the file of the full token, if the agent has generated that.
    fn generated_file(&self) -> Option<&Path>;

    /// Looks for new tokens, because a request has an unknown one. Anybody can cause this call.
    fn refresh(self: Arc<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>>;
}

impl AcceptedTokens {
    pub(super) fn is_empty(&self) -> bool {
        self.full.is_empty() && self.read_only.is_empty()
    }

    fn is_shown(&self, headers: &HeaderMap) -> bool {
        shown(&self.full, headers).max(shown(&self.read_only, headers)) == Some(true)
    }

    fn is_proved(&self, name: &str, headers: &HeaderMap) -> bool {
        self.full.iter().any(|token| token.is_proved(name, headers))
    }
}

/// Returns whether the request's bearer token is one of these, or `None` if there is nothing to compare.
fn shown(tokens: &[Token], headers: &HeaderMap) -> Option<bool> {
    tokens.iter().filter_map(|token| token.is_shown(headers)).max()
}

/// Rejects unauthorized or malformed requests, and writes to a read-only API.
pub(super) async fn guard(access: &Access, name: &str, request: Request, next: Next) -> Result<Response, Problem> {
    let mut tokens = access.tokens.borrow().clone();
    if let Some(source) = &access.source
        && has_unknown_token(name, &tokens, &request)
    {
        Arc::clone(source).refresh().await;
        tokens = access.tokens.borrow().clone();
    }

    let needs_token = !(access.allows_anonymous && tokens.is_empty());
    if needs_token {
        authorized(name, &tokens, access.generated_file(), &request)?;
    }
    well_formed(&request)?;
    if access.is_loopback_only && !needs_token {
        named_host(&request)?;
    }

    // A browser never adds the token by itself, so a request that has it is not forged. Its `Origin` may differ from
    // its `Host`, which proxies rewrite.
    let has_token = shown(&tokens.full, request.headers()) == Some(true);
    if !has_token {
        own_origin(&request)?;
    }

    // Check the method rather than the route, so that no write route can be overlooked.
    if !(access.is_writable || request.method().is_safe()) {
        let detail =
            "this API is read-only; the service that contains the node can allow changes with ApiBuilder::writable";
        return Err(Problem::new(StatusCode::FORBIDDEN, "read-only", detail));
    }

    let is_read_token = !has_token && shown(&tokens.read_only, request.headers()) == Some(true);
    let headers = request.headers().clone();
    let needs_full = changes_something(&request);
    let mut response = next.run(request).await;
    if is_read_token {
        // `tidings status` must not print commands with this token.
        response.headers_mut().insert("tidings-token", HeaderValue::from_static("read-only"));
    }

    if access.source.is_none() {
        return Ok(response);
    }
    let is_allowed = move |tokens: &AcceptedTokens| {
        if needs_full { shown(&tokens.full, &headers) == Some(true) } else { tokens.is_shown(&headers) }
    };
    Ok(until_revoked(response, access.tokens.subscribe(), is_allowed))
}

fn changes_something(request: &Request) -> bool {
    !request.method().is_safe() || request.uri().path() == MESSAGES
}

fn has_unknown_token(name: &str, tokens: &AcceptedTokens, request: &Request) -> bool {
    let headers = request.headers();
    headers.contains_key(header::AUTHORIZATION)
        && !(OPEN.contains(&request.uri().path()) || tokens.is_shown(headers) || tokens.is_proved(name, headers))
}

/// Makes an event stream end once the tokens no longer allow its request.
fn until_revoked(
    response: Response,
    mut tokens: watch::Receiver<AcceptedTokens>,
    is_allowed: impl Fn(&AcceptedTokens) -> bool + Send + Sync + 'static,
) -> Response {
    if response.headers().get(header::CONTENT_TYPE).is_none_or(|kind| kind != "text/event-stream") {
        return response;
    }

    let revoked = Box::pin(async move {
        let _ = tokens.wait_for(|tokens| !is_allowed(tokens)).await;
        None
    });
    response.map(|body| {
        Body::from_stream(stream::unfold((revoked, body.into_data_stream()), |(mut revoked, mut chunks)| async {
            let chunk = future::or(&mut revoked, chunks.next()).await?;
            Some((chunk, (revoked, chunks)))
        }))
    })
}

/// Restricts `router` to requests whose `Host` is a loopback name.
pub fn for_this_machine(router: Router) -> Router {
    router.layer(middleware::from_fn(async |request: Request, next: Next| {
        well_formed(&request).and_then(|()| named_host(&request))?;
        own_origin(&request)?;
        Ok::<_, Problem>(next.run(request).await)
    }))
}

fn authorized(name: &str, tokens: &AcceptedTokens, generated: Option<&Path>, request: &Request) -> Result<(), Problem> {
    let unauthorized = |code, detail: &str| {
        // The path has the user's name, which a page that has rebound its host name must not learn.
        let detail = match generated.filter(|_| named_host(request).is_ok()) {
            Some(file) => {
                let advice = format!(
                    "The agent generates a new token at each start, in {}, for its user. Read that file again, or run \
                     'tidings ui' for a new link. If the file or its lock was deleted, restart the agent. For other \
                     users, start the agent with http.token_file",
                    file.display()
                );
                warn!("the API refused a request without its token. {advice}");
                format!("{detail}. {advice}")
            }
            None => detail.to_owned(),
        };
        Problem::new(StatusCode::UNAUTHORIZED, code, detail).header("www-authenticate", r#"Bearer realm="tidings""#)
    };
    let path = request.uri().path();
    let (full, read_only) = (shown(&tokens.full, request.headers()), shown(&tokens.read_only, request.headers()));

    if full != Some(true) && read_only == Some(true) && changes_something(request) {
        let detail = "this token can only read; changes and messages need the other token";
        return Err(Problem::new(StatusCode::FORBIDDEN, "read-only", detail));
    }

    match full.max(read_only) {
        Some(true) => Ok(()),
        _ if OPEN.contains(&path) => Ok(()),
        _ if path == FOR_AGENTS && tokens.is_proved(name, request.headers()) => Ok(()),
        Some(false) => Err(unauthorized("wrong-token", "the token is not that of this agent")),
        None => Err(unauthorized(
            "missing-token",
            "this agent requires a token; send the header `Authorization: Bearer TOKEN`",
        )),
    }
}

/// Checks that the request names exactly one host, and has a decodable path and query.
fn well_formed(request: &Request) -> Result<(), Problem> {
    one_host(request)?;
    let uri = request.uri();
    match [uri.path(), uri.query().unwrap_or_default()].into_iter().find(|part| !is_percent_encoded(part)) {
        None => Ok(()),
        Some(part) => Err(Problem::new(
            StatusCode::BAD_REQUEST,
            "bad-path",
            format!(
                "{part:?} is not percent-encoded UTF-8: two hexadecimal digits must follow each %, and %25 stands for %"
            ),
        )),
    }
}

/// Returns whether every `%` starts a valid escape and the decoded bytes are UTF-8.
fn is_percent_encoded(text: &str) -> bool {
    let mut bytes = text.bytes();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some(byte) = bytes.next() {
        let hex = |digit: Option<u8>| char::from(digit?).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
        decoded.push(match byte {
            b'%' => match (hex(bytes.next()), hex(bytes.next())) {
                (Some(high), Some(low)) => high << 4 | low,
                _ => return false,
            },
            byte => byte,
        });
    }
    str::from_utf8(&decoded).is_ok()
}

/// Requires exactly one host, so that a proxy and this server cannot disagree about it. HTTP/1.0 may omit the host, and
/// HTTP/2 carries it in the URI.
fn one_host(request: &Request) -> Result<(), Problem> {
    let mut hosts = request.headers().get_all(header::HOST).iter();
    let (first, second) = (hosts.next(), hosts.next());
    let is_one = match first.map(|host| host.to_str().map(str::parse::<Authority>)) {
        // Reject an empty host, and one with a `user@` prefix.
        Some(Ok(Ok(host))) => {
            let is_the_same = request.uri().authority().is_none_or(|authority| *authority == host);
            second.is_none() && is_the_same && !host.host().is_empty() && !host.as_str().contains('@')
        }
        Some(_) => false,
        None if request.version() > Version::HTTP_11 => request.uri().authority().is_some(),
        None => request.version() < Version::HTTP_11,
    };
    if is_one {
        return Ok(());
    }
    let detail =
        "a request must have one Host header with a name or address and an optional port, such as localhost:8000";
    Err(Problem::new(StatusCode::BAD_REQUEST, "bad-host", detail))
}

/// Returns the request's host and port, from the `Host` header or else the URI.
fn host(request: &Request) -> Option<&str> {
    match request.headers().get(header::HOST) {
        Some(host) => host.to_str().ok(),
        None => request.uri().authority().map(Authority::as_str),
    }
}

fn named_host(request: &Request) -> Result<(), Problem> {
    let host = host(request).unwrap_or_default();
    if is_this_machine(host) {
        return Ok(());
    }
    let detail = format!("this API does not answer as {host:?}; use localhost or a loopback address");
    Err(Problem::new(StatusCode::MISDIRECTED_REQUEST, "foreign-host", detail))
}

/// Rejects a request from a page of another site if it changes or takes something, to prevent cross-site request forgery.
///
/// A browser sends no `Origin` when it loads an image or a script. Only `Sec-Fetch-Site` reveals such a request.
fn own_origin(request: &Request) -> Result<(), Problem> {
    if !changes_something(request) {
        return Ok(());
    }

    let is_own = |origin: &HeaderValue| {
        let authority = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
        matches!((authority, host(request)), (Some(("http" | "https", it)), Some(host)) if it.eq_ignore_ascii_case(host))
    };
    let pages = match (request.headers().get(header::ORIGIN), request.headers().get("sec-fetch-site")) {
        (Some(origin), _) if !is_own(origin) => format!("pages from {origin:?}"),
        // `none` means that the user has entered the address.
        (_, Some(site)) if site != "same-origin" && site != "none" => format!("pages with Sec-Fetch-Site {site:?}"),
        _ => return Ok(()),
    };
    let detail = format!(
        "{pages} can change nothing here; use this agent's own web UI, or a program. Behind a proxy, give the API a token"
    );
    Err(Problem::new(StatusCode::FORBIDDEN, "foreign-origin", detail))
}

/// Returns whether a `Host` header (`host` or `host:port`) is `localhost` or a loopback address.
pub fn is_this_machine(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let host = authority.host();
    let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_host_names_count_as_local() {
        for host in ["localhost", "LocalHost:8000", "127.0.0.1:8000", "127.9.9.9", "[::1]:8000", "[::ffff:127.0.0.1]"] {
            assert!(is_this_machine(host), "{host}");
        }
        for host in ["", "evil.example", "localhost.evil.example:80", "10.0.0.7:8000", "[fe80::1]:1", "a b", "0.0.0.0"]
        {
            assert!(!is_this_machine(host), "{host}");
        }
    }

    #[test]
    fn request_path_must_be_percent_encoded_utf8() {
        for good in ["", "/a", "/%20%c3%BC", "a=%25"] {
            assert!(is_percent_encoded(good), "{good}");
        }
        for bad in ["%", "%2", "%zz", "%+1", "%ff", "%c3"] {
            assert!(!is_percent_encoded(bad), "{bad}");
        }
    }
}
