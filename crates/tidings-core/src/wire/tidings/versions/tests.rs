use alloc::vec;

use proptest::collection::{btree_set, vec as list};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::basics::protobuf::Fields;
use crate::config::limits::DecodeLimits;
use crate::state::ValueStatus;
use crate::wire::tidings::arbitrary::entry;

fn hint() -> impl Strategy<Value = Hint> {
    prop_oneof![any::<u64>().prop_map(Hint::low), (0..1_u64 << 62).prop_map(Hint::Exact)]
}

fn listed() -> impl Strategy<Value = Vec<Listed>> {
    (btree_set(0..600_u64, 0..9), list(hint(), 9))
        .prop_map(|(names, hints)| names.into_iter().zip(hints).map(|(name, hint)| Listed { name, hint }).collect())
}

fn update() -> impl Strategy<Value = Update> {
    let status = select(&[ValueStatus::Set, ValueStatus::Deleted, ValueStatus::DeleteAfterTtl][..]);
    let key_values = list((1..1_u64 << 40, ".{0,9}", ".{0,200}", status), 0..4);
    (0..1_u64 << 50, key_values, 0..2_u64, 0..2_u64, 0..2_u64).prop_map(|(from, written, beyond, later, last_gc)| {
        let mut version = from;
        let key_values = written.into_iter().map(|(step, key, value, status)| {
            version += step;
            let value = if status == ValueStatus::Deleted { "" } else { &value };
            KeyValueUpdate { key: key.into(), value: value.into(), version, status }
        });
        let key_values = key_values.collect();
        Update { name: 0, from, to: version + beyond, as_of: version + beyond + later, last_gc, key_values }
    })
}

fn ended() -> impl Strategy<Value = Ended> {
    let hash = || any::<u64>().prop_map(NodeHash);
    (list(entry(), 0..3), option::of(hash()), any::<u64>(), list(hash(), 0..3))
        .prop_map(|(entries, cursor, within_ms, known)| Ended { entries, cursor, within_ms, known })
}

fn versions() -> impl Strategy<Value = Versions> {
    let offer = option::of(prop_oneof![list(hint(), 0..9).prop_map(Offer::All), listed().prop_map(Offer::Changed)]);
    let slice = (any::<u64>(), 0..8_u32).prop_map(|(hash, bits)| Slice::of(NodeHash(hash), bits));
    let lists = (slice, option::of(any::<u64>()), offer, listed(), list(update(), 0..4), listed());
    let lists = lists.prop_map(|(slice, sum, offer, asks, updates, long)| {
        let updates = (0..).step_by(100).zip(updates).map(|(name, update)| Update { name, ..update }).collect();
        Lists { slice, sum, offer, asks, updates, long }
    });
    let pull = any::<(usize, Option<usize>)>().prop_map(|(bytes, key_values)| PieceSize { bytes, key_values });
    let pull = (option::of(pull), list((any::<u64>().prop_map(NodeHash), 0..1_u64 << 62), 0..4));
    let referrals = list(any::<u64>().prop_map(NodeHash), 0..=MAX_REFERRALS);
    let broadcasts = (list(any::<u64>(), 0..4), any::<(u64, u64)>())
        .prop_map(|(held, (within_ms, cursor))| BroadcastPull { held: held.into_iter().collect(), within_ms, cursor });
    let questions = (option::of(ended()), option::of(broadcasts), any::<Option<u64>>());
    (any::<(Option<u32>, bool)>(), 0..1_u64 << 62, option::of(lists), pull, option::of(referrals), questions).prop_map(
        |(
            (members, short_table),
            your_version,
            lists,
            (pull, deletions_known),
            referrals,
            (ended, broadcasts, branch),
        )| {
            Versions {
                members,
                your_version,
                lists,
                pull,
                deletions_known,
                referrals,
                short_table,
                ended,
                broadcasts,
                branch,
            }
        },
    )
}

proptest! {
    #[test]
    fn version_lists_round_trip(versions in versions()) {
        prop_assert_eq!(Versions::decode(&versions.to_vec(), &DecodeLimits::default()), Ok((versions, 0)));
    }

    #[test]
    fn damaged_version_list_is_refused_or_decodes_validly(
        versions in versions(), place in any::<usize>(), byte in any::<u8>()
    ) {
        let (mut bytes, limits) = (versions.to_vec(), DecodeLimits::default());
        if let Some(place) = place.checked_rem(bytes.len()) {
            bytes[place] = byte;
        }
        if let Ok((read, _)) = Versions::decode(&bytes, &limits) {
            prop_assert_eq!(Versions::decode(&read.to_vec(), &limits), Ok((read, 0)));
        }
    }

    #[test]
    fn slice_contains_the_hash_it_was_built_from(hash in any::<u64>(), bits in 0..8_u32) {
        let (first, last) = Slice::of(NodeHash(hash), bits).range();
        prop_assert!((first.0..=last.0).contains(&hash));
        prop_assert_eq!(last.0 - first.0, u64::MAX >> bits);
    }

    #[test]
    fn abbreviated_version_expands_from_a_nearby_version(version in 0..1_000_u64, offset in -63..=63_i64) {
        prop_assert_eq!(Hint::low(version).resolve(version.saturating_add_signed(offset)), version);
    }
}

fn key_value(version: u64, value: &str) -> KeyValueUpdate {
    KeyValueUpdate { key: "load".into(), value: value.into(), version, status: ValueStatus::Set }
}

fn with(update: Update) -> Versions {
    let lists = Lists { updates: vec![update], ..Lists::new(Slice::of(NodeHash(0), 0), Some(1)) };
    Versions { lists: Some(lists), ..Versions::default() }
}

#[test]
fn an_update_adds_seven_bytes_to_its_key_and_value() {
    let update =
        Update { name: 9, from: 500, to: 501, as_of: 501, last_gc: 0, key_values: vec![key_value(501, "0.7")] };
    let bytes = with(update).to_vec();
    assert!(bytes.ends_with(b"\x0e\x09\xf4\x03\x02\x01\x10load\x030.7"), "{bytes:x?}");
}

#[test]
fn oversized_update_is_complete_only_up_to_the_limit() {
    let key_values = vec![key_value(2, "short"), key_value(4, "one too many"), key_value(5, "short")];
    let update = Update { name: 0, from: 1, to: 5, as_of: 5, last_gc: 0, key_values: key_values.clone() };
    let limits = DecodeLimits { max_key_values: 1, ..DecodeLimits::default() };
    let cut = Update { to: 2, key_values: key_values[..1].to_vec(), ..update };
    assert_eq!(Versions::decode(&with(update).to_vec(), &limits), Ok((with(cut), 2)));
}

#[test]
fn version_list_longer_than_any_slice_is_refused() {
    for (len, is_read) in [(MAX_LIST_ITEMS, true), (MAX_LIST_ITEMS + 1, false)] {
        let offer = Some(Offer::All(vec![Hint::Low(1); len]));
        let lists = Lists { offer, ..Lists::new(Slice::of(NodeHash(0), 0), Some(1)) };
        assert_eq!(Versions::decode(&lists.to_vec(), &DecodeLimits::default()).is_ok(), is_read);
    }
}
