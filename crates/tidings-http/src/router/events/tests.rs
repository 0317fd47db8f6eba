use tidings_tokio::Address;
use tidings_tokio::core::Instant;
use tidings_tokio::{ValueStatus, VersionedValue};

use super::*;

/// Returns the id of the node that owns the log.
fn own() -> NodeId {
    NodeId::new("one", 7, Address::new("h", 1))
}

fn key_changed(sequence: u64, key: &str, value: &str) -> Event {
    let node = own();
    let new = VersionedValue::new(value, sequence, ValueStatus::Set, Instant::ZERO);
    Event::new(sequence, EventKind::KeyChanged { node, key: key.into(), old: None, new })
}

/// Builds a log with `events` key changes, numbered from 4.
fn log(events: u64, value: &str) -> EventLog {
    let log = EventLog::new(own(), 3);
    (4..4 + events).for_each(|sequence| log.push(&key_changed(sequence, "k", value), 0, false));
    log
}

fn text(frames: &Bytes) -> &str {
    str::from_utf8(frames).unwrap()
}

/// Extracts the sequence numbers from encoded frames.
fn sequences(frames: &Bytes) -> Vec<u64> {
    text(frames).lines().filter_map(|line| line.strip_prefix("id: 7-")?.parse().ok()).collect()
}

#[test]
fn event_log_reads_onward_and_skips_internal_events() {
    let log = log(2, "v");
    log.push(&Event::new(6, EventKind::LeaveFinished { notified: 1, missing: 0 }), 0, false);
    let Read::Frames { frames, sequence } = log.read(4, &Filter::default()) else { panic!("nothing") };
    assert_eq!((sequences(&frames), sequence), (vec![5], 6));
    let expected = "event: key-changed\nid: 7-5\ndata: {\"at_ms\":0,\"generation_id\":7,\"key\":\"k\",\"name\":\"one\",\"previous\":null,\
                    \"status\":\"set\",\"value\":\"v\",\"version\":5}\n\n";
    assert_eq!(text(&frames), expected);
    assert_eq!(log.read(6, &Filter::default()), Read::Nothing);
    // A reader may know a sequence number before its event reaches the log.
    assert_eq!(log.read(7, &Filter::default()), Read::Nothing);
    log.end();
    assert_eq!(log.read(6, &Filter::default()), Read::End);
    assert!(matches!(log.read(5, &Filter::default()), Read::Frames { .. }));
}

#[test]
fn filtered_events_still_advance_the_cursor() {
    let log = log(2, "v");
    let nobody = Filter { member: Some("two".to_string()), key_prefix: None };
    assert_eq!(log.read(3, &nobody), Read::Frames { frames: Bytes::new(), sequence: 5 });
    let no_key = Filter { member: None, key_prefix: Some("kk".to_string()) };
    assert_eq!(log.read(3, &no_key), Read::Frames { frames: Bytes::new(), sequence: 5 });
}

#[test]
fn event_log_is_bounded_by_count_and_bytes() {
    let many = log(MAX_EVENTS as u64 + 1, "v");
    assert_eq!(many.lock().entries.len(), MAX_EVENTS);
    assert_eq!(many.read(3, &Filter::default()), Read::Lagged { missed: 1, sequence: 4 });

    let long = log(300, &"x".repeat(65_000));
    let ring = long.lock();
    assert!(ring.bytes <= MAX_BYTES && ring.bytes > MAX_BYTES - 66_000, "{}", ring.bytes);
    assert_eq!(ring.bytes, ring.entries.iter().map(|entry| entry.frame.len()).sum::<usize>());
    assert_eq!(ring.entries.front().unwrap().sequence, ring.floor + 1);
}

#[test]
fn event_log_reads_in_chunks_and_shares_long_frames() {
    let short = log(1_000, &"x".repeat(100));
    let (mut after, mut read) = (3, Vec::new());
    while let Read::Frames { frames, sequence } = short.read(after, &Filter::default()) {
        assert!(frames.len() <= CHUNK_BYTES);
        read.extend(sequences(&frames));
        after = sequence;
    }
    assert_eq!(read, (4..1_004).collect::<Vec<_>>());

    let long = log(2, &"x".repeat(60_000));
    let Read::Frames { frames, sequence } = long.read(3, &Filter::default()) else { panic!("nothing") };
    assert_eq!((sequences(&frames), sequence), (vec![4], 4));
    assert_eq!(frames.as_ptr(), long.lock().entries[0].frame.as_ptr(), "a long frame is shared, not copied");
}

#[test]
fn upstream_event_loss_is_reported_to_every_reader() {
    let log = log(2, "v");
    log.lose_all_before(10);
    log.push(&key_changed(10, "k", "v"), 0, false);
    assert_eq!(log.read(3, &Filter::default()), Read::Lagged { missed: 6, sequence: 9 });
    assert_eq!(log.read(5, &Filter::default()), Read::Lagged { missed: 4, sequence: 9 });
    let Read::Frames { frames, sequence } = log.read(9, &Filter::default()) else { panic!("nothing") };
    assert_eq!((sequences(&frames), sequence), (vec![10], 10));
}

#[test]
fn resume_id_outside_this_run_counts_as_lost() {
    let log = log(2, "v");
    assert_eq!(log.start(None, 6), Some(Start::After(6)));
    assert_eq!(log.start(Some("7-4"), 6), Some(Start::After(4)));
    assert_eq!(log.start(Some("6"), 6), Some(Start::After(6)));
    for foreign in ["8-4", "7-7", "7"] {
        assert_eq!(log.start(Some(foreign), 6), Some(Start::Lost(6)), "{foreign}");
    }
    for bad in ["", "-", "7-", "-4", "7-4-1", "+4", " 4", "x", "18446744073709551616"] {
        assert_eq!(log.start(Some(bad), 6), None, "{bad:?}");
    }
}

#[test]
fn values_cannot_inject_lines_into_the_event_stream() {
    let log = EventLog::new(own(), 0);
    log.push(&key_changed(1, "k\n\nevent: fake", "v\r\ndata: fake\u{2028}"), 0, false);
    let Read::Frames { frames, .. } = log.read(0, &Filter::default()) else { panic!("nothing") };
    assert_eq!(text(&frames).lines().count(), 4, "{frames:?}");
    assert!(!text(&frames).contains('\r'));
}

#[test]
fn filtered_stream_sleeps_through_other_keys_without_lagging() {
    let log = EventLog::new(own(), 0);
    let filter = Filter { member: None, key_prefix: Some("web".to_string()) };
    let mut news = log.news(filter.clone());

    let (mut after, mut wakes) = (0, 0);
    for number in 1..=5_000 {
        log.push(&key_changed(number, "load", "1"), 0, false);
        if news.borrow_and_update().has_changed() {
            let Read::Frames { sequence, .. } = log.read(after, &filter) else { panic!("lagged at {number}") };
            after = sequence;
            wakes += 1;
        }
    }
    assert!((1..50).contains(&wakes), "{wakes}");

    log.push(&key_changed(5_001, "web", "1"), 0, false);
    assert!(news.has_changed().unwrap());
}

#[test]
fn stream_of_past_events_starts_at_its_time_or_reports_a_gap() {
    let seconds = Duration::from_secs;
    let log = log(3, "v");
    for (entry, age) in log.lock().entries.iter_mut().zip([300, 200, 100]) {
        entry.at -= seconds(age);
    }
    let starts = [50, 150, 250, u64::MAX].map(|time| log.start_within(seconds(time)));
    assert_eq!(starts, [6, 5, 4, 3].map(Start::After));

    // The oldest event falls out of the ring.
    (7..5 + MAX_EVENTS as u64).for_each(|sequence| log.push(&key_changed(sequence, "k", "v"), 0, false));
    assert_eq!([250, 350].map(|time| log.start_within(seconds(time))), [Start::After(4), Start::Lost(4)]);
}
