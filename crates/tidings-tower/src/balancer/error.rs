//! Why a call through a balancer has no response.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use tidings_services::Instance;
use tower::BoxError;

/// A call through a [`Balancer`](crate::Balancer) has no response. The message names the service, and says why.
///
/// | what happened | `was_sent` | `is_timeout` | `source` |
/// |---|---|---|---|
/// | no instance could be called in time | false | true | with the feature `tonic`, the status `Unavailable` |
/// | the instance did not answer in time | true | true | with the feature `tonic`, the status `DeadlineExceeded` |
/// | the connection returned an error | true | false | that error |
///
/// With `Balancer::grpc`, the source is the status `DeadlineExceeded` whenever the request's own timeout has passed. For a
/// lost connection it is `Unavailable`, and for a reset stream the status that gRPC prescribes. The source of these two
/// is the connection's error.
///
/// A tonic client returns a `Status` whose own `source` is this error.
#[derive(Debug)]
pub struct CallError {
    kind: Kind,
    message: String,
    source: Option<BoxError>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Unsent,
    /// The request's own timeout has passed before it could be sent.
    Overdue,
    Expired,
    Failed,
}

impl CallError {
    /// Returns whether a connection has taken the request, so that a server may have acted on it. If not, any request is
    /// safe to repeat.
    #[must_use]
    pub fn was_sent(&self) -> bool {
        matches!(self.kind, Kind::Expired | Kind::Failed)
    }

    /// Returns whether the balancer's timeout, or the request's own, ended the call.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        self.kind != Kind::Failed
    }

    pub(super) fn unsent(service: &str, timeout: Duration, is_own_timeout: bool, obstacle: &str) -> CallError {
        let message = format!("service {service:?}: nothing was sent within {timeout:?}: {obstacle}");
        CallError::timeout(if is_own_timeout { Kind::Overdue } else { Kind::Unsent }, message)
    }

    pub(super) fn expired(service: &str, instance: &Instance, timeout: Duration) -> CallError {
        let message = format!("service {service:?}: {} did not answer within {timeout:?}", describe(instance));
        CallError::timeout(Kind::Expired, message)
    }

    pub(super) fn failed(service: &str, instance: &Instance, error: BoxError) -> CallError {
        let message =
            format!("service {service:?}: the call to {} failed: {}", describe(instance), root_cause(&*error));
        CallError { kind: Kind::Failed, message, source: Some(error) }
    }

    /// Makes tonic report this error with `code`, and with its own message.
    #[cfg(feature = "tonic")]
    pub(super) fn with_code(self, code: tonic::Code) -> CallError {
        let mut status = tonic::Status::new(code, &self.message);
        if let Some(cause) = self.source {
            status.set_source(cause.into());
        }
        CallError { source: Some(status.into()), ..self }
    }

    fn timeout(kind: Kind, message: String) -> CallError {
        #[cfg(feature = "tonic")]
        let source = {
            let code = if kind == Kind::Unsent { tonic::Code::Unavailable } else { tonic::Code::DeadlineExceeded };
            Some(tonic::Status::new(code, &message).into())
        };
        #[cfg(not(feature = "tonic"))]
        let source = None;
        CallError { kind, message, source }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for CallError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.source.as_deref()?)
    }
}

pub(super) fn describe(instance: &Instance) -> String {
    format!("{}/{} at {}", instance.member(), instance.id(), instance.address())
}

/// Returns the innermost message, because the outermost may say no more than "transport error".
pub(super) fn root_cause(mut error: &dyn Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
