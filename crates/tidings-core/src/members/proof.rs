//! The last proof of a node's identity.

use core::time::Duration;

use crate::basics::identity::Proof;
use crate::basics::time::Instant;
use crate::members::precedence::Provenance;

/// How long a proof stays valid, in multiples of `max_interval`.
const VALID_INTERVALS: u32 = 3;

/// A node's last proof that it is running, and when it was given (in active time).
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "record", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct LastProof(Option<(Proof, Instant)>);

impl LastProof {
    /// Records the proof that `provenance` carries, if any. A weaker proof replaces a stronger one only after that has
    /// expired.
    pub(super) fn hear(&mut self, active: Instant, max_interval: Duration, provenance: Provenance) {
        if let Provenance::Own(proof) = provenance
            && self.in_force(active, max_interval).is_none_or(|old| proof >= old)
        {
            self.0 = Some((proof, active));
        }
    }

    /// Returns the proof, unless it has expired.
    pub(super) fn in_force(self, active: Instant, max_interval: Duration) -> Option<Proof> {
        let (proof, at) = self.0?;
        if active <= at + max_interval * VALID_INTERVALS { Some(proof) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::secs;

    const MAX_INTERVAL: Duration = Duration::from_secs(10);

    #[test]
    fn stronger_proof_is_kept_until_it_expires() {
        let mut proof = LastProof::default();
        proof.hear(secs(100), MAX_INTERVAL, Provenance::Relay);
        assert_eq!(proof.in_force(secs(100), MAX_INTERVAL), None);
        proof.hear(secs(100), MAX_INTERVAL, Provenance::Own(Proof::Address));
        proof.hear(secs(120), MAX_INTERVAL, Provenance::Own(Proof::Presence));
        assert_eq!(proof.in_force(secs(130), MAX_INTERVAL), Some(Proof::Address));
        assert_eq!(proof.in_force(secs(131), MAX_INTERVAL), None);
        proof.hear(secs(131), MAX_INTERVAL, Provenance::Own(Proof::Presence));
        assert_eq!(proof.in_force(secs(131), MAX_INTERVAL), Some(Proof::Presence));
    }
}
