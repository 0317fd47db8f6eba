//! Assigns keys to members by rendezvous hashing (Thaler and Ravishankar, 1998), with the logarithmic weights of
//! Schindelhauer and Schomaker (2005).
//!
//! "Placement" in `docs/protocol.md` specifies the result, and `proto/placement.json` has test vectors. The result must
//! never change: members of different versions have to agree on it.
//!
//! Protocol: `placement`.

use alloc::collections::{BTreeSet, BinaryHeap};
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};

use crate::basics::id::hash::Mixer;
use crate::status::snapshot::{Member, Snapshot};

/// # Placement
///
/// These methods assign a key of your own, such as a user's id, to live members. Members that see the same names find
/// the same owners, in any version of tidings. When a member joins or goes, only the keys that it gains or loses move.
/// A restarted member gets its keys back, and a suspect keeps them until it is declared dead.
///
/// Members may disagree on who is live, briefly after each change and for as long as a partition lasts. So ownership
/// is not a lock.
///
/// ```
/// # fn example(snapshot: &tidings_core::Snapshot) {
/// let replicas = snapshot.owners_where("user:42", 2, |member| member.get("role") == Some("store"));
/// for member in replicas {
///     println!("{} has a copy", member.name());
/// }
/// # }
/// ```
impl Snapshot {
    /// The `count` live members that own `key`, with the primary owner first. Returns fewer if fewer are live. A larger
    /// `count` only appends to the list.
    #[must_use]
    pub fn owners(&self, key: impl AsRef<[u8]>, count: usize) -> Vec<&Member> {
        self.owners_where(key, count, |_| true)
    }

    /// Like [`owners`](Snapshot::owners), among the live members for which `condition` returns `true`.
    #[must_use]
    pub fn owners_where(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        mut condition: impl FnMut(&Member) -> bool,
    ) -> Vec<&Member> {
        Candidates(self.candidates().0.filter(|(_, member)| condition(member))).owners(key.as_ref(), count)
    }

    /// Like [`owners`](Snapshot::owners), but each member is the primary owner of a share of the keys in proportion to
    /// its `weight`. A member of weight 0 owns nothing. Equal weights give the same result as no weights.
    ///
    /// ```
    /// # fn example(snapshot: &tidings_core::Snapshot) {
    /// let by_disk = |member: &tidings_core::Member| member.get("disk_gb").and_then(|gb| gb.parse().ok()).unwrap_or(0);
    /// let replicas = snapshot.owners_weighted("user:42", 2, by_disk);
    /// # }
    /// ```
    #[must_use]
    pub fn owners_weighted(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        weight: impl FnMut(&Member) -> u32,
    ) -> Vec<&Member> {
        self.candidates().owners_weighted(key.as_ref(), count, weight)
    }

    /// Like [`owners_weighted`](Snapshot::owners_weighted), but no two owners publish the same value in the key
    /// `distinct`, such as their zone or rack. Values are compared byte for byte.
    ///
    /// A member without that key owns nothing. Returns fewer than `count` owners if there are fewer different values.
    ///
    /// ```
    /// # fn example(snapshot: &tidings_core::Snapshot) {
    /// let in_two_zones = snapshot.owners_distinct("user:42", 2, "zone", |_| 1);
    /// let stores = snapshot.owners_distinct("user:42", 2, "zone", |member| member.get("store").is_some().into());
    /// # }
    /// ```
    #[must_use]
    pub fn owners_distinct(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        distinct: &str,
        weight: impl FnMut(&Member) -> u32,
    ) -> Vec<&Member> {
        self.candidates().owners_distinct(key.as_ref(), count, distinct, weight)
    }

    fn candidates(&self) -> Candidates<impl Iterator<Item = (&[u8], &Member)>> {
        Candidates(self.live().map(|member| (member.id.name_bytes(), member)))
    }
}

/// The members that may own keys, each with its name, in order of name. Snapshots and the driver's groups place keys
/// through this type.
#[derive(Debug)]
pub struct Candidates<I>(pub I);

impl<'a, I: Iterator<Item = (&'a [u8], &'a Member)>> Candidates<I> {
    /// See [`Snapshot::owners`].
    pub fn owners(self, key: &[u8], count: usize) -> Vec<&'a Member> {
        best_ranked(key, count, self.0, |_, score| Some(Reverse(score)))
    }

    /// See [`Snapshot::owners_weighted`].
    pub fn owners_weighted(self, key: &[u8], count: usize, mut weight: impl FnMut(&Member) -> u32) -> Vec<&'a Member> {
        best_ranked(key, count, self.0, |member, score| weighted(score, weight(member)))
    }

    /// See [`Snapshot::owners_distinct`].
    pub fn owners_distinct(
        self,
        key: &[u8],
        count: usize,
        distinct: &str,
        weight: impl FnMut(&Member) -> u32,
    ) -> Vec<&'a Member> {
        self.owners_weighted(key, usize::MAX, weight).extract_if(.., first_of_each(distinct)).take(count).collect()
    }

    /// The owners of [`owners_distinct`](Candidates::owners_distinct), and then the best of the other candidates.
    pub fn owners_spread(
        self,
        key: &[u8],
        count: usize,
        spread: &str,
        weight: impl FnMut(&Member) -> u32,
    ) -> Vec<&'a Member> {
        let mut rest = self.owners_weighted(key, usize::MAX, weight);
        let mut owners = Vec::from_iter(rest.extract_if(.., first_of_each(spread)).take(count));
        owners.extend(rest.into_iter().take(count - owners.len()));
        owners
    }
}

/// Returns a filter that passes the first member with each value of `key`.
fn first_of_each<'a>(key: &str) -> impl FnMut(&mut &'a Member) -> bool {
    let mut taken = BTreeSet::new();
    move |&mut member| member.get(key).is_some_and(|value| taken.insert(value))
}

/// Like [`Snapshot::owners_weighted`], for a caller that has only the names of the live members, each with its weight. Pass
/// them in order of name, as a snapshot has them.
///
/// ```
/// let owners = tidings_core::internal::owners_among("user:1", 2, [("one", 1), ("three", 1), ("two", 1)]);
/// assert_eq!(owners, ["two", "three"]);
/// ```
pub fn owners_among<'a>(
    key: impl AsRef<[u8]>,
    count: usize,
    weights: impl IntoIterator<Item = (&'a str, u32)>,
) -> Vec<&'a str> {
    let candidates = weights.into_iter().map(|(name, weight)| (name.as_bytes(), (name, weight)));
    let owners = best_ranked(key.as_ref(), count, candidates, |(_, weight), score| weighted(score, weight));
    owners.into_iter().map(|(name, _)| name).collect()
}

/// Returns the `count` candidates of the lowest rank, in order. `rank` gets each candidate's score, and returns `None` to
/// leave the candidate out. Candidates are sorted by name, so their index breaks ties.
fn best_ranked<'a, T: Copy, R: Ord>(
    key: &[u8],
    count: usize,
    candidates: impl Iterator<Item = (&'a [u8], T)>,
    mut rank: impl FnMut(T, u64) -> Option<R>,
) -> Vec<T> {
    let mut after_key = Mixer::default();
    after_key.bytes(key);
    let ranked = candidates.filter_map(|(name, candidate)| {
        let mut mixer = after_key;
        mixer.bytes(name);
        Some((rank(candidate, mixer.finish())?, candidate))
    });

    // Most requests ask for one owner, which needs no heap.
    if count == 1 {
        return ranked.min_by(|(a, _), (b, _)| a.cmp(b)).map(|(_, candidate)| candidate).into_iter().collect();
    }

    // The heap refers to candidates by their index in `taken`, since they have no order of their own.
    let mut best = BinaryHeap::new();
    let mut taken = Vec::new();
    for (rank, candidate) in ranked {
        if best.len() < count {
            best.push((rank, taken.len()));
        } else if let Some(mut last) = best.peek_mut().filter(|last| rank < last.0) {
            *last = (rank, taken.len());
        } else {
            continue;
        }
        taken.push(candidate);
    }
    best.into_sorted_vec().into_iter().filter_map(|(_, index)| taken.get(index).copied()).collect()
}

/// The rank of a candidate with this score and weight. A weight of 0 has none.
fn weighted(score: u64, weight: u32) -> Option<(Ratio, Reverse<u64>)> {
    if weight == 0 {
        return None;
    }
    Some((Ratio { distance: distance(score), weight }, Reverse(score)))
}

/// Computes `-log2(score / 2^64)` with 32 fractional bits, by repeated squaring. A higher score never has a greater
/// distance.
fn distance(score: u64) -> u64 {
    let score = score | 1;
    let zeros = score.leading_zeros();
    let mut mantissa = score << zeros;
    let mut fraction = 0;
    for _ in 0..32 {
        let square = (u128::from(mantissa).pow(2) >> 64) as u64;
        let bit = square >> 63;
        fraction = fraction << 1 | bit;
        mantissa = square << (1 - bit);
    }
    (u64::from(zeros + 1) << 32) - fraction
}

/// `distance / weight`, compared exactly.
struct Ratio {
    distance: u64,
    weight: u32,
}

impl Ord for Ratio {
    fn cmp(&self, other: &Ratio) -> Ordering {
        let product = |a: &Ratio, b: &Ratio| u128::from(a.distance) * u128::from(b.weight);
        product(self, other).cmp(&product(other, self))
    }
}

impl PartialOrd for Ratio {
    fn partial_cmp(&self, other: &Ratio) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Ratio {
    fn eq(&self, other: &Ratio) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Ratio {}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn placement_distance_is_logarithmic_and_monotonic_in_score(bits in any::<u64>(), shift in 0..64, step in 0..1_u64 << 34) {
            let score = bits >> shift;
            let exact = (64.0 - ((score | 1) as f64).log2()) * 2_f64.powi(32);
            prop_assert!((distance(score) as f64 - exact).abs() < 1.01);
            prop_assert!(distance(score.saturating_add(step)) <= distance(score));
        }
    }

    #[test]
    fn placement_distance_is_never_zero() {
        assert_eq!([u64::MAX, 1 << 63, 1, 0].map(distance), [1, 1 << 32, 64 << 32, 64 << 32]);
    }
}
