//! Keys written in one step, and addresses dialled at once.

use super::*;
use crate::node::DialError;
use crate::state::Batch;

#[test]
fn a_batch_is_written_whole_or_not_at_all() {
    let mut node = node("a");
    let version = node.write(secs(1), &Batch::new().set("host", "h").set("port", 80).delete("never")).unwrap();
    assert_eq!((version, node.get("port").as_deref()), (2, Some("80")));
    assert_eq!(events(&mut node).len(), 2);

    let before = node.node_state(node.id()).cloned();
    for refused in [
        Batch::new().set("host", "other").set("tidings.left", 1),
        Batch::new().delete("host").delete("tidings.left"),
        Batch::new().set("host", "other").set_with("short", 1, Lifetime::For(Duration::ZERO)),
        Batch::new().set("host", "other").if_version("port", 1),
    ] {
        node.write(secs(1), &refused).unwrap_err();
        assert_eq!(node.node_state(node.id()).cloned(), before, "{refused:?}");
    }
    assert_eq!(events(&mut node), Vec::<String>::new());
}

#[test]
fn key_limit_counts_earlier_writes_in_the_batch() {
    let mut config = config("a");
    config.limits.max_keys_per_node = 2;
    let mut node = node_with(config);
    let three = Batch::new().set("a", 1).set("b", 2).set("c", 3);
    assert!(matches!(node.write(secs(1), &three), Err(SetError::TooManyKeys { key, .. }) if key == "c"));
    node.write(secs(1), &Batch::new().set("a", 1).set("b", 2)).unwrap();
}

#[test]
fn conditional_write_requires_the_expected_version() {
    let mut node = node("a");
    let mut write = |version: Option<u64>, value: u64| {
        node.write(secs(1), &Batch::new().if_version("n", version).set("n", value)).map_err(|error| error.to_string())
    };
    assert_eq!(write(None, 10), Ok(1));
    assert_eq!(write(Some(1), 11), Ok(2));
    let error = write(Some(1), 12).unwrap_err();
    assert!(error.contains("\"n\" has version 2") && error.contains("version 1 was expected"), "{error}");
    let error = write(None, 12).unwrap_err();
    assert!(error.contains("not to exist"), "{error}");

    // A deleted key is not there, and its tombstone has a version all the same.
    let tombstone = node.delete(secs(1), "n").unwrap().unwrap();
    let batch = Batch::new().if_version("n", None).if_version("n", tombstone).set("n", 13);
    node.write(secs(1), &batch).unwrap();
    assert_eq!(node.get("n").as_deref(), Some("13"));
}

#[test]
fn explicit_dial_adds_the_node_as_a_member() {
    for dialect in [Dialect::Aiocluster, Dialect::Tidings] {
        // Nobody has a seed but the first, which is its own.
        let mut net = Net::new(&["a", "b"], |config| {
            config.dialect = Some(dialect);
            config.seeds.clear();
        });
        net.run(5);
        assert_eq!(net.node("a").live_nodes().len(), 1);
        let (now, b) = (net.now, address("b"));
        let exchange = net.node("a").dial(now, &b).unwrap();
        assert_eq!(net.node("a").dial(now, &b), Ok(exchange), "it is under way");
        net.carry("a");
        net.run(5);
        assert_eq!((net.node("a").live_nodes().len(), net.node("b").live_nodes().len()), (2, 2), "{dialect:?}");
    }
}

#[test]
fn forbidden_or_throttled_dial_is_refused_with_a_reason() {
    let mut config = config("a");
    config.dial_allowed = vec!["10.0.0.0/8".parse().unwrap()];
    config.max_concurrent_gossip = 1;
    let mut node = node_with(config);
    let host = |last: u8| Address::from((IpAddr::from([10, 0, 0, last]), 7000));
    assert_eq!(node.dial(secs(1), &Address::from(("11.0.0.1", 7000))), Err(DialError::NotAllowed));
    node.dial(secs(1), &host(1)).unwrap();
    assert_eq!(node.dial(secs(1), &host(2)), Err(DialError::Busy));
}

/// Returns the keys that count against the node's limits.
fn keys(node: &Node) -> Vec<String> {
    node.node_state(node.id()).unwrap().iter_all().map(|(key, _)| key.into()).collect()
}

#[test]
fn authorities_yield_only_to_a_write_that_needs_their_room() {
    let mut config = config("a");
    config.limits.max_keys_per_node = 2;
    let mut node = node_with(config);
    node.publish_authorities(secs(1), "ids").unwrap();
    node.set(secs(1), "a", "fading", Lifetime::GracePeriod).unwrap();
    node.write(secs(1), &Batch::new().set("b", 2).set("c", 3)).unwrap_err();
    assert_eq!(keys(&node), ["a", "tidings.tls"]);

    node.write(secs(1), &Batch::new().set("b", 2)).unwrap();
    node.publish_authorities(secs(1), "ids").unwrap_err();
    assert_eq!(keys(&node), ["a", "b"]);
    assert_eq!((node.get("a").as_deref(), events(&mut node).len()), (Some("fading"), 2));
}

#[test]
fn agent_report_yields_first_and_displaces_nothing() {
    let mut config = config("a");
    config.limits.max_keys_per_node = 2;
    let mut node = node_with(config);
    node.publish_agent_report(secs(1), "report").unwrap();
    node.publish_authorities(secs(1), "ids").unwrap();
    assert_eq!(keys(&node), ["tidings.agent", "tidings.tls"]);

    node.set(secs(1), "a", "1", Lifetime::Forever).unwrap();
    node.publish_agent_report(secs(1), "report").unwrap_err();
    assert_eq!(keys(&node), ["a", "tidings.tls"]);
}

#[test]
fn requests_to_forget_yield_to_all_other_keys() {
    let mut config = config("a");
    config.limits.max_keys_per_node = 2;
    let mut node = node_with(config);
    node.set(secs(1), "a", "1", Lifetime::Forever).unwrap();
    node.set(secs(1), "agent.forgotten", "1", Lifetime::Forever).unwrap();

    node.publish_agent_report(secs(1), "report").unwrap();
    node.set(secs(1), "agent.forgotten", "1", Lifetime::Forever).unwrap_err();
    assert_eq!(keys(&node), ["a", "tidings.agent"]);
}

#[test]
fn agent_report_yields_to_the_authorities() {
    let mut config = config("a");
    config.limits.max_keys_per_node = 2;
    let mut node = node_with(config);
    node.set(secs(1), "a", "1", Lifetime::Forever).unwrap();
    node.publish_agent_report(secs(1), "report").unwrap();

    node.publish_authorities(secs(1), "ids").unwrap();
    assert_eq!(keys(&node), ["a", "tidings.tls"]);
}

#[test]
fn both_reserved_keys_yield_to_one_large_value() {
    let mut config = config("a");
    config.limits.max_state_bytes_per_node = 70_000;
    let mut node = node_with(config);
    node.publish_agent_report(secs(1), "report").unwrap();
    node.publish_authorities(secs(1), "ids").unwrap();

    let half = "x".repeat(35_000 - 1 - crate::ENTRY_OVERHEAD);
    node.write(secs(1), &Batch::new().set("a", &half).set("b", &half)).unwrap();
    assert_eq!(keys(&node), ["a", "b"]);
}

#[test]
fn agent_report_is_short_and_no_write_of_the_user() {
    let mut node = node_with(config("a"));
    node.publish_agent_report(secs(1), &"x".repeat(256)).unwrap();
    assert_eq!((events(&mut node).len(), node.unconfirmed_for(secs(2))), (0, None));

    let error = node.publish_agent_report(secs(2), &"x".repeat(257)).unwrap_err();
    assert_eq!(error, SetError::ValueTooLong { key: "tidings.agent".into(), bytes: 257, max: 256 });
    assert_eq!(node.get("tidings.agent"), None, "an outdated report is withdrawn");

    node.leave(secs(3));
    assert_eq!(node.publish_agent_report(secs(3), "report"), Err(SetError::Left));
}

/// Returns a node with room for 100 keys. `live` of them are live, and all others are deleted.
fn full_node(live: usize) -> Node {
    let mut config = config("a");
    config.limits.max_keys_per_node = 100;
    let mut node = node_with(config);
    for number in 0..100 {
        let key = alloc::format!("k{number:02}");
        node.set(secs(1), &key, "v", Lifetime::Forever).unwrap();
        if number >= live {
            node.delete(secs(1), &key).unwrap();
        }
    }
    node
}

#[test]
fn oldest_tombstones_yield_to_any_write_while_a_tenth_is_not_live() {
    let mut node = full_node(89);
    node.set(secs(1), "job", "v", Lifetime::Forever).unwrap();
    assert_eq!(keys(&node)[89..], ["k88", "k95", "k96", "k97", "k98", "k99"]);

    let mut node = full_node(90);
    assert!(matches!(node.set(secs(1), "job", "v", Lifetime::Forever), Err(SetError::TooManyKeys { .. })));
    assert_eq!(keys(&node).len(), 100);
}

#[test]
fn last_tombstone_yields_to_news_of_health() {
    for key in ["mode", "service.orders", "agent.drain"] {
        let mut node = full_node(98);
        node.check_set(key, "v", Lifetime::Forever).unwrap();
        node.set(secs(1), key, "v", Lifetime::Forever).unwrap();
        assert!(!keys(&node).contains(&"k98".into()) && keys(&node).contains(&"k99".into()), "{key}");
        node.publish_agent_report(secs(1), "report").unwrap();
        assert_eq!(node.node_state(node.id()).unwrap().len(), 99, "no live key is lost");

        full_node(100).set(secs(1), key, "v", Lifetime::Forever).unwrap_err();
    }
}

#[test]
fn check_fails_and_recovers_although_all_keys_are_live() {
    let mut node = full_node(100);
    node.write(secs(1), &Batch::new().delete("k00").set("other", "v")).unwrap_err();
    node.write(secs(1), &Batch::new().delete("k00").set("agent.failing.k00", "refused")).unwrap();
    node.write(secs(1), &Batch::new().delete("agent.failing.k00").set("k00", "v")).unwrap();
    assert_eq!(keys(&node), keys(&full_node(100)));
}

#[test]
fn churn_displaces_neither_a_report_nor_a_lapse_nor_a_fading_value() {
    let mut config = config("a");
    config.limits.max_state_bytes_per_node = 70_000;
    let mut node = node_with(config);
    node.publish_agent_report(secs(1), "report").unwrap();
    node.set(secs(1), "agent.absent", "orders/blue=lapsed", Lifetime::Forever).unwrap();
    node.set(secs(1), "fading", "v", Lifetime::GracePeriod).unwrap();

    for job in (0..1_000).map(|number| alloc::format!("job-{number}")) {
        node.set(secs(1), &job, "v", Lifetime::Forever).unwrap();
        node.delete(secs(1), &job).unwrap();
        assert!(node.node_state(node.id()).unwrap().bytes() <= 70_000);
    }
    assert!(["tidings.agent", "agent.absent", "fading"].iter().all(|key| node.get(key).is_some()));
}
