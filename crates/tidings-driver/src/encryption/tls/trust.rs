//! What members tell each other about their CAs, so that none takes a step of a change too early.
//!
//! A handshake does not reveal enough: it names CAs without their keys, and reaches only a few members.

use std::collections::BTreeSet;
use std::fmt;

use rustls::pki_types::TrustAnchor;
use tidings_core::internal::compact;

/// A node that trusts more CAs, such as a system's whole bundle, lists none of them.
const MAX_LISTED: usize = 32;

/// The ids of a node's CAs. An empty set means that they are unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Trust {
    /// A peer that trusts any of these accepts the node's certificate.
    issuers: BTreeSet<u32>,
    trusted: BTreeSet<u32>,
}

impl Trust {
    pub(super) fn new(issuers: &[TrustAnchor<'_>], trusted: &[TrustAnchor<'_>]) -> Trust {
        Trust { issuers: ids_of(issuers), trusted: ids_of(trusted) }
    }

    /// Reads the text that `Display` writes. Ignores fields that a later version may add.
    pub(crate) fn parse(text: &str) -> Trust {
        Trust { issuers: ids_in(text, "issuers="), trusted: ids_in(text, "trusted=") }
    }

    /// Returns whether a change from `self` to `new` would end this node's acceptance of `peer`, or the reverse.
    ///
    /// Only a direction that the ids explain today counts: a peer may accept this node through a CA that this
    /// node does not know.
    pub(super) fn would_lose(&self, new: &Trust, peer: &Trust) -> bool {
        let is_refused = peer.accepts(self) == Some(true) && peer.accepts(new) == Some(false);
        let refuses = self.accepts(peer) == Some(true) && new.accepts(peer) == Some(false);
        is_refused || refuses
    }

    pub(super) fn trusted(&self) -> &BTreeSet<u32> {
        &self.trusted
    }

    fn accepts(&self, other: &Trust) -> Option<bool> {
        if self.trusted.is_empty() || other.issuers.is_empty() {
            return None;
        }
        Some(!self.trusted.is_disjoint(&other.issuers))
    }
}

impl fmt::Display for Trust {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "issuers={} trusted={}", listed(&self.issuers), listed(&self.trusted))
    }
}

fn ids_of(authorities: &[TrustAnchor<'_>]) -> BTreeSet<u32> {
    if authorities.len() > MAX_LISTED {
        return BTreeSet::new();
    }
    compact::collect(authorities.iter().map(id_of))
}

/// The FNV-1a hash of a CA's name and key. It guards against mistakes, and admits nobody.
fn id_of(authority: &TrustAnchor<'_>) -> u32 {
    let bytes = authority.subject.iter().chain(authority.subject_public_key_info.iter());
    bytes.fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

fn listed(ids: &BTreeSet<u32>) -> String {
    ids.iter().map(|id| format!("{id:08x}")).collect::<Vec<_>>().join(",")
}

fn ids_in(text: &str, field: &str) -> BTreeSet<u32> {
    let list = text.split(' ').find_map(|part| part.strip_prefix(field)).unwrap_or_default();
    compact::collect(list.split(',').take(MAX_LISTED).filter_map(|id| u32::from_str_radix(id, 16).ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEPS: [&str; 4] =
        ["issuers=1 trusted=1", "issuers=1 trusted=1,2", "issuers=2 trusted=1,2", "issuers=2 trusted=2"];

    #[test]
    fn authority_rotation_loses_only_peers_two_steps_behind() {
        let steps = STEPS.map(Trust::parse);
        for step in 1..steps.len() {
            for peer in step.saturating_sub(2)..=step {
                assert_eq!(steps[step - 1].would_lose(&steps[step], &steps[peer]), peer + 2 == step, "{step} {peer}");
            }
        }
    }

    #[test]
    fn peer_with_unknown_authorities_does_not_block_rotation() {
        let [first, .., last] = STEPS.map(Trust::parse);
        for peer in ["", "anything", "issuers= trusted=", "issuers=9 trusted=9 later=1"] {
            assert!(!first.would_lose(&last, &Trust::parse(peer)), "{peer}");
        }
    }

    #[test]
    fn published_authority_ids_are_stable() {
        let authority = TrustAnchor {
            subject: b"foo"[..].into(),
            subject_public_key_info: b"bar"[..].into(),
            name_constraints: None,
        };
        assert_eq!(Trust::new(&[], &[authority]).to_string(), "issuers= trusted=bf9cf968");
    }
}
