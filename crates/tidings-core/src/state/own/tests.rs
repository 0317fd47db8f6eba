//! A node's own keys: how long they live, and what cannot be set.

use alloc::vec;
use core::fmt::Write as _;

use super::*;
use crate::testing::secs;

const GRACE: Duration = Duration::from_secs(3600);

/// The own state, and what the user was told of it.
#[derive(Default)]
struct Own {
    own: OwnState,
    limits: Limits,
    changes: Vec<KeyChange>,
}

impl Own {
    fn set(&mut self, now: u64, key: &str, value: &str, lifetime: Lifetime) -> u64 {
        let version = self.own.set(secs(now), key, value, lifetime, &mut self.changes);
        self.own.state().check().unwrap();
        version
    }

    fn delete(&mut self, now: u64, key: &str) -> Option<u64> {
        self.own.delete(secs(now), key, &mut self.changes)
    }

    /// What a round does.
    fn pass_to(&mut self, now: u64) -> bool {
        self.own.expire_lifetimes(secs(now), &mut self.changes);
        let collected = self.own.collect(secs(now), GRACE, &mut self.changes);
        self.own.state().check().unwrap();
        collected
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.own.state().get(key)
    }

    /// The changes since the last call: `key=value` or `-key`.
    fn told(&mut self) -> String {
        let mut text = String::new();
        for KeyChange { key, new, .. } in self.changes.drain(..) {
            match new.is_readable() {
                true => write!(text, "{key}={} ", new.value).unwrap(),
                false => write!(text, "-{key} ").unwrap(),
            }
        }
        text.trim_end().into()
    }

    fn check_set(&self, key: &str, value: &str, lifetime: Lifetime, packet_bytes: usize) -> Result<(), SetError> {
        check_key(key)?;
        self.own.check_limits(Write::new(key, value), lifetime, packet_bytes, 1_000, &self.limits)
    }

    fn error(&self, key: &str, value: &str) -> String {
        self.check_set(key, value, Lifetime::Forever, 10).unwrap_err().to_string()
    }
}

fn for_secs(secs: u64) -> Lifetime {
    Lifetime::For(Duration::from_secs(secs))
}

#[test]
fn permanent_key_stays_and_identical_rewrite_takes_no_version() {
    let mut own = Own::default();
    assert_eq!(own.set(0, "a", "1", Lifetime::Forever), 1);
    assert_eq!(own.set(1, "a", "1", Lifetime::Forever), 1);
    assert_eq!(own.set(2, "a", "2", Lifetime::Forever), 2);
    own.pass_to(1_000_000);
    assert_eq!((own.get("a"), own.own.next_deadline()), (Some("2"), None));
    assert_eq!(own.told(), "a=1 a=2");
}

#[test]
fn key_with_lifetime_is_plain_until_its_owner_deletes_it() {
    let mut own = Own::default();
    own.set(0, "a", "1", for_secs(60));
    own.set(0, "b", "2", for_secs(30));
    assert_eq!(own.own.state().get_versioned("a").unwrap().status, ValueStatus::Set);
    assert_eq!(own.own.next_deadline(), Some(secs(30)));
    own.pass_to(29);
    assert_eq!(own.get("b"), Some("2"));
    own.pass_to(30);
    assert_eq!((own.get("a"), own.get("b"), own.own.next_deadline()), (Some("1"), None, Some(secs(60))));
    assert_eq!(own.own.state().get_versioned("b").unwrap().version, 3, "a tombstone, which peers see");
    own.pass_to(60);
    assert_eq!((own.own.next_deadline(), own.told().as_str()), (None, "a=1 b=2 -b -a"));
}

#[test]
fn identical_rewrite_renews_lifetime_without_a_new_version() {
    let mut own = Own::default();
    assert_eq!(own.set(0, "a", "1", for_secs(60)), 1);
    assert_eq!(own.set(50, "a", "1", for_secs(60)), 1);
    own.pass_to(109);
    assert_eq!((own.get("a"), own.own.next_deadline()), (Some("1"), Some(secs(110))));
    assert_eq!(own.set(109, "a", "1", for_secs(5)), 1, "a shorter one counts too");
    own.pass_to(114);
    assert_eq!(own.get("a"), None);
}

#[test]
fn permanent_write_or_deletion_cancels_the_lifetime() {
    let mut own = Own::default();
    own.set(0, "a", "1", for_secs(60));
    own.set(1, "a", "1", Lifetime::Forever);
    own.set(0, "b", "2", for_secs(60));
    assert_eq!(own.delete(1, "b"), Some(3));
    assert_eq!(own.own.next_deadline(), None);
    own.set(2, "b", "3", Lifetime::Forever);
    own.pass_to(100);
    assert_eq!((own.get("a"), own.get("b")), (Some("1"), Some("3")));
}

#[test]
fn grace_period_value_expires_unless_rewritten() {
    let mut own = Own::default();
    assert_eq!(own.set(0, "a", "1", Lifetime::GracePeriod), 1);
    assert_eq!(own.own.state().get_versioned("a").unwrap().status, ValueStatus::DeleteAfterTtl);
    assert_eq!(own.set(1_000, "a", "1", Lifetime::GracePeriod), 2, "replicas learn of it by the version");
    own.pass_to(4_599);
    assert_eq!(own.get("a"), Some("1"));
    assert!(own.pass_to(4_600));
    assert_eq!((own.get("a"), own.own.state().last_gc_version()), (None, 2));
    assert_eq!(own.told(), "a=1 -a", "the second time was no change of the value");
}

#[test]
fn delete_after_ttl_replaces_lifetime_with_the_grace_period() {
    let mut own = Own::default();
    own.set(0, "a", "1", for_secs(60));
    assert_eq!(own.own.delete_after_ttl(secs(10), "a", &mut own.changes), Some(2));
    assert_eq!(own.own.delete_after_ttl(secs(10), "none", &mut own.changes), None);
    own.pass_to(60);
    assert_eq!((own.get("a"), own.own.next_deadline()), (Some("1"), None));
    own.pass_to(3_610);
    assert_eq!(own.get("a"), None);
    assert_eq!(own.own.delete_after_ttl(secs(3_611), "a", &mut own.changes), None, "there is nothing left");
}

#[test]
fn kept_expiring_value_survives_collection_and_expires_on_time() {
    let mut own = Own::default();
    own.set(0, "a", "1", Lifetime::GracePeriod);
    own.set(0, "b", "1", Lifetime::Forever);
    own.delete(10, "b");
    own.own.keep_fading(3);
    own.own.adopt_gc(secs(20), 3, &mut own.changes);
    own.own.state().check().unwrap();
    assert_eq!((own.get("a"), own.own.state().last_gc_version()), (Some("1"), 3));
    own.pass_to(3_599);
    assert_eq!(own.get("a"), Some("1"));
    own.pass_to(3_600);
    assert_eq!(own.get("a"), None);
}

#[test]
fn deleting_a_missing_key_takes_no_version() {
    let mut own = Own::default();
    assert_eq!(own.delete(0, "a"), None);
    own.set(0, "a", "1", Lifetime::Forever);
    assert_eq!((own.delete(1, "a"), own.delete(2, "a")), (Some(2), None));
    assert_eq!(own.own.state().max_version(), 2);
}

#[test]
fn a_tombstone_is_collected_after_its_grace_period() {
    let mut own = Own::default();
    own.set(0, "a", "1", Lifetime::Forever);
    own.set(0, "b", "1", Lifetime::Forever);
    own.delete(100, "a");
    assert!(!own.pass_to(3_699));
    assert_eq!(own.own.state().entries(), 2);
    assert!(own.pass_to(3_700));
    assert_eq!((own.own.state().entries(), own.own.state().last_gc_version()), (1, 3));
    assert!(!own.pass_to(3_701), "once");
    assert!(own.own.has_live_below_gc());
    assert_eq!((own.own.reversion_below_gc(), own.own.state().get_versioned("b").unwrap().version), (1, 4));
    assert!(!own.own.has_live_below_gc());
}

#[test]
fn reserved_keys_are_unwritable_and_hidden() {
    let mut own = Own::default();
    own.own.mark_left(secs(0));
    assert_eq!((own.own.state().get(LEFT_KEY), own.own.state().len()), (Some("1"), 0));
    for key in [LEFT_KEY, AUTHORITIES_KEY, RESERVED_PREFIX, "tidings.x"] {
        assert_eq!(own.check_set(key, "1", Lifetime::Forever, 10), Err(SetError::ReservedKey { key: key.into() }));
        assert!(check_key(key).is_err());
    }
    assert_eq!(own.check_set("tidings", "1", Lifetime::Forever, 10), Ok(()));
}

#[test]
fn only_a_zero_lifetime_is_too_short() {
    let own = Own::default();
    let error = own.check_set("k", "v", Lifetime::For(Duration::ZERO), 10).unwrap_err().to_string();
    assert!(["\"k\"", "is zero", "delete the key"].iter().all(|part| error.contains(part)), "{error}");
    assert_eq!(own.check_set("k", "v", Lifetime::For(Duration::from_nanos(1)), 10), Ok(()));
}

#[test]
fn write_limits_are_exact_and_errors_name_the_remedy() {
    let mut own = Own::default();
    own.limits.decode.max_key_bytes = 4;
    own.limits.decode.max_value_bytes = 8;
    own.limits.max_keys_per_node = 2;
    own.limits.max_state_bytes_per_node = 20 + 2 * ENTRY_OVERHEAD;
    assert_eq!(own.check_set("4444", "88888888", Lifetime::Forever, 1_000), Ok(()));

    let names = |error: &str, parts: &[&str]| {
        assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    };
    names(&own.error("55555", ""), &["5 bytes", "shorten", "limits.decode.max_key_bytes from 4"]);
    names(&own.error("k", "999999999"), &["\"k\"", "9 bytes", "shorten", "limits.decode.max_value_bytes from 8"]);
    let too_large = own.check_set("k", "v", Lifetime::Forever, 1_001).unwrap_err().to_string();
    names(&too_large, &["\"k\"", "1001 bytes", "shorten", "max_payload_size from 1000"]);

    own.set(0, "a", "88888888", Lifetime::Forever);
    own.set(0, "b", "", Lifetime::Forever);
    names(&own.error("c", ""), &["\"c\"", "limits.max_keys_per_node", "(2,", "raise the limit"]);
    assert_eq!(own.check_set("b", "88888888", Lifetime::Forever, 10), Ok(()), "18 bytes in two keys");
    own.limits.max_state_bytes_per_node = 18 + 2 * ENTRY_OVERHEAD;
    assert_eq!(own.check_set("b", "88888888", Lifetime::Forever, 10), Ok(()));
    own.limits.max_state_bytes_per_node = 17 + 2 * ENTRY_OVERHEAD;
    names(
        &own.error("b", "88888888"),
        &["\"b\"", "465 bytes, including 224 for each key", "limits.max_state_bytes_per_node"],
    );

    own.delete(1, "b");
    names(&own.error("c", ""), &["including deleted keys"]);
    own.pass_to(3_601);
    assert_eq!(own.check_set("c", "", Lifetime::Forever, 10), Ok(()), "its tombstone is collected");
}

#[test]
fn keys_with_different_lifetimes_each_expire_on_time() {
    let mut own = Own::default();
    for number in (1..=100).rev() {
        own.set(0, &alloc::format!("{number:03}"), "v", for_secs(number));
    }
    let mut ended = vec![];
    while let Some(deadline) = own.own.next_deadline() {
        own.own.expire_lifetimes(deadline, &mut own.changes);
        ended.push((deadline, own.own.state().len()));
    }
    let each: Vec<(Instant, usize)> =
        (1..=100).zip((0..100).rev()).map(|(number, left)| (secs(number), left)).collect();
    assert_eq!(ended, each);
}

#[test]
fn farewell_stays_the_last_write_when_a_lifetime_ends() {
    let mut own = Own::default();
    own.set(0, "a", "1", for_secs(2));
    let farewell = own.own.mark_left(secs(1));
    own.pass_to(3);
    assert_eq!(own.own.state().max_version(), farewell);
}
