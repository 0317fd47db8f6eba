//! Ties the background tasks of a node to its shutdown.

use std::future::Future;
use std::sync::Arc;

use futures_lite::future::or;
use tracing::Instrument;

use crate::node::Shared;
use crate::runtime::Runtime;
use crate::runtime::tally::Tally;

/// Spawns a task that is dropped when the node begins to leave or to stop. The shutdown does not wait for it.
pub(crate) fn while_running<R: Runtime>(shared: &Arc<Shared>, task: impl Future<Output = ()> + Send + 'static) {
    let span = shared.span.clone();
    let shared = Arc::clone(shared);
    R::spawn(
        async move { or(or(shared.lifecycle.leaving.wait(), shared.lifecycle.closing.wait()), task).await }
            .instrument(span),
    );
}

/// Wraps a task so that the shutdown waits for it, as part of `tally`.
pub(crate) fn awaited_at_shutdown<F: Future<Output = ()>>(
    shared: &Shared,
    tally: &Arc<Tally>,
    task: F,
) -> impl Future<Output = ()> + use<F> {
    let counted = tally.add();
    let task = async move {
        let _counted = counted;
        task.await;
    };
    task.instrument(shared.span.clone())
}
