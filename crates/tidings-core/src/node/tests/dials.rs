//! Whom a node dials, and what it tells of others there.

use super::*;
use crate::testing::hear_from;
use crate::wire::aiocluster::decode;

/// Lets "a" hear second-hand of a node that beats.
fn hear_of(node: &mut Node, at: Moment, of: &NodeId, heartbeat: u64) {
    let (members, mut env) = node.knowledge.members(at);
    let relay = id("b", 1);
    hear_from(members, &mut env, &entry(of, heartbeat), crate::testing::sender(&relay, 1));
}

fn syn_entries(transmit: &Transmit, node: &Node) -> Vec<String> {
    let decoded = decode(&transmit.packet, &node.config().limits.decode).unwrap();
    let Message::Syn { digest } = decoded.packet.message else { panic!("a Syn") };
    assert!(digest.partial || digest.entries.len() > 2);
    digest.entries.iter().map(|entry| entry.node_id.name().to_string()).collect()
}

#[test]
fn first_packet_to_unproven_address_omits_other_members() {
    let mut net = Net::new(&["a", "b", "c"], |_| {});
    net.run(10);
    let at = Moment { now: net.now, active: net.now };
    let node = net.node("a");
    hear_of(node, at, &id("x", 1), 5);
    for (name, told) in [("x", vec!["a", "x"]), ("b", vec!["a", "b", "c", "x"])] {
        assert!(node.dial_at_once(at, address(name)).is_some(), "{name}");
        let mut entries = syn_entries(&node.poll_transmit().unwrap(), node);
        entries.sort();
        assert_eq!(entries, told, "to {name}");
    }
    assert_eq!(node.stats().dials_unproven, 2 + 1, "b and c before they answered, and x");
}

#[test]
fn a_node_that_dials_from_the_address_it_advertises_is_proven() {
    let mut a = node("a");
    let at_its_ip = NodeId::new("p", 1, Address::new(PEER.to_string(), 7000));
    let elsewhere = NodeId::new("q", 1, Address::new("10.0.0.10", 7000));
    for id in [&at_its_ip, &elsewhere] {
        let accepted = a.accept(secs(1), PEER).unwrap();
        let digest = Digest { entries: vec![entry(id, 1)], partial: false };
        let syn = packet("default-cluster", Message::Syn { digest });
        let reply = a.handle_packet(secs(1), Via::Accepted(accepted), &syn, &PeerIdentity::Plaintext);
        assert_eq!(reply.rejected, None);
    }
    let is_proven = |id: &NodeId| a.backoff.is_proven(id.gossip_advertise_addr());
    assert_eq!((is_proven(&at_its_ip), is_proven(&elsewhere)), (true, false));
}

#[test]
fn former_members_tls_name_does_not_block_its_successor() {
    let former = NodeId::with_tls_name("former", 1, Address::new("x", 7000), Some("former.example".into()));
    let mut a = node("a");
    let at = |second| Moment { now: secs(second), active: secs(second) };
    for second in 1..4 {
        hear_of(&mut a, at(second), &former, second);
    }
    assert_eq!(a.live_nodes().len(), 2);
    let dial = |a: &mut Node, second| {
        assert!(a.dial_at_once(at(second), former.gossip_advertise_addr().clone()).is_some());
        a.poll_transmit().unwrap()
    };
    let demanded = Some("former.example".to_string());
    for second in 4..8 {
        let transmit = dial(&mut a, second);
        assert_eq!(transmit.tls_name, demanded, "it is live");
        a.handle_closed(secs(second), transmit.exchange, Outcome::Failed);
    }
    // A node that goes by another name and advertises another address answers instead of a live one.
    let successor = NodeId::new("successor", 1, Address::new("y", 7000));
    let answer = |a: &mut Node, second, transmit: Transmit| {
        let digest = Digest { entries: vec![entry(&successor, 1)], partial: false };
        let syn_ack = packet("default-cluster", Message::SynAck { digest, delta: Delta::default() });
        let via = Via::Dialled(transmit.exchange);
        let reply = a.handle_packet(secs(second), via, &syn_ack, &PeerIdentity::Plaintext);
        a.handle_closed(secs(second), transmit.exchange, Outcome::Done);
        reply.rejected
    };
    let transmit = dial(&mut a, 8);
    assert!(matches!(answer(&mut a, 8, transmit), Some(Rejected::WrongPeer { .. })));

    while a.live_nodes().len() > 1 {
        a.handle_timeout(a.poll_timeout().unwrap());
        while let Some(transmit) = a.poll_transmit() {
            a.handle_closed(a.now, transmit.exchange, Outcome::Failed);
        }
    }
    // It may be a seed as well.
    a.set_seeds(vec![former.gossip_advertise_addr().clone()]).unwrap();
    let names: BTreeSet<Option<String>> = (60..80)
        .map(|second| {
            let transmit = dial(&mut a, second);
            a.handle_closed(secs(second), transmit.exchange, Outcome::Failed);
            transmit.tls_name
        })
        .collect();
    assert_eq!(names, BTreeSet::from([None, demanded]), "either may be there");
    let transmit = dial(&mut a, 80);
    assert_eq!(answer(&mut a, 80, transmit), None);
    assert!(a.knowledge.members.get(&successor).is_some());
}

#[test]
fn dials_outside_the_allowlist_are_skipped_and_counted() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut config = config("a");
        config.dialect = Some(dialect);
        config.dial_allowed = alloc::vec!["10.0.0.0/8".parse().unwrap()];
        config.seeds = alloc::vec![Address::new("10.0.0.1", 7000)];
        let mut node = node_with(config);
        // No other seed can be named later, but members may be anywhere.
        for host in ["11.0.0.1", "fe80::1%3"] {
            node.set_seeds(alloc::vec![Address::new(host, 7000)]).unwrap_err();
        }
        for number in 1..4 {
            let outside = NodeId::new(format!("p{number}"), 1, Address::new(format!("11.0.0.{number}"), 7000));
            let inside = NodeId::new(format!("q{number}"), 1, Address::new(format!("10.0.0.{number}"), 7000));
            for heartbeat in 1..4 {
                let at = Moment { now: secs(heartbeat), active: secs(heartbeat) };
                hear_of(&mut node, at, &outside, heartbeat);
                hear_of(&mut node, at, &inside, heartbeat);
            }
        }
        node.leave(secs(3));
        let mut now = secs(3);
        let mut dialled = Vec::new();
        for _ in 0..20 {
            while let Some(transmit) = node.poll_transmit() {
                dialled.push(transmit.to.host().to_string());
                node.handle_closed(now, transmit.exchange, Outcome::Refused);
            }
            now = node.poll_timeout().unwrap().max(now);
            node.handle_timeout(now);
        }
        let is_inside = |host: &String| host.starts_with("10.");
        assert!(!dialled.is_empty() && dialled.iter().all(is_inside), "{dialect:?}: {dialled:?}");
        assert!(node.stats().dials_refused > 0, "{dialect:?}");
    }
}

#[test]
fn rounds_go_on_while_many_probes_are_open() {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let mut net = Net::new(&names, |config| {
        config.dialect = Some(Dialect::Tidings);
        config.max_concurrent_gossip = 16;
    });
    net.run(10);
    // From now on nobody answers.
    let a = net.node("a");
    let (silent_from, not_opened) = (a.now, a.stats().exchanges_not_opened);
    let (mut most_probes, mut now) = (0, silent_from);
    while now < silent_from + Duration::from_secs(3) {
        now = a.poll_timeout().unwrap().max(now);
        a.handle_timeout(now);
        while a.poll_transmit().is_some() || a.poll_abort().is_some() {}
        most_probes = most_probes.max(a.exchanges.dialled() - a.exchanges.gossip());
    }
    assert!(most_probes > a.config().max_concurrent_gossip, "{most_probes}");
    assert_eq!(a.stats().exchanges_not_opened, not_opened);
}

#[test]
fn fanout_of_one_grows_while_exchanges_hang() {
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let mut net = Net::new(&names, |config| {
        config.gossip_count = 1;
        // Otherwise the node would also dial members because they are silent.
        config.failure_detector.phi_threshold = 30.0;
    });
    net.run(30);
    // "a" is the only seed, so it dials nobody but live nodes. An unproven address would bring a second dial with it.
    let node = net.node("a");
    names.iter().for_each(|name| node.backoff.answered(&address(name)));
    let mut round = || {
        node.handle_timeout(node.next_round);
        core::iter::from_fn(|| node.poll_transmit()).count()
    };
    // A node that is drawn again is not dialled again.
    let dialled = [round(), round(), round()];
    assert!(matches!(dialled, [1, 1..=2, 2..=3] | [1, 2, 0..=1]), "{dialled:?}");
}
