//! The shared map.

use std::time::Duration;

use futures_lite::future::poll_once;
use tidings_driver::core::internal::shared_map::{MARKER_KEY, is_map_key};
use tidings_driver::{
    Builder, Cluster, Dialect, MessageError, Runtime, SharedEntry, SharedError, SharedLimit, SharedMap, WaitError,
};

use crate::wait::{PATIENCE, soon, until};
use crate::{node, start, started, value_at};

/// Starts a participant, and waits until its map is open.
async fn participant<R: Runtime>(builder: Builder<R>) -> (Cluster<R>, SharedMap) {
    let cluster = start(builder.shared_map(true)).await;
    let map = cluster.shared_map().expect("it has a map");
    map.wait_until_open(PATIENCE).await.expect("the map opens");
    (cluster, map)
}

fn values(map: &SharedMap, prefix: &str) -> Vec<String> {
    let text = |entry: SharedEntry| format!("{}={}", entry.key, entry.value.expect("a list has no deletions"));
    map.list(prefix).into_iter().map(text).collect()
}

/// Any participant sets and deletes any key, and a newcomer has the result when its map opens.
pub async fn shared_keys_reach_all_and_outlive_their_writer<R: Runtime>() {
    let (first, first_map) = participant(node::<R>("first")).await;
    let (second, second_map) = participant(node::<R>("second").seed(first.local_addr())).await;
    for key in ["flag/b", "flag/a", "flag/gone", "other"] {
        first_map.set(key, "1").expect("it is within the limits");
    }
    until::<R>("the writes arrive", || second_map.list("").len() == 4).await;
    second_map.set("flag/a", "2").expect("it is within the limits");
    second_map.delete("flag/gone").expect("the map is open");

    let position = first_map.set_stamped("position", "70", 70).expect("the stamp is low enough");
    assert_eq!(first_map.set_stamped("position", "60", 60).as_ref(), Ok(&position), "the higher stamp stays");
    first_map.wait_for_copies(&position, 1, PATIENCE).await.expect("the second confirms");
    assert_eq!(second_map.entry("position"), Some(position));
    first.leave().await;
    assert_eq!(first_map.set("late", "1"), Err(SharedError::Stopped));

    let (_third, third_map) = participant(node::<R>("third").seed(second.local_addr())).await;
    assert_eq!(values(&third_map, "flag/"), ["flag/a=2", "flag/b=1"]);
    assert_eq!(third_map.entries(), second_map.entries());
}

/// A stream begins with the present values, skips what was overwritten, wakes for a peer's write, and ends with the node.
pub async fn slow_reader_of_shared_changes_ends_up_to_date<R: Runtime>() {
    let (first, map) = participant(node::<R>("first").event_buffer(4)).await;
    let (_second, second_map) = participant(node::<R>("second").seed(first.local_addr())).await;
    map.set("a/kept", "old").expect("it is within the limits");
    map.delete("a/never").expect("the map is open");
    let mut changes = map.changes("a/");
    assert_eq!(changes.try_next().and_then(|change| change.value).as_deref(), Some("old"));
    assert_eq!(changes.try_next(), None);
    assert!(map.changes("a/never").all_entries().try_next().is_some_and(|change| change.stamp.is_some()));

    for number in 0..200 {
        map.set("a/kept", &number.to_string()).expect("it is within the limits");
        map.set("b", &number.to_string()).expect("it is within the limits");
    }
    assert_eq!(changes.try_next().and_then(|change| change.value).as_deref(), Some("199"));
    assert_eq!(poll_once(changes.next()).await, None);

    until::<R>("the last write arrives", || second_map.get("a/kept").as_deref() == Some("199")).await;
    second_map.delete("a/kept").expect("the map is open");
    let deleted = soon::<R, _>("the deletion arrives", changes.next()).await.expect("the node runs");
    assert_eq!((&*deleted.key, deleted.value), ("a/kept", None));
    first.shutdown().await;
    assert_eq!(soon::<R, _>("the stream ends", changes.next()).await, None);
}

/// Saved tables are merged, so that an outdated one does not undo a deletion.
pub async fn saved_deletion_beats_a_saved_value<R: Runtime>() {
    let entry = |key: &str, value: Option<&str>, stamp| SharedEntry::new(key, value.map(Into::into), stamp);
    let outdated = vec![entry("gone", Some("1"), 1), entry("only-first", Some("1"), 1)];
    let current = vec![entry("gone", None, 2), entry("only-second", Some("1"), 1)];
    let (first, first_map) = participant(node::<R>("first").restore_shared_map(outdated)).await;
    let (_second, map) = participant(node::<R>("second").seed(first.local_addr()).restore_shared_map(current)).await;
    assert_eq!(values(&map, ""), ["only-first=1", "only-second=1"]);
    until::<R>("the tables agree", || first_map.entries() == map.entries()).await;

    let invalid = node::<R>("third").restore_shared_map(vec![entry("key", None, u64::MAX)]);
    let error = invalid.check().expect_err("the stamp is too high");
    assert!(error.to_string().starts_with("restore_shared_map: the entry for \"key\""), "{error}");
}

/// A node with an inbox of 20 kB.
fn small_inbox<R: Runtime>(name: &str) -> Builder<R> {
    node(name).config(|config| config.limits.max_queued_message_bytes = 20_000)
}

/// The map's messages arrive although the application's have filled the inbox, and `receive` never returns them.
pub async fn shared_map_passes_an_inbox_that_nobody_reads<R: Runtime>() {
    let (deaf, deaf_map) = participant(small_inbox::<R>("deaf")).await;
    let (writer, map) = participant(node::<R>("writer").seed(deaf.local_addr())).await;
    writer.send(&deaf.id(), vec![7; 30_000]).await.expect("an empty inbox takes any message");
    assert_eq!(deaf.send(&deaf.id(), "more").await, Err(MessageError::InboxFull));

    let written = map.set("key", "value").expect("it is within the limits");
    map.wait_for_copies(&written, 1, PATIENCE).await.expect("the map's message passes");
    assert_eq!(deaf_map.entry("key"), Some(written));
    assert_eq!(soon::<R, _>("the message is received", deaf.receive()).await.expect("the node runs").body[0], 7);
    assert_eq!(poll_once(deaf.receive()).await, None);
}

/// One sender can fill only its half of the inbox, as it can without the map.
pub async fn full_inbox_with_a_reader_loses_no_message<R: Runtime>() {
    let (slow, _) = participant(small_inbox::<R>("slow")).await;
    assert_eq!(poll_once(slow.receive()).await, None);

    let (other, _) = participant(node::<R>("other").seed(slow.local_addr())).await;

    slow.send(&slow.id(), vec![0; 6_000]).await.expect("there is room");
    other.send(&slow.id(), vec![1; 6_000]).await.expect("the other half is free");
    assert_eq!(slow.send(&slow.id(), vec![2; 6_000]).await, Err(MessageError::InboxFull));

    slow.shutdown().await;
    for number in 0..2 {
        assert_eq!(slow.receive().await.expect("an acknowledged message can be read").body[0], number);
    }
    assert_eq!(slow.receive().await, None);
}

/// A member without the map sees only the map's keys, and does not count as a copy.
pub async fn members_without_the_map_get_none_of_its_messages<R: Runtime>() {
    let plain = started::<R>("plain").await;
    assert_eq!(plain.shared_map().err(), Some(SharedError::Disabled));
    let (first, map) = participant(node::<R>("first").seed(plain.local_addr())).await;
    let (_second, _) = participant(node::<R>("second").seed(plain.local_addr())).await;

    let written = map.set("key", "value").expect("it is within the limits");
    map.wait_for_copies(&written, 1, PATIENCE).await.expect("the second confirms");
    let error = map.wait_for_copies(&written, 2, Duration::from_millis(200)).await.expect_err("there is no third");
    assert!(error.to_string().contains("of 1 other participants"), "{error}");

    until::<R>("the write is published", || value_at(&plain, &first, "cluster.shared/0").is_some()).await;
    let state = plain.node_state(&first.id()).expect("it is a member");
    assert!(state.iter().all(|(key, _)| is_map_key(key)));
    assert_eq!(poll_once(plain.receive()).await, None);

    first.delete(MARKER_KEY).expect("the node runs");
    until::<R>("the marker is back", || first.get(MARKER_KEY).as_deref() == Some("1 open")).await;
}

/// Each refusal names its limit or setting, and changes nothing.
pub async fn shared_map_refuses_with_a_reason<R: Runtime>() {
    let (_alone, map) = participant(node::<R>("alone")).await;
    let longest = "v".repeat(16_384);
    let written = map.set(&"k".repeat(512), &longest).expect("it is at the limits");
    for number in 0..62 {
        map.set(&number.to_string(), &longest).expect("there is room");
    }

    let before = map.entries();
    for (result, expected) in [
        (map.set(&"k".repeat(513), ""), SharedLimit::KeyBytes),
        (map.set("0", &format!("{longest}v")), SharedLimit::ValueBytes),
        (map.set("more", &longest), SharedLimit::TotalBytes),
        (map.set_stamped("0", "", 1 << 52), SharedLimit::Stamp),
    ] {
        let error = result.expect_err("it is past a limit");
        assert!(matches!(error, SharedError::Limit { limit, .. } if limit == expected), "{error}");
        assert!(error.to_string().contains(expected.name()), "{error}");
    }
    assert_eq!(map.delete(""), Err(SharedError::EmptyKey));
    assert_eq!(map.entries(), before);
    let invalid = SharedError::Wait(WaitError::InvalidCount { count: 0 });
    assert_eq!(map.wait_for_copies(&written, 0, PATIENCE).await, Err(invalid));

    let other = node::<R>("other").shared_map(true).dialect(Dialect::Aiocluster).start().await;
    let error = other.expect_err("the map needs messages");
    assert!(error.to_string().starts_with("shared_map: aiocluster's dialect"), "{error}");
    let small = node::<R>("small").shared_map(true).config(|config| config.max_payload_size = 23_999);
    assert!(small.check().is_err_and(|error| error.to_string().contains("max_payload_size of 23999")));
}
