//! How agents report failing checks: as key-values, so that every member can show them.

use tidings_driver::NodeState;

/// While the check for `KEY` fails, its agent publishes the reason under this prefix followed by `KEY`.
#[cfg_attr(not(feature = "router"), allow(unreachable_pub, reason = "only the router exports it"))]
pub const FAILING_PREFIX: &str = "agent.failing.";

/// Returns the key and the reason of each failing check of a member.
pub(crate) fn failing(state: &NodeState) -> impl Iterator<Item = (&str, &str)> {
    state.iter_prefix(FAILING_PREFIX).map(|(key, held)| (&key[FAILING_PREFIX.len()..], &*held.value))
}
