//! What a user is shown of the members: what each is, since when, and why.

use super::*;
use crate::config::Dialect;
use crate::status::snapshot::Member;

fn member(net: &mut Net, of: &str, name: &str) -> Member {
    let now = net.now;
    net.node(of).member(now, name).unwrap()
}

#[test]
fn live_member_shows_heartbeat_source_and_round_trip_time() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut net = Net::new(&["a", "b", "c"], |config| config.dialect = Some(dialect));
        net.run(60);
        let c = member(&mut net, "a", "c");
        assert_eq!((c.liveness, c.evidence, c.contact.failure), (Liveness::Live, None, None), "{dialect}");
        assert!(c.unchanged_for > Duration::from_secs(50) && c.silent_for < Some(Duration::from_secs(5)), "{dialect}");
        assert!(c.contact.heard_from.is_some_and(|by| ["b", "c"].contains(&by.name())), "{dialect}");
        assert!(c.contact.round_trip.is_some_and(|time| time < Duration::from_millis(1)), "the network takes no time");
    }
}

#[test]
fn dead_member_shows_evidence_and_dial_failures_until_revived() {
    for (dialect, strength) in [(Dialect::Aiocluster, 6.0), (Dialect::Tidings, 12.0)] {
        let mut net = Net::new(&["a", "b"], |config| config.dialect = Some(dialect));
        net.run(60);
        net.stop("b");
        net.run(30);
        let b = member(&mut net, "a", "b");
        let evidence = b.evidence.unwrap();
        assert_eq!((b.liveness, b.phi, &evidence.detected_by), (Liveness::Dead, None, &id("a", 1)), "{dialect}");
        assert!(evidence.strength.is_some_and(|found| found > strength - 0.001), "{dialect}: {evidence}");
        assert!(evidence.silent_for < b.silent_for.unwrap() && b.unchanged_for < Duration::from_secs(30), "{dialect}");
        let failure = b.contact.failure.unwrap();
        assert!(failure.outcome == Outcome::Refused && failure.consecutive_failures > 2, "{dialect}: {failure:?}");

        net.rules.down.clear();
        net.run(90);
        let b = member(&mut net, "a", "b");
        assert_eq!((b.liveness, b.evidence, b.contact.failure), (Liveness::Live, None, None), "{dialect}");
    }
}

#[test]
fn timeout_counts_against_a_member_only_after_congestion() {
    let mut net = Net::new(&["a", "b"], |config| config.dialect = Some(Dialect::Tidings));
    net.run(60);
    let time_out = |net: &mut Net| {
        let now = net.now;
        let exchange = net.node("a").dial(now, &address("b")).unwrap();
        while net.node("a").poll_transmit().is_some() {}
        net.node("a").handle_closed(now, exchange, Outcome::TimedOut);
        member(net, "a", "b").contact.failure.map(|failure| failure.outcome)
    };

    let now = net.now;
    let health = &mut net.node("a").knowledge.health;
    health.note_open_dials(now, true, false);
    health.note_refutation(now, crate::wire::tidings::NodeHash(1));
    assert_eq!((time_out(&mut net), net.node("a").congested_since(now)), (None, Some(now)));

    // At a node that is only throttled, it counts.
    net.run(20);
    let now = net.now;
    net.node("a").knowledge.health.note_open_dials(now, true, false);
    assert_eq!((time_out(&mut net), net.node("a").congested_since(now)), (Some(Outcome::TimedOut), None));
}

#[test]
fn death_evidence_names_its_reporter() {
    let mut net = Net::new(&["a", "b", "c", "d"], |config| config.dialect = Some(Dialect::Tidings));
    net.run(60);
    net.stop("d");
    net.run(30);
    let evidence = ["a", "b", "c"].map(|name| (id(name, 1), member(&mut net, name, "d").evidence.unwrap()));
    let (own, told): (Vec<_>, Vec<_>) =
        evidence.into_iter().partition(|(name, evidence)| evidence.detected_by == *name);
    assert!(own.iter().all(|(_, evidence)| evidence.strength.is_some()) && !own.is_empty(), "{own:?}");
    assert!(told.iter().all(|(_, evidence)| evidence.strength.is_none()), "{told:?}");
}

#[test]
fn member_lookup_matches_the_snapshot() {
    let mut net = Net::new(&["a", "b"], |_| {});
    net.run(20);
    let now = net.now;
    net.node("a").leave(now);
    net.run(3);
    let now = net.now;
    let snapshot = net.node("a").snapshot(now);
    for name in ["a", "b"] {
        let member = member(&mut net, "a", name);
        assert_eq!(format!("{member:?}"), format!("{:?}", snapshot.member(name).unwrap()));
        assert_eq!(net.node("a").is_live(&member.id), member.is_live());
    }
    let a = snapshot.get(&id("a", 1)).unwrap();
    assert_eq!((a.liveness, a.unchanged_for), (Liveness::Left, Duration::from_secs(3)));
    assert!(snapshot.get(&id("b", 2)).is_none() && snapshot.member("c").is_none());
    assert!(net.node("a").member(now, "c").is_none() && !net.node("a").is_live(&id("c", 1)));
}

#[test]
fn lookup_of_own_name_returns_self_despite_duplicates() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        let mut net = Net::new(&["a", "b"], |config| config.dialect = Some(dialect));
        net.run(30);
        // It started later, so that it counts at the others, if anything counts.
        let mut config = config("a");
        config.node_id = NodeId::new("a", 2, address("elsewhere"));
        (config.seeds, config.dialect) = (vec![address("b")], Some(dialect));
        let namesake = Node::new(config, Carriers::PLAIN_TCP, net.now, seed(9)).unwrap();
        net.add(namesake);
        let now = net.now;
        for (host, value) in [("a", "first"), ("elsewhere", "second")] {
            net.node(host).set(now, "which", value, Lifetime::Forever).unwrap();
        }
        net.run(60);
        for (at, node) in net.nodes.iter().enumerate() {
            let snapshot = node.snapshot(net.now);
            let named = snapshot.members.iter().filter(|member| member.name() == "a").count();
            assert_eq!((named, snapshot.members.len()), (1, 2), "{dialect}: {at}");
            let own = snapshot.member(node.id().name()).unwrap();
            assert_eq!((&own.id, own.run, own.is_live()), (node.id(), Some(node.run()), true), "{dialect}: {at}");
            assert_eq!(own.get("which"), node.get("which").as_deref(), "{dialect}: {at}");
        }
        // In the tidings dialect nothing leads a node to its namesake, if neither dials the other.
        let is_told = net.events("a").iter().any(|event| event.contains("stop or rename one"));
        assert!(is_told || dialect == Dialect::Tidings);
    }
}

#[test]
fn write_is_unconfirmed_until_a_peer_holds_it() {
    for dialect in [Dialect::Tidings, Dialect::Aiocluster] {
        let mut net = Net::new(&["a", "b", "c"], |config| config.dialect = Some(dialect));
        net.run(20);
        let (now, before) = (net.now, net.node("a").stats().writes_confirmed);
        net.node("a").set(now, "role", "web", Lifetime::Forever).unwrap();
        let half = Duration::from_millis(500);
        assert_eq!(net.node("a").unconfirmed_for(now + half), Some(half), "{dialect}");
        net.run(10);
        let now = net.now;
        assert_eq!(net.node("a").unconfirmed_for(now), None, "{dialect}");
        let stats = *net.node("a").stats();
        assert_eq!(stats.writes_confirmed, before + 1, "{dialect}");
        assert!((1..10_000_000).contains(&stats.confirmation_micros), "{dialect}: {stats:?}");

        net.stop("b");
        net.stop("c");
        let now = net.now;
        net.node("a").set(now, "role", "db", Lifetime::Forever).unwrap();
        net.run(30);
        let waits_for = net.node("a").unconfirmed_for(now + Duration::from_secs(30));
        assert_eq!(waits_for, Some(Duration::from_secs(30)), "{dialect}: nobody is there");
    }
}

#[test]
fn unresponsive_member_is_probed_and_accused() {
    let mut net = Net::new(&["a", "b", "c", "d"], |config| config.dialect = Some(Dialect::Tidings));
    net.run(20);
    let count =
        |net: &mut Net, of: fn(&Stats) -> u64| ["a", "b", "d"].map(|name| of(net.node(name).stats())).iter().sum();
    assert_eq!((count(&mut net, |stats| stats.probes), count(&mut net, |stats| stats.accusations)), (0_u64, 0_u64));
    net.stop("c");
    net.run(10);
    let (probes, accusations): (u64, u64) =
        (count(&mut net, |stats| stats.probes), count(&mut net, |stats| stats.accusations));
    assert!(probes >= 6 && (1..=3).contains(&accusations), "{probes} probes, {accusations} accusations");
}
