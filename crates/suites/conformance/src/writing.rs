//! Writing one's own key-values.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use futures_lite::future::zip;
use tidings_driver::core::{Batch, SetError, Snapshot};
use tidings_driver::{Runtime, WriteError};

use crate::wait::{PATIENCE, soon};
use crate::{pair, started};

/// Any `Display` or JSON value can be written, and peers read it as text.
pub async fn printable_types_can_be_written_as_values<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    second.set("port", 8080).expect("a short key");
    second.set(String::from("zone"), String::from("b")).expect("a short key");
    let weights = BTreeMap::from([("a".to_owned(), 0.5), ("b".to_owned(), 2.0)]);
    second.set_json("weights", &weights).expect("a short key");
    assert_eq!(second.get_json("weights"), Ok(Some(weights.clone())));

    let (id, text) = first.wait_for_key("second", "weights", PATIENCE).await.expect("the key arrives");
    let state = first.node_state(&id).expect("it is a member");
    assert_eq!((state.get("port"), state.get("zone"), &*text), (Some("8080"), Some("b"), r#"{"a":0.5,"b":2.0}"#));
    assert_eq!(state.get_json("weights"), Ok(Some(weights)));
    assert_eq!(state.get_json::<u16>("port"), Ok(Some(8080)));
    assert_eq!(state.get_json::<u16>("none"), Ok(None));
    let error = state.get_json::<u16>("zone").expect_err("no number").to_string();
    assert!(error.contains("\"zone\"") && error.contains("line 1"), "{error}");
    let no_json = BTreeMap::from([(vec![1], 1)]);
    assert!(matches!(second.set_json("no", &no_json), Err(WriteError::NotSerializable { key, .. }) if key == "no"));

    let builder = || tidings_driver::Cluster::<R>::builder("third");
    let third = builder().key_value_json("ports", &[80, 443]).start().await.expect("the node starts");
    assert_eq!(third.get("ports").as_deref(), Some("[80,443]"));
    let error = builder().key_value_json("no", &no_json).start().await.expect_err("no JSON").to_string();
    assert!(error.starts_with("key_value_json: the value of \"no\" (key must be a string)"), "{error}");
}

/// Another node never sees one key of a batch without the others, however often they change.
pub async fn keys_written_together_arrive_together<R: Runtime>() {
    const WRITES: u64 = 100;
    let (first, second) = pair::<R>().await;
    let writing = async {
        for number in 1..=WRITES {
            second.write(Batch::new().set("a", number).set("b", number)).expect("short keys");
            R::sleep(Duration::from_millis(2)).await;
        }
    };
    let last = WRITES.to_string();
    let is_last = |snapshot: &Snapshot| {
        let state = snapshot.get(&second.id()).map(|member| &member.state);
        let [a, b] = ["a", "b"].map(|key| state.and_then(|state| state.get(key)));
        assert_eq!(a, b);
        a == Some(&last)
    };
    let (seen, ()) = zip(first.wait_for(is_last, PATIENCE), writing).await;
    seen.expect("the last batch arrives");
}

/// Four threads increment one key with `compare_and_set`, and no increment is lost.
pub async fn conditional_write_fails_after_a_concurrent_change<R: Runtime>() {
    let cluster = started::<R>("a").await;
    let count_up = || {
        let mut done = 0;
        while done < 50 {
            let seen = cluster.get_versioned("n");
            let number: u64 = seen.as_ref().map_or(0, |seen| seen.value.parse().expect("a number"));
            match cluster.compare_and_set("n", seen.map(|seen| seen.version), number + 1) {
                Ok(_) => done += 1,
                Err(WriteError::Refused(SetError::VersionMismatch { .. })) => {}
                Err(error) => panic!("{error}"),
            }
        }
    };
    thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(count_up))));
    assert_eq!(cluster.get("n").as_deref(), Some("200"));
}

/// Writes to a stopped node fail with `WriteError::Stopped`.
pub async fn write_after_shutdown_is_refused<R: Runtime>() {
    let (first, second) = pair::<R>().await;
    second.set("key", "last word").expect("a short key");
    assert!(matches!(second.set("tidings.key", 1), Err(WriteError::Refused(SetError::ReservedKey { .. }))));
    soon::<R, _>("the node leaves", second.leave()).await;
    assert_eq!(second.set("key", "too late"), Err(WriteError::Stopped));
    assert_eq!(second.delete("key"), Err(WriteError::Stopped));
    assert_eq!(second.republish(), Err(WriteError::Stopped));
    assert_eq!(second.write(Batch::new().set("key", 1)), Err(WriteError::Stopped));
    assert_eq!(second.get("key").as_deref(), Some("last word"));
    drop(first);
}
