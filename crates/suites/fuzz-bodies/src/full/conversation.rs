//! Two nodes that send each other messages, one of them recorded.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use tidings_core::record::Recorder;
use tidings_core::{
    Address, Batch, Config, Dialect, Instant, Lifetime, MessageKind, Next, Node, NodeId, Outcome, PeerIdentity,
    Transmit, Via,
};

const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Returns a recording in which messages of every kind are sent and received.
pub(crate) fn recording() -> Vec<u8> {
    let mut nodes = ["a", "b"].map(node);
    let mut now = run(&mut nodes, Instant::ZERO, 6);
    let mut recording = nodes[0].begin(usize::MAX).encode().expect("a small state");
    let ids = [nodes[0].id().clone(), nodes[1].id().clone()];
    for (sender, other) in [(0, 1), (1, 0)] {
        nodes[sender].send(now, &ids[other], b"to you").expect("the recipient is live");
        nodes[sender].broadcast(now, b"to all").expect("no earlier broadcast is pending");
        nodes[sender].query(now, b"who?", Duration::from_secs(3)).expect("no earlier query is pending");
        now = run(&mut nodes, now, 2);
        while let Some(message) = nodes[other].receive(now) {
            if let MessageKind::Query { .. } = message.kind {
                nodes[other].answer(now, &message, b"me").expect("the query is still open");
            }
        }
        now = run(&mut nodes, now, 2);
    }
    recording.extend(nodes[0].take().bytes);
    recording
}

/// A recording in which both nodes have small limits, and most commands are refused.
pub(crate) fn refusals() -> Vec<u8> {
    let mut nodes = [("a", 3), ("b", 9)].map(|(name, max_keys)| {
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
    let now = run(&mut nodes, Instant::ZERO, 6);
    let mut recording = nodes[0].begin(usize::MAX).encode().expect("a small state");
    let [a, b] = &mut nodes;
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
    let now = run(&mut nodes, now, 3);
    nodes[1].leave(now);
    let now = run(&mut nodes, now, 2);
    let left = nodes[1].id().clone();
    let _ = nodes[0].forget(now, &left);
    recording.extend(nodes[0].take().bytes);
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
    Recorder::new(Node::new(config, Instant::ZERO, [name.as_bytes()[0]; 32]).expect("a valid config"))
}

/// Runs both nodes for `seconds` of virtual time and returns the end time.
fn run(nodes: &mut [Recorder; 2], from: Instant, seconds: u64) -> Instant {
    let end = from + Duration::from_secs(seconds);
    let mut now = from;
    loop {
        for dialler in 0..2 {
            while let Some(transmit) = nodes[dialler].poll_transmit() {
                exchange(nodes, now, dialler, &transmit);
            }
            let node = &mut nodes[dialler];
            while node.poll_abort().is_some() || node.poll_event().is_some() || node.poll_response().is_some() {}
        }
        let due = (0..2).filter_map(|index| Some((nodes[index].poll_timeout()?, index))).min();
        let Some((deadline, index)) = due.filter(|(deadline, _)| *deadline <= end) else { return end };
        now = now.max(deadline);
        nodes[index].handle_timeout(now);
    }
}

fn exchange(nodes: &mut [Recorder; 2], now: Instant, dialler: usize, transmit: &Transmit) {
    let acceptor = usize::from(transmit.to.host() == "b");
    let dialled = transmit.exchange;
    let accepted = nodes[acceptor].accept(now, HOST).filter(|_| acceptor != dialler);
    let Some(accepted) = accepted.filter(|_| nodes[dialler].handle_connected(now, dialled)) else {
        return nodes[dialler].handle_closed(now, dialled, Outcome::Refused);
    };
    let sides = [(acceptor, Via::Accepted(accepted)), (dialler, Via::Dialled(dialled))];
    let mut packet = Some(transmit.packet.clone());
    for (side, via) in sides.into_iter().cycle() {
        let Some(bytes) = packet.take() else { break };
        let reply = nodes[side].handle_packet(now, via, &bytes, &PeerIdentity::default());
        packet = reply.packet;
        if reply.next == Next::Close && packet.is_none() {
            break;
        }
    }
    nodes[dialler].handle_closed(now, dialled, Outcome::Done);
    nodes[acceptor].handle_closed(now, accepted, Outcome::Done);
}
