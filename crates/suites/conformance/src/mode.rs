//! The ways to run a scenario.
//!
//! A busy machine can stall any node for seconds. So in real time a scenario asserts only that something happens. That
//! nobody dies, or that something happens within a bound, it asserts in virtual time.

use std::any::Any;
use std::cell::RefCell;
use std::sync::RwLock;

use crate::key;

/// Scenarios in real time share this lock, unless one has to run alone. It guards no data, so poisoning is ignored.
static MACHINE: RwLock<()> = RwLock::new(());

thread_local! {
    /// The guard of [`MACHINE`], if this test runs in real time. It is dropped when the test's thread ends.
    static GUARD: RefCell<Option<Box<dyn Any>>> = const { RefCell::new(None) };
}

/// Runs a scenario on real sockets, where its nodes get ports that no other test has.
pub fn in_real_time(scenario: impl FnOnce()) {
    GUARD.set(Some(Box::new(MACHINE.read())));
    scenario();
}

/// Like [`in_real_time`], with a key and a UDP port for all nodes.
pub fn with_key(scenario: impl FnOnce()) {
    in_real_time(|| key::with_key(scenario));
}

/// Runs a scenario on a simulated runtime, with all its assertions.
pub fn in_virtual_time(scenario: impl FnOnce()) {
    scenario();
}

pub(crate) fn is_virtual_time() -> bool {
    GUARD.with_borrow(Option::is_none)
}

/// In real time, waits until no other scenario runs, and keeps the next ones waiting.
///
/// A flood would starve their nodes. And a scenario that waits for a silent member's death must not be starved itself,
/// since busy nodes put off their verdicts.
pub(crate) fn run_alone() {
    if let Some(shared) = GUARD.take() {
        drop(shared);
        GUARD.set(Some(Box::new(MACHINE.write())));
    }
}
