use alloc::format;
use alloc::string::ToString;
use alloc::vec;

use super::entry::MAX_STAMP;
use super::table::MAX_DELETIONS;
use super::*;
use crate::basics::id::Address;
use crate::basics::map_names::TAG;

const NOW: Instant = Instant::ZERO;

fn entry(key: &str, value: Option<&str>, stamp: u64) -> SharedEntry {
    SharedEntry { key: key.into(), value: value.map(Arc::from), stamp }
}

fn id(number: usize) -> NodeId {
    NodeId::new(format!("node-{number}"), 1, Address::new("host", 1))
}

/// Returns a replica that has opened alone.
fn opened(saved: &[SharedEntry]) -> Replica {
    let mut replica = Replica::new(&id(9_000), saved);
    replica.set_synced(NOW, true);
    replica.handle_timeout(NOW);
    assert!(matches!(replica.take_outputs()[..], [Output::Opened]));
    replica
}

/// Delivers a write of a live participant by gossip.
fn publish(replica: &mut Replica, text: &str) {
    replica.insert_participant(&id(1), true);
    replica.handle_published(NOW, &id(1), text);
}

fn deletions(count: u64, first_stamp: u64) -> Vec<SharedEntry> {
    (0..count).map(|number| entry(&number.to_string(), None, first_stamp + number)).collect()
}

/// Lets the replica fetch the table of an open participant.
fn fetch(replica: &mut Replica, entries: Vec<SharedEntry>) {
    replica.insert_participant(&id(1), true);
    replica.set_synced(NOW, true);

    let mut messages = vec![Message::new(Kind::Tell)];
    let mut after = String::new();
    for page in entries.chunks(500) {
        messages.push(Message { after, entries: page.to_vec(), ..Message::new(Kind::Page) });
        after = page.last().unwrap().key.to_string();
    }
    messages.push(Message { after, ..Message::new(Kind::LastPage) });

    for message in messages {
        replica.handle_message(NOW, &id(1), &Message { hash: 1, is_open: true, ..message }.encode());
        replica.handle_timeout(NOW);
    }
    assert!(replica.is_open());
}

fn sent(replica: &mut Replica) -> Vec<(NodeId, Message)> {
    let sent = replica.take_outputs().into_iter().filter_map(|output| match output {
        Output::Send { to, body } => Some((to, Message::decode(&body).unwrap())),
        _ => None,
    });
    sent.collect()
}

fn limit_of(result: Result<SharedEntry, MapError>) -> Option<SharedLimit> {
    match result {
        Err(MapError::Limit { limit, .. }) => Some(limit),
        _ => None,
    }
}

#[test]
fn hashes_are_those_of_the_schema() {
    assert_eq!(entry::hash("colour"), 0xca09_929f_b290_875a);
    assert_eq!(opened(&[entry("colour", Some("blue"), 7), entry("old", None, 9)]).table.hash, 0x174e_0e78_0a1f_9458);
}

#[test]
fn messages_are_those_of_the_schema() {
    let sample = std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../../proto/shared_map.bin")).unwrap();
    let body = [TAG, &sample].concat();
    let message = Message {
        kind: Kind::LastPage,
        hash: 0x0102_0304_0506_0708,
        is_open: true,
        buckets: (0..256).collect(),
        after: "a".into(),
        entries: vec![entry("empty", Some(""), 7), entry("old", None, 9)],
        ticket: 3,
        is_alone: true,
    };
    assert_eq!(message.encode(), body);

    let unknown_fields = b"\x58\x01\x4a\x01x\x55abcd";
    assert_eq!(Message::decode(&[&body[..], unknown_fields].concat()), Some(message));
    assert_eq!(Message::decode(&body[..body.len() - 1]), None);
}

#[test]
fn zero_hash_is_written_but_may_be_missing() {
    let ask = Message::new(Kind::Ask);
    assert_eq!(ask.encode(), [TAG, b"\x08\x01\x11", &[0; 8]].concat());
    assert_eq!(Message::decode(&[TAG, b"\x08\x01"].concat()), Some(ask));
}

#[test]
fn message_is_refused_just_beyond_each_limit() {
    let page = |entries| Message { entries, ..Message::new(Kind::Page) };
    for excess in [0, 1] {
        let messages = [
            ("entries", page(vec![entry("k", None, 0); 1_024 + excess])),
            ("short key", page(vec![entry(&"k".repeat(1 - excess), None, 0)])),
            ("long key", page(vec![entry(&"k".repeat(512 + excess), None, 0)])),
            ("value", page(vec![entry("k", Some(&"v".repeat(16_384 + excess)), 0)])),
            ("stamp", page(vec![entry("k", None, MAX_STAMP + excess as u64)])),
            ("few buckets", Message { buckets: vec![1; 256 - excess], ..Message::new(Kind::Fetch) }),
            ("many buckets", Message { buckets: vec![1; 256 + excess], ..Message::new(Kind::Fetch) }),
        ];
        for (limit, message) in messages {
            assert_eq!(Message::decode(&message.encode()).is_some(), excess == 0, "{limit}");
        }
    }
}

#[test]
fn fullest_page_is_accepted() {
    let shortest = entry("k", None, 0);
    let count = pulls::PAGE_BYTES / wire::encoded_len(&shortest);
    let page = Message { entries: vec![shortest; count], ..Message::new(Kind::Page) };
    assert_eq!(Message::decode(&page.encode()), Some(page));
}

#[test]
fn wrong_type_or_text_is_refused_but_an_unknown_kind_is_not() {
    let decode = |fields: &[u8]| Message::decode(&[TAG, fields].concat());
    assert_eq!(decode(b"\x10\x01"), None, "the hash as a varint");
    assert_eq!(decode(b"\x32\x03\x0a\x01\xff"), None, "a key that is not UTF-8");
    assert_eq!(decode(b"\x08\x63"), Some(Message::new(Kind::Unknown)));
}

#[test]
fn published_text_keeps_any_key_and_value() {
    for written in [entry("a=b c", Some("=1 2"), 0), entry("é=", None, MAX_STAMP), entry("k", Some(""), 5)] {
        assert_eq!(parse_published(&written.to_text()), Some(written));
    }
    for text in ["", "1 0 =v", "1 1 é", "1 9 k", "1 1 kv", "-1 1 k", "9007199254740992 1 k"] {
        assert_eq!(parse_published(text), None, "{text:?}");
    }
}

#[test]
fn order_of_merges_does_not_matter() {
    let mut entries = [entry("a", Some("x"), 2), entry("a", Some("y"), 2), entry("a", Some("z"), 1)].to_vec();
    entries.extend([entry("b", Some("x"), 5), entry("b", None, 5)]);
    for _ in 0..entries.len() {
        entries.rotate_left(1);
        assert_eq!(opened(&entries).entries(), [entry("a", Some("y"), 2), entry("b", None, 5)]);
    }
}

#[test]
fn deletion_with_a_slow_clock_pushes_out_the_oldest() {
    let saved: Vec<_> =
        (0..MAX_DELETIONS as u64).map(|number| entry(&number.to_string(), None, 100 + number)).collect();
    let mut replica = opened(&saved);
    replica.write(NOW, 1, "key", Some("value"), None).unwrap();
    replica.write(NOW, 1, "key", None, None).unwrap();

    publish(&mut replica, "1 3 key=value");
    assert_eq!(replica.view().get("key").unwrap().value, None);
    assert_eq!((replica.view().get("0"), replica.stats().deletions), (None, 4_096));
    assert_eq!(replica.table.merge(&saved[0]), Merged::Known, "a dropped deletion is no news");
}

#[test]
fn highest_stamp_blocks_only_its_own_key() {
    let mut replica = opened(&[deletions(2_048, 100), vec![entry("spoilt", None, MAX_STAMP)]].concat());
    assert_eq!(limit_of(replica.write(NOW, 1, "spoilt", Some("v"), None)), Some(SharedLimit::Stamp));

    replica.write(NOW, 1, "key", None, None).unwrap();
    assert!(replica.write(NOW, u64::MAX, "key", Some("v"), None).unwrap().value.is_some());
}

#[test]
fn full_map_refuses_only_local_writes_that_add() {
    let saved: Vec<_> = (0..4_095).map(|number| entry(&number.to_string(), Some("v"), 1)).collect();
    let mut replica = opened(&saved);
    replica.write(NOW, 1, "last", Some("v"), None).unwrap();
    assert_eq!(limit_of(replica.write(NOW, 1, "more", Some("v"), None)), Some(SharedLimit::Values));

    publish(&mut replica, "1 4 more=v");
    replica.write(NOW, 1, "more", Some("other"), None).unwrap();
    replica.write(NOW, 1, "0", None, None).unwrap();
    assert_eq!((replica.stats().values, replica.stats().writes_refused), (4_096, 1));
}

#[test]
fn hard_cap_bounds_what_a_peer_stores_and_is_not_confirmed() {
    let mut replica = opened(&[]);
    let value = "v".repeat(16_380);
    for ticket in 1..=520 {
        let entries = vec![entry(&format!("{ticket:04}"), Some(&value), 1)];
        replica.handle_message(NOW, &id(1), &Message { entries, ticket, ..Message::new(Kind::Store) }.encode());
    }

    assert_eq!((replica.stats().bytes, replica.stats().entries_refused), (8 << 20, 8));
    assert_eq!(sent(&mut replica).last().unwrap().1.ticket, 512);
    replica.write(NOW, 2, "0001", None, None).unwrap();
}

#[test]
fn opening_asks_few_of_many_and_includes_those_with_copies() {
    let [mut writer, mut newcomer] = [opened(&[]), Replica::new(&id(9_001), &[])];
    for number in 0..2_000 {
        writer.insert_participant(&id(number), true);
        newcomer.insert_participant(&id(number), true);
    }
    writer.take_outputs();
    writer.confirm(NOW, entry("key", Some("value"), 1), crate::MAX_COPIES);

    let mut asked = Vec::new();
    newcomer.set_synced(NOW, true);
    for _ in 0..5 {
        newcomer.handle_timeout(NOW);
        for (peer, _) in sent(&mut newcomer).into_iter().filter(|(_, message)| message.kind == Kind::Ask) {
            newcomer.handle_message(NOW, &peer, &Message { is_open: true, ..Message::new(Kind::Tell) }.encode());
            asked.push(peer);
        }
    }

    assert!(newcomer.is_open() && asked.len() == 9, "{asked:?}");
    let holders = sent(&mut writer);
    assert!(holders.len() == 8 && holders.iter().all(|(holder, _)| asked.contains(holder)));
}

#[test]
fn map_stays_closed_while_no_open_participant_answers() {
    let mut replica = Replica::new(&id(9_000), &[]);
    replica.insert_participant(&id(1), true);
    replica.set_synced(NOW, true);
    for second in 0..60 {
        replica.handle_timeout(Instant::from_secs(second));
    }
    assert_eq!(replica.write(NOW, 1, "key", None, None), Err(MapError::NotOpen));
}

#[test]
fn keeper_that_contradicts_its_marker_is_asked_at_intervals() {
    let mut replica = Replica::new(&id(9_000), &[]);
    replica.insert_participant(&id(1), true);
    replica.set_synced(NOW, true);
    let now = Instant::from_secs(2);
    replica.handle_timeout(now);
    assert_eq!(sent(&mut replica).len(), 1);

    replica.handle_message(now, &id(1), &Message::new(Kind::Tell).encode());
    replica.handle_timeout(now);
    assert_eq!(sent(&mut replica).len(), 0);
    replica.handle_timeout(now + TICK);
    assert_eq!(sent(&mut replica).len(), 1);
}

#[test]
fn repaired_entry_is_offered_on_unless_gossip_brings_it() {
    for (is_gossiped, offers) in [(false, 1), (true, 0)] {
        let mut replica = opened(&[entry("saved", None, 1)]);
        replica.insert_participant(&id(1), true);
        let written = entry("key", Some("value"), 1);
        let store = Message { entries: vec![written.clone()], ..Message::new(Kind::Store) };
        replica.handle_message(NOW, &id(1), &store.encode());
        replica.take_outputs();

        if is_gossiped {
            publish(&mut replica, &written.to_text());
        }
        replica.handle_timeout(NOW + SPREAD_DELAY);
        assert_eq!(sent(&mut replica).len(), offers);
    }
}

#[test]
fn deletion_inherits_a_stamp_only_below_2048_others() {
    for (higher, stamp) in [(1, 50), (2_047, 50), (2_048, 1_000_000 + 2_048)] {
        let mut replica = opened(&deletions(higher, 1_000_000));
        assert_eq!(replica.write(NOW, 50, "flag", None, None).unwrap().stamp, stamp);
    }
}

#[test]
fn newcomer_takes_from_an_ended_writer_only_what_cannot_have_been_deleted() {
    // A sole seed opens before it meets the others.
    for mut replica in [Replica::new(&id(0), &[]), opened(&[])] {
        for text in ["5 7 deleted=v", "9000 6 recent=v"] {
            replica.handle_published(NOW, &id(2), text);
        }
        replica.handle_timeout(NOW);
        fetch(&mut replica, deletions(4_090, 100));

        replica.handle_published(NOW, &id(3), "6 4 late=v");
        publish(&mut replica, "7 8 position=v");
        replica.handle_timeout(NOW);
        assert_eq!(replica.view().list(""), [entry("position", Some("v"), 7), entry("recent", Some("v"), 9_000)]);
    }
}

#[test]
fn lone_participant_takes_the_last_writes_of_an_ended_one() {
    let mut replica = opened(&[]);
    replica.handle_published(NOW, &id(2), "5 1 k=v");
    replica.handle_timeout(replica.poll_timeout());
    assert_eq!(replica.entries(), [entry("k", Some("v"), 5)]);
}

#[test]
fn lone_write_is_published_for_people_but_not_for_participants() {
    let (mut writer, mut reader) = (opened(&[]), opened(&[entry("k", Some("theirs"), 1)]));
    let written = writer.write(NOW, 5, "k", Some("v"), None).unwrap();
    let [Output::Publish { text, .. }] = &writer.take_outputs()[..] else { panic!("one output") };
    assert_eq!((&**text, parse_published(text)), ("alone 5 1 k=v", Some(written)));

    publish(&mut reader, text);
    assert_eq!(reader.entries(), [entry("k", Some("theirs"), 1)]);
}

#[test]
fn saved_lone_value_is_set_aside_if_its_deletion_may_have_been_dropped() {
    let saved = [entry("old", Some("v"), 1_700_000_000_000)];
    for (missed, is_merged) in [(2_047, true), (2_048, false)] {
        let mut replica = Replica::new(&id(0), &[]);
        replica.take_saved_for_lone();
        replica.restore(&saved);
        fetch(&mut replica, deletions(missed, saved[0].stamp + 1));
        assert_eq!((replica.view().get("old").is_some(), replica.set_aside().len() == 0), (is_merged, is_merged));
    }
}

#[test]
fn withheld_entries_join_only_an_empty_or_related_map() {
    let saved = [entry("common", None, 1_700_000_000_000), entry("flag", Some("ours"), 9)];
    let theirs = entry("flag", Some("theirs"), 2);
    for (cluster, is_merged) in [(vec![], true), (vec![saved[0].clone(), theirs.clone()], true), (vec![theirs], false)]
    {
        let mut replica = Replica::new(&id(0), &[]);
        replica.restore_if_related(&saved);
        assert_eq!(replica.entries(), []);

        fetch(&mut replica, cluster.clone());
        assert_eq!(replica.entries(), if is_merged { saved.to_vec() } else { cluster });
        assert_eq!(replica.has_refused_saved(), !is_merged);
    }
}

/// Lets `node-0`, `node-1` and so on exchange messages throughout these seconds.
fn converse(replicas: &mut [Replica], seconds: core::ops::Range<u64>) {
    for now in seconds.map(Instant::from_secs) {
        for from in 0..replicas.len() {
            let is_open = replicas[from].is_open();
            for to in (0..replicas.len()).filter(|to| *to != from) {
                replicas[to].insert_participant(&id(from), is_open);
            }
        }
        for from in (0..replicas.len()).cycle().take(60) {
            replicas[from].set_synced(now, true);
            replicas[from].handle_timeout(now);
            for (to, message) in sent(&mut replicas[from]) {
                let to = (0..replicas.len()).find(|number| id(*number) == to).unwrap();
                replicas[to].handle_message(now, &id(from), &message.encode());
            }
        }
    }
}

#[test]
fn held_maps_and_an_empty_one_stay_closed_until_somebody_has_entries() {
    let held = |number| {
        let mut replica = Replica::new(&id(number), &[]);
        replica.set_held(true);
        replica
    };
    let mut replicas = vec![held(0), held(1), Replica::new(&id(2), &[])];
    converse(&mut replicas, 0..60);
    assert!(!replicas.iter().any(Replica::is_open));

    let saved = [entry("flag", Some("on"), 1_700_000_000_000)];
    replicas.push(Replica::new(&id(3), &saved));
    converse(&mut replicas, 60..63);
    assert!(replicas.iter().all(|replica| replica.is_open() && replica.entries() == saved));
}

#[test]
fn empty_open_map_does_not_end_a_hold() {
    let mut replicas = [Replica::new(&id(0), &[]), opened(&[])];
    replicas[0].set_held(true);
    converse(&mut replicas, 0..30);
    assert!(replicas[0].is_held());

    replicas[1].write(Instant::from_secs(30), 1, "flag", Some("on"), None).unwrap();
    converse(&mut replicas, 30..32);
    assert!(replicas[0].is_open());
}

#[test]
fn entries_that_are_restored_late_are_judged_at_once() {
    let stamp = 1_700_000_000_000;
    let saved = [entry("changed", Some("new"), stamp), entry("doubtful", Some("v"), stamp)];
    for (missed, set_aside) in [(2_047, &[][..]), (2_048, &saved[1..])] {
        let mut replica = opened(&[deletions(missed, stamp + 1), vec![entry("changed", Some("old"), 1)]].concat());
        replica.restore(&saved);
        assert_eq!(replica.take_set_aside(), set_aside);
        assert_eq!(replica.view().list(""), saved[..2 - set_aside.len()]);
    }
}

#[test]
fn handover_ends_although_the_one_that_stays_has_more() {
    let mut replicas = [opened(&[entry("ours", Some("v"), 1)]), opened(&[entry("theirs", Some("v"), 1)])];
    [false, true].into_iter().for_each(|is_open| replicas[0].insert_participant(&id(1), is_open));
    replicas[0].take_outputs();
    replicas[0].begin_handover();
    for from in [0, 1].into_iter().cycle().take(12) {
        replicas[from].handle_timeout(NOW);
        // The leaving node never learns of the other entry.
        for (_, message) in sent(&mut replicas[from]).into_iter().filter(|(_, it)| it.kind != Kind::Tell) {
            replicas[1 - from].handle_message(NOW, &id(from), &message.encode());
        }
        assert!(replicas[0].is_handing_over() || replicas[1].view().get("ours").is_some());
    }
    assert!(!replicas[0].is_handing_over() && replicas[0].view().get("theirs").is_none());
}

#[cfg(feature = "serde")]
#[test]
fn entries_can_be_saved_as_json() {
    let entries = [entry("a", Some("x"), 1), entry("b", None, 2)];
    let json = r#"[{"key":"a","value":"x","stamp":1},{"key":"b","value":null,"stamp":2}]"#;
    assert_eq!(serde_json::to_string(&entries).unwrap(), json);
    assert_eq!(serde_json::from_str::<Vec<SharedEntry>>(json).unwrap(), entries);
}
