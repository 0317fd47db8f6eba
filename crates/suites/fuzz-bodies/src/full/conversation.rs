//! Two nodes that send each other messages, one of them recorded.

use std::net::Ipv6Addr;
use std::time::Duration;

use tidings_core::internal::record::Recorder;
use tidings_core::internal::{Carriers, NodeIo};
use tidings_core::{Address, Batch, Config, Dialect, Instant, Lifetime, MessageKind, Node, NodeId};

use super::net::driven::Driven;
use super::net::{Mishap, Net, Rules};

const SECOND: Duration = Duration::from_secs(1);

impl Driven for Recorder {
    fn node(&self) -> &Node {
        self
    }
}

struct Lenient;

impl Rules<Recorder> for Lenient {
    const TOLERATED: &[Mishap] = Mishap::ALL;
}

/// Returns a recording in which messages of every kind are sent and received.
pub(crate) fn recording() -> Vec<u8> {
    let mut net = Net::of(Lenient, ["a", "b"].map(node));
    net.run_for(SECOND * 6);
    let mut recording = net.nodes[0].begin(usize::MAX).encode().expect("a small state");
    let ids = [net.nodes[0].id().clone(), net.nodes[1].id().clone()];
    for (sender, other) in [(0, 1), (1, 0)] {
        net.nodes[sender].send(net.now, &ids[other], b"to you").expect("the recipient is live");
        net.nodes[sender].broadcast(net.now, b"to all").expect("no earlier broadcast is pending");
        net.nodes[sender].query(net.now, b"who?", Duration::from_secs(3)).expect("no earlier query is pending");
        net.run_for(SECOND * 2);
        while let Some(message) = net.nodes[other].receive(net.now) {
            if let MessageKind::Query { .. } = message.kind {
                net.nodes[other].answer(net.now, &message, b"me").expect("the query is still open");
            }
        }
        net.run_for(SECOND * 2);
    }
    recording.extend(net.nodes[0].take().bytes);
    recording
}

/// A recording in which both nodes have small limits, and most commands are refused.
pub(crate) fn refusals() -> Vec<u8> {
    let nodes = [("a", 3), ("b", 9)].map(|(name, max_keys)| {
        node_with(name, |config| {
            config.dial_allowed =
                ["10.0.0.0/8:7000", "[fd00::/8]:7000-7009"].map(|rule| rule.parse().expect("a rule")).into();
            config.max_concurrent_gossip = 3;
            config.limits.max_keys_per_node = max_keys;
            config.limits.max_state_bytes_per_node = 500 * max_keys;
            config.limits.decode.max_key_bytes = 20;
            config.limits.decode.max_value_bytes = 500;
        })
    });
    let mut net = Net::of(Lenient, nodes);
    net.run_for(SECOND * 6);
    let mut recording = net.nodes[0].begin(usize::MAX).encode().expect("a small state");
    let (now, [a, b]) = (net.now, net.nodes.get_disjoint_mut([0, 1]).expect("two nodes"));
    let long = "v".repeat(450);
    for batch in [
        Batch::new().if_version("one", None).set("one", &long).delete("two"),
        Batch::new().if_version("one", 9),
        Batch::new().if_version("one", None),
        Batch::new().if_version("two", 1),
        Batch::new().delete("tidings.left"),
        Batch::new().set("a key that is too long", ""),
        Batch::new().set("two", long.repeat(2)),
        Batch::new().set("two", &long).set("three", &long),
        Batch::new().set("two", "").set("three", "").set("four", ""),
        Batch::new().set_with("two", "", Lifetime::For(Duration::ZERO)),
    ] {
        let _ = a.write(now, &batch);
    }
    for key in ["1", "2", "3", "4", "5"] {
        b.set(now, key, "more than the other node holds", Lifetime::Forever).expect("the key is within the limits");
    }
    for host in ["10.0.0.1", "10.0.0.1", "192.0.2.1", "fd00::1", "10.0.0.2", "10.0.0.3"] {
        let _ = a.dial(now, &Address::new(host, 7_000));
    }
    let stranger = NodeId::new("c", 1, Address::new("c", 7_000));
    for id in [a.id().clone(), b.id().clone(), stranger] {
        let _ = a.forget(now, &id);
        let _ = a.send(now, &id, b"");
    }
    let _ = a.set_seeds(vec![Address::new("192.0.2.1", 7_000)]);
    let _ = a.set_advertise_addr(now, Address::new("0.0.0.0", 7_000));
    let _ = a.broadcast(now, &[0; 1_100]);
    let _ = a.query(now, b"", Duration::from_secs(1));
    a.accept(now, Ipv6Addr::LOCALHOST.into());
    net.run_for(SECOND * 3);
    net.nodes[1].leave(net.now);
    net.run_for(SECOND * 2);
    let left = net.nodes[1].id().clone();
    let _ = net.nodes[0].forget(net.now, &left);
    recording.extend(net.nodes[0].take().bytes);
    recording
}

fn node(name: &str) -> Recorder {
    node_with(name, |_| {})
}

fn node_with(name: &str, change: impl FnOnce(&mut Config)) -> Recorder {
    let mut config = Config::new(NodeId::new(name, 1, Address::new(name, 7_000)));
    change(&mut config);
    config.dialect = Some(Dialect::Tidings);
    config.seeds = vec![Address::new("a", 7_000)];
    Recorder::new(
        Node::new(config, Carriers::PLAIN_TCP, Instant::ZERO, [name.as_bytes()[0]; 32]).expect("a valid config"),
    )
}
