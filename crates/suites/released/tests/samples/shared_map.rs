//! `shared_map/1` has each kind of message of version 1, as two participants of bcde5e7 sent them: a keeper with
//! [`entries`], and a newcomer. Each test plays one side back to a participant of this version.

use tidings_core::NodeId;
use tidings_driver::{SharedEntry, SharedMap};
use tidings_sim::runtime::{Cluster, Sim};

use crate::{LIMIT, sample};

/// The bytes of a message up to and including its kind.
const KIND_END: usize = 18;

/// Returns a table that takes two pages.
fn entries() -> Vec<SharedEntry> {
    let long = "x".repeat(10_000);
    vec![
        entry("a/ü", Some("two\nlines\0"), 1),
        entry("empty", Some(""), 0),
        entry("gone", None, 1_798_712_570_497),
        entry("long/1", Some(&long), 2),
        entry("long/2", Some(&long), (1 << 52) - 1),
    ]
}

fn entry(key: &str, value: Option<&str>, stamp: u64) -> SharedEntry {
    SharedEntry::new(key, value.map(Into::into), stamp)
}

/// A node without the map, which sends and receives the map's messages as an application would.
struct ReleasedPeer {
    node: Cluster,
    participant: NodeId,
}

impl ReleasedPeer {
    async fn sends(&self, name: &str) {
        self.node.send(&self.participant, sample(&format!("shared_map/1/{name}.bin"))).await.unwrap();
    }

    /// Compares the next message of this kind with the sample. It may have further fields, which a release skips.
    async fn expects(&self, name: &str) {
        let expected = sample(&format!("shared_map/1/{name}.bin"));
        loop {
            let body = self.node.receive().await.unwrap().body;
            if body.starts_with(&expected[..KIND_END]) {
                return assert!(body.starts_with(&expected), "{name} has changed: {body:?}");
            }
        }
    }

    async fn serves_the_map(&self) {
        for (request, answer) in [("ask", "tell"), ("fetch", "page"), ("fetch-rest", "last-page")] {
            self.expects(request).await;
            self.sends(answer).await;
        }
    }

    async fn sees(&self, key: &str, value: &str) {
        let name = self.participant.name();
        let seen = self.node.wait_for(|all| all.member(name).is_some_and(|it| it.get(key) == Some(value)), LIMIT);
        seen.await.unwrap();
    }
}

fn play(
    marker: Option<&'static str>,
    saved: Vec<SharedEntry>,
    story: impl AsyncFnOnce(ReleasedPeer, SharedMap) + 'static,
) {
    Sim::new(1).block_on(2 * LIMIT, async move {
        let node = Cluster::builder("released").listen("test:7000");
        let node = node.key_values(marker.map(|marker| ("cluster.shared", marker))).start().await.unwrap();
        let participant = Cluster::builder("today").listen("test:7001").seed("test:7000");
        let participant = participant.shared_map(true).restore_shared_map(saved).start().await.unwrap();
        node.wait_for_members(2, LIMIT).await.unwrap();

        story(ReleasedPeer { node, participant: participant.id() }, participant.shared_map().unwrap()).await;
    });
}

#[test]
fn keeper_serves_a_released_newcomer() {
    play(None, entries(), async |peer, map| {
        peer.sees("cluster.shared", "1 open").await;
        for (request, answer) in [("ask", "tell"), ("fetch", "page"), ("fetch-rest", "last-page"), ("store", "stored")]
        {
            peer.sends(request).await;
            peer.expects(answer).await;
        }
        assert_eq!(map.entry("new"), Some(entry("new", Some("a=b"), 7)));

        peer.node.set("cluster.shared", "1 open").unwrap();
        peer.expects("offer").await;
    });
}

#[test]
fn newcomer_fetches_from_a_released_keeper_and_gets_a_copy() {
    play(Some("1 open"), Vec::new(), async |peer, map| {
        peer.sees("cluster.shared", "1 opening").await;
        peer.serves_the_map().await;
        map.wait_until_open(LIMIT).await.unwrap();
        assert_eq!(map.entries(), entries());

        let written = map.set_stamped("new", "a=b", 7).unwrap();
        let confirm = async {
            peer.expects("store").await;
            peer.sends("stored").await;
        };
        tokio::join!(map.wait_for_copies(&written, 1, LIMIT), confirm).0.unwrap();
    });
}

#[test]
fn writes_are_published_and_read_as_released() {
    play(Some("1 open"), Vec::new(), async |peer, map| {
        // Until a node has met a participant, it publishes its writes so that nobody merges them.
        peer.serves_the_map().await;
        map.wait_until_open(LIMIT).await.unwrap();
        map.set_stamped("ü", "a=b", 7).unwrap();
        peer.sees("cluster.shared/0", "7 2 ü=a=b").await;
        let deletion = map.delete("ü").unwrap();
        peer.sees("cluster.shared/0", &format!("{} 2 ü", deletion.stamp)).await;

        let mut changes = map.changes("ö");
        for (text, expected) in [("7 2 ö=a=b", entry("ö", Some("a=b"), 7)), ("8 2 ö", entry("ö", None, 8))] {
            peer.node.set("cluster.shared/0", text).unwrap();
            changes.next().await.unwrap();
            assert_eq!(map.entry("ö"), Some(expected));
        }
    });
}
