//! Tests large transfers, the waits for replication, and slow subscribers, in virtual time.

use std::time::Duration;

use tidings_sim::runtime::{Builder, Cluster, Runtime, Sim, Simulated};
use tidings_tokio::{EventKind, WaitError};

const MINUTE: Duration = Duration::from_secs(60);
const SECOND: Duration = Duration::from_secs(1);

fn node(name: &str, port: u16) -> Builder {
    Cluster::builder(name).listen(format!("test:{port}"))
}

/// Starts a node with `keys` keys of `bytes` each.
async fn owner(builder: Builder, keys: usize, bytes: usize) -> Cluster {
    let with_keys = (0..keys).fold(builder, |builder, key| builder.key_value(format!("k{key}"), "v".repeat(bytes)));
    with_keys.start().await.expect("the node starts")
}

fn keys_of_owner(cluster: &Cluster) -> usize {
    cluster.snapshot().members.iter().filter(|member| member.id.name() == "owner").map(|it| it.state.len()).sum()
}

#[test]
fn slow_subscriber_loses_no_event_during_a_transfer() {
    const KEYS: usize = 30_000;
    Sim::new(1).block_on(MINUTE, async {
        let _owner = owner(node("owner", 1), KEYS, 20).await;
        let joiner = node("joiner", 2).seed("test:1").start().await.expect("the node starts");
        let (mut events, mut read) = (joiner.subscribe(), 0);
        while read < KEYS {
            let event = events.next().await.expect("the node runs").expect("no event is lost");
            read += usize::from(matches!(event.kind, EventKind::KeyChanged { .. }));
            if read % 100 == 0 {
                Simulated::sleep(Duration::from_millis(20)).await;
            }
        }
    });
}

#[test]
fn stalled_subscriber_does_not_stop_a_transfer() {
    Sim::new(1).block_on(MINUTE, async {
        let _owner = owner(node("owner", 1), 2_000, 400).await;
        let joiner = node("joiner", 2).seed("test:1").event_buffer(100).start().await.expect("the node starts");
        let _unread = joiner.subscribe();
        joiner.wait_until_synced(15 * SECOND).await.expect("800 kB arrive");
        assert_eq!(keys_of_owner(&joiner), 2_000);
    });
}

#[test]
fn sync_is_immediate_without_seeds_and_reports_failed_seeds() {
    Sim::new(1).block_on(MINUTE, async {
        let first = node("first", 1).start().await.expect("the node starts");
        assert_eq!(first.wait_until_synced(Duration::ZERO).await, Ok(()));
        let lonely = node("lonely", 2).seed("test:9").start().await.expect("the node starts");
        let error = lonely.wait_until_synced(5 * SECOND).await.expect_err("nobody answers");
        assert!(error.to_string().contains("the list of members from a seed"), "{error}");
    });
}

#[test]
fn the_transfer_rate_bounds_how_fast_a_joiner_is_served() {
    for (rate, is_quick) in [(100_000, false), (10_000_000, true)] {
        Sim::new(1).block_on(MINUTE, async move {
            let _owner = owner(node("owner", 1).transfer_rate(rate), 2_000, 1_000).await;
            let joiner = node("joiner", 2).seed("test:1").start().await.expect("the node starts");
            let synced = joiner.wait_until_synced(10 * SECOND).await;
            assert_eq!(synced.is_ok(), is_quick, "{synced:?}");
            assert_eq!((keys_of_owner(&joiner) == 2_000, joiner.versions_behind() == 0), (is_quick, is_quick));
        });
    }
}

#[test]
fn write_counts_as_replicated_once_the_peer_holds_it() {
    Sim::new(1).block_on(MINUTE, async {
        let writer = node("owner", 1).start().await.expect("the node starts");
        let reader = node("reader", 2).seed("test:1").start().await.expect("the node starts");
        writer.wait_for_members(2, MINUTE).await.expect("the nodes find each other");
        let version = writer.set("large", "x".repeat(50_000)).expect("a valid key");
        assert!(writer.replicated_version() < version && writer.version() == version);
        writer.wait_until_replicated(version, SECOND).await.expect("the write is replicated");
        assert_eq!(keys_of_owner(&reader), 1);
        let error =
            writer.wait_until_replicated(version + 1, SECOND).await.expect_err("that version was never written");
        assert!(
            matches!(&error, WaitError::TimedOut { found, .. } if found.contains("has written version 1")),
            "{error}"
        );
    });
}

#[test]
fn settings_that_are_out_of_range_are_named() {
    Sim::new(1).block_on(MINUTE, async {
        for (builder, named) in [
            (node("a", 1).replication_interval(Duration::ZERO), "replication_interval is 0ns; allowed: 10ms to 10s"),
            (node("b", 2).transfer_rate(5), "transfer_rate is 5; allowed: 65536 to"),
        ] {
            let error = builder.start().await.expect_err("the setting is rejected").to_string();
            assert!(error.contains(named), "{error}");
        }
    });
}
