//! Lets the agent take over the API's writes, in order to store or refuse them.

use futures_lite::future::Boxed;
use tidings_tokio::Lifetime;

use super::problem::Problem;

/// Changes the node's own keys on behalf of the API.
///
/// The writes of one key take effect in the order of the calls, even if their futures are dropped. No call blocks. An
/// error is the answer for the caller, and means that nothing has changed.
pub trait KeyWriter: Send + Sync + 'static {
    /// Sets a key and returns its version.
    fn set(&self, key: &str, value: &str, lifetime: Lifetime) -> Boxed<Result<u64, Problem>>;

    /// Deletes a key and returns the version of the deletion, or `None` if there is no such key.
    fn delete(&self, key: &str) -> Boxed<Result<Option<u64>, Problem>>;

    /// Returns whether writes outlast a restart.
    fn is_durable(&self) -> bool;
}
