//! Helpers that wait for a condition with a deadline.

use std::future::Future;
use std::time::Duration;

use futures_lite::future;
use tidings_driver::Runtime;

/// The deadline of every wait, ample even on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);
const BETWEEN_LOOKS: Duration = Duration::from_millis(10);

/// Waits until `holds` is true. Panics after [`PATIENCE`].
pub async fn until<R: Runtime>(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = R::now() + PATIENCE;
    while !holds() {
        assert!(R::now() < deadline, "not within {PATIENCE:?}: {what}");
        R::sleep_until(R::now() + BETWEEN_LOOKS).await;
    }
}

/// Awaits `future`, and panics if the deadline passes first. The deadline is polled first, so a future that missed its
/// wake-up fails instead of completing when the timer fires.
pub(crate) async fn soon<R: Runtime, T>(what: &str, future: impl Future<Output = T>) -> T {
    let late = async {
        R::sleep_until(R::now() + PATIENCE).await;
        None
    };
    future::or(late, async { Some(future.await) }).await.unwrap_or_else(|| panic!("not within {PATIENCE:?}: {what}"))
}
