//! What hanging dials tell a node, and which dials it then drops.

use super::*;
use crate::exchange::{Priority, Purpose};
use crate::pacer::{Dial, Handshake};
use crate::wire::tidings::NodeHash;

const NAMES: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];

/// Returns the node "a" of a quiet cluster, which needs a new connection for each exchange. The members in `dead` have
/// been declared so.
fn settled(handshake: Handshake, dead: &[&str]) -> (Node, Instant) {
    let mut net =
        Net::new(&NAMES, |config| (config.dialect, config.reuse_connections) = (Some(Dialect::Tidings), false));
    net.run(60);
    dead.iter().for_each(|name| net.stop(name));
    net.run(60);
    let now = net.now;
    let mut node = net.node("a").clone();
    node.set_handshake(now, handshake);
    for name in NAMES {
        node.knowledge.members.answered(&id(name, 1), Duration::from_millis(1));
    }
    (node, now)
}

/// Dials these members, and gets no answer.
fn hang(node: &mut Node, now: Instant, names: &[&str], is_accepted: bool) {
    for name in names {
        let exchange = node.dial(now, &address(name)).unwrap();
        if is_accepted {
            node.handle_established(now, exchange);
        }
    }
}

/// Returns whether the node opens `dial`.
fn opens(node: &mut Node, now: Instant, dial: Dial) -> bool {
    let before = node.stats().exchanges_opened;
    node.knowledge.pacer.want(now, dial);
    node.release_dials(Moment { now, active: now });
    node.stats().exchanges_opened > before
}

#[test]
fn handshakes_that_hang_with_two_live_members_throttle_a_node() {
    let is_throttled = |handshake, dead: &[&str], dialled: &[&str], is_accepted, millis| {
        let (mut node, now) = settled(handshake, dead);
        hang(&mut node, now, dialled, is_accepted);
        let later = now + Duration::from_millis(millis);
        opens(&mut node, later, Dial::new(address("g"), Purpose::Try));
        node.throttled_since(later).is_some()
    };
    assert!(is_throttled(Handshake::Key, &[], &["b", "c"], true, 500));
    assert!(is_throttled(Handshake::Tls, &[], &["x", "y"], true, 500), "they may be members that have restarted");

    assert!(!is_throttled(Handshake::Key, &[], &["b", "c"], true, 499));
    assert!(!is_throttled(Handshake::Key, &[], &["b", "b"], true, 500), "one process may be paused");
    assert!(!is_throttled(Handshake::Key, &[], &["b", "c"], false, 500), "their hosts may have vanished");
    assert!(!is_throttled(Handshake::Key, &["b", "c"], &["b", "c"], true, 500), "they are frozen");
    assert!(!is_throttled(Handshake::None, &[], &["b", "c"], true, 500));
}

#[test]
fn full_window_drops_and_counts_the_connections_that_a_node_can_do_without() {
    let outcome = |hanging: &[&str], purpose: fn(NodeHash) -> Purpose, priority| {
        let (mut node, now) = settled(Handshake::Key, &[]);
        node.knowledge.health.note_open_dials(now, true, false);
        hang(&mut node, now, hanging, false);
        let member = id("g", 1);
        let dial = Dial::to(&member, purpose(node.knowledge.hash_of(&member))).with(priority);
        (opens(&mut node, now, dial), node.stats().dials_dropped)
    };
    let full = &NAMES[1..5];
    assert_eq!(outcome(full, Purpose::News, Priority::Members), (false, 1));
    assert_eq!(outcome(full, Purpose::Probe, Priority::Probe), (false, 1), "the member is trusted");
    assert_eq!(outcome(full, |_| Purpose::Try, Priority::Repair), (false, 1));

    assert_eq!(outcome(&full[1..], Purpose::News, Priority::Members), (true, 0));
    assert_eq!(outcome(full, Purpose::Round, Priority::Vital), (true, 0));
    assert_eq!(outcome(full, Purpose::Deliver, Priority::Data).1, 0);
}
