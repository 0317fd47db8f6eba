//! Errors for HTTP clients as `application/problem+json` (RFC 9457).

use std::error::Error;

use axum::Json;
use axum::extract::rejection::{BytesRejection, PathRejection, QueryRejection};
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tidings_tokio::{SetError, WriteError};

/// Maximum size of a request body. The limit for a value is slightly lower, because key and value must fit in a packet.
pub(super) const MAX_BODY_BYTES: usize = 65_507;

/// An error response: an HTTP status, a stable machine-readable code, and a message with the cause and the remedy.
#[derive(Clone, Debug)]
pub struct Problem {
    status: StatusCode,
    code: &'static str,
    detail: String,
    hint: Option<&'static str>,
    field: Option<&'static str>,
    header: Option<(&'static str, &'static str)>,
}

impl Problem {
    /// Creates a problem with the machine-readable `code` and the human-readable `detail`.
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Problem {
        Problem { status, code, detail: detail.into(), hint: None, field: None, header: None }
    }

    /// Returns the message.
    #[must_use]
    pub fn detail(&self) -> &str {
        &self.detail
    }

    /// Suggests a request that returns more information. It is separate from `detail` so that the CLI can give its own
    /// hint.
    pub(crate) fn hint(mut self, hint: &'static str) -> Problem {
        self.hint = Some(hint);
        self
    }

    /// Names the invalid field of the request.
    pub(crate) fn field(mut self, field: &'static str) -> Problem {
        self.field = Some(field);
        self
    }

    /// Adds a response header. `name` must be in lower case.
    pub fn header(mut self, name: &'static str, value: &'static str) -> Problem {
        self.header = Some((name, value));
        self
    }

    pub(crate) fn unknown_node(name: &str) -> Problem {
        let detail = format!("no member named {name:?} is known");
        Problem::new(StatusCode::NOT_FOUND, "unknown-node", detail).hint("GET /v1/members lists all nodes")
    }

    /// The error for a node that has reached no member. It omits the seeds, because `/readyz` needs no token.
    pub(crate) fn not_ready() -> Problem {
        let detail = "no member has been reached yet, or only ones that have not joined either; `tidings members` of this agent says why";
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", detail)
    }

    /// The error for a node that lacks a member's key-values. It omits the name, because `/readyz` needs no token.
    pub(crate) fn incomplete() -> Problem {
        let detail = "key-values of a member have not arrived since this node joined; `tidings members` of this agent says whose";
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", detail)
    }

    pub(crate) fn not_synced() -> Problem {
        let detail = "this node is still fetching the key-values that its cluster held when it joined; try again";
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", detail)
    }

    pub(crate) fn inconclusive() -> Problem {
        let detail = "no member matches, but this node has restarted and has not yet found the members that it \
                      remembers; keep the previous list, and try again";
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not-ready", detail)
    }

    pub(crate) fn leaving() -> Problem {
        let detail = "this node is leaving the cluster, so changes would not spread; use another node";
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "leaving", detail)
    }

    /// The error for a refusal that no request can cause.
    fn unexpected(error: &dyn Error) -> Problem {
        let detail = format!("the write failed ({error}); this is a defect, please report it");
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "defect", detail)
    }
}

impl From<WriteError> for Problem {
    fn from(error: WriteError) -> Problem {
        match error {
            WriteError::Refused(error) => Problem::from(error),
            WriteError::Stopped => Problem::leaving(),
            _ => Problem::unexpected(&error),
        }
    }
}

/// Maps each reason for rejecting a write to a status, a code and a field.
impl From<SetError> for Problem {
    #[deny(clippy::wildcard_enum_match_arm)]
    fn from(error: SetError) -> Problem {
        let (status, code, field) = match error {
            SetError::ReservedKey { .. } => (StatusCode::BAD_REQUEST, "reserved-key", "key"),
            SetError::KeyTooLong { .. } => (StatusCode::BAD_REQUEST, "key-too-long", "key"),
            SetError::ValueTooLong { .. } | SetError::TooLargeForPacket { .. } => {
                (StatusCode::PAYLOAD_TOO_LARGE, "value-too-large", "value")
            }
            SetError::TooManyKeys { .. } => (StatusCode::CONFLICT, "too-many-keys", "key"),
            SetError::StateTooLarge { .. } => (StatusCode::CONFLICT, "state-too-large", "value"),
            SetError::ZeroLifetime { .. } => (StatusCode::BAD_REQUEST, "bad-ttl", "ttl_s"),
            SetError::Left => return Problem::leaving(),
            // `SetError` is not exhaustive. The lint refuses a wildcard that covers any of its present variants.
            SetError::VersionMismatch { .. } | _ => return Problem::unexpected(&error),
        };
        Problem::new(status, code, error.to_string()).field(field)
    }
}

impl From<PathRejection> for Problem {
    fn from(rejection: PathRejection) -> Problem {
        let detail = format!("{}; percent-encode it as UTF-8", rejection.body_text());
        Problem::new(rejection.status(), "bad-path", detail)
    }
}

impl From<QueryRejection> for Problem {
    fn from(rejection: QueryRejection) -> Problem {
        Problem::new(rejection.status(), "bad-query", rejection.body_text())
    }
}

/// Reports a request body that is too large or truncated.
impl From<BytesRejection> for Problem {
    fn from(rejection: BytesRejection) -> Problem {
        let problem = if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE {
            let detail = format!(
                "the value exceeds the limit of {MAX_BODY_BYTES} bytes; a key and its value must fit in one gossip \
                 packet; store a reference to larger data instead"
            );
            Problem::new(rejection.status(), "value-too-large", detail)
        } else {
            let detail = format!("{}; send the complete body with a correct Content-Length", rejection.body_text());
            Problem::new(rejection.status(), "bad-body", detail)
        };
        problem.field("value")
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let body = Body {
            kind: "about:blank",
            title: self.status.canonical_reason().unwrap_or("Error"),
            status: self.status.as_u16(),
            code: self.code,
            detail: &self.detail,
            hint: self.hint,
            field: self.field,
        };
        let mut response = (self.status, Json(body)).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        if let Some((name, value)) = self.header {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
        }
        response
    }
}

#[derive(Serialize)]
struct Body<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    title: &'static str,
    status: u16,
    code: &'static str,
    detail: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    field: Option<&'static str>,
}
