//! Tests the most common ways in which a program reads the members.

use std::time::Duration;

use tidings_tokio::FailureDetectorConfig;
use tidings_tokio::prelude::*;
use tokio::time::timeout;

fn node(name: &str) -> Builder {
    let mut patient = FailureDetectorConfig::default();
    patient.phi_threshold = 1_000.0;
    tidings_conformance::real_node(name).gossip_interval(Duration::from_millis(50)).failure_detector(patient)
}

#[tokio::test]
async fn members_can_be_looked_up_by_name_or_by_key_value() {
    let one = node("one").start().await.expect("a node starts");
    let mut events = one.subscribe();
    let seed = one.local_addr().to_string();
    let two = node("two").seed(seed).key_value("role", "web").start().await.expect("a node starts");
    let has_all = || one.member("two").is_some_and(|two| two.is_live() && two.get("role").is_some());
    let joined = timeout(Duration::from_secs(60), async {
        let mut about = Vec::new();
        while !has_all() {
            let event = events.next().await.expect("the node runs").expect("no lag");
            about.extend(event.kind.node().map(|node| (event.kind.code(), node.name().to_owned())));
        }
        about
    });
    assert!(joined.await.expect("the nodes find each other").contains(&("member-live", "two".into())));

    let snapshot = one.snapshot();
    let web: Vec<&str> = snapshot.with_value("role", "web").map(|member| member.name()).collect();
    assert_eq!((web, snapshot.with_key("none").count(), snapshot.live().count()), (vec!["two"], 0, 2));
    let member = snapshot.member("two").expect("the member is known");
    assert_eq!((&member.id, member.address()), (&two.id(), &two.local_addr().into()));
    assert!(one.is_live(&two.id()) && member.contact.heard_from.as_ref() == Some(&two.id()));
    assert_eq!(format!("{}", Liveness::Live), "live");

    let json = serde_json::to_value(&snapshot).expect("the snapshot serialises");
    assert_eq!(json["members"][1]["id"]["name"], "two");
    assert_eq!(json["members"][1]["keys"]["role"], "web");
    assert!(serde_json::to_value(one.stats()).expect("the counters serialise")["core"]["rounds"].is_u64());
    two.shutdown().await;
    one.shutdown().await;
}

/// After the peer shuts down, dials to its address are refused.
#[tokio::test]
async fn unreachable_member_is_shown_with_the_reason() {
    let one = node("one").start().await.expect("a node starts");
    let two = node("two").seed(one.local_addr().to_string()).start().await.expect("a node starts");
    let reason = || one.member("two").and_then(|two| two.contact.failure);
    let waited = timeout(Duration::from_secs(60), async {
        while !one.is_live(&two.id()) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        two.shutdown().await;
        while reason().is_none_or(|failure| failure.consecutive_failures < 2) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    waited.await.expect("dials to the stopped peer fail");
    let failure = reason().expect("dials to the stopped peer fail");
    // Windows retries a refused connection, for longer than a dial may take.
    let is_late_refusal = cfg!(windows) && failure.outcome == tidings_tokio::Outcome::TimedOut;
    assert!(failure.outcome == tidings_tokio::Outcome::Refused || is_late_refusal, "{failure:?}");
    one.shutdown().await;
}
