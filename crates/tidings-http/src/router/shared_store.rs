//! Lets the agent store the shared keys.

use futures_lite::future::Boxed;

/// The agent's disk, as the routes for shared keys use it.
pub trait SharedStore: Send + Sync {
    /// Returns once the disk has all writes so far, or with the reason why it has not.
    fn store(&self) -> Boxed<Result<(), String>>;

    /// Says why a map that is not open lacks stored keys, if it does.
    fn stale_obstacle(&self) -> Option<&'static str>;

    /// Returns whether the open map has left out stored keys that may still turn out to be its own.
    fn is_undecided(&self) -> bool;
}
