//! Measures what share of the live nodes the digests of others list. A node that hears of only a few at a time must
//! tolerate longer silence.

/// The weight of the latest answer in the moving average, which covers about eight.
const WEIGHT: f64 = 1.0 / 8.0;

/// The share of the live nodes that recent answers to this node listed.
#[derive(Clone, Copy, Debug, PartialEq)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct DigestCoverage {
    share: f64,
}

impl Default for DigestCoverage {
    /// Starts at full coverage, because nearly every digest fits.
    fn default() -> DigestCoverage {
        DigestCoverage { share: 1.0 }
    }
}

impl DigestCoverage {
    /// Records an answer that listed `listed` of the `live` nodes.
    pub(crate) fn digest_heard(&mut self, listed: usize, live: usize) {
        let share = if listed >= live { 1.0 } else { listed as f64 / live as f64 };
        self.share += (share - self.share) * WEIGHT;
    }

    /// Returns the share, from 0 (no node listed) to 1 (all listed).
    pub(crate) fn share(&self) -> f64 {
        self.share
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_coverage_tracks_recent_digests() {
        let mut coverage = DigestCoverage::default();
        assert_eq!(coverage.share(), 1.0);
        (0..40).for_each(|_| coverage.digest_heard(20, 100));
        assert!((0.2..0.21).contains(&coverage.share()), "{coverage:?}");
        (0..40).for_each(|_| coverage.digest_heard(100, 100));
        assert!((0.99..=1.0).contains(&coverage.share()), "{coverage:?}");
    }

    #[test]
    fn digest_coverage_is_full_without_live_members() {
        let mut coverage = DigestCoverage::default();
        coverage.digest_heard(0, 0);
        coverage.digest_heard(5, 0);
        assert_eq!(coverage.share(), 1.0);
    }
}
