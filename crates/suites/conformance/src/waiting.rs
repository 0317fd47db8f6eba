//! Waiting for a cluster state, and watching members and keys.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_lite::future::zip;
use tidings_driver::{Runtime, WaitError};

use crate::wait::{PATIENCE, soon};
use crate::{node, pair, start, started};

/// A timeout too short for anything to arrive.
const AT_ONCE: Duration = Duration::from_millis(1);

/// Each wait returns when its condition holds, whether it held already or becomes true later.
pub async fn wait_returns_once_its_condition_holds<R: Runtime>() {
    let first = started::<R>("first").await;
    let joining = async { start(node::<R>("second").seed(first.local_addr()).key_value("port", "80")).await };
    let waiting = zip(first.wait_for_members(2, PATIENCE), first.wait_for_key("second", "port", PATIENCE));
    let ((members, port), second) = zip(waiting, joining).await;
    assert_eq!(members.expect("two members"), [first.id().clone(), second.id().clone()]);
    let there = (second.id().clone(), "80".into());
    assert_eq!(port.as_ref(), Ok(&there));
    assert_eq!(first.wait_for_key(None, "port", AT_ONCE).await, Ok(there), "the key is already known");

    let is_81 = |snapshot: &tidings_driver::core::Snapshot| {
        snapshot.get(&second.id()).is_some_and(|member| member.state.get("port") == Some("81"))
    };
    let changing = async { second.set("port", 81).expect("a short key") };
    let (snapshot, version) = zip(first.wait_for(is_81, Duration::MAX), changing).await;
    let snapshot = snapshot.expect("the change arrives");
    assert!(snapshot.get(&second.id()).is_some_and(|member| member.state.max_version() >= version));
}

/// A wait that times out names its condition and the current members. A wait fails at once when the node stops.
pub async fn timed_out_wait_reports_the_observed_state<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let errors = [
        first.wait_for_members(3, AT_ONCE).await.expect_err("there are two"),
        first.wait_for_key("second", "port", AT_ONCE).await.expect_err("the second node has no such key"),
        first.wait_for_key(None, "port", AT_ONCE).await.expect_err("no node has the key"),
        first.wait_for(|_| false, AT_ONCE).await.expect_err("the condition never holds"),
    ];
    let awaited = ["3 live members", "key \"port\" of \"second\"", "key \"port\" of any live member", "waiting.rs:"];
    for (error, awaited) in errors.into_iter().zip(awaited) {
        let text = error.to_string();
        assert!(
            text.contains(awaited) && text.contains("first (live), second (live)") && text.contains("1ms"),
            "{text}"
        );
    }

    let (waiting, _) = zip(second.wait_for_members(3, Duration::MAX), second.shutdown()).await;
    let error = waiting.expect_err("the node stops");
    assert!(matches!(error, WaitError::Stopped { .. }) && error.to_string().contains("3 live members"), "{error}");
}

/// `watch_key` and a group yield the current state at once, then each change, until the node stops.
pub async fn watches_follow_members_and_keys<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    let mut ports = first.watch_key("port");
    let group = first.group(|member| member.get("role") == Some("web"));
    let nobody = group.load();
    assert_eq!(ports.changed().await, Some(BTreeMap::new()));

    first.set("port", 80).expect("a short key");
    let own = BTreeMap::from([(first.id().clone(), "80".into())]);
    assert_eq!(soon::<R, _>("its own port", ports.changed()).await, Some(own.clone()));
    second.set("role", "web").expect("a short key");
    let list = soon::<R, _>("the web node in the group", group.changed(&nobody)).await.expect("it runs");
    assert_eq!((nobody.len(), &list[0].id), (0, &second.id()));
    second.set("port", 81).expect("a short key");
    let list = soon::<R, _>("its port", group.changed(&list)).await.expect("it runs");
    assert_eq!(list[0].state.get("port"), Some("81"), "a member that matches has changed");
    let both = BTreeMap::from([(first.id().clone(), "80".into()), (second.id().clone(), "81".into())]);
    assert_eq!(soon::<R, _>("both ports", ports.changed()).await, Some(both));

    second.leave().await;
    assert_eq!(soon::<R, _>("the second node is gone", ports.changed()).await, Some(own));
    assert_eq!(soon::<R, _>("the second node is gone", group.changed(&list)).await.expect("it runs").len(), 0);
    first.shutdown().await;
    assert_eq!(ports.changed().await, None);
}
