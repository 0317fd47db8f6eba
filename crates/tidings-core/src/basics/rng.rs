//! The node's random numbers, from a fixed and portable generator, so that a seed produces the same run everywhere.

use alloc::vec::Vec;
use core::time::Duration;

use chacha20::ChaCha8Rng;
use chacha20::rand_core::{Rng as _, SeedableRng};

use crate::basics::id::Run;

/// The generator for the protocol's random choices. Its output is only as unpredictable as its seed.
#[derive(Debug)]
pub(crate) struct Random(ChaCha8Rng);

impl Random {
    pub(crate) fn from_seed(seed: [u8; 32]) -> Random {
        Random(ChaCha8Rng::from_seed(seed))
    }

    /// Returns the generator for `seed`, advanced by `word_pos` words.
    fn at(seed: [u8; 32], word_pos: u128) -> Random {
        let mut random = ChaCha8Rng::from_seed(seed);
        random.set_word_pos(word_pos);
        Random(random)
    }

    /// Returns 32 random bytes.
    pub(crate) fn secret(&mut self) -> [u8; 32] {
        let mut secret = [0; 32];
        self.0.fill_bytes(&mut secret);
        secret
    }

    /// Returns a keyed hash of a 128-bit value, given as two halves. It cannot be computed without `secret`.
    pub(crate) fn of(secret: [u8; 32], [high, low]: [u64; 2]) -> u64 {
        let mut random = ChaCha8Rng::from_seed(secret);
        random.set_stream(high);
        random.set_block_pos(low);
        random.next_u64()
    }

    pub(crate) fn number(&mut self) -> u32 {
        self.0.next_u32()
    }

    /// Returns a number in `0..bound`, or 0 if `bound` is 0.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.0.next_u64()) * u128::from(bound);
        // The high half of a product of two u64 fits a u64.
        u64::try_from(wide >> 64).unwrap_or(0)
    }

    /// Returns a duration below `bound`.
    pub(crate) fn within(&mut self, bound: Duration) -> Duration {
        Duration::from_nanos(self.below(u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX)))
    }

    /// Returns a run number, which another process is very unlikely to have.
    pub(crate) fn run(&mut self) -> Run {
        let number = 1 + self.below(u64::from(Run::END) - 1);
        u32::try_from(number).ok().and_then(Run::new).unwrap_or(Run::FIRST)
    }

    /// Returns an index in `0..len`, or 0 if `len` is 0.
    pub(crate) fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or(0)
    }

    /// Returns `true` with probability `numerator / denominator`: never if `numerator` is 0, and always if the ratio is
    /// 1 or more.
    pub(crate) fn chance(&mut self, numerator: usize, denominator: usize) -> bool {
        self.index(denominator.max(1)) < numerator
    }

    /// Keeps `count` elements, chosen with equal chances (all of them if there are fewer).
    pub(crate) fn keep<T>(&mut self, items: &mut Vec<T>, count: usize) {
        self.shuffle_to_front(items, count);
        items.truncate(count);
    }

    /// Shuffles `count` elements, chosen with equal chances, to the front of `items` (all of them if there are fewer).
    /// The others stay in `items`, behind them.
    pub(crate) fn shuffle_to_front<T>(&mut self, items: &mut [T], count: usize) {
        for position in 0..count.min(items.len()) {
            let other = position + self.index(items.len() - position);
            items.swap(position, other);
        }
    }
}

/// `ChaCha8Rng` has no `Clone`, so the copy is rebuilt from the seed and the position.
impl Clone for Random {
    fn clone(&self) -> Random {
        Random::at(self.0.get_seed(), self.0.get_word_pos())
    }
}

/// Serialises the seed and the position.
#[cfg(feature = "record")]
impl serde::Serialize for Random {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.0.get_seed(), self.0.get_word_pos()).serialize(serializer)
    }
}

#[cfg(feature = "record")]
impl<'de> serde::Deserialize<'de> for Random {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Random, D::Error> {
        let (seed, word_pos) = <([u8; 32], u128)>::deserialize(deserializer)?;
        Ok(Random::at(seed, word_pos))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_choice_is_uniform() {
        let mut random = Random::from_seed([1; 32]);
        let mut first = [0_u32; 5];
        for _ in 0..5_000 {
            let mut items = [0, 1, 2, 3, 4];
            random.shuffle_to_front(&mut items, 2);
            first[items[0]] += 1;
        }
        assert!(first.iter().all(|count| (850..1_150).contains(count)), "{first:?}");
    }

    #[test]
    fn cloned_rng_yields_the_same_sequence() {
        let mut random = Random::from_seed([3; 32]);
        for _ in 0..100 {
            random.below(10);
            let mut clone = random.clone();
            assert_eq!([(); 40].map(|()| clone.below(u64::MAX)), [(); 40].map(|()| random.below(u64::MAX)));
        }
    }

    #[test]
    fn rng_handles_extreme_odds_and_empty_ranges() {
        let mut random = Random::from_seed([2; 32]);
        assert!((0..100).all(|_| !random.chance(0, 3) && random.chance(3, 3) && random.chance(1, 0)));
        assert_eq!((random.below(0), random.index(0)), (0, 0));
    }
}
