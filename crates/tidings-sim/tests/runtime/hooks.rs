//! Which events reach the task that calls the hooks.

use tidings_sim::runtime::Sim;

use super::SECOND;
use super::pods::Pods;

#[test]
fn events_without_a_hook_need_no_turn_of_the_hooks_task() {
    let mut sim = Sim::new(1);
    let pods = Pods::default();
    pods.start(&mut sim, "a", |builder| builder.event_buffer(16).on_key_change("wanted", |_, _, _, _| {}));
    sim.run_for(SECOND);
    // No task runs between these writes, so they would overflow the buffer if they waited for one.
    let node = pods.node("a");
    for number in 0..100 {
        node.set("other", number.to_string()).unwrap();
    }
    node.set("wanted", "1").unwrap();
    sim.run_for(SECOND);
    let hooks = node.stats().hooks;
    assert_eq!((hooks.calls, hooks.events_lost), (1, 0));
}
