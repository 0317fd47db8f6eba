//! Checks that a checkpoint describes a possible state of a node. Files can contain anything, and no later code
//! checks this again.

use crate::config::limits::MAX_VERSION;
use crate::invariants;
use crate::node::Node;

/// The highest counter value that a checkpoint may contain. No real value comes close, and it leaves room to count up.
const MAX_COUNTER: u64 = MAX_VERSION + (MAX_VERSION >> 1);

/// # Errors
/// Returns the condition that is violated.
pub(super) fn check(node: &Node) -> Result<(), &'static str> {
    let knowledge = node.knowledge();
    node.config().validate().map_err(|_| "its config is not valid")?;
    let numbers = [
        knowledge.own.heartbeat,
        knowledge.own.state().highest_number(),
        knowledge.members.highest_number(),
        knowledge.events.last_sequence(),
        node.exchanges().last_id().number(),
    ];
    if numbers.iter().any(|number| *number > MAX_COUNTER) {
        return Err("a number is higher than anything can be counted");
    }
    invariants::check(node).map_err(|_| "its tables do not agree with each other, or are over a limit")
}
