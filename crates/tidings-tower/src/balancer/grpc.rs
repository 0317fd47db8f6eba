//! gRPC's deadlines and statuses.

use std::error::Error;
use std::io::{Cursor, Write};
use std::iter::successors;
use std::time::Duration;

use h2::Reason;
use http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use tonic::{Code, Status, TimeoutExpired};

use super::connection::Outcome;
use super::error::CallError;
use super::protocol::Protocol;

static STATUS: HeaderName = HeaderName::from_static("grpc-status");
static TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// A timeout is a count of at most this many digits, and a unit.
const DIGITS: u32 = 8;
const UNITS: [(char, Duration); 6] = [
    ('n', Duration::from_nanos(1)),
    ('u', Duration::from_micros(1)),
    ('m', Duration::from_millis(1)),
    ('S', Duration::from_secs(1)),
    ('M', Duration::from_secs(60)),
    ('H', Duration::from_secs(3_600)),
];

/// Marks the type that [`Balancer::grpc`](crate::Balancer::grpc) returns, such as `Balancer<Channel, Grpc>`.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Grpc;

impl<A, B> Protocol<Request<A>, Response<B>> for Grpc {
    fn is_failure(&self, response: &Response<B>) -> bool {
        match response.headers().get(&STATUS) {
            Some(code) => blames_server(Code::from_bytes(code.as_bytes())),
            // A proxy has answered. gRPC maps all its other HTTP statuses to codes that blame the server.
            None => !matches!(response.status(), StatusCode::OK | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN),
        }
    }

    /// Ignores a malformed header, as tonic does.
    fn timeout(request: &Request<A>) -> Option<Duration> {
        let text = request.headers().get(&TIMEOUT)?.to_str().ok()?;
        let (count, unit) = UNITS.iter().find_map(|&(letter, unit)| Some((text.strip_suffix(letter)?, unit)))?;
        if count.len() > DIGITS as usize {
            return None;
        }
        unit.checked_mul(count.parse().ok()?)
    }

    /// Rounds up, so that the timers of the connection and the server never fire before the deadline.
    fn set_timeout(request: &mut Request<A>, left: Duration) {
        // Division is much slower with 128 bits, and 64 hold centuries.
        let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let mut counts = UNITS.iter().map(|&(letter, unit)| (nanos(left).div_ceil(nanos(unit)), letter));
        if let Some((count, letter)) = counts.find(|(count, _)| *count < 10_u64.pow(DIGITS))
            && let Some(value) = spell(count, letter)
            && let Some(header) = request.headers_mut().get_mut(&TIMEOUT)
        {
            *header = value;
        }
    }

    fn interpret(error: CallError) -> (Outcome, CallError) {
        // In three cases the connection is intact: a layer around it has returned a status, `Endpoint::timeout` has
        // passed, or only the call's stream was reset.
        if let Some(status) = cause::<Status>(&error) {
            (if blames_server(status.code()) { Outcome::Failure } else { Outcome::Answer }, error)
        } else if cause::<TimeoutExpired>(&error).is_some() {
            (Outcome::Silence, error)
        } else if let Some(reset) = cause::<h2::Error>(&error).filter(|it| it.is_reset()) {
            // A server resets the stream if its handler panics, and a client if it cannot encode the request.
            let outcome = if reset.is_remote() { Outcome::Failure } else { Outcome::Silence };
            let code = code_of_reset(reset.reason());
            (outcome, error.with_code(code))
        } else {
            (Outcome::Loss, error.with_code(Code::Unavailable))
        }
    }
}

/// Spells a timeout on the stack, since `format!` would allocate twice for each call.
fn spell(count: u64, letter: char) -> Option<HeaderValue> {
    let mut text = Cursor::new([0; DIGITS as usize + 1]);
    write!(text, "{count}{letter}").ok()?;
    HeaderValue::from_bytes(text.get_ref().get(..text.position().try_into().ok()?)?).ok()
}

fn cause<E: Error + 'static>(error: &CallError) -> Option<&E> {
    successors(error.source(), |&it| it.source()).find_map(|it| it.downcast_ref())
}

/// Follows the specification of gRPC over HTTP/2. tonic does so only with its feature `server`.
fn code_of_reset(reason: Option<Reason>) -> Code {
    match reason {
        Some(Reason::REFUSED_STREAM) => Code::Unavailable,
        Some(Reason::CANCEL) => Code::Cancelled,
        Some(Reason::ENHANCE_YOUR_CALM) => Code::ResourceExhausted,
        Some(Reason::INADEQUATE_SECURITY) => Code::PermissionDenied,
        _ => Code::Internal,
    }
}

fn blames_server(code: Code) -> bool {
    use Code::{DataLoss, Internal, ResourceExhausted, Unavailable, Unimplemented, Unknown};
    matches!(code, Unknown | ResourceExhausted | Unimplemented | Internal | Unavailable | DataLoss)
}
