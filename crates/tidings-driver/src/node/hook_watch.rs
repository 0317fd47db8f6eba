//! Notices a hook that does not return. The hooks' own thread is blocked by it, so the gossip loop does the check.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use tracing::warn;

const MAX_CALL_TIME: Duration = Duration::from_secs(5);
/// The minimum time between the warnings about two calls.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

/// Watches the calls of a node's hooks.
#[derive(Debug, Default)]
pub(crate) struct HookWatch(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The call under way, unless it has caused a warning.
    call: Option<Call>,
    /// The thread of the call under way.
    thread: Option<ThreadId>,
    warned_at: Option<Instant>,
}

#[derive(Debug)]
struct Call {
    kind: &'static str,
    /// When the gossip loop first saw the call.
    seen_at: Option<Instant>,
}

impl HookWatch {
    /// Runs `call`, which must not panic. `kind` is the builder's method that took the hook.
    pub(crate) fn during<T>(&self, kind: &'static str, call: impl FnOnce() -> T) -> T {
        self.note(Some(Call { kind, seen_at: None }));
        let result = call();
        self.note(None);
        result
    }

    fn note(&self, call: Option<Call>) {
        let mut state = self.lock();
        state.thread = call.is_some().then(|| thread::current().id());
        state.call = call;
    }

    /// Returns whether the caller runs inside a hook.
    pub(crate) fn is_inside(&self) -> bool {
        self.lock().thread == Some(thread::current().id())
    }

    /// Warns once about a call that has taken too long.
    pub(crate) fn check(&self, now: Instant) {
        let mut state = self.lock();
        let may_warn = state.warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL);
        let is_due = |call: &mut Call| now >= *call.seen_at.get_or_insert(now) + MAX_CALL_TIME && may_warn;
        let Some(Call { kind, .. }) = state.call.take_if(is_due) else { return };
        state.warned_at = Some(now);
        drop(state);

        warn!(
            "an {kind} hook has not returned for {MAX_CALL_TIME:?}, and all other hooks wait for it; move slow work to \
             a task that reads subscribe()"
        );
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
