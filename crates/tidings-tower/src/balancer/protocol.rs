//! What a balancer knows about its requests and responses.

use std::time::Duration;

use super::connection::Outcome;
use super::error::CallError;

/// The second parameter of a balancer. Users cannot name this trait, so it may change.
#[diagnostic::on_unimplemented(
    message = "this `Balancer` does not know which responses are failures",
    note = "after `Balancer::new`, call `.grpc()` for a tonic client, and otherwise `.failing_if(..)` or `.opaque()`"
)]
pub trait Protocol<Request, Response>: Clone + Send + 'static {
    /// Whether any response can be a failure.
    const SEES_FAILURES: bool = true;

    fn is_failure(&self, response: &Response) -> bool;

    /// Returns the caller's own timeout, which replaces the balancer's.
    fn timeout(_: &Request) -> Option<Duration> {
        None
    }

    /// Tells the server how much of the caller's own timeout is left.
    fn set_timeout(_: &mut Request, _left: Duration) {}

    /// Takes the error of a connection. Returns what it says about the instance, and the error for the caller.
    fn interpret(error: CallError) -> (Outcome, CallError) {
        (Outcome::Loss, error)
    }
}

/// Marks the type that [`Balancer::opaque`](crate::Balancer::opaque) returns.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Opaque;

impl<Request, Response> Protocol<Request, Response> for Opaque {
    const SEES_FAILURES: bool = false;

    fn is_failure(&self, _: &Response) -> bool {
        false
    }
}

impl<Request, Response, F: Fn(&Response) -> bool + Clone + Send + 'static> Protocol<Request, Response> for F {
    fn is_failure(&self, response: &Response) -> bool {
        self(response)
    }
}
