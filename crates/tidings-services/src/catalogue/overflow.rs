//! Chooses the service keys to follow when there are too many, and names the member that is to blame.

use std::collections::{BTreeMap, BTreeSet};

use crate::shares::shares;
use crate::warning::Warning;

/// The most service keys that are followed.
pub(super) const MAX_SERVICES: usize = 1_024;

/// What the last sweep has left out.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Overflow {
    /// The member that has the most keys, and their number.
    culprit: (String, usize),
    /// How many keys are left out: the culprit's, and all.
    left_out: (usize, usize),
    /// A member with fewer keys than this has lost none, and its next key takes the place of another member's.
    pub(super) least_load: usize,
}

/// Takes each key with the members that have it, and returns the keys to follow. Those of the members with the most keys
/// are left out first. Among equals, a key that `is_followed` keeps its place.
pub(super) fn choose<'a>(
    offered: &BTreeMap<&'a str, Vec<&str>>,
    is_followed: impl Fn(&str) -> bool,
) -> (BTreeSet<&'a str>, Option<Overflow>) {
    if offered.len() <= MAX_SERVICES {
        return (offered.keys().copied().collect(), None);
    }

    let shares = shares(offered.values().map(|members| members.iter().copied()));
    let mut ranked = Vec::from_iter(offered.keys().copied().zip(shares));
    ranked.sort_by_cached_key(|(key, share)| (share.load, !is_followed(key)));
    let left_out = ranked.split_off(MAX_SERVICES);

    let overflow = left_out.first().zip(left_out.last()).map(|((_, least), (_, most))| Overflow {
        culprit: (most.member.to_owned(), most.load),
        left_out: (left_out.iter().filter(|(_, share)| share.member == most.member).count(), left_out.len()),
        least_load: least.load,
    });
    (ranked.into_iter().map(|(key, _)| key).collect(), overflow)
}

impl Overflow {
    pub(super) fn notice(&self) -> Warning {
        let Overflow { culprit: (name, load), left_out: (own, all), .. } = self;
        let others = if own < all { format!(", like {} of other members", all - own) } else { String::new() };
        let text = format!(
            "the members publish over {MAX_SERVICES} services; {name:.100} publishes {load}, of which {own} are neither \
             held nor in DNS{others}"
        );
        let advice = "keep ids and versions out of the services' names on that host, or split the cluster; if that member \
                      has ended, 'tidings forget' drops its services";
        Warning::new("too-many-services", text, None, advice).about([&**name])
    }
}
