//! One owner's key-values as a replica meets them: in order, out of order, with holes, after a collection.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;

use super::*;
use crate::config::limits::Limits;
use crate::state::{Claim, ENTRY_OVERHEAD, KeyValueUpdate};
use crate::testing::{deleted, fading, secs, set};

mod model;

const HOUR: Duration = Duration::from_secs(3600);

/// A replica, and what its user was told.
#[derive(Default)]
struct Replica {
    state: NodeState,
    limits: Limits,
    changes: Vec<KeyChange>,
}

impl Replica {
    /// A replica that has heard `key_values` from the owner, up to `max_version`.
    fn with(key_values: &[KeyValueUpdate], max_version: u64) -> Replica {
        let mut replica = Replica::default();
        replica.apply(whole(0, max_version), key_values);
        replica.changes.clear();
        replica
    }

    fn apply(&mut self, claim: Claim, key_values: &[KeyValueUpdate]) -> Applied {
        let applied = self.state.apply(secs(1), claim, key_values, &self.limits, &mut self.changes);
        self.state.check().unwrap();
        applied
    }

    fn follow_gc(&mut self, last_gc: u64) {
        self.state.follow_gc(secs(1), last_gc, &mut self.changes);
        self.state.check().unwrap();
    }

    /// What can be read, as `key=value@version`.
    fn reads(&self) -> String {
        reads(&self.state)
    }

    /// What deltas would hold, as `key@version`.
    fn sends(&self) -> String {
        let entries = self.state.news(0, u64::MAX);
        entries.map(|entry| format!("{}@{}", entry.key, entry.value.version)).collect::<Vec<_>>().join(" ")
    }

    /// What the user was told since the last call, as `key=value`, or `-key` for a deletion.
    fn told(&mut self) -> Vec<String> {
        let text = |change: KeyChange| match change.new.is_readable() {
            true => format!("{}={}", change.key, change.new.value),
            false => format!("-{}", change.key),
        };
        self.changes.drain(..).map(text).collect()
    }

    fn versions(&self) -> (u64, u64) {
        (self.state.last_gc_version, self.state.max_version)
    }
}

fn reads(state: &NodeState) -> String {
    let texts: Vec<String> = state.iter().map(|(key, v)| format!("{key}={}@{}", v.value, v.version)).collect();
    texts.join(" ")
}

/// The word of the owner, or of one of us, with no tombstones collected.
fn whole(from: u64, complete_to: u64) -> Claim {
    Claim { from, complete_to: Some(complete_to), as_of: complete_to, last_gc: 0, marks_truncation: true }
}

fn collected(from: u64, complete_to: u64, last_gc: u64) -> Claim {
    Claim { last_gc, as_of: complete_to.max(last_gc), ..whole(from, complete_to) }
}

/// The word of an unmarked owner: it says where it ends, but not that it was cut short.
fn unmarked_owner(from: u64, last_sent: u64, last_gc: u64) -> Claim {
    Claim { marks_truncation: false, ..collected(from, last_sent, last_gc) }
}

/// The word of an unmarked relay: key-values, and no promise at all.
const RELAY: Claim = Claim { from: 0, complete_to: None, as_of: 1_000, last_gc: 0, marks_truncation: false };

fn write(state: &mut NodeState, now: Instant, key: &str, value: &str, status: ValueStatus) -> u64 {
    state.write(now, Arc::from(key), Arc::from(value), status, &mut Vec::new())
}

#[test]
fn each_write_and_deletion_takes_the_next_version() {
    let mut owner = NodeState::default();
    assert_eq!(write(&mut owner, secs(1), "a", "1", ValueStatus::Set), 1);
    assert_eq!(write(&mut owner, secs(1), "b", "2", ValueStatus::Set), 2);
    assert_eq!(write(&mut owner, secs(2), "a", "", ValueStatus::Deleted), 3);
    assert_eq!(reads(&owner), "b=2@2");
    assert_eq!(owner.get("a"), None);
    assert_eq!(owner.get_versioned("a").unwrap().version, 3);
    assert_eq!((owner.len(), owner.entries(), owner.max_version()), (1, 2, 3));
    assert_eq!(owner.bytes(), 3 + 2 * ENTRY_OVERHEAD);
    owner.check().unwrap();
}

#[test]
fn prefix_scan_is_ordered_and_hides_reserved_keys() {
    let mut state = NodeState::default();
    for key in ["b/2", "a", "b/1", "b0", "tidings.left", "c"] {
        write(&mut state, secs(1), key, "v", ValueStatus::Set);
    }
    write(&mut state, secs(1), "b/2", "", ValueStatus::Deleted);
    let keys = |prefix| state.iter_prefix(prefix).map(|(key, _)| key.to_string()).collect::<Vec<_>>();
    assert_eq!(keys("b"), ["b/1", "b0"]);
    assert_eq!(keys(""), ["a", "b/1", "b0", "c"]);
    assert_eq!(keys("tidings."), ["tidings.left"]);
    assert_eq!(keys("d"), [""; 0]);
    assert_eq!(state.len(), 4);
}

#[test]
fn ordered_deltas_build_the_replica_and_are_idempotent() {
    let mut replica = Replica::default();
    let first = [set("a", "1", 1), set("b", "2", 2)];
    assert_eq!(replica.apply(whole(0, 2), &first).taken, 2);
    assert_eq!(replica.apply(whole(2, 4), &[set("a", "3", 3), deleted("b", 4)]).taken, 2);
    assert_eq!(replica.told(), ["a=1", "b=2", "a=3", "-b"]);
    assert_eq!(replica.apply(whole(0, 2), &first), Applied::default());
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=3@3", (0, 4)));
    assert_eq!(replica.told(), [""; 0]);
}

#[test]
fn delta_after_a_version_gap_is_ignored() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    let applied = replica.apply(whole(2, 3), &[set("c", "3", 3)]);
    assert_eq!(applied, Applied { ignored: true, ..Applied::default() });
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1", (0, 1)));
}

#[test]
fn truncated_delta_advances_the_replica_to_its_end() {
    let mut replica = Replica::default();
    replica.apply(Claim { as_of: 9, ..whole(0, 2) }, &[set("a", "1", 2)]);
    assert_eq!(replica.versions(), (0, 2));
    replica.apply(whole(2, 9), &[set("b", "2", 9)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@2 b=2@9", (0, 9)));
}

#[test]
fn empty_delta_advances_version_and_clears_keys_on_reset() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    replica.apply(whole(1, 7), &[]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1", (0, 7)));
    let applied = replica.apply(collected(0, 9, 9), &[]);
    assert!(applied.reset);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("", (9, 9)));
    assert_eq!(replica.told(), ["-a"]);
}

#[test]
fn an_older_value_does_not_undo_a_deletion() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    replica.apply(whole(1, 2), &[deleted("a", 2)]);
    replica.apply(whole(0, 2), &[set("a", "1", 1)]);
    replica.apply(RELAY, &[set("a", "1", 1)]);
    assert_eq!((replica.reads().as_str(), replica.told()), ("", vec!["-a".to_string()]));
}

#[test]
fn tombstone_collection_keeps_older_live_keys() {
    let mut replica = Replica::with(&[set("a", "1", 1), deleted("b", 2), fading("c", "3", 3), deleted("d", 4)], 4);
    replica.follow_gc(3);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1", (3, 4)));
    assert_eq!(replica.told(), ["-c"], "its owner has deleted it");
    assert!(replica.state.get_versioned("d").is_some(), "not collected yet");
    replica.follow_gc(2);
    assert_eq!(replica.versions(), (3, 4), "never back");
    replica.follow_gc(5);
    assert_eq!(replica.versions(), (3, 4), "this copy has not seen all tombstones up to 5");
}

#[test]
fn fading_value_outlasts_a_collection_until_the_copy_has_caught_up() {
    let mut replica = Replica::with(&[fading("a", "1", 1), fading("b", "2", 2), deleted("c", 3)], 3);
    replica.apply(Claim { as_of: 5, ..collected(3, 4, 3) }, &[set("d", "4", 4)]);
    assert_eq!((replica.told(), replica.versions()), (vec!["d=4".to_string()], (0, 4)));

    replica.apply(collected(4, 5, 3), &[fading("a", "1", 5)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@5 d=4@4", (3, 5)));
    assert_eq!(replica.told(), ["-b"], "its owner has not renewed it");
}

#[test]
fn fading_value_outlasts_a_reset_until_the_copy_has_caught_up() {
    let mut replica = Replica::with(&[fading("a", "1", 1), fading("b", "2", 2)], 2);
    assert!(replica.apply(Claim { as_of: 12, ..collected(0, 10, 9) }, &[set("c", "3", 10)]).reset);
    assert_eq!(replica.told(), ["c=3"]);
    assert_eq!((replica.reads().as_str(), replica.sends().as_str()), ("a=1@1 b=2@2 c=3@10", "c@10"));

    replica.apply(collected(10, 12, 9), &[fading("a", "1", 12)]);
    assert_eq!(replica.reads(), "a=1@12 c=3@10");
    assert_eq!(replica.told(), ["-b"], "its owner has not renewed it");
}

#[test]
fn fading_value_expires_on_time_during_a_reset() {
    let mut replica = Replica::with(&[fading("a", "1", 1)], 1);
    replica.apply(Claim { as_of: 12, ..collected(0, 10, 9) }, &[]);
    replica.state.expire(secs(1) + HOUR, HOUR, &mut replica.changes);
    replica.state.check().unwrap();
    assert_eq!((replica.told(), replica.state.entries()), (vec!["-a".to_string()], 0));
}

#[test]
fn collected_tombstones_make_room_for_the_rest_of_their_delta() {
    let mut replica = Replica::with(&[fading("a", "1", 1), deleted("b", 2)], 2);
    replica.limits.max_keys_per_node = 2;
    let applied = replica.apply(collected(2, 4, 2), &[fading("a", "1", 3), set("c", "4", 4)]);
    assert_eq!((applied.over_limit, replica.versions()), (0, (2, 4)));
    assert_eq!(replica.told(), ["c=4"]);
}

#[test]
fn complete_reset_keeps_only_the_listed_keys() {
    let mut replica = Replica::with(&[set("a", "1", 1), set("b", "2", 2), deleted("c", 3)], 3);
    let applied = replica.apply(collected(0, 12, 10), &[set("b", "2", 2), set("d", "4", 12)]);
    assert!(applied.reset);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("b=2@2 d=4@12", (10, 12)));
    assert_eq!(replica.told(), ["d=4", "-a"], "b is as it was, and c was deleted before");
}

#[test]
fn truncated_reset_applies_only_up_to_its_end() {
    let mut replica = Replica::with(&[set("a", "1", 1), set("b", "2", 2), set("c", "3", 3)], 3);
    let cut = Claim { as_of: 20, ..collected(0, 2, 10) };
    replica.apply(cut, &[set("b", "2", 2)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1 b=2@2 c=3@3", (10, 2)));
    assert!(replica.told().is_empty(), "a may have been overwritten, and of c nothing was said yet");
    replica.apply(collected(2, 20, 10), &[set("a", "5", 20)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=5@20 b=2@2", (10, 20)));
    assert_eq!(replica.told(), ["a=5", "-c"]);
}

#[test]
fn reset_from_an_older_replica_revives_no_deleted_key() {
    let mut replica = Replica::with(&[set("a", "1", 1), set("b", "2", 2)], 2);
    let newer = |claim| Claim { as_of: 64, ..claim };
    assert!(replica.apply(newer(collected(0, 32, 23)), &[set("c", "3", 30)]).reset);
    assert_eq!(replica.sends(), "c@30", "at 64 the owner had them no more, or anew");

    let older = |claim| Claim { as_of: 50, ..claim };
    assert!(!replica.apply(older(collected(0, 1, 34)), &[set("a", "1", 1)]).reset);
    assert_eq!((replica.sends().as_str(), replica.versions()), ("c@30", (34, 32)));
    replica.apply(older(collected(32, 40, 34)), &[set("d", "4", 40)]);
    assert_eq!((replica.sends().as_str(), replica.versions()), ("c@30 d@40", (34, 40)));

    // d is as of 50, so that what was deleted since and collected up to 55 is not known; but of what there was up to 40,
    // what is missing is gone.
    let between = |claim| Claim { as_of: 60, ..claim };
    assert!(replica.apply(between(collected(0, 30, 55)), &[set("a", "1", 1), set("c", "3", 30)]).reset);
    assert_eq!((replica.sends().as_str(), replica.versions()), ("c@30 d@40", (55, 30)));

    replica.apply(collected(30, 60, 55), &[set("d", "4", 40)]);
    assert_eq!(replica.told(), ["c=3", "d=4"], "this sender is older than the one that lacked a and b");
    replica.apply(collected(60, 64, 55), &[set("b", "5", 64)]);
    assert_eq!(replica.told(), ["b=5", "-a"]);
}

#[test]
fn reset_does_not_revive_an_overwritten_value() {
    let mut replica = Replica::with(&[set("a", "1", 1), set("b", "2", 4)], 4);
    // At 29 the owner had b anew, beyond the end of this delta.
    replica.apply(Claim { as_of: 29, ..whole(4, 16) }, &[set("c", "3", 16)]);
    replica.apply(Claim { as_of: 29, ..collected(0, 16, 20) }, &[set("a", "1", 1), set("c", "3", 16)]);
    assert_eq!(replica.told(), ["c=3"]);
    // A reset ends after one key, and what goes on from there is a copy as of 28, where b had its first value still.
    replica.apply(Claim { as_of: 30, ..collected(0, 1, 30) }, &[set("a", "1", 1)]);
    replica.apply(Claim { as_of: 30, ..collected(1, 4, 28) }, &[set("b", "2", 4)]);
    assert_eq!((replica.sends().as_str(), replica.versions()), ("a@1 c@16", (30, 4)));
    assert!(replica.told().is_empty());
}

#[test]
fn partial_reset_continues_only_from_newer_replicas() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    replica.apply(Claim { as_of: 20, ..collected(0, 2, 10) }, &[set("b", "2", 2)]);
    // Complete up to 9, and so without what was deleted at 10.
    assert!(replica.apply(collected(2, 9, 0), &[set("d", "4", 4)]).ignored);
    // Has not collected so far as the copy, but knows all up to 15, the tombstones from 6 on among it.
    let applied = replica.apply(collected(2, 15, 5), &[deleted("d", 10), set("e", "5", 15)]);
    assert!(!applied.ignored && !applied.reset);
    assert_eq!((replica.sends().as_str(), replica.versions()), ("b@2 e@15", (10, 15)));
    assert_eq!(replica.state.get_versioned("d"), None, "collected already");
}

#[test]
fn replica_that_saw_all_tombstones_is_not_reset() {
    let mut replica = Replica::with(&[set("a", "1", 1), deleted("b", 8)], 8);
    let applied = replica.apply(collected(0, 9, 8), &[set("a", "1", 1), set("c", "3", 9)]);
    assert!(!applied.reset && !applied.ignored);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1 c=3@9", (8, 9)));
    assert_eq!(replica.told(), ["c=3"]);
}

#[test]
fn delta_past_unseen_tombstones_is_ignored_without_a_reset() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    assert!(replica.apply(collected(1, 9, 5), &[set("c", "3", 9)]).ignored);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1", (0, 1)));
}

#[test]
fn reset_by_an_unmarked_owner_deletes_unlisted_keys() {
    let mut replica = Replica::with(&[set("a", "1", 1), set("b", "2", 2), set("c", "3", 3)], 3);
    // It may have been cut short after b, and does not say so; c comes again if it is still there.
    let applied = replica.apply(unmarked_owner(0, 2, 10), &[set("b", "2", 2)]);
    assert!(applied.reset);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("b=2@2", (10, 2)));
    assert_eq!(replica.told(), ["-a", "-c"]);
    replica.apply(unmarked_owner(2, 3, 10), &[set("c", "3", 3)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("b=2@2 c=3@3", (10, 3)));
}

#[test]
fn older_replica_cannot_revive_a_collected_expiring_value() {
    // The owner had "a" fade at 4 and collected it with the tombstone at 10. A reset, cut short, says so.
    let mut replica = Replica::default();
    replica.apply(Claim { as_of: 20, ..collected(0, 2, 10) }, &[set("b", "2", 2)]);
    // This sender has collected only up to 3, and still holds it.
    replica.apply(collected(2, 15, 3), &[fading("a", "1", 4), deleted("d", 10), set("e", "5", 15)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("b=2@2 e=5@15", (10, 15)));
    assert_eq!(replica.told(), ["b=2", "e=5"]);
}

#[test]
fn reset_drops_expiring_values_up_to_the_gc_version_once_no_renewal_can_follow() {
    let listed = [set("b", "2", 2)];
    for last in [collected(2, 20, 10), unmarked_owner(0, 2, 10)] {
        let mut replica = Replica::with(&[set("b", "2", 2), fading("a", "1", 4)], 4);
        if last.marks_truncation {
            replica.apply(Claim { as_of: 20, ..collected(0, 2, 10) }, &listed);
            assert_eq!(replica.reads(), "a=1@4 b=2@2");
        }
        replica.apply(last, if last.from == 0 { &listed } else { &[] });
        assert_eq!((replica.reads().as_str(), replica.told()), ("b=2@2", vec!["-a".to_string()]));
    }
}

#[test]
fn relay_with_gaps_adds_keys_without_advancing_the_version() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    let applied = replica.apply(RELAY, &[set("b", "2", 50), deleted("c", 60)]);
    assert_eq!((applied.taken, applied.ignored), (2, false));
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1 b=2@50", (0, 1)));
    replica.apply(RELAY, &[set("c", "3", 55)]);
    assert_eq!(replica.state.get("c"), None, "deleted later");
    // The owner fills the hole; what it no longer lists is gone, what it lists stays, what is beyond is not decided.
    replica.apply(whole(1, 52), &[set("d", "4", 2)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1 d=4@2", (0, 52)));
    assert_eq!(replica.told(), ["b=2", "d=4", "-b"]);
    assert_eq!(replica.state.get_versioned("c").unwrap().version, 60);
}

#[test]
fn relay_that_has_not_caught_up_causes_no_deletion_and_hides_none() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    replica.apply(Claim { complete_to: None, ..whole(2, 4) }, &[set("kept", "1", 3), set("gone", "1", 4)]);
    replica.told();

    // The relay has one piece of a transfer, and claims no more than that.
    replica.apply(whole(1, 5), &[set("b", "1", 2), set("c", "1", 5)]);
    assert_eq!(replica.told(), ["b=1", "c=1"]);
    assert_eq!(replica.sends(), "a@1 b@2 c@5");

    replica.apply(whole(5, 7), &[set("kept", "2", 6), deleted("gone", 7)]);
    assert_eq!(replica.told(), ["kept=2", "-gone"]);
}

#[test]
fn key_that_is_overwritten_again_during_a_reset_is_not_deleted() {
    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    replica.apply(Claim { as_of: 20, ..collected(0, 15, 10) }, &[set("b", "1", 15)]);
    replica.apply(Claim { as_of: 22, ..collected(15, 21, 10) }, &[set("c", "1", 21)]);
    replica.apply(collected(21, 22, 10), &[set("a", "3", 22)]);
    assert_eq!(replica.told(), ["b=1", "c=1", "a=3"]);
}

#[test]
fn superseded_values_do_not_hold_up_a_reset_at_a_limit() {
    let mut replica = Replica::with(&[set("a", "1", 1), set("b", "1", 2)], 2);
    replica.limits.max_keys_per_node = 2;
    replica.apply(Claim { as_of: 12, ..collected(0, 11, 10) }, &[set("c", "1", 11)]);
    replica.apply(collected(11, 12, 10), &[set("d", "1", 12)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("c=1@11 d=1@12", (10, 12)));
}

#[test]
fn superseded_value_expires_without_a_tombstone() {
    let mut replica = Replica::default();
    replica.apply(Claim { complete_to: None, ..whole(1, 2) }, &[fading("a", "1", 2)]);
    replica.apply(Claim { as_of: 4, ..whole(0, 3) }, &[set("b", "1", 3)]);
    replica.state.expire(secs(1) + HOUR, HOUR, &mut replica.changes);
    assert_eq!(replica.told(), ["a=1", "b=1", "-a"]);
    assert_eq!(replica.sends(), "b@3");
}

#[test]
fn relay_with_gaps_cannot_revive_collected_keys() {
    let mut replica = Replica::with(&[deleted("a", 9)], 9);
    replica.follow_gc(9);
    assert_eq!(replica.state.entries(), 0);
    replica.apply(RELAY, &[set("a", "1", 5)]);
    assert_eq!(replica.state.entries(), 0);

    // Likewise in the midst of a reset, when the prefix is below the deletion.
    let mut replica = Replica::default();
    replica.apply(Claim { as_of: 20, ..collected(0, 2, 10) }, &[set("b", "2", 2)]);
    replica.apply(RELAY, &[set("a", "1", 5), set("c", "3", 11)]);
    assert_eq!(replica.reads(), "b=2@2 c=3@11");
}

#[test]
fn relay_with_gaps_causes_no_reset_or_collection() {
    let mut replica = Replica::with(&[set("a", "1", 1), deleted("b", 2)], 2);
    let applied = replica.apply(Claim { last_gc: 90, ..RELAY }, &[set("c", "3", 95)]);
    assert!(!applied.reset);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=1@1 c=3@95", (0, 2)));
}

#[test]
fn later_key_wins_when_two_share_a_version() {
    let mut replica = Replica::default();
    replica.apply(RELAY, &[set("a", "1", 5)]);
    replica.apply(RELAY, &[set("b", "2", 5)]);
    assert_eq!((replica.reads().as_str(), replica.told()), ("b=2@5", vec!["a=1".into(), "-a".into(), "b=2".into()]));
}

#[test]
fn expiring_value_is_readable_during_its_grace_period() {
    let mut owner = NodeState::default();
    write(&mut owner, secs(0), "a", "1", ValueStatus::DeleteAfterTtl);
    write(&mut owner, secs(60), "b", "2", ValueStatus::Set);
    let mut changes = Vec::new();
    assert!(!owner.has_expired(secs(3599), HOUR));
    owner.expire(secs(3599), HOUR, &mut changes);
    assert_eq!(owner.collectable(secs(3599), HOUR), None);
    assert_eq!((owner.get("a"), changes.len()), (Some("1"), 0));

    assert!(owner.has_expired(secs(3600), HOUR));
    owner.expire(secs(3600), HOUR, &mut changes);
    assert_eq!(owner.collectable(secs(3600), HOUR), Some(1));
    assert_eq!((owner.get("a"), owner.get("b"), changes.len()), (None, Some("2"), 1));
    assert_eq!(changes[0].new.status, ValueStatus::Deleted);
    assert_eq!(owner.get_versioned("a").unwrap().version, 1, "a replica expires the same version by itself");
    assert!(!owner.has_expired(secs(9999), HOUR), "nothing more to do");
    owner.check().unwrap();
}

#[test]
fn collection_stops_at_the_first_unexpired_tombstone() {
    let mut owner = NodeState::default();
    write(&mut owner, secs(0), "a", "", ValueStatus::Deleted);
    write(&mut owner, secs(900), "b", "", ValueStatus::Deleted);
    write(&mut owner, secs(0), "c", "", ValueStatus::Deleted);
    owner.expire(secs(3600), HOUR, &mut Vec::new());
    assert_eq!(owner.collectable(secs(3600), HOUR), Some(1), "c has to wait for b");
    assert!(!owner.has_expired(secs(4499), HOUR));
    assert!(owner.has_expired(secs(4500), HOUR));
    owner.expire(secs(4500), HOUR, &mut Vec::new());
    assert_eq!(owner.collectable(secs(4500), HOUR), Some(3));
}

#[test]
fn republished_key_causes_no_visible_change() {
    let mut owner = NodeState::default();
    write(&mut owner, secs(0), "a", "1", ValueStatus::Set);
    write(&mut owner, secs(0), "b", "", ValueStatus::Deleted);
    write(&mut owner, secs(0), "c", "3", ValueStatus::DeleteAfterTtl);
    write(&mut owner, secs(0), "d", "4", ValueStatus::Set);
    assert_eq!(owner.assign_new_versions(3), 2);
    assert_eq!(reads(&owner), "a=1@5 c=3@6 d=4@4");
    assert_eq!(owner.get_versioned("c").unwrap().status, ValueStatus::DeleteAfterTtl);
    assert_eq!((owner.get_versioned("b").unwrap().version, owner.max_version()), (2, 6));
    owner.check().unwrap();

    let mut replica = Replica::with(&[set("a", "1", 1)], 1);
    replica.apply(whole(1, 5), &[set("a", "1", 5)]);
    assert_eq!((replica.reads().as_str(), replica.told()), ("a=1@5", vec![]));
}

#[test]
fn owner_skipping_past_a_version_resets_every_replica() {
    let mut owner = NodeState::default();
    write(&mut owner, secs(0), "a", "new", ValueStatus::Set);
    write(&mut owner, secs(0), "gone", "", ValueStatus::Deleted);
    owner.move_past(500);
    assert_eq!(reads(&owner), "a=new@502");
    assert_eq!((owner.last_gc_version(), owner.max_version(), owner.entries()), (501, 502, 1));
    owner.check().unwrap();

    // A replica that holds an earlier run up to there.
    let mut replica = Replica::with(&[set("a", "old", 300), set("stale", "x", 500)], 500);
    let applied = replica.apply(collected(0, 502, 501), &[set("a", "new", 502)]);
    assert!(applied.reset);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=new@502", (501, 502)));
    assert_eq!(replica.told(), ["a=new", "-stale"], "a was not deleted in between");

    // One that held the same value has nothing to tell of it.
    let mut replica = Replica::with(&[set("a", "new", 1)], 1);
    replica.apply(collected(0, 502, 501), &[set("a", "new", 502)]);
    assert_eq!((replica.reads().as_str(), replica.told()), ("a=new@502", vec![]));
}

#[test]
fn replica_stops_advancing_at_the_key_limit() {
    let mut replica = Replica::default();
    replica.limits.max_keys_per_node = 2;
    replica.apply(whole(0, 2), &[set("a", "1", 1), set("b", "2", 2)]);
    let applied = replica.apply(whole(2, 5), &[set("c", "3", 3), set("a", "4", 4), set("d", "5", 5)]);
    assert_eq!((applied.over_limit, applied.taken), (2, 1));
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=4@4 b=2@2", (0, 2)));
    // When the owner has collected a key there is room, and what did not fit comes again.
    replica.apply(collected(0, 8, 7), &[set("c", "3", 3), set("a", "4", 4)]);
    assert_eq!((replica.reads().as_str(), replica.versions()), ("a=4@4 c=3@3", (7, 8)));
}

#[test]
fn replica_refuses_keys_past_the_byte_limit() {
    let mut replica = Replica::default();
    replica.limits.max_state_bytes_per_node = 10 + 2 * ENTRY_OVERHEAD;
    replica.apply(whole(0, 2), &[set("a", "1234", 1), set("b", "1234", 2)]);
    assert_eq!((replica.state.bytes(), replica.versions()), (10 + 2 * ENTRY_OVERHEAD, (0, 2)));
    assert_eq!(replica.apply(whole(2, 3), &[set("a", "12345", 3)]).over_limit, 1);
    assert_eq!(replica.apply(whole(2, 3), &[set("c", "", 3)]).over_limit, 1);
    assert_eq!(replica.versions(), (0, 2));
    replica.limits.max_state_bytes_per_node = 10 + 3 * ENTRY_OVERHEAD;
    assert_eq!(replica.apply(whole(2, 4), &[set("a", "123", 3), set("c", "", 4)]).over_limit, 0);
    assert_eq!((replica.state.bytes(), replica.versions()), (10 + 3 * ENTRY_OVERHEAD, (0, 4)));
}

#[test]
fn version_range_is_read_in_version_order() {
    let replica = Replica::with(&[set("z", "1", 1), set("m", "2", 2), set("a", "3", 3)], 3);
    let keys = |from, up_to| replica.state.news(from, up_to).map(|entry| &*entry.key).collect::<Vec<_>>();
    assert_eq!(keys(0, u64::MAX), ["z", "m", "a"]);
    assert_eq!(keys(1, 2), ["m"]);
    assert_eq!(keys(2, 2), [""; 0]);
    assert_eq!(keys(9, 2), [""; 0]);
}

#[test]
fn full_replica_still_accepts_a_farewell() {
    let mut replica = Replica::default();
    replica.limits.max_keys_per_node = 1;
    replica.apply(whole(0, 2), &[set("a", "1", 1), set(LEFT_KEY, "1", 2)]);
    assert_eq!((replica.state.get(LEFT_KEY), replica.versions()), (Some("1"), (0, 2)));
}

#[test]
fn oversized_farewell_cannot_bypass_the_state_limit() {
    for (len, is_taken) in [(MAX_FAREWELL_BYTES, true), (MAX_FAREWELL_BYTES + 1, false), (6 << 20, false)] {
        let mut replica = Replica::default();
        replica.limits.max_state_bytes_per_node = 100 + ENTRY_OVERHEAD;
        replica.apply(whole(0, 2), &[set("a", "1", 1), set(LEFT_KEY, &"v".repeat(len), 2)]);
        assert_eq!(replica.state.get(LEFT_KEY).is_some(), is_taken, "{len} bytes");
        assert!(replica.state.bytes() <= 100 + LEFT_KEY.len() + MAX_FAREWELL_BYTES + 2 * ENTRY_OVERHEAD);
        // What is left out is not told as if it were held.
        assert_eq!(replica.state.max_version(), 1 + u64::from(is_taken));
    }
}
